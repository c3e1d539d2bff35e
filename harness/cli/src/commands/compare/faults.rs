//! Chooses the faults for each run of a comparison, and when they begin and end.

use std::time::Duration;

use rashomon_core::{Fault, FaultKind, Map, Value};
use rashomon_plan::{Nemesis, Plan, PlanError, Random, Script, ScriptStep};
use rashomon_run::interpreter::STEADY_MARGIN;
use serde_json::json;

use super::vary::{Variant, named_once};
use super::wrong;
use crate::input::plan::{PlanRequest, quoted};

pub(super) const DEFAULT_KINDS: [FaultKind; 3] = [FaultKind::Kill, FaultKind::Partition, FaultKind::Pause];
const STEADY_TIME: Duration = Duration::from_secs(2);
const FAULT_TIME: Duration = Duration::from_secs(5);

/// The faults applied to every system in one run.
pub(super) struct Treatment {
    pub(super) name: String,
    pub(super) nemesis: Nemesis,
    pub(super) steady: Option<Duration>,
    pub(super) fault_time: Option<Duration>,
    pub(super) time_limit: Duration,
    /// The value of `--nemesis` in a command that repeats only the runs with these faults.
    pub(super) kinds: Option<String>,
    /// The other flags of that command.
    pub(super) flags: Vec<String>,
}

/// Lists the fault configurations under which the systems are compared. `plans` has the plan that `rashomon
/// test` would run for each system.
pub(super) fn treatments(
    variant: &Variant,
    request: &PlanRequest,
    plans: &[Plan],
) -> Result<Vec<Treatment>, PlanError> {
    let arguments = &variant.arguments;
    let kinds = kinds(arguments.plan.nemesis.is_some(), plans);
    if request.times_faults() || kinds.is_empty() {
        return Ok(vec![whole_run(variant, request, &plans[0])?]);
    }
    let fifth = request.time_limit().map_or(FAULT_TIME, |limit| limit / 5);
    let steady = arguments.steady_time.unwrap_or(STEADY_TIME.min(fifth));
    let lasts = arguments.fault_time.unwrap_or(FAULT_TIME.min(2 * fifth));
    let at = steady.saturating_add(STEADY_MARGIN);
    let recovery = plans.iter().map(|plan| plan.system.recovery.timeout).max().unwrap_or_default();
    let time_limit = request.time_limit().unwrap_or(at.saturating_add(lasts).saturating_add(recovery));
    if steady.is_zero() || time_limit <= at.saturating_add(lasts) {
        return Err(wrong(
            "command line",
            "a run needs a steady state, a fault and time to recover, all within --time-limit",
        ));
    }
    named_once("--target", &arguments.target)?;
    let has_leaders = plans.iter().all(|plan| plan.system.leads.is_some());
    let mut treatments = Vec::new();
    for kind in kinds {
        let is_varied = ["target", "shape"].iter().any(|field| variant.parameters.contains_key(*field));
        let targets = match &arguments.target[..] {
            _ if kind == FaultKind::Membership || is_varied => vec![None],
            [] if kind.is_rolling() => vec![Some("all")],
            [] => vec![Some(if has_leaders { "leader" } else { "one" })],
            targets => targets.iter().map(|target| Some(target.as_str())).collect(),
        };
        for target in targets {
            let fault = Some(fault(kind, target, &variant.parameters)?);
            let step = ScriptStep { at: Some(at), fault, lasts: Some(lasts), ..ScriptStep::default() };
            let mut flags = vec![format!("--steady-time {} --fault-time {}", time(steady), time(lasts))];
            flags.extend(target.map(|target| format!("--target {target}")));
            flags.extend(
                variant
                    .parameters
                    .iter()
                    .map(|(field, value)| format!("--vary {}", quoted(&format!("fault.{field}={value}")))),
            );
            treatments.push(Treatment {
                name: target.map_or(kind.to_string(), |target| format!("{kind} {target}")),
                nemesis: Nemesis::Script(Script { steps: vec![step] }),
                steady: Some(steady),
                fault_time: Some(lasts),
                time_limit,
                kinds: Some(kind.to_string()),
                flags,
            });
        }
    }
    Ok(treatments)
}

/// A run without a fault, or with all the faults of the first system's plan.
fn whole_run(variant: &Variant, request: &PlanRequest, first: &Plan) -> Result<Treatment, PlanError> {
    let arguments = &variant.arguments;
    if !arguments.target.is_empty()
        || arguments.steady_time.or(arguments.fault_time).is_some()
        || !variant.parameters.is_empty()
    {
        let reason = "--target, --steady-time, --fault-time and the parameters of a fault are for runs of one fault. \
            Name faults with --nemesis, and leave out --nemesis-interval";
        return Err(wrong("command line", reason));
    }
    let time_limit = request.time_limit().unwrap_or(first.time_limit);
    let (name, nemesis, steady, kinds) = if request.times_faults() {
        ("faults of the plan", first.nemesis.clone(), None, arguments.plan.nemesis.clone())
    } else {
        ("no fault", Nemesis::Random(Random::default()), Some(time_limit), Some("none".to_owned()))
    };
    Ok(Treatment {
        name: name.to_owned(),
        nemesis,
        steady,
        fault_time: None,
        time_limit,
        kinds,
        flags: Vec::new(),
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
    common.sort_by(|one, other| one.name().cmp(other.name()));
    common
}

/// A fault with these fields, as a plan file would have them.
fn fault(kind: FaultKind, target: Option<&str>, parameters: &Map<String, Value>) -> Result<Fault, PlanError> {
    let mut fields = Value::Object(parameters.clone());
    fields["fault"] = json!(kind.name());
    if let FaultKind::Custom(_) = kind {
        (fields["fault"], fields["name"]) = (json!("custom"), json!(kind.name()));
    }
    match (kind, target) {
        (FaultKind::Partition, Some("majority" | "all")) => {
            return Err(wrong(
                "--target",
                "a partition cuts off `leader`, `follower`, `one` or a `minority`",
            ));
        }
        (FaultKind::Partition, Some(target)) => fields["shape"] = json!(target),
        (_, Some(target)) => fields["target"] = json!(target),
        (_, None) => {}
    }
    serde_json::from_value(fields).map_err(|error| wrong("--vary", format!("the fault {kind}: {error}")))
}

/// Formats a duration as a flag value.
pub(super) fn time(time: Duration) -> String {
    humantime::format_duration(time).to_string().replace(' ', "")
}
