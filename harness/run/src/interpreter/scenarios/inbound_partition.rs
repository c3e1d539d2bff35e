//! `inbound-partition`: all links to as many nodes as the system tolerates are cut, one node after the other.
//!
//! These nodes go on sending, and suspect the others, which must still serve the clients.

use rand::RngExt;
use rashomon_core::switch::LinkRule;
use rashomon_core::{Direction, Disruption, Fault, FaultKind, Link, Rng, Target};

use super::faults::{LONGEST_GAP, next_victim};
use crate::interpreter::{Interpreter, Step, names};
use crate::nemesis::up_to;

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    run.await_repair()?;
    let mut groups = run.plan.tolerances();
    let mut wanted = run.faults.leader(&run.nodes).filter(|_| rng.random_bool(0.5));
    while let Some(node) = next_victim(&mut groups, wanted, rng) {
        let fault = Fault::Isolate { target: Target::Nodes(vec![node]), direction: Direction::Incoming };
        let links = Link::all(&run.nodes).filter(|link| link.to == node).collect();
        let rule = LinkRule { cut: true, ..LinkRule::default() };
        run.inject(fault, Disruption::Links { kind: FaultKind::Isolate, links, rule })?;
        run.router.avoid(node);
        run.run_clients(up_to(LONGEST_GAP, rng))?;
        // The others must also elect a leader while a node is cut off.
        wanted = run.faults.leader(&run.nodes);
    }
    let cut_off = run.router.avoided().to_vec();
    run.restart_others(&cut_off, rng)?;
    run.await_service(&format!("{} stopped receiving messages", names(&cut_off)))
}
