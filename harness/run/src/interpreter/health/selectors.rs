//! Distinguishes a wrong system file from a wrong reply.
//!
//! A *selector* in the system file says where to find the result in a reply. Until a selector has matched at
//! least one reply, a mismatch may be a mistake in the file, and is not reported as a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::Limits;
use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{Outcome, Value};
use rashomon_verdict::Failure;

use super::evidence::{described, request_line};
use crate::interpreter::{Fallible, Interpreter, InterpreterError, Report, Step, TICK, clients, serving};

/// The system file counts as wrong after this many malformed replies to an operation whose selector has never
/// matched.
const MAX_MALFORMED: usize = 5;
/// For how long, in addition to `settle`, reads may fail to show the first acknowledged write.
const FIRST_MATCH: Duration = Duration::from_secs(5);

/// The operations whose selectors have matched a reply. For the other operations, the malformed replies that
/// are held back until then.
#[derive(Default)]
pub(crate) struct Selectors {
    matched: BTreeSet<String>,
    deferred: BTreeMap<String, Vec<Failure>>,
}

impl Selectors {
    /// Records a reply with a result. Returns the earlier malformed replies, which are violations now.
    pub(crate) fn record_match(&mut self, f: &str) -> Vec<Failure> {
        if !self.matched.contains(f) {
            self.matched.insert(f.to_owned());
        }
        self.deferred.remove(f).unwrap_or_default()
    }

    /// Records a malformed reply, and returns it if it is a violation.
    pub(crate) fn record_malformed(&mut self, f: &str, failure: Failure) -> Fallible<Option<Failure>> {
        if self.matched.contains(f) {
            return Ok(Some(failure));
        }
        let own = self.deferred.entry(f.to_owned()).or_default();
        own.push(failure);
        if own.len() >= MAX_MALFORMED { self.finish().map(|()| None) } else { Ok(None) }
    }

    /// Fails if an operation has had malformed replies, and never a result.
    pub(crate) fn finish(&mut self) -> Fallible {
        let Some((f, failures)) = std::mem::take(&mut self.deferred).pop_first() else { return Ok(()) };
        let reason = &failures[0].anomaly.because;
        let evidence = failures[0].anomaly.evidence.join("\n");
        Err(wrong_file(&format!("no reply to `{f}` has had a result\n{reason}\n{evidence}")))
    }
}

pub(crate) fn wrong_file(reason: &str) -> InterpreterError {
    let text = format!("the system file does not fit the program: {}", reason.replace('\n', "\n  "));
    InterpreterError::NoService(rashomon_plan::secrets::redact(&text))
}

/// Whether the file has selectors for the reply to this operation.
pub(crate) fn has_selectors(run: &Interpreter<'_>, invocation: &Invocation) -> bool {
    described(run, invocation).is_some()
}

/// Whether a reply has a result. An empty list or a missing key would fit a wrong selector as well.
pub(crate) fn has_result(outcome: &Outcome) -> bool {
    let Outcome::Ok(_, reply) = outcome else { return false };
    let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    let is_behind = [MISSING, PENDING].iter().any(|name| reply.get(*name).is_some_and(Value::is_string));
    !is_behind && !reply.get("value").is_some_and(is_empty)
}

/// Reads the first acknowledged write until the selectors match. These reads are not in the history.
pub(crate) fn await_first_match(run: &mut Interpreter<'_>) -> Step {
    let is_suitable = |read: &Invocation| {
        run.baseline().writes.has_key(read.key.as_ref())
            && run.workload().request(read).read_only
            && has_selectors(run, read)
    };
    // The reads of a custom workload need not show its writes.
    let reads =
        if run.plan().custom_workload().is_some() { Vec::new() } else { run.workload().final_reads() };
    let Some(read) = reads.into_iter().find(is_suitable) else { return Ok(()) };
    let body = run.workload().request(&read).body;
    let start = run.now();
    let timeout = run.baseline().warm_up_timeout;
    let mut has_warned = false;
    while !run.record().has_failed {
        let mut outcome = run.request(serving(run.roles(), &body), body.clone())?;
        clients::decode_values(run.plan(), &mut outcome);
        // Errors and malformed replies need no report here, since the operations of the workload will get
        // them too.
        let Outcome::Ok(_, reply) = &outcome else { break };
        let (reason, limit) = match [PENDING, MISSING].map(|name| reply.get(name).and_then(Value::as_str)) {
            [Some(reason), _] => (reason, timeout),
            [_, Some(reason)] => (reason, FIRST_MATCH),
            [None, None] => {
                if has_result(&outcome) && run.workload().response(&read, reply).is_ok() {
                    run.record_match(&read.f);
                }
                break;
            }
        };
        let waited = run.elapsed(start);
        if waited >= Limits::new(limit).with_settle(run.plan().system.settle).catch_up_timeout() {
            let f = &read.f;
            let seconds = waited.as_secs();
            let request = request_line(run, &read);
            return Err(wrong_file(&format!(
                "`{f}` did not show the first acknowledged write within {seconds} s, before any fault\n{request}\n\
                 reply:   {reason}\nIf the program needs more time, raise `settle`."
            )).into());
        }
        if waited >= FIRST_MATCH && !has_warned {
            has_warned = true;
            run.report(Report::Warning(format!("`{}` does not show the first write yet: {reason}", read.f)));
        }
        run.wait(TICK)?;
    }
    Ok(())
}
