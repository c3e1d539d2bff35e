//! Resolves the values of `--target` for each system.

use std::collections::BTreeSet;

use rashomon_core::{FaultKind, NodeId, RoleInfo, Roles, Shape, Target, Value, Wipes, unknown};
use rashomon_plan::{Plan, PlanError};
use serde_json::json;

use super::columns::named_once;
use super::wrong;

/// The targets that need no role.
const GENERAL: [&str; 7] = ["leader", "follower", "one", "minority", "majority", "all", "clients"];

/// The target of a fault in one system.
pub(super) struct Aim {
    /// The value of `--target`.
    pub(super) name: String,
    /// For a role: its first node, and all other nodes of the cluster.
    nodes: Option<(NodeId, Vec<NodeId>)>,
}

impl Aim {
    /// `None` if `name` is neither a general target nor a role with a node in this plan.
    fn new(name: &str, plan: &Plan) -> Option<Aim> {
        if GENERAL.contains(&name) {
            return Some(Aim { name: name.to_owned(), nodes: None });
        }
        let mut others = NodeId::first(plan.nodes);
        let node = *Roles::assign(&plan.system.roles, &others).ok()?.nodes(name).first()?;
        others.retain(|other| *other != node);
        Some(Aim { name: name.to_owned(), nodes: Some((node, others)) })
    }

    /// Whether the name says which nodes are meant in every system. Otherwise they depend on the run.
    pub(super) fn is_fixed(&self) -> bool {
        self.nodes.is_some() && self.name != RoleInfo::PEER.name
            || ["all", "clients"].contains(&self.name.as_str())
    }

    /// The `target` of a fault, as a plan file would have it.
    pub(super) fn target(&self) -> Value {
        self.nodes.as_ref().map_or_else(|| json!(self.name), |(node, _)| json!(Target::Nodes(vec![*node])))
    }

    /// The `shape` of a partition that cuts this target off.
    pub(super) fn shape(&self) -> Result<Value, PlanError> {
        match (&self.nodes, self.name.as_str()) {
            (Some((node, others)), _) => Ok(json!(Shape::Groups(vec![vec![*node], others.clone()]))),
            (None, "majority" | "all" | "clients") => Err(wrong(
                "--target",
                "a partition cuts off `leader`, `follower`, `one`, a `minority` or a role",
            )),
            (None, name) => Ok(json!(name)),
        }
    }
}

/// Whether every system has this target.
pub(super) fn is_common(name: &str, plans: &[Plan]) -> bool {
    plans.iter().all(|plan| Aim::new(name, plan).is_some())
}

/// The targets of a kind of fault, each with its title and its aim in every plan. The roles that only some
/// systems have are one target together, such as `chunkserver/datanode`.
pub(super) fn aims(
    kind: FaultKind,
    asked: &[String],
    plans: &[Plan],
) -> Result<Vec<(String, Vec<Aim>)>, PlanError> {
    named_once("--target", asked)?;
    if let Some(name) = asked.iter().find(|name| plans.iter().all(|plan| Aim::new(name, plan).is_none())) {
        let known_roles: BTreeSet<&str> = plans.iter().flat_map(roles).collect();
        let known = GENERAL.iter().chain(&known_roles).copied();
        return Err(wrong("--target", unknown("target", name, known)));
    }
    if asked.is_empty() {
        let aim = |plan| only_one(&[default(kind, plan, plans)], plan);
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
fn default<'p>(kind: FaultKind, plan: &'p Plan, plans: &[Plan]) -> &'p str {
    let may_lead =
        |plan: &Plan| plan.system.leads.is_some() || plan.system.kind.is_black_box() && plan.nodes > 1;
    let all_may_lead = plans.iter().all(may_lead);
    if kind.is_rolling() {
        "all"
    } else if kind == FaultKind::Wipe {
        // Roles that keep the data come last.
        let roles = &plan.system.roles;
        let wipeable = roles.iter().rfind(|role| role.survives_wipes != Wipes::UpTo(0));
        wipeable.or(roles.last()).map_or("one", |role| &role.name)
    } else if kind == FaultKind::Partition && !all_may_lead {
        // Few systems serve from a single node, so cutting off only one would hide their differences.
        "minority"
    } else if all_may_lead || may_lead(plan) && plans.iter().any(|plan| plan.system.leads.is_some()) {
        "leader"
    } else {
        "one"
    }
}

fn only_one(names: &[&str], plan: &Plan) -> Result<Aim, PlanError> {
    let mut aims = names.iter().filter_map(|name| Aim::new(name, plan));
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
