//! `inbound-partition`: all links to as many nodes as the system tolerates are cut, one node after the other.
//!
//! These nodes go on sending, and suspect the others, which must still serve the clients.

use rashomon_core::switch::LinkRule;
use rashomon_core::{Direction, Disruption, Fault, FaultKind, Link, Rng, Target};
use rashomon_nemesis::up_to;

use super::faults::{LONGEST_GAP, await_repair, maybe_leader, next_victim, restart_others};
use super::service::await_service;
use crate::interpreter::{Interpreter, Load, Step, names};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    await_repair(run)?;
    let mut groups = run.plan().tolerances();
    let mut wanted = maybe_leader(run, rng);
    let mut load = Load::default();
    while let Some(node) = next_victim(&mut groups, wanted, rng) {
        let fault = Fault::Isolate { target: Target::Nodes(vec![node]), direction: Direction::Incoming };
        let links = Link::all(run.nodes()).filter(|link| link.to == node).collect();
        let rule = LinkRule { cut: true, ..LinkRule::default() };
        run.inject(fault, Disruption::Links { kind: FaultKind::Isolate, links, rule })?;
        load.avoided.push(node);
        run.with_load(load.clone(), |run| run.run_clients(up_to(LONGEST_GAP, rng), &mut ()))?;
        // The others must also elect a leader while a node is cut off.
        wanted = run.leader(run.nodes());
    }
    restart_others(run, &load.avoided, rng)?;
    let after = format!("{} stopped receiving messages", names(&load.avoided));
    run.with_load(load, |run| await_service(run, &after))
}
