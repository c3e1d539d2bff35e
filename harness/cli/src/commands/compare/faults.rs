//! Chooses the faults for each run of a comparison, and when they begin and end.

use std::time::Duration;

use rashomon_core::{Fault, FaultKind, Map, OrderBy, Value};
use rashomon_plan::{Nemesis, Plan, PlanError, Random, Request, Script, ScriptStep};
use rashomon_results::CommandLine;
use rashomon_run::interpreter::STEADY_MARGIN;
use serde_json::json;

use super::columns::Column;
use super::flags::CompareArguments;
use super::targets::{Aim, aims};
use super::wrong;

pub(super) const DEFAULT_KINDS: [FaultKind; 3] = [FaultKind::Kill, FaultKind::Partition, FaultKind::Pause];
const STEADY_TIME: Duration = Duration::from_secs(2);
const FAULT_TIME: Duration = Duration::from_secs(5);

/// The faults of one run.
#[derive(Clone)]
pub(super) struct Treatment {
    pub(super) name: String,
    pub(super) nemesis: Nemesis,
    /// See [`Aim::is_fixed`].
    pub(super) has_fixed_target: bool,
    pub(super) steady: Option<Duration>,
    pub(super) fault_time: Option<Duration>,
    pub(super) time_limit: Duration,
    /// The value of `--nemesis` in a command that repeats only the runs with these faults.
    pub(super) kinds: Option<String>,
    /// The flags that get the blame if the nemesis is wrong.
    pub(super) origin: String,
    /// The other flags of that command.
    pub(super) flags: CommandLine,
}

/// Lists the fault configurations under which the columns are compared, each with a treatment for every
/// column. `plans` has the plan that `rashomon test` would run for each column.
pub(super) fn treatments(
    arguments: &CompareArguments,
    columns: &[Column],
    plans: &[Plan],
) -> Result<Vec<Vec<Treatment>>, PlanError> {
    let request = columns[0].request(|_| {})?;
    let kinds = kinds(arguments.plan.nemesis.is_some(), plans);
    if request.times_faults() || kinds.is_empty() {
        return Ok(vec![vec![whole_run(arguments, &columns[0], &request, plans)?; plans.len()]]);
    }
    let fifth = request.time_limit().map_or(FAULT_TIME, |limit| limit / 5);
    let timing = Timing {
        steady: arguments.steady_time.unwrap_or(STEADY_TIME.min(fifth)),
        fault: FAULT_TIME.min(2 * fifth),
        recovery: plans.iter().map(|plan| plan.system.recovery.timeout).max().unwrap_or_default(),
        limit: request.time_limit(),
    };
    let is_varied = arguments.varies("fault.target") || arguments.varies("fault.shape");
    let has_target = !arguments.target.is_empty();
    let mut treatments = Vec::new();
    for kind in kinds {
        let targets = if kind == FaultKind::Membership || is_varied {
            vec![(kind.to_string(), Vec::new())]
        } else {
            let name = |(target, aims)| (format!("{kind} {target}"), aims);
            aims(kind, &arguments.target, plans)?.into_iter().map(name).collect()
        };
        for (name, aims) in targets {
            let treatment = |position: usize| {
                one_fault(
                    kind,
                    &name,
                    aims.get(position),
                    has_target,
                    timing,
                    &columns[position],
                    &plans[position],
                )
            };
            treatments.push((0..columns.len()).map(treatment).collect::<Result<_, _>>()?);
        }
    }
    Ok(treatments)
}

/// The lengths of the steps of a run with one fault.
#[derive(Clone, Copy)]
struct Timing {
    steady: Duration,
    /// The length of the fault, unless a column has its own.
    fault: Duration,
    recovery: Duration,
    /// The time limit that the user has set.
    limit: Option<Duration>,
}

/// A run with a steady state, one fault and the recovery from it.
fn one_fault(
    kind: FaultKind,
    name: &str,
    aim: Option<&Aim>,
    has_target: bool,
    Timing { steady, fault: usual, recovery, limit }: Timing,
    column: &Column,
    plan: &Plan,
) -> Result<Treatment, PlanError> {
    let lasts = column.fault_time.unwrap_or(usual);
    let at = steady.saturating_add(STEADY_MARGIN);
    let end = at.saturating_add(lasts);
    let time_limit = limit.unwrap_or(end.saturating_add(recovery));
    if steady.is_zero() || time_limit <= end {
        return Err(wrong(
            "command line",
            "a run needs a steady state, a fault and time to recover, all within --time-limit",
        ));
    }
    let stays_down = kind == FaultKind::Kill && forgets_its_data(plan);
    let parameters = column.parameters.keys().map(|field| format!("--vary fault.{field}"));
    let given: Vec<String> = parameters.chain(has_target.then(|| "--target".to_owned())).collect();
    let origin = if given.is_empty() { "--nemesis".to_owned() } else { given.join(" or ") };
    let fault = Some(fault(kind, aim, &column.parameters).map_err(|reason| wrong(&origin, reason))?);
    let step =
        ScriptStep { at: Some(at), fault, lasts: (!stays_down).then_some(lasts), ..ScriptStep::default() };
    let flags = CommandLine::default()
        .with_flag("--steady-time", time(steady))
        .with_flag("--fault-time", time(lasts))
        .with_each("--target", aim.map(|aim| &aim.name))
        .with_each("--vary", column.parameters.iter().map(|(field, value)| format!("fault.{field}={value}")));
    Ok(Treatment {
        name: name.to_owned(),
        nemesis: Nemesis::Script(Script { steps: vec![step] }),
        has_fixed_target: aim.is_none_or(|aim| aim.is_fixed),
        steady: Some(steady),
        fault_time: Some(lasts),
        time_limit: if stays_down { end } else { time_limit },
        kinds: Some(kind.to_string()),
        origin,
        flags,
    })
}

/// Whether a killed node would come back to its cluster without the data that it had replicated.
fn forgets_its_data(plan: &Plan) -> bool {
    let system = &plan.system;
    !system.durable && plan.nodes > 1 && (system.kind.is_program() || system.leads.is_some())
}

/// A run without a fault, or with all the faults of one plan.
fn whole_run(
    arguments: &CompareArguments,
    column: &Column,
    request: &Request,
    plans: &[Plan],
) -> Result<Treatment, PlanError> {
    // Any choice would do that does not depend on the order of the columns.
    let first =
        plans.iter().min_by_key(|plan| (plan.kinds().len(), plan.system.argument())).unwrap_or(&plans[0]);
    if !arguments.target.is_empty()
        || column.fault_time.is_some()
        || arguments.steady_time.is_some() && request.times_faults()
        || !column.parameters.is_empty()
    {
        let reason = "--target, --steady-time, --fault-time and the parameters of a fault are for runs of one fault. \
            Name faults with --nemesis, and leave out --nemesis-interval";
        return Err(wrong("command line", reason));
    }
    let time_limit = arguments.steady_time.or(request.time_limit()).unwrap_or(first.time_limit);
    if request.time_limit().is_some_and(|limit| limit < time_limit) {
        return Err(wrong("--steady-time", "the steady state must end within --time-limit"));
    }
    let (name, nemesis, steady, kinds) = if request.times_faults() {
        ("faults of the plan", first.nemesis.clone(), None, arguments.plan.nemesis.clone())
    } else {
        ("no fault", Nemesis::Random(Random::default()), Some(time_limit), Some("none".to_owned()))
    };
    Ok(Treatment {
        name: name.to_owned(),
        nemesis,
        has_fixed_target: true,
        steady,
        fault_time: None,
        time_limit,
        kinds,
        origin: "--nemesis".to_owned(),
        flags: CommandLine::default(),
    })
}

/// The fault kinds common to all plans. Unless the user named the kinds, the default kinds are preferred.
fn kinds(are_named: bool, plans: &[Plan]) -> Vec<FaultKind> {
    let mut common = match &plans[0].nemesis {
        Nemesis::Random(random) => random.kinds.clone(),
        Nemesis::Script(_) | Nemesis::Recorded(_) => plans[0].kinds().into_iter().collect(),
    };
    common
        .retain(|kind| plans.iter().all(|plan| plan.kinds().iter().any(|other| other.name() == kind.name())));
    if !are_named && common.iter().any(|kind| DEFAULT_KINDS.contains(kind)) {
        common.retain(|kind| DEFAULT_KINDS.contains(kind));
    }
    common.order_by(|one, other| one.name().cmp(other.name()));
    common
}

/// A fault with these fields, as a plan file would have them.
fn fault(kind: FaultKind, aim: Option<&Aim>, parameters: &Map<String, Value>) -> Result<Fault, String> {
    let mut fields = Value::Object(parameters.clone());
    fields["fault"] = json!(kind.name());
    if let FaultKind::Custom(_) = kind {
        (fields["fault"], fields["name"]) = (json!("custom"), json!(kind.name()));
    }
    if let Some(aim) = aim {
        fields[if kind == FaultKind::Partition { "shape" } else { "target" }] = json!(aim.name);
    }
    serde_json::from_value(fields).map_err(|error| format!("the fault {kind}: {error}"))
}

/// Formats a duration as a flag value.
pub(super) fn time(time: Duration) -> String {
    humantime::format_duration(time).to_string().replace(' ', "")
}
