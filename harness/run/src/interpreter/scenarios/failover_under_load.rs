//! `failover-under-load`: nodes are killed while clients continue, and stay down. The others must serve the
//! clients, and recover.
//!
//! A restarted node often repairs problems that the others could not. So only this scenario reveals a system
//! that waits forever for a dead node. Each round uses other nodes and other moments.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{AnyProbe, FaultKind, NodeId, Rng, Scenario, Seed};

use super::faults::{LONGEST_FAULTS, LONGEST_GAP, next_victim};
use crate::interpreter::{Halt, Interpreter, Step, after};
use crate::nemesis::{FaultScheduler, REACTION, up_to};
use crate::plan::{Nemesis, Random};

/// The number of failovers under load in one run.
const ROUNDS: u64 = 4;
/// How long clients run before the first kill. Probes seen during this time are the baseline.
const WARM_UP: Duration = Duration::from_secs(1);

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    for round in 0..ROUNDS {
        run.await_repair()?;
        if !run.record.violations.is_empty() {
            return Err(Halt::Reported);
        }
        let killed = kill_one_by_one(run, rng)?;
        run.await_service(&after(&killed))?;
        if round % 2 == 1 {
            disturb(run, &killed, rng)?;
        }
        run.idle(run.plan.system.settle)?;
        run.check_recovery(Duration::ZERO, &killed)?;
        if run.plan.system.scenarios.iter().any(|scenario| matches!(scenario, Scenario::Quiescence)) {
            super::quiescence::run(run, &killed)?;
        }
        run.heal()?;
    }
    Ok(())
}

/// Injects faults of the network while the killed nodes stay down, and heals only these. No process restarts,
/// since that would set its timers again.
fn disturb(run: &mut Interpreter<'_>, killed: &[NodeId], rng: &mut Rng) -> Step {
    let kinds = vec![FaultKind::Partition, FaultKind::Isolate, FaultKind::Loss];
    let interval = Some(Duration::from_millis(rng.random_range(200..=1200)));
    let nemesis = Nemesis::Random(Random { kinds, interval, triggered: true, ..Random::default() });
    let (kills, now) = (run.faults.active(), run.world.now());
    let of_plan = run.faults.replace(FaultScheduler::new(&nemesis, LONGEST_FAULTS, Seed(rng.random()).rng()));
    run.faults.start(now);
    run.faults.resume(now);
    run.run_clients(LONGEST_FAULTS)?;
    run.faults.stop();
    run.faults.replace(of_plan);
    for id in run.faults.active().into_iter().filter(|id| !kills.contains(id)) {
        run.heal_one(id)?;
    }
    run.drain()?;
    run.check_recovery(run.plan.system.settle, killed)?;
    run.await_service(&format!("{}, and later faults were healed", after(killed)))
}

/// Kills one node, and then more while the system reacts. Half of the time the first one returns, and is
/// killed again while it catches up. The other nodes at most restart, so the system must be able to continue
/// with them.
fn kill_one_by_one(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step<Vec<NodeId>> {
    run.scenario.trigger = Some(Trigger::default());
    run.run_clients(WARM_UP)?;
    arm_trigger(run, 0);
    let mut groups = run.plan.tolerances();
    let mut wanted = run.faults.leader(&run.nodes).filter(|_| rng.random_bool(0.5));
    let mut killed = Vec::new();
    while let Some(node) = next_victim(&mut groups, wanted, rng) {
        let id = run.kill(vec![node])?;
        if killed.is_empty() && rng.random_bool(0.5) {
            run.run_clients(up_to(LONGEST_GAP, rng))?;
            run.heal_one(id)?;
            await_unusual_probe(run, rng)?;
            run.kill(vec![node])?;
        }
        killed.push(node);
        if groups.iter().all(|group| group.failures == 0) || rng.random_ratio(1, 4) {
            break;
        }
        wanted = await_unusual_probe(run, rng)?;
        // In a group that gets another kill, a restart would be one failure more than it tolerates.
        let open = groups.iter().filter(|group| group.failures > 0).flat_map(|group| &group.nodes);
        let spared: Vec<NodeId> = open.chain(&killed).copied().collect();
        if run.restart_others(&spared, rng)? {
            wanted = await_unusual_probe(run, rng)?;
        }
    }
    if rng.random_bool(0.5) {
        await_unusual_probe(run, rng)?;
    }
    run.restart_others(&killed, rng)?;
    run.scenario.trigger = None;
    killed.sort_unstable();
    Ok(killed)
}

/// Runs the clients until one of the next unusual probes, or a little longer. Returns the node that emitted
/// it.
fn await_unusual_probe(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step<Option<NodeId>> {
    arm_trigger(run, rng.random_range(1..=6));
    run.run_clients_until(LONGEST_GAP, &|run| run.scenario.trigger.as_ref().is_some_and(Trigger::has_fired))?;
    let source = arm_trigger(run, 0);
    if rng.random_bool(0.5) {
        run.run_clients(up_to(REACTION, rng))?;
    }
    Ok(source)
}

/// Arms the trigger to fire after `probes` unusual probes, or disarms it with 0. Returns the node that last
/// fired it.
fn arm_trigger(run: &mut Interpreter<'_>, probes: u32) -> Option<NodeId> {
    let trigger = run.scenario.trigger.as_mut()?;
    trigger.wanted = Some(probes);
    trigger.source.take()
}

/// Waits for an unusual probe: the system is then reacting to a kill, as in an election.
#[derive(Debug, Default)]
pub(crate) struct Trigger {
    /// One sample of each probe name seen in normal operation.
    usual: Vec<AnyProbe>,
    /// How many unusual probes must still come. Until this is first set, every probe is usual.
    wanted: Option<u32>,
    /// The node that emitted the last unusual probe.
    source: Option<NodeId>,
}

impl Trigger {
    pub(crate) fn observe(&mut self, node: NodeId, probe: &AnyProbe) {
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

    fn has_fired(&self) -> bool {
        self.source.is_some()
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
        trigger.observe(NodeId(1), &usual);
        trigger.wanted = Some(2);
        for (node, probe) in [(1, &usual), (2, &unusual), (3, &usual)] {
            trigger.observe(NodeId(node), probe);
            assert!(!trigger.has_fired());
        }
        trigger.observe(NodeId(4), &unusual);
        trigger.observe(NodeId(5), &unusual);
        assert_eq!(trigger.source, Some(NodeId(4)));
    }
}
