//! `slow-network` and `slow-disks`: one client must be served while every message, or every sync, takes
//! longer.
//!
//! This finds a system that times out a round of its protocol before the answers can arrive, and so never
//! finishes one. With slow disks, a single step can outlast a lease or a timeout while heartbeats continue.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::switch::LinkRule;
use rashomon_core::{Disruption, Fault, FaultKind, Link, Rng, Target};

use super::faults::{await_repair, restart};
use super::service::{SERVED, await_service_for, grace};
use crate::interpreter::{Interpreter, Load, Step};

/// The time to recover from a restart with slow links or disks. A new leader may need a round trip for each
/// part of a long log.
const SLOW_RECOVERY: Duration = Duration::from_mins(1);
/// Multiplier of the client timeout while disks are slow.
const TIMEOUT_FACTOR: u32 = 5;

pub(super) fn network(run: &mut Interpreter<'_>, delay: Duration, rng: &mut Rng) -> Step {
    let by = run.plan().system.delay_with(delay, &run.plan().options, run.plan().nodes);
    let links = Link::all(run.nodes()).collect();
    let rule = LinkRule { delay: by, ..LinkRule::default() };
    await_repair(run)?;
    run.inject(
        Fault::Delay { target: Target::All, by },
        Disruption::Links { kind: FaultKind::Delay, links, rule },
    )?;
    serve_one_client(run, 1, &format!("all messages were delayed by {by:?}"), rng)
}

pub(super) fn disks(run: &mut Interpreter<'_>, sync: Duration, rng: &mut Rng) -> Step {
    let by = run.plan().system.delay_with(sync, &run.plan().options, run.plan().nodes);
    await_repair(run)?;
    run.inject(
        Fault::SlowDisk { target: Target::All },
        Disruption::SlowDisk { nodes: run.nodes().to_vec(), at_least: by, at_most: by },
    )?;
    serve_one_client(run, TIMEOUT_FACTOR, &format!("all syncs were delayed by {by:?}"), rng)
}

/// Runs one client until it is served. Several clients would delay each other beyond their timeouts.
///
/// Half of the time all nodes restart first, so that they must also elect a leader and recover under the
/// fault.
fn serve_one_client(run: &mut Interpreter<'_>, factor: u32, after: &str, rng: &mut Rng) -> Step {
    let mut grace = grace(run);
    if run.plan().system.durable && rng.random_bool(0.5) {
        restart(run, run.nodes().to_vec())?;
        grace = SLOW_RECOVERY;
    }
    let threads = Some(run.idle_clients().choose(rng).into_iter().copied().collect());
    run.with_load(Load { threads, timeouts: Some(factor), ..Load::default() }, |run| {
        let result = await_service_for(run, SERVED * factor, grace, after);
        run.drain(&mut ())?;
        result
    })
}
