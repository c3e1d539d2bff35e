//! Checks that a system is in the initial state of its workload. Checkers would report old data as values
//! that no client wrote, and the run would overwrite it.
//!
//! The check takes a sample of each range of keys that the run will write.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::{Invocation, Mix, MixOption};
use rashomon_core::{Fallback, Kind, Phase, ReasonKind, Value};
use rashomon_plan::Plan;
use rashomon_plan::secrets::redact;
use rashomon_workloads::{Rehearsal, StepSource, Workload};

use super::miss::{Miss, Sent, tries};
use super::passes::Retries;
use crate::interpreter::{Interpreter, InterpreterError, Load, Meanwhile, Step, serving};

/// The number of keys of each range that are always in the sample, and the time after which no more follow.
const MIN_KEYS: usize = 2;
const MAX_TIME: Duration = Duration::from_millis(500);
/// The bounds of the number of keys of a range that the run has not used yet.
const LATER_KEYS: (u64, u64) = (32, 1000);
/// Faults and mixes replace a key after about this many operations, if its `key-lifetime` is not shorter.
const SHORT_LIFETIME: u64 = 20;
/// A `key-lifetime` of at least this says that the system has only its first keys. No seed draws such a
/// value.
const ENDLESS_LIFETIME: u64 = 10_000;

pub(super) fn has_fixed_keys(plan: &Plan) -> bool {
    plan.mix.get(MixOption::KeyLifetime) >= Some(ENDLESS_LIFETIME)
}

/// Whether the workload has keys that cannot be read.
pub(super) fn has_locks(run: &mut Interpreter<'_>) -> bool {
    run.workload().first_reads().is_empty() && run.workload_mut().keys().is_some()
}

/// Reads a sample of the keys, and returns an error if a read shows data or never succeeds. Returns whether
/// any read was answered.
pub(crate) fn check_empty(run: &mut Interpreter<'_>) -> Step<bool> {
    let Some(advice) = run.policy().old_data_advice else { return Ok(false) };
    let mut ranges = key_ranges(run, |workload| workload.first_reads());
    // A workload without keys has the same reads in each range.
    let mut seen = BTreeSet::new();
    for reads in &mut ranges {
        reads.retain(|read| seen.insert(Value::Object(run.workload().request(read).body).to_string()));
    }
    let thread = run.new_client(run.nodes()[0]);
    let (mut first_answer, mut well_formed) = (None, None);
    for (position, read) in interleave(&ranges) {
        let is_late = first_answer.is_some_and(|first| run.elapsed(first) >= MAX_TIME);
        if position >= MIN_KEYS && is_late || run.cannot_be_tested() {
            break;
        }
        let Some(sent) = read_key(run, thread, read, position)? else { continue };
        first_answer.get_or_insert(run.now());
        well_formed = well_formed.or(sent.completed.malformed.is_none().then_some(read));
        let result = &sent.completed.op.value;
        if let Some(problem) = sent.completed.malformed.as_ref().filter(|_| run.policy().may_blame_file)
            && is_due_to_key(run, thread, read, well_formed)?
        {
            let problem = problem.lines().next().unwrap_or_default();
            let advice = format!("If that is data from an earlier run: {advice}\n  ");
            let advice = missing_key_advice(run, &sent, "VALUE", &advice);
            let text = format!(
                "before the first write, a read has an unexpected reply: {}{advice}",
                redact(problem)
            );
            return Err(InterpreterError::Refused(text).into());
        }
        if sent.completed.op.kind == Kind::Ok && run.workload().shows_data(result) {
            let text = if *result == 0 {
                format!("a key that was never written reads as 0{}", missing_key_advice(run, &sent, "0", ""))
            } else {
                let advice = format!("{advice}\n  If there is no such data: ");
                let advice = missing_key_advice(run, &sent, "VALUE", &advice);
                format!("the system has data before the first write, probably from an earlier run{advice}")
            };
            return Err(InterpreterError::Refused(text).into());
        }
    }
    run.end_client(thread);
    Ok(first_answer.is_some())
}

/// Whether old data or a wrong file explains a malformed reply to `read`: it comes again, and a read that was
/// `well_formed` still is. Otherwise it is a bug of the program.
fn is_due_to_key(
    run: &mut Interpreter<'_>,
    thread: usize,
    read: &Invocation,
    well_formed: Option<&Invocation>,
) -> Step<bool> {
    let mut is_malformed = |read| -> Step<bool> {
        Ok(read_key(run, thread, read, 0)?.is_some_and(|sent| sent.completed.malformed.is_some()))
    };
    Ok(is_malformed(read)? && !well_formed.map_or(Ok(false), is_malformed)?)
}

/// Repeats a read until a node has executed it, each time at another node first.
fn read_key(run: &mut Interpreter<'_>, thread: usize, read: &Invocation, turn: usize) -> Step<Option<Sent>> {
    let request = run.workload().request(read);
    let servers = serving(run.roles(), &request.body);
    // A read that takes an element from a queue may time out, and take one of the run's own elements later.
    // So it is an ordinary operation of the history.
    let load = Load { is_unrecorded: request.read_only, ..Load::default() };
    let value = if Phase::of(&read.value) == Phase::Final { Value::Null } else { read.value.clone() };
    let mut retries = Retries::new(run.now());
    loop {
        let node = read.node.unwrap_or(servers[(turn + retries.count as usize) % servers.len()]);
        let read = Invocation { node: Some(node), value: value.clone(), ..read.clone() };
        let operation = read.f.to_string();
        let completed = run
            .with_load(load.clone(), |run| run.ask(thread, read, Fallback::Always, Meanwhile::ClientsWait))?;
        let sent = completed.map(|completed| Sent::new(run, completed));
        // A healthy system may decline to read an object that does not exist, such as a file.
        let is_executed = |sent: &Sent| {
            let completed = &sent.completed;
            completed.answered.is_some() || completed.failure == Some(ReasonKind::Declined)
        };
        if sent.as_ref().is_some_and(is_executed) {
            return Ok(sent);
        }
        if !run.policy().needs_first_reads || run.cannot_be_tested() {
            return Ok(None);
        }
        retries.count += 1;
        let miss = Miss { step: 0, operation, goal: None, sent, earlier: None };
        if !miss.is_repeated(run, &mut retries) {
            return Err(unreadable(run, &miss, &retries).into());
        }
        run.wait(retries.next_pause())?;
    }
}

fn unreadable(run: &Interpreter<'_>, miss: &Miss, retries: &Retries) -> InterpreterError {
    let has_reply = miss.sent.as_ref().is_some_and(Sent::has_reply);
    let advice = if has_reply { format!("\n  {}", missing_key_rule(run, "VALUE")) } else { String::new() };
    InterpreterError::NoService(format!(
        "no request succeeded before the first fault, in {}{}. The last one reads a key that the run has not written:{}{advice}{}",
        tries(run, retries),
        run.policy().timeout_key,
        miss.evidence(run),
        miss.log(run)
    ))
}

fn missing_key_advice(run: &Interpreter<'_>, sent: &Sent, value: &str, before: &str) -> String {
    format!("\n  {}\n  {before}{}", sent.lines(run).join("\n  "), missing_key_rule(run, value))
}

fn missing_key_rule(run: &Interpreter<'_>, value: &str) -> String {
    let rule = "A key without a value must read as null";
    if run.policy().system_file.is_none() {
        return format!("{rule}.");
    }
    format!(
        "{rule}. For HTTP, add `missing-if` to [client.http], as in: missing-if = {{ \"/value\" = {value} }}"
    )
}

/// Returns an error if a key that cannot be read, such as a lock, is taken. Only the steps of a rehearsal can
/// show that, so these must have worked on another key. `refused` are the keys on which they were refused.
pub(super) fn check_free(run: &mut Interpreter<'_>, refused: Vec<String>) -> Step {
    let Some(advice) = run.policy().old_data_advice else { return Ok(()) };
    if !has_locks(run) {
        return Ok(());
    }
    let mut ranges = key_ranges(run, |workload| workload.keys().map_or_default(|keys| keys.all().to_vec()));
    ranges.push(refused);
    let start = run.now();
    for (position, key) in interleave(&ranges) {
        if position >= MIN_KEYS && run.elapsed(start) >= MAX_TIME || run.cannot_be_tested() {
            break;
        }
        if let Some(sent) = refusal(run, key)? {
            let lines = sent.lines(run).join("\n  ");
            let text =
                format!("the lock {key} is taken, probably from an earlier run\n  {lines}\n  {advice}");
            return Err(InterpreterError::Refused(text).into());
        }
    }
    Ok(())
}

/// Goes through the steps on this key. Returns the first step if the system refuses it.
fn refusal(run: &mut Interpreter<'_>, key: &str) -> Step<Option<Sent>> {
    let thread = run.new_client(run.nodes()[0]);
    let mut rehearsal = Rehearsal { thread, key: key.to_owned(), done: Vec::new() };
    let mut retries = Retries::new(run.now());
    let (mut refused, mut first_failure) = (None, None);
    while let Some(StepSource::Own(invocation)) = run.next_rehearsed(&rehearsal).map(|step| step.source) {
        let Some(completed) = run.ask(thread, invocation, Fallback::Always, Meanwhile::ClientsWait)? else {
            break;
        };
        match completed.op.kind {
            Kind::Ok => rehearsal.done.push((completed.open.invocation, completed.op)),
            // The request that has failed in another way may have taken the lock.
            Kind::Fail if *first_failure.get_or_insert(completed.failure) != completed.failure => break,
            Kind::Fail => {
                retries.count += 1;
                let is_certain = completed.mismatch.is_some();
                let sent = Some(Sent::new(run, completed));
                let miss = Miss { step: 0, operation: key.to_owned(), goal: None, sent, earlier: None };
                if is_certain || !miss.has_time_left(run, &retries) {
                    refused = miss.sent.filter(|_| rehearsal.done.is_empty());
                    break;
                }
                run.wait(retries.next_pause())?;
            }
            // The lock may be ours now.
            Kind::Info | Kind::Invoke => break,
        }
    }
    run.end_client(thread);
    Ok(refused)
}

/// Applies `items` to the workload for each range of keys: those in use, those that will replace them, and
/// those outside of that sequence. A workload without such keys has one range.
fn key_ranges<T>(run: &mut Interpreter<'_>, items: impl Fn(&mut dyn Workload) -> Vec<T>) -> Vec<Vec<T>> {
    let plan = run.plan();
    let operations = if plan.rate == 0 { u64::MAX } else { u64::from(plan.rate) * plan.time_limit.as_secs() };
    let workload = run.workload_mut();
    let extra = workload.first_extra_key();
    let Some(keys) = workload.keys() else { return vec![items(workload)] };
    let later = operations / keys.option(MixOption::KeyLifetime).clamp(1, SHORT_LIFETIME);
    let later = later.clamp(LATER_KEYS.0, LATER_KEYS.1);
    let (first, created) = (keys.first(), keys.all().len() as u64);
    let ranges = [(first, keys.option(MixOption::Keys)), (first + created, later)];
    let ranges = ranges
        .into_iter()
        .take(if has_fixed_keys(plan) { 1 } else { 2 })
        .chain(extra.map(|first| (first, later)));
    let of_range = |(first, count)| {
        let keys = workload.keys().expect("the workload has keys");
        let mut range = keys.scratch();
        range.start_at(first);
        range.set_mix(Mix::default().with(MixOption::Keys, count));
        let own = std::mem::replace(keys, range);
        let items = items(workload);
        *workload.keys().expect("the workload has keys") = own;
        items
    };
    ranges.map(of_range).collect()
}

/// The first item of each range, then the second of each, and so on. Each comes with its position in its
/// range.
fn interleave<T>(ranges: &[Vec<T>]) -> impl Iterator<Item = (usize, &T)> {
    let longest = ranges.iter().map(Vec::len).max().unwrap_or_default();
    (0..longest).flat_map(move |position| {
        ranges.iter().filter_map(move |range| Some((position, range.get(position)?)))
    })
}
