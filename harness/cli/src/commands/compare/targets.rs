//! Resolves the values of `--target` for each system.

use std::collections::BTreeSet;

use rashomon_core::{FaultKind, RoleInfo, Shape, Target, Wipes};
use rashomon_plan::{Plan, PlanError};

use super::columns::named_once;
use super::wrong;

/// The target of a fault in one system.
pub(super) struct Aim {
    /// The value of `--target`.
    pub(super) name: String,
    /// Whether the name says which roles are meant in every system. Otherwise they depend on the run.
    pub(super) is_fixed: bool,
}

impl Aim {
    /// Fails unless `name` is a target, or the sides of a partition, whose roles exist in this plan.
    fn new(name: &str, plan: &Plan) -> Result<Aim, String> {
        let targets = name.parse::<Shape>().map_err(|error| error.to_string())?.targets();
        let roles = plan.roles();
        targets.iter().try_for_each(|target| target.check_roles(&roles))?;
        let has_roles = roles.nodes(RoleInfo::PEER.name).is_empty();
        let is_fixed = |target: &Target| {
            matches!(target, Target::All | Target::Clients) || has_roles && target.role().is_some()
        };
        Ok(Aim { name: name.to_owned(), is_fixed: !targets.is_empty() && targets.iter().all(is_fixed) })
    }
}

/// Whether every system has this target.
pub(super) fn is_common(name: &str, plans: &[Plan]) -> bool {
    plans.iter().all(|plan| Aim::new(name, plan).is_ok())
}

/// The targets of a kind of fault, each with its title and its aim in every plan. The roles that only some
/// systems have are one target together, such as `chunkserver/datanode`.
pub(super) fn aims(
    kind: FaultKind,
    asked: &[String],
    plans: &[Plan],
) -> Result<Vec<(String, Vec<Aim>)>, PlanError> {
    named_once("--target", asked)?;
    for name in asked {
        let errors: Option<Vec<String>> = plans.iter().map(|plan| Aim::new(name, plan).err()).collect();
        if let Some(mut errors) = errors {
            errors.dedup();
            return Err(wrong("--target", errors.join("\n")));
        }
    }
    if asked.is_empty() {
        let aim = |plan| only_one(&[&default(kind, plan, plans)], plan);
        let aims: Vec<Aim> = plans.iter().map(aim).collect::<Result<_, _>>()?;
        let names: BTreeSet<&str> = aims.iter().map(|aim| aim.name.as_str()).collect();
        return Ok(vec![(Vec::from_iter(names).join("/"), aims)]);
    }
    let names = asked.iter().map(String::as_str);
    let (common, partial): (Vec<&str>, Vec<&str>) = names.partition(|name| is_common(name, plans));
    let mut targets = Vec::new();
    for names in common.chunks(1).chain([&partial[..]]).filter(|names| !names.is_empty()) {
        let aims = plans.iter().map(|plan| only_one(names, plan)).collect::<Result<_, _>>()?;
        targets.push((names.join("/"), aims));
    }
    Ok(targets)
}

/// The default target in one plan. It is the leader wherever there may be one. Otherwise one system might
/// lose its leader, and another only a follower.
fn default(kind: FaultKind, plan: &Plan, plans: &[Plan]) -> String {
    let may_lead =
        |plan: &Plan| plan.system.leads.is_some() || plan.system.kind.is_black_box() && plan.nodes > 1;
    let all_may_lead = plans.iter().all(may_lead);
    let keyword = if kind.is_rolling() {
        "all"
    } else if kind.wipes_disk() {
        // Roles that keep the data come last.
        let roles = &plan.system.roles;
        let wipeable = roles.iter().rfind(|role| role.survives_wipes != Wipes::UpTo(0));
        return wipeable.or(roles.last()).map_or("one".to_owned(), |role| format!("{}-1", role.name));
    } else if kind == FaultKind::Partition && !all_may_lead {
        // Few systems serve from a single node, so cutting off only one would hide their differences.
        "minority"
    } else if all_may_lead || may_lead(plan) && plans.iter().any(|plan| plan.system.leads.is_some()) {
        "leader"
    } else {
        "one"
    };
    keyword.to_owned()
}

fn only_one(names: &[&str], plan: &Plan) -> Result<Aim, PlanError> {
    let mut aims = names.iter().flat_map(|name| Aim::new(name, plan));
    aims.next().filter(|_| aims.next().is_none()).ok_or_else(|| {
        let (system, roles) = (&plan.system.name, roles(plan).collect::<Vec<_>>().join(", "));
        wrong(
            "--target",
            format!("{system} must have exactly one of `{}`; its roles are: {roles}", names.join(",")),
        )
    })
}

fn roles(plan: &Plan) -> impl Iterator<Item = &str> + Clone {
    plan.system.roles.iter().map(|role| role.name.as_str())
}
