//! The warm-up of a black-box system, before the first fault.
//!
//! A node that accepts connections may still be electing a leader, and a wrong system file makes every
//! request fail. So the run waits until requests succeed. Then it learns which nodes serve clients: a node
//! that does so now must do so at the end.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, Outcome, Phase, SmallMap, Time, Value};
use rashomon_results::{Note, NoteKind, counted};

use super::evidence;
use crate::interpreter::{
    Completed, Interpreter, InterpreterError, Load, Report, Step, TICK, names, serving, until,
};

/// The longest pause after a request that failed.
const MAX_PAUSE: Duration = Duration::from_millis(640);
/// Number of successes without a write attempt after which a workload is considered read-only.
const READS: u64 = 30;
/// Number of attempts before concluding that a node does not serve reads itself, and the pause between
/// attempts.
const TRIES: usize = 3;
const PAUSE: Duration = Duration::from_millis(250);

/// Runs one operation at a time until a write succeeds. This is for a workload without a rehearsal, such as
/// the user's own. If only reads succeed, the run continues, and the verdict reports the lack of writes.
pub(crate) fn await_first_write(run: &mut Interpreter<'_>) -> Step {
    if let Some(program) = run.policy().system_file
        && run.plan().is_unchecked()
    {
        return if run.plan().has_clients() { super::reach::learn_reach(run, program) } else { Ok(()) };
    }
    let timeout = run.baseline().warm_up_timeout;
    let end = run.deadline(run.now(), timeout);
    let mut pause = MAX_PAUSE / 64;
    let mut last = String::new();
    while !run.baseline().writes.has_any()
        && (run.baseline().writes.is_tried || run.successes() < READS)
        && !run.has_result()
        && !end.has_passed(run.now())
    {
        run.run_clients(timeout, &mut until(|run| !run.is_idle()))?;
        for Completed { open, op, .. } in await_open(run)? {
            let Some(error) = &op.error else { continue };
            if pause == MAX_PAUSE / 2 {
                run.report(Report::Warning(format!("`{}` does not succeed yet: {error}", op.f)));
            }
            run.wait(pause)?;
            pause = MAX_PAUSE.min(pause * 2);
            last = evidence(run, &open.invocation, &op);
        }
    }
    if run.successes() > 0 || run.has_result() {
        return Ok(());
    }
    let tries = counted(run.invocations(), "try", "tries");
    let evidence = last.replace('\n', "\n  ");
    let text = format!(
        "no request succeeded before the first fault, in {tries} over {timeout:?}{}. The last one:{evidence}",
        run.policy().timeout_key
    );
    Err(InterpreterError::NoService(text).into())
}

/// Waits until the empty cluster answers a read. A shell uses this instead of the usual warm-up, which writes
/// data.
pub(crate) fn await_first_read(run: &mut Interpreter<'_>) -> Step {
    let end = run.deadline(run.now(), run.baseline().warm_up_timeout);
    let workload = run.workload();
    let read = workload.final_reads().first().map(|read| workload.request(read).body);
    let Some(body) = read else { return Ok(()) };
    while !end.has_passed(run.now()) && run.crashed().is_empty() {
        // Reaching the timeout is no error, since a program may answer with an error for a key that it has
        // never stored.
        if matches!(
            run.request(serving(run.roles(), &body), body.clone())?,
            Outcome::Ok(..) | Outcome::Mismatch(..)
        ) {
            break;
        }
        run.wait(TICK)?;
    }
    Ok(())
}

/// Sends a read to each node alone, to see whether it serves the read itself, refers to another node, or
/// does neither.
pub(crate) fn learn_fallbacks(run: &mut Interpreter<'_>) -> Step<SmallMap<NodeId, Fallback>> {
    let reads = run.workload().final_reads();
    let read = reads.iter().find(|read| run.baseline().writes.has_key(read.key.as_ref())).or(reads.first());
    let servers = read.map_or_default(|read| serving(run.roles(), &run.workload().request(read).body));
    let Some(read) = read else { return Ok(SmallMap::new()) };
    if servers.len() <= 1 {
        return Ok(SmallMap::new());
    }
    if run.plan().system.conventions().is_judged_at_end && run.workload().converges() {
        return Ok(servers.iter().map(|node| (*node, Fallback::Never)).collect());
    }
    let mut others = unserved(run, read, &servers, Fallback::Never)?;
    for _ in 1..TRIES {
        run.wait(if others.is_empty() { Duration::ZERO } else { PAUSE })?;
        others = unserved(run, read, &others, Fallback::Never)?;
    }
    let mut exempt = unserved(run, read, &others, Fallback::Redirect)?;
    // Leaders change, so any node may later behave as the current followers do.
    let usual = if others.len() > exempt.len() { Fallback::Redirect } else { Fallback::Never };
    if !exempt.is_empty() {
        let text = format!(
            "before any fault, {} neither served a `{}` nor referred it to another node, so the final reads do not require that",
            names(&exempt),
            read.f
        );
        run.report(Report::Note(Note::new(NoteKind::NodesDoNotServe, text)));
        // If the same nodes fail for every key, they never serve reads, and only they are exempt. Otherwise
        // they are followers or own other shards. That can change, so all nodes are exempt.
        let mut has_own_role = others.len() + 1 < servers.len();
        for read in reads.iter().take(TRIES * 2) {
            has_own_role = has_own_role && unserved(run, read, &servers, usual)? == exempt;
        }
        if !has_own_role {
            exempt.clone_from(&servers);
        }
    }
    let fallback = |node: &NodeId| (*node, if exempt.contains(node) { Fallback::Always } else { usual });
    Ok(servers.iter().map(fallback).collect())
}

/// Sends a read to each of these nodes, and returns those for which it fails.
fn unserved(
    run: &mut Interpreter<'_>,
    read: &Invocation,
    nodes: &[NodeId],
    fallback: Fallback,
) -> Step<Vec<NodeId>> {
    // Keep this read out of the history, where a checker would mistake it for a final read. A read with an
    // effect, such as a dequeue, must be recorded, so it becomes an ordinary operation.
    let is_unrecorded = run.workload().request(read).read_only;
    let value = if !is_unrecorded && Phase::of(&read.value) == Phase::Final {
        Value::Null
    } else {
        read.value.clone()
    };
    run.with_load(Load { is_unrecorded, ..Load::default() }, |run| {
        nodes.iter().try_for_each(|&node| {
            let thread = run.new_client(node);
            run.invoke(
                thread,
                Invocation { node: Some(node), value: value.clone(), ..read.clone() },
                fallback,
            )
        })
    })?;
    let ended = await_open(run)?;
    for completed in &ended {
        run.end_client(completed.open.thread);
    }
    let failed = ended.into_iter().filter(|completed| completed.op.kind != Kind::Ok);
    let mut nodes: Vec<NodeId> = failed.filter_map(|completed| completed.open.invocation.node).collect();
    nodes.sort_unstable();
    Ok(nodes)
}

/// Waits until all open operations have ended. There is no time limit, since starting a client program can
/// take longer than a request's timeout.
pub(super) fn await_open(run: &mut Interpreter<'_>) -> Step<Vec<Completed>> {
    let mut completed = Vec::new();
    while !run.is_idle() {
        completed.extend(run.next_completion(Time::MAX)?);
    }
    Ok(completed)
}
