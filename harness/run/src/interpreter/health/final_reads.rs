//! A round of final reads: a healthy system returns every key through every node that should serve it.
//!
//! A read that fails is repeated until the recovery timeout, and one that is behind until the
//! [wait for missing data](super::losses) is over.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, Op, Phase, ReasonKind, SmallMap, SmallSet, Time, Value};
use rashomon_verdict::recovery::{Limits, SampleResult, Signal, Tally, Timeline, judge, limits};
use rashomon_verdict::thresholds::{FINAL_READ_DIVISOR, LONGEST_WAIT_TIMEOUTS, MIN_LAG};
use rashomon_verdict::{Failure, Incident};

use super::losses::{Wait, announce};
use super::read_errors::ReadErrors;
use super::{after, evidence, of_operation};
use crate::interpreter::clients::throttle::Throttle;
use crate::interpreter::{Completed, Halt, Interpreter, Report, Step, serving};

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
/// Readers that begin to wait within this time share one message.
const MESSAGE_GAP: Duration = Duration::from_secs(10);
/// How often a long round says how many reads are left.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

/// What a round of final reads has found.
#[derive(Default)]
pub(crate) struct Round {
    /// How many reads have succeeded.
    pub(super) done: usize,
    /// Whether the last answer to some read was behind.
    pub(super) is_behind: bool,
    /// The keys on which nodes disagree, if the workload converges.
    pub(super) disputed: BTreeSet<Option<String>>,
    /// The first answer for each key, if the workload converges.
    states: BTreeMap<Option<String>, Value>,
    /// When the run has last said what it waits for.
    announced: Option<Time>,
    pub(super) errors: ReadErrors,
}

impl Round {
    /// Whether a wait that has just become long gets a message of its own.
    fn takes_message(&mut self, now: Time) -> bool {
        self.announced.take_if(|last| now >= *last + MESSAGE_GAP);
        self.announced.is_none() && self.announced.replace(now).is_none()
    }
}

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
    /// When a read last succeeded, or else when the first began or the outage did that they continue.
    last_ok: Time,
    /// The last read and its completion, if that was not `ok`.
    failed: Option<(Invocation, Op)>,
    /// Whether the node has not understood that read.
    is_rejected: bool,
    timeline: Timeline,
    /// Lasts while its reads are [behind](rashomon_workloads::Workload::is_behind) without progress.
    wait: Wait,
    /// The reads that have stayed behind. They are repeated as proofs when all readers have finished, since
    /// a checker takes an element for recovered if any node shows it later.
    late: Vec<Invocation>,
}

/// Does each of these `reads` `passes` times through every node that serves it and was not `killed`, with new
/// processes.
pub(crate) fn read_all(
    run: &mut Interpreter<'_>,
    reads: Vec<Invocation>,
    passes: usize,
    killed: &[NodeId],
) -> Step<Round> {
    let mut readers = readers(run, reads, passes, killed);
    let mut throttles = throttles(run, &readers);
    let start = run.calm_from();
    let timeout = run.baseline().recovery_timeout;
    let idle_timeout = timeout.max(run.plan().system.settle);
    let mut round = Round::default();
    let mut has_announced_failure = false;
    let mut last_progress = run.now();
    let mut last_done = start;
    let mut rested = Time::ZERO;
    let fast_steps = MIN_FAST_STEPS + STEPS_PER_OPERATION * run.invocations() * passes as u64;
    let mut served = SmallMap::<NodeId, Invocation>::new();
    let mut steps = SmallMap::<NodeId, u64>::new();
    loop {
        let now = run.now();
        let idle = run.elapsed(last_done);
        if idle >= idle_timeout * LONGEST_WAIT_TIMEOUTS {
            for reader in readers.values_mut() {
                reader.due.take_if(|due| *due <= now);
            }
        }
        let due = send_due_reads(run, &mut readers, &throttles)?;
        if idle >= idle_timeout * (LONGEST_WAIT_TIMEOUTS + 1) || !run.crashed().is_empty() {
            break;
        }
        if due.is_none() && run.is_idle() {
            if queue_late_reads(&mut readers, now) {
                continue;
            }
            break;
        }
        let Some(completed) = run.next_completion(due.unwrap_or(Time::MAX))? else { continue };
        let reader = readers.get_mut(&completed.open.thread).expect("only final reads are open now");
        reader.is_open = false;
        if run.workload().is_preparation(&completed.open.invocation) {
            let next = run.workload().after_final(&completed.open.invocation, &completed.op);
            reader.left[0] = next.expect("a preparation has a next step");
            reader.due = Some(run.now());
            continue;
        }
        if let Some(throttle) = throttles.get_mut(&reader.home) {
            throttle.observe(&completed, run.plan(), timeout);
        }
        if reader.failed.is_none() {
            round.errors.observe(run, &completed);
        }
        if completed.open.is_read && completed.op.kind == Kind::Ok {
            served.insert(reader.home, completed.open.invocation.clone());
        }
        let span = completed.open.invoked..completed.op.time;
        let error = completed.error();
        if completed.answered.is_none() || completed.open.hidden_error.is_some() {
            rested = span.end + REST;
        }
        if is_repeated_for_lag(run, reader, &completed, &mut round) {
            reader.last_ok = run.now();
            reader.failed = None;
        } else if advance(run, reader, completed) {
            round.done += 1;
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
        } else if let Some((read, _)) = &reader.failed
            && run.elapsed(reader.last_ok) >= MIN_LAG
            && !std::mem::replace(&mut has_announced_failure, true)
        {
            let (seconds, key) = (timeout.as_secs_f64(), run.policy().timeout_key);
            let what = format!("`{}` through {} to succeed", read.f, reader.home);
            run.report(Report::Waiting(format!("{what}, for at most {seconds} s{key}")));
        }
        if run.policy().warms_up && run.now() >= last_progress + PROGRESS_INTERVAL {
            last_progress = run.now();
            let left: usize = readers.values().map(|reader| reader.left.len()).sum();
            run.report(Report::Waiting(format!("{left} more final reads, for as long as some succeed")));
        }
    }
    run.drain(&mut ())?;
    suspect_overload(run, &readers, &served)?;
    for thread in readers.keys() {
        run.end_client(*thread);
    }
    check_completion(run, readers, round.done, killed)?;
    if run.policy().throttles_final_reads && rested > run.now() {
        run.wait(rested.since(run.now()))?;
    }
    Ok(round)
}

/// The pace of the reads at each node of a program. A control run without mixes keeps to the rate here too.
fn throttles(run: &Interpreter<'_>, readers: &SmallMap<usize, Reader>) -> SmallMap<NodeId, Throttle> {
    let plan = run.plan();
    let nodes: SmallSet<NodeId> = readers.values().map(|reader| reader.home).collect();
    let throttle = || {
        if run.is_control_run() && !plan.changes_mix() {
            Throttle::even(plan, nodes.len())
        } else {
            Throttle::new(plan.usual_concurrency().max(1))
        }
    };
    nodes.iter().filter(|_| run.policy().throttles_final_reads).map(|node| (*node, throttle())).collect()
}

/// Gives the readers that have finished their late reads. Returns whether there are any.
fn queue_late_reads(readers: &mut SmallMap<usize, Reader>, now: Time) -> bool {
    let mut has_any = false;
    for reader in readers.values_mut().filter(|reader| reader.left.is_empty() && !reader.late.is_empty()) {
        reader.left = std::mem::take(&mut reader.late).into();
        reader.optional = 0;
        reader.due = Some(now);
        has_any = true;
    }
    has_any
}

/// If a node of a program has failed a reader, repeats the last read that it has `served`. If it refuses that
/// too, the pace of the reads may be the cause. So may their first burst, if the program was healthy before.
fn suspect_overload(
    run: &mut Interpreter<'_>,
    readers: &SmallMap<usize, Reader>,
    served: &SmallMap<NodeId, Invocation>,
) -> Step {
    let was_healthy = run.unchecked_healing().is_none() && !run.has_given_up();
    if run.policy().throttles_final_reads
        && let Some((thread, reader)) = readers.iter().find(|(_, reader)| reader.failed.is_some())
        && let Some(read) = served.get(&reader.home).or(reader.left.front().filter(|_| was_healthy))
    {
        run.invoke(*thread, Invocation { node: Some(reader.home), ..read.clone() }, Fallback::Never)?;
        while !run.is_idle() {
            if let Some(completed) = run.next_completion(Time::MAX)?
                && completed.failure.is_some_and(ReasonKind::is_refusal)
            {
                run.observe_overload(reader.last_ok);
            }
        }
    }
    Ok(())
}

/// Fails unless all readers have finished.
fn check_completion(
    run: &mut Interpreter<'_>,
    readers: SmallMap<usize, Reader>,
    done: usize,
    killed: &[NodeId],
) -> Step {
    let missing: usize = readers.values().map(|reader| reader.left.len() + reader.late.len()).sum();
    let missing_text = format!("{missing} of {} final reads are missing", done + missing);
    for mut reader in readers.into_values() {
        // If the system has never understood such a request, the workload does not fit it.
        let is_unknown = |(_, op): &(Invocation, Op)| !run.baseline().executed.contains(&op.f);
        if reader.is_rejected && reader.failed.as_ref().is_some_and(is_unknown) {
            continue;
        }
        // If the time has run out, a read may have failed just once.
        let Some((read, op)) =
            reader.failed.as_ref().filter(|_| has_missed_deadline(run, &mut reader.timeline))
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
        let text = symptom + &evidence(run, read, op);
        let failure =
            Failure::liveness("unreadable", waited, &text).shown_by(op).with_samples(reader.timeline);
        return Err(of_operation(failure, run, read).into());
    }
    if missing > 0 && run.crashed().is_empty() {
        run.incident(Incident::FinalReadsTimedOut { missing, total: done + missing });
    }
    if missing > 0 { Err(Halt::Reported) } else { Ok(()) }
}

fn has_missed_deadline(run: &Interpreter<'_>, timeline: &mut Timeline) -> bool {
    timeline.set_stalls(&run.stalls());
    run.has_given_up() || judge(timeline).outage().is_some()
}

/// Sends the reads that are due, as far as the throttle of each node allows. Returns when the next read is
/// due, or `None` if no reader waits.
fn send_due_reads(
    run: &mut Interpreter<'_>,
    readers: &mut SmallMap<usize, Reader>,
    throttles: &SmallMap<NodeId, Throttle>,
) -> Step<Option<Time>> {
    let now = run.now();
    let mut open = SmallMap::<NodeId, usize>::new();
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
fn reads_by_node(run: &Interpreter<'_>, reads: Vec<Invocation>) -> SmallMap<NodeId, Vec<Invocation>> {
    let mut by_node = SmallMap::<_, Vec<_>>::new();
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
) -> SmallMap<usize, Reader> {
    let plan = run.plan();
    let mut by_node = reads_by_node(run, reads);
    by_node.retain(|node, _| !killed.contains(node));
    let max_clients =
        if run.policy().throttles_final_reads { plan.usual_concurrency() / by_node.len().max(1) } else { 1 };
    let now = run.now();
    let mut readers = SmallMap::new();
    let timeout = run.baseline().recovery_timeout;
    let limits = Limits { min_failure: timeout / FINAL_READ_DIVISOR, ..limits(timeout, Duration::ZERO) };
    let optional_passes = if by_node.len() == 1 { passes - 1 } else { 0 };
    for (node, reads) in by_node {
        let clients = (reads.len() / READS_PER_CLIENT).min(max_clients).max(1);
        for share in reads.chunks(reads.len().div_ceil(clients)) {
            let left = vec![share; passes].concat().into();
            let fallback =
                if share[0].node.is_some() { Fallback::Always } else { run.baseline().fallback(node) };
            let timeline = new_timeline(run, &Signal::FinalReads(node), limits);
            let is_down = timeline.series.iter().any(|series| !series.samples.is_empty());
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
                    last_ok: if is_down { timeline.healed } else { now },
                    failed: None,
                    is_rejected: false,
                    timeline,
                    wait: Wait::default(),
                    late: Vec::new(),
                },
            );
        }
    }
    readers
}

/// A timeline for the reads of one client.
fn new_timeline(run: &Interpreter<'_>, signal: &Signal, limits: Limits) -> Timeline {
    let healed = run.unchecked_healing();
    let mut timeline = Timeline::new(healed.unwrap_or(run.calm_from()), limits);
    timeline.require(signal.clone(), Tally::default());
    // If the reads go on failing until the deadline, they continue the outage of the last fault.
    if let Some(healed) = healed
        && run.last_success() < Some(healed)
        && run.elapsed(healed) < limits.timeout
    {
        timeline.add(signal, healed..healed, SampleResult::Error);
    }
    timeline
}

/// Records whether a read has found all its data. Returns true if it is repeated for that reason, either
/// after a pause or at the end of the round.
fn is_repeated_for_lag(
    run: &mut Interpreter<'_>,
    reader: &mut Reader,
    Completed { open, op, .. }: &Completed,
    round: &mut Round,
) -> bool {
    if op.kind != Kind::Ok {
        return false;
    }
    let read = &open.invocation;
    if !run.workload().is_behind(read, op) {
        reader.wait = Wait::default();
        if run.workload().converges() {
            let state = run.workload().shared_state(op);
            if *round.states.entry(op.key.clone()).or_insert_with(|| state.clone()) != state {
                round.disputed.insert(op.key.clone());
            }
        }
        return false;
    }
    // A checker believes a read with this argument, whatever a repetition would show.
    let is_proof = open.is_read && Phase::of(&read.value) == Phase::Final;
    if !is_proof && let Some(pause) = reader.wait.pause_of_final_read(run) {
        if reader.wait.is_due_for_announcement(run) && round.takes_message(run.now()) {
            announce(run, &format!("writes that a final `{}` through {} lacks", read.f, reader.home));
        }
        reader.due = Some(run.now() + pause);
        return true;
    }
    round.is_behind = true;
    let needs_proof = open.is_read && read.value.is_null() && run.has_waited_for_data();
    if needs_proof {
        let late = reader.left.pop_front().map(|read| Invocation { value: Phase::Final.into(), ..read });
        reader.late.extend(late);
        reader.due = (!reader.left.is_empty()).then_some(run.now());
    }
    needs_proof
}

/// Decides what a reader does after any other completion. Returns whether it has finished a key with a
/// success.
fn advance(
    run: &Interpreter<'_>,
    reader: &mut Reader,
    Completed { open, op, malformed, failure, .. }: Completed,
) -> bool {
    let now = run.now();
    let is_ok = op.kind == Kind::Ok;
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
        if reader.fallback == Fallback::Always {
            // Move to the next node here, since the client does not do that by itself after every kind of
            // failure.
            let servers = serving(run.roles(), &run.workload().request(&open.invocation).body);
            reader.node = NodeId::starting_at(reader.node, &servers)[1 % servers.len()];
        }
        reader.failed = Some((open.invocation, op));
        reader.is_rejected = failure == Some(ReasonKind::Rejected);
    }
    is_ok && is_done
}
