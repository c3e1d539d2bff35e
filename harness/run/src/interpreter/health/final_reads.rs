//! The final reads: a healthy system returns every key through every node that should serve it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, Op, Phase, Time};
use rashomon_verdict::recovery::{Limits, SampleResult, Signal, Tally, Timeline, judge, limits};
use rashomon_verdict::thresholds::{FINAL_READ_DIVISOR, LONGEST_WAIT_TIMEOUTS};
use rashomon_verdict::{Failure, Incident};

use super::{after, evidence, of_operation};
use crate::interpreter::clients::throttle::Throttle;
use crate::interpreter::{Completed, Halt, Interpreter, Step, serving};

/// The pause before a read that failed is repeated.
const RETRY: Duration = Duration::from_millis(100);
/// A program gets no request of the workload for this long after a final read has failed. The reads may have
/// filled its queue or used up its rate limit, and clients that retry would keep it overloaded.
const REST: Duration = Duration::from_secs(3);
/// Some keys take several steps to read, such as a queue. A node gets this many further steps at full speed,
/// and [`STEPS_PER_OPERATION`] more for each earlier operation of the run. Later steps wait for [`RETRY`], so
/// that a queue which never becomes empty does not fill the history.
const MIN_FAST_STEPS: u64 = 1000;
/// An element of a queue may need a `receive` and an `ack`.
const STEPS_PER_OPERATION: u64 = 2;
/// A node gets one client for this many final reads. With few reads, a single client keeps them in the
/// workload's order.
const READS_PER_CLIENT: usize = 16;

/// The final reads of one client, through one node.
struct Reader {
    left: VecDeque<Invocation>,
    /// How many reads at the end of `left` may be dropped if the time budget runs out. These are repeated
    /// passes, which are required only to compare several nodes.
    optional: usize,
    /// The node whose reads this client checks.
    home: NodeId,
    /// The node to ask first. After a failure it may differ from `home`, if `fallback` allows that.
    node: NodeId,
    fallback: Fallback,
    /// When the next request is due. `None` while a request is open, and when the reader has finished.
    due: Option<Time>,
    /// Whether a request is open.
    is_open: bool,
    /// When a read last succeeded, or when the first began.
    last_ok: Time,
    /// The last completion, if it was not `ok`.
    failed: Option<Op>,
    timeline: Timeline,
    /// Since when its reads are [behind](rashomon_workloads::Workload::is_behind) without progress.
    behind: Option<Time>,
}

/// Reads every key through every node that serves it and was not `killed`, with new processes. Returns how
/// many reads succeeded.
pub(crate) fn final_reads(run: &mut Interpreter<'_>, killed: &[NodeId]) -> Step<usize> {
    let reads = run.workload().final_reads();
    read_all(run, reads, run.plan().system.recovery.passes, killed)
}

/// Like [`final_reads()`], with these `reads`, each of which is done `passes` times.
pub(crate) fn read_all(
    run: &mut Interpreter<'_>,
    reads: Vec<Invocation>,
    passes: usize,
    killed: &[NodeId],
) -> Step<usize> {
    let mut readers = readers(run, reads, passes, killed);
    let max_readers = run.plan().usual_concurrency().max(1);
    let mut throttles = BTreeMap::new();
    if run.policy().throttles_final_reads {
        throttles.extend(readers.values().map(|reader| (reader.home, Throttle::new(max_readers))));
    }
    let start = run.calm_from();
    let timeout = run.baseline().recovery_timeout;
    let mut done = 0;
    let mut last_done = start;
    let mut rested = Time::ZERO;
    let fast_steps = MIN_FAST_STEPS + STEPS_PER_OPERATION * run.invocations() * passes as u64;
    let mut steps = BTreeMap::<NodeId, u64>::new();
    loop {
        let now = run.now();
        let idle = run.elapsed(last_done);
        if idle >= timeout * LONGEST_WAIT_TIMEOUTS {
            for reader in readers.values_mut() {
                reader.due.take_if(|due| *due <= now);
            }
        }
        let due = send_due_reads(run, &mut readers, &throttles)?;
        let is_over = due.is_none() && run.is_idle() || idle >= timeout * (LONGEST_WAIT_TIMEOUTS + 1);
        if is_over || !run.crashed().is_empty() {
            break;
        }
        let Some(completed) = run.next_completion(due.unwrap_or(Time::MAX))? else { continue };
        let reader = readers.get_mut(&completed.open.thread).expect("only final reads are open now");
        reader.is_open = false;
        if let Some(throttle) = throttles.get_mut(&reader.home) {
            throttle.observe(&completed, run.plan(), timeout);
        }
        let span = completed.open.invoked..completed.op.time;
        let error = completed.error();
        if completed.answered.is_none() || completed.open.hidden_error.is_some() {
            rested = span.end + REST;
        }
        if advance(run, reader, completed) {
            done += 1;
            last_done = last_done.max(run.now());
            if reader.left.len() <= reader.optional && run.is_over_budget() {
                reader.left.clear();
                reader.due = None;
            }
        } else if reader.failed.is_none() {
            let steps = steps.entry(reader.home).or_default();
            *steps += 1;
            if *steps > fast_steps {
                reader.due = reader.due.map(|due| due + RETRY);
            }
        }
        let result = if reader.failed.is_some() { error } else { SampleResult::Ok };
        reader.timeline.add(&Signal::FinalReads(reader.home), span, result);
        if result.is_error() && has_missed_deadline(run, &mut reader.timeline) {
            reader.due = None;
            // Slowing down has not helped, so do not delay the other readers of this node any longer.
            throttles.remove(&reader.home);
        }
    }
    run.drain(&mut ())?;
    for thread in readers.keys() {
        run.end_client(*thread);
    }
    let missing: usize = readers.values().map(|reader| reader.left.len()).sum();
    let missing_text = format!("{missing} of {} final reads are missing", done + missing);
    for mut reader in readers.into_values() {
        // If the time has run out, a read may have failed just once.
        let Some(op) = reader.failed.as_ref().filter(|_| has_missed_deadline(run, &mut reader.timeline))
        else {
            continue;
        };
        let waited = run.stalls().active(reader.last_ok..op.time);
        let home = reader.home;
        let symptom = format!(
            "`{}` through {home} kept failing for {:.0} s after {}{}; {missing_text}",
            op.f,
            waited.as_secs_f64(),
            after(killed),
            run.policy().timeout_key,
        );
        run.store_timeline(reader.timeline.clone(), judge(&reader.timeline))?;
        let text = symptom + &evidence(run, &reader.left[0], op);
        let failure =
            Failure::liveness("unreadable", waited, &text).shown_by(op).with_samples(reader.timeline);
        return Err(of_operation(failure, run, &reader.left[0]).into());
    }
    if missing > 0 && run.crashed().is_empty() {
        run.incident(Incident::FinalReadsTimedOut { missing, total: done + missing });
    }
    if missing > 0 {
        return Err(Halt::Reported);
    }
    if run.policy().throttles_final_reads && rested > run.now() {
        run.wait(rested.since(run.now()))?;
    }
    Ok(done)
}

fn has_missed_deadline(run: &Interpreter<'_>, timeline: &mut Timeline) -> bool {
    timeline.set_stalls(&run.stalls());
    run.has_given_up() || judge(timeline).outage().is_some()
}

/// Sends the reads that are due, as far as the throttle of each node allows. Returns when the next read is
/// due, or `None` if no reader waits.
fn send_due_reads(
    run: &mut Interpreter<'_>,
    readers: &mut BTreeMap<usize, Reader>,
    throttles: &BTreeMap<NodeId, Throttle>,
) -> Step<Option<Time>> {
    let now = run.now();
    let mut open = BTreeMap::<NodeId, usize>::new();
    for reader in readers.values().filter(|reader| reader.is_open) {
        *open.entry(reader.home).or_default() += 1;
    }
    let mut waiting: Vec<_> = readers.iter_mut().collect();
    // The readers of a node take turns. Otherwise two errors far apart would look like one long outage.
    waiting.sort_by_key(|(_, reader)| (reader.home, reader.due));
    let mut later = Vec::new();
    for (thread, reader) in waiting {
        let Some(due) = reader.due else { continue };
        let open = open.entry(reader.home).or_default();
        let start = throttles.get(&reader.home).map_or(due, |throttle| throttle.next_start(*open).max(due));
        if start > now {
            later.push(start);
            continue;
        }
        *open += 1;
        reader.is_open = true;
        reader.due = None;
        let mut read = reader.left[0].clone();
        read.node = read.node.filter(|_| run.workload().is_pinned(&read)).or(Some(reader.node));
        run.invoke(*thread, read, reader.fallback)?;
    }
    Ok(later.into_iter().min())
}

/// How many final reads the run would need if it ended now.
pub(crate) fn count_final_reads(run: &Interpreter<'_>) -> usize {
    let by_node = reads_by_node(run, run.workload().final_reads());
    by_node.values().map(Vec::len).sum::<usize>() * run.plan().system.recovery.passes
}

/// The final reads of each node that serves some.
fn reads_by_node(run: &Interpreter<'_>, reads: Vec<Invocation>) -> BTreeMap<NodeId, Vec<Invocation>> {
    let mut by_node = BTreeMap::<_, Vec<_>>::new();
    for read in reads {
        let servers = serving(run.roles(), &run.workload().request(&read).body);
        for node in servers.iter().copied().filter(|node| read.node.is_none_or(|named| named == *node)) {
            by_node.entry(node).or_default().push(read.clone());
        }
    }
    by_node
}

/// Creates the readers, keyed by thread. A program gets about as many as the plan had clients at most.
fn readers(
    run: &mut Interpreter<'_>,
    reads: Vec<Invocation>,
    passes: usize,
    killed: &[NodeId],
) -> BTreeMap<usize, Reader> {
    let plan = run.plan();
    let mut by_node = reads_by_node(run, reads);
    by_node.retain(|node, _| !killed.contains(node));
    let max_clients =
        if run.policy().throttles_final_reads { plan.usual_concurrency() / by_node.len().max(1) } else { 1 };
    let now = run.now();
    let mut readers = BTreeMap::new();
    let timeout = run.baseline().recovery_timeout;
    let limits = Limits { min_failure: timeout / FINAL_READ_DIVISOR, ..limits(timeout, Duration::ZERO) };
    let optional_passes = if by_node.len() == 1 { passes - 1 } else { 0 };
    for (node, reads) in by_node {
        let clients = (reads.len() / READS_PER_CLIENT).min(max_clients).max(1);
        for share in reads.chunks(reads.len().div_ceil(clients)) {
            let left = vec![share; passes].concat().into();
            let fallback =
                if share[0].node.is_some() { Fallback::Always } else { run.baseline().fallback(node) };
            let timeline = new_timeline(run, Signal::FinalReads(node), limits);
            readers.insert(
                run.new_client(node),
                Reader {
                    left,
                    optional: share.len() * optional_passes,
                    home: node,
                    node,
                    fallback,
                    due: Some(now),
                    is_open: false,
                    last_ok: now,
                    failed: None,
                    timeline,
                    behind: None,
                },
            );
        }
    }
    readers
}

/// A timeline for the reads of one client.
fn new_timeline(run: &Interpreter<'_>, signal: Signal, limits: Limits) -> Timeline {
    let healed = run.unchecked_healing();
    let mut timeline = Timeline::new(healed.unwrap_or(run.calm_from()), limits);
    timeline.require(signal.clone(), Tally::default());
    // If the reads go on failing until the deadline, they continue the outage of the last fault.
    if let Some(healed) = healed
        && run.last_success() < Some(healed)
        && run.elapsed(healed) < limits.timeout
    {
        timeline.add(&signal, healed..healed, SampleResult::Error);
    }
    timeline
}

/// Decides what a reader does after this completion. Returns whether it has finished a key with a
/// success.
fn advance(
    run: &Interpreter<'_>,
    reader: &mut Reader,
    Completed { open, op, malformed, .. }: Completed,
) -> bool {
    let now = run.now();
    let is_ok = op.kind == Kind::Ok;
    let is_final = Phase::of(&open.invocation.value) == Phase::Final;
    if is_ok && !is_final && run.workload().is_behind(&open.invocation, &op) {
        let is_late = run.elapsed(*reader.behind.get_or_insert(now)) >= run.catch_up_time();
        if !is_late || open.invocation.value.is_null() {
            if is_late {
                reader.left[0].value = Phase::Final.into();
            }
            reader.last_ok = now;
            reader.failed = None;
            reader.due = Some(if is_late { now } else { now + RETRY });
            return false;
        }
    }
    reader.behind.take_if(|since| is_ok && run.elapsed(*since) < run.catch_up_time());
    // A program may answer with an error for a key that it has never stored.
    let is_unwritten = run.baseline().writes.is_unwritten(op.key.as_ref());
    let mut next = run.workload().after_final(&open.invocation, &op);
    if !is_ok && (malformed.is_some() || is_unwritten) {
        next = None;
    }
    let is_done = next.is_none();
    match next {
        Some(next) => reader.left[0] = next,
        None => drop(reader.left.pop_front()),
    }
    if is_ok || is_done {
        reader.last_ok = now;
        reader.failed = None;
        reader.due = (!reader.left.is_empty()).then_some(now);
    } else {
        reader.due = Some(now + RETRY);
        reader.failed = Some(op);
        if reader.fallback == Fallback::Always {
            // Move to the next node here, since the client does not do that by itself after every kind of
            // failure.
            let servers = serving(run.roles(), &run.workload().request(&open.invocation).body);
            reader.node = NodeId::starting_at(reader.node, &servers)[1 % servers.len()];
        }
    }
    is_ok && is_done
}
