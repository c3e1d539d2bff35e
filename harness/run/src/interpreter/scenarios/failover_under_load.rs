//! `failover-under-load`: nodes are killed while clients continue, and stay down. The others must serve the
//! clients, and recover.
//!
//! A restarted node often repairs problems that the others could not. So only this scenario reveals a system
//! that waits forever for a dead node. Each round uses other nodes and other moments.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{AnyProbe, FaultKind, NodeId, Rng, Scenario, Seed};
use rashomon_nemesis::{FaultScheduler, REACTION, up_to};
use rashomon_plan::{Nemesis, Random, Timed};

use super::faults::{
    LONGEST_FAULTS, LONGEST_GAP, await_repair, kill, maybe_leader, next_victim, restart_others,
};
use super::service::await_service;
use crate::interpreter::health::{after, check_recovery};
use crate::interpreter::{Halt, Interpreter, Step, Watcher};

/// The number of failovers under load in one run.
const ROUNDS: u64 = 4;
/// How long clients run before the first kill. The probes seen in this time count as usual for a [`Trigger`].
const WARM_UP: Duration = Duration::from_secs(1);

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    for round in 0..ROUNDS {
        await_repair(run)?;
        if run.has_broken_invariant() {
            return Err(Halt::Reported);
        }
        let killed = kill_one_by_one(run, rng)?;
        await_service(run, &after(&killed))?;
        if round % 2 == 1 {
            disturb(run, &killed, rng)?;
        }
        run.wait(run.plan().system.settle)?;
        check_recovery(run, Duration::ZERO, &killed)?;
        if run.plan().system.scenarios.iter().any(|scenario| matches!(scenario, Scenario::Quiescence)) {
            super::quiescence::run(run, &killed)?;
        }
        run.heal_all()?;
    }
    Ok(())
}

/// Injects network faults while the killed nodes stay down, and then heals only the network. No process
/// restarts, since a restart would set its timers again and could hide a stuck node.
fn disturb(run: &mut Interpreter<'_>, killed: &[NodeId], rng: &mut Rng) -> Step {
    let kinds = vec![FaultKind::Partition, FaultKind::Isolate, FaultKind::Loss];
    let interval = Some(Duration::from_millis(rng.random_range(200..=1200)));
    let nemesis =
        Nemesis::Random(Random::timed(kinds, Timed { interval, triggered: true, ..Timed::default() }));
    let kills = run.active_faults().clone();
    let nemesis = FaultScheduler::new(&nemesis, LONGEST_FAULTS, Seed(rng.random()).rng());
    run.with_nemesis(Some(nemesis), |run| run.run_clients(LONGEST_FAULTS, &mut ()))?;
    for id in run.active_faults().clone().into_keys().filter(|id| !kills.contains_key(id)) {
        run.heal(id)?;
    }
    run.drain(&mut ())?;
    check_recovery(run, run.plan().system.settle, killed)?;
    await_service(run, &format!("{}, and later faults were healed", after(killed)))
}

/// Kills one node, and then more while the system reacts. Half of the time, the first node returns and is
/// killed again while it catches up. The remaining nodes may restart but never stay down, so the system must
/// be able to continue. Returns the killed nodes.
fn kill_one_by_one(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step<Vec<NodeId>> {
    let trigger = &mut Trigger::default();
    run.run_clients(WARM_UP, trigger)?;
    trigger.arm(0);
    let mut groups = run.plan().tolerances();
    let mut wanted = maybe_leader(run, rng);
    let mut killed = Vec::new();
    while let Some(node) = next_victim(&mut groups, wanted, rng) {
        let id = kill(run, vec![node])?;
        if killed.is_empty() && rng.random_bool(0.5) {
            run.run_clients(up_to(LONGEST_GAP, rng), &mut ())?;
            run.heal(id)?;
            await_unusual_probe(run, trigger, rng)?;
            kill(run, vec![node])?;
        }
        killed.push(node);
        if groups.iter().all(|group| group.failures == 0) || rng.random_ratio(1, 4) {
            break;
        }
        wanted = await_unusual_probe(run, trigger, rng)?;
        // In a group that gets another kill, a restart would be one failure more than it tolerates.
        let open = groups.iter().filter(|group| group.failures > 0).flat_map(|group| &group.nodes);
        let spared: Vec<NodeId> = open.chain(&killed).copied().collect();
        if restart_others(run, &spared, rng)? {
            wanted = await_unusual_probe(run, trigger, rng)?;
        }
    }
    if rng.random_bool(0.5) {
        await_unusual_probe(run, trigger, rng)?;
    }
    restart_others(run, &killed, rng)?;
    killed.sort_unstable();
    Ok(killed)
}

/// Runs the clients until one of the next unusual probes, or a little longer. Returns the node that emitted
/// it.
fn await_unusual_probe(
    run: &mut Interpreter<'_>,
    trigger: &mut Trigger,
    rng: &mut Rng,
) -> Step<Option<NodeId>> {
    trigger.arm(rng.random_range(1..=6));
    run.run_clients(LONGEST_GAP, trigger)?;
    let source = trigger.arm(0);
    if rng.random_bool(0.5) {
        run.run_clients(up_to(REACTION, rng), &mut ())?;
    }
    Ok(source)
}

/// Waits for an unusual probe: the system is then reacting to a kill, as in an election.
#[derive(Debug, Default)]
struct Trigger {
    /// One sample of each probe name seen in normal operation.
    usual: Vec<AnyProbe>,
    /// How many unusual probes must still come. Until this is first set, every probe is usual.
    wanted: Option<u32>,
    /// The node that emitted the last unusual probe.
    source: Option<NodeId>,
}

impl Watcher for Trigger {
    fn probe(&mut self, node: NodeId, probe: &AnyProbe) {
        if self.usual.iter().any(|usual| usual.is_like(probe)) {
            return;
        }
        match &mut self.wanted {
            None => self.usual.push(probe.clone()),
            Some(0) => {}
            Some(wanted) => {
                *wanted -= 1;
                self.source = (*wanted == 0).then_some(node);
            }
        }
    }

    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        self.source.is_some()
    }
}

impl Trigger {
    /// Fires after `probes` unusual probes, or never with 0. Returns the node that last fired it.
    fn arm(&mut self, probes: u32) -> Option<NodeId> {
        self.wanted = Some(probes);
        self.source.take()
    }
}

#[cfg(test)]
mod tests {
    use rashomon_systems::two_phase_commit::Probe;

    use super::*;

    #[test]
    fn a_trigger_counts_only_probes_that_it_has_not_seen_during_the_warm_up() {
        let usual = AnyProbe::new(Probe::Status { unfinished: Vec::new() });
        let unusual = AnyProbe::new(Probe::Coordinator { epoch: 2, committed: Vec::new() });
        let mut trigger = Trigger::default();
        trigger.probe(NodeId(1), &usual);
        trigger.wanted = Some(2);
        for (node, probe) in [(1, &usual), (2, &unusual), (3, &usual)] {
            trigger.probe(NodeId(node), probe);
            assert_eq!(trigger.source, None);
        }
        trigger.probe(NodeId(4), &unusual);
        trigger.probe(NodeId(5), &unusual);
        assert_eq!(trigger.source, Some(NodeId(4)));
    }
}
