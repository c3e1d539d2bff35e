//! Adds findings from the counters and logs of a run to its verdict.

use std::path::Path;
use std::time::Duration;

use rashomon_core::{NodeId, Point, Time};
use rashomon_plan::{Nemesis, Plan};
use rashomon_results::{Ended, Note, NoteKind, RunInfo, SeededBug};
use rashomon_verdict::{Incident, Record};

/// Adds a note with advice if the system served clients for less than half of the run.
pub(super) fn little_tested(plan: &Plan, record: &mut Record) {
    let served = record.totals.served.since(Time::ZERO);
    let tested = record.totals.tested.since(Time::ZERO);
    // Downtime is expected while each service is tested in turn, since most services have no second replica.
    let has_all_trials = record.ended == Ended::FaultsDone && plan.system.roles.len() > 1;
    if !matches!(record.ended, Ended::TimeLimit | Ended::FaultsDone)
        || has_all_trials
        || record.has_failed
        || !plan.has_clients()
        || 2 * served >= tested
        || tested < Duration::from_secs(2)
    {
        return;
    }
    let advice = match &plan.nemesis {
        _ if plan.kinds().is_empty() && record.suggests_overload() => {
            "Try a lower --rate, or a longer timeout of the clients".to_owned()
        }
        _ if plan.kinds().is_empty() => "No fault explains that".to_owned(),
        Nemesis::Random(random) if random.adaptive().is_some() => "Give it a longer --time-limit".to_owned(),
        Nemesis::Random(random) => {
            let seconds = (4 * random.interval().unwrap_or_default()).as_secs().max(2);
            let limit = (10 * seconds).max(tested.as_secs());
            format!("Give it more time between faults: --nemesis-interval {seconds}s --time-limit {limit}s")
        }
        Nemesis::Script(_) | Nemesis::Recorded(_) => {
            "Leave more time between the faults of the plan, with a longer --time-limit".to_owned()
        }
    };
    let served = served.as_secs_f64();
    let tested = tested.as_secs_f64();
    let text = format!(
        "little was tested: the system served clients for only {served:.1} of {tested:.1} s. {advice}"
    );
    record.notes.push(Note::new(NoteKind::LittleTested, text));
}

/// Formats the reason why a system served no request, with advice if the user has no system file to change.
pub(super) fn with_advice(plan: &Plan, reason: &str) -> String {
    let reason = plan.system.names().apply(reason);
    match plan.system.kind.external() {
        Some(program) => program.with_advice(&reason),
        None => reason,
    }
}

/// The note of a test or a search that has ended before its crashes in the first start.
pub fn no_first_start_crash() -> Note {
    let text = "no time for crashes in the first start, which come after the first complete run";
    Note::new(NoteKind::NotReached, text.to_owned())
}

/// A note that names the nodes that may still have been starting when the faults began.
pub(super) fn unconfirmed_starts(plan: &Plan, nodes: &[NodeId]) -> Option<Note> {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let text = format!(
        "{} opened no expected port before the test began, and may still have been starting. A role's \
         `ready` says what to wait for, and `timeout` how long",
        plan.system.names().apply(&nodes.join(", "))
    );
    (!nodes.is_empty()).then(|| Note::new(NoteKind::Scope, text))
}

/// Reports the points which recorded faults have waited for and missed. Such a run has not repeated the
/// recorded one, so it must not be valid.
pub(super) fn missed_points(plan: &Plan, record: &Record) -> Option<Incident> {
    let Nemesis::Recorded(recorded) = &plan.nemesis else { return None };
    let has_missed = |id| record.faults.iter().any(|fault| fault.id == id && fault.point.is_none());
    let missed = recorded.iter().enumerate().filter(|(position, fault)| has_missed(fault.id_at(*position)));
    let points: Vec<&Point> = missed.filter_map(|(_, fault)| fault.point.as_ref()).collect();
    Some(Incident::MissedPoints { count: points.len(), first: points.first()?.to_string() })
}

/// Adds descriptions of the plan's seeded bugs to `info`, and the path of the system's documentation page if
/// the source tree is on this machine.
pub(super) fn with_seeded_bugs(info: RunInfo, plan: &Plan) -> RunInfo {
    let bugs = plan.system.bugs.iter().filter(|bug| plan.bugs.iter().any(|name| name == bug.name));
    let seeded: Vec<SeededBug> = bugs
        .map(|bug| SeededBug {
            bug: bug.name.into(),
            summary: bug.summary.into(),
            anomaly: bug.anomaly.into(),
        })
        .collect();
    let page = format!("docs/systems/{}.md", plan.system.name);
    let places = [Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(&page), page.into()];
    let page = if seeded.is_empty() { None } else { places.iter().find_map(|path| path.canonicalize().ok()) };
    RunInfo { seeded, page: page.map(|path| path.display().to_string()), ..info }
}

/// What a simulation of this plan leaves to real time. `None` unless the system is a program.
pub fn only_in_real_time(plan: &Plan) -> Option<Note> {
    let faults = if plan.system.durable { "power failures and other faults of disks, " } else { "" };
    let last = if plan.system.conventions().uses_pipes { "stops" } else { "the kernel's TCP" };
    let text = format!(
        "computing takes no virtual time, and threads change only at system calls. Only real time has overload, \
         data races, {faults}held threads and {last}"
    );
    plan.system.kind.is_program().then(|| Note::new(NoteKind::Scope, text))
}
