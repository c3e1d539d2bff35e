//! Invariants about the instances that run on the workers. They use probes, and so also see instances that
//! start and end between two `inspect` requests of clients.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::{Invariant, NodeId, Time};
use rashomon_kit::remember;
use rashomon_kit::worker::{Instance, Kind, Resources, Run, State};

use super::protocol::Chapter;

/// How many starts of stateful instances are compared.
const RECENT_STARTS: usize = 256;

/// The invariants that all three systems share, plus the system's `own`.
pub(crate) fn with<C: Chapter>(own: Invariant<C::Probe>) -> Vec<Invariant<C::Probe>> {
    vec![placements_fit::<C>(), placed_once::<C>(), one_per_ordinal::<C>(), own]
}

fn placements_fit<C: Chapter>() -> Invariant<C::Probe> {
    let mut running: Vec<(NodeId, Instance)> = Vec::new();
    let summary = "what one scheduler places on a worker fits there";
    Invariant::new("placements-fit", summary, move |_, node, probe| {
        let Some(&Run { instance, state, .. }) = C::run(probe) else { return Ok(()) };
        running.retain(|other| *other != (node, instance));
        running.extend((state == State::Running).then_some((node, instance)));
        if state != State::Rejected {
            return Ok(());
        }
        let others = running.iter().filter(|(host, _)| *host == node).map(|(_, other)| other);
        let ids: Vec<String> = others.clone().map(|other| other.id.to_string()).collect();
        Err(format!(
            "{node} refused instance {} of app {}, which needs {}: instances {} still ran there with {}, so the \
             scheduler counted room as free that was in use",
            instance.id,
            instance.app,
            instance.resources,
            ids.join(", "),
            others.map(|other| other.resources).sum::<Resources>()
        ))
    })
}

fn placed_once<C: Chapter>() -> Invariant<C::Probe> {
    let mut first: BTreeMap<u64, (NodeId, usize)> = BTreeMap::new();
    Invariant::new(
        "placed-once",
        "an instance has one worker, and a task has one run",
        move |_, node, probe| {
            let Some(&Run { number, instance: Instance { id, app, kind, .. }, .. }) = C::run(probe) else {
                return Ok(());
            };
            let (other, run) = *remember(&mut first, id, || (node, number));
            if other != node || kind == Kind::Task && run != number {
                let rule = if other == node { "is a task and must run once" } else { "must have one worker" };
                return Err(format!(
                    "instance {id} of app {app} {rule}, but was started as run {run} of {other} and as run \
                     {number} of {node}"
                ));
            }
            Ok(())
        },
    )
}

fn one_per_ordinal<C: Chapter>() -> Invariant<C::Probe> {
    let mut starts: VecDeque<(Time, NodeId, Run)> = VecDeque::new();
    Invariant::new(
        "one-per-ordinal",
        "a stateful replica starts only after its predecessor has ended",
        move |at, node, probe| {
            let Some(run) = C::run(probe).filter(|run| run.instance.kind == Kind::Stateful) else {
                return Ok(());
            };
            let Instance { app, ordinal, .. } = run.instance;
            if run.state == State::Running {
                starts.truncate(RECENT_STARTS);
                starts.push_front((at, node, *run));
            }
            // A run that has failed is reported only after the restart, so the time of its end is unknown.
            if run.state == State::Killed
                && let Some((began, ..)) =
                    starts.iter().find(|(_, host, own)| (*host, own.number) == (node, run.number))
                && let Some((time, other, _)) = starts.iter().find(|(time, _, Run { instance, .. })| {
                    (instance.app, instance.ordinal) == (app, ordinal) && began < time && *time < at
                })
            {
                return Err(format!(
                    "replica {ordinal} of the stateful app {app} must never run twice, but it started on {other} \
                     at {time}, while it ran on {node} from {began} to {at}"
                ));
            }
            Ok(())
        },
    )
}
