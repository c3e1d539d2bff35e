//! Distinguishes a wrong system file from a wrong reply.
//!
//! A *selector* in the system file says where to find the result in a reply. A query of SQL or of Redis
//! counts as one. Until a selector has matched at least one reply, a mismatch may be a mistake in the file,
//! and is not reported as a violation. The same holds for the reply which says that a key does not exist.

use rashomon_core::generator::Invocation;
use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{Anomaly, Outcome, ReasonKind, SmallMap, Value};
use rashomon_verdict::Failure;

use crate::interpreter::{Fallible, Interpreter, InterpreterError};

/// The system file counts as wrong after this many deferred replies to one operation.
const MAX_MALFORMED: usize = 5;

const MISSING_KEY_ADVICE: &str = "The key had no value yet, so the result must be null. For HTTP, add \
                                  `missing-if` to [client.http], as in: missing-if = { \"/value\" = \"\" }";

/// What the replies to each operation have shown about the system file.
#[derive(Default)]
pub(crate) struct Selectors(SmallMap<String, Replies>);

#[derive(Default)]
struct Replies {
    /// Whether the selectors have matched a reply.
    has_result: bool,
    missing_key: MissingKey,
    /// The malformed replies that may still be a mistake in the file.
    deferred: Vec<Failure>,
}

/// Whether the file describes the reply for a key that does not exist.
#[derive(Clone, Copy, Default, PartialEq)]
enum MissingKey {
    #[default]
    NotSeen,
    /// The deferred reply with this index was the first for such a key.
    Malformed(usize),
    /// A reply has said so, or malformed replies have come for other keys first.
    Settled,
}

impl Replies {
    /// Takes the deferred replies if the file cannot explain them.
    fn violations(&mut self) -> Vec<Failure> {
        if !self.has_result
            || matches!(self.missing_key, MissingKey::Malformed(_))
            || self.deferred.is_empty()
        {
            return Vec::new();
        }
        self.missing_key = MissingKey::Settled;
        std::mem::take(&mut self.deferred)
    }

    fn mistake(&self, f: &str) -> Option<InterpreterError> {
        let (example, advice) = match self.missing_key {
            MissingKey::Malformed(index) => (index, Some(MISSING_KEY_ADVICE)),
            MissingKey::NotSeen | MissingKey::Settled => (0, None),
        };
        let Anomaly { because, evidence, .. } = &self.deferred.get(example)?.anomaly;
        let symptom = if self.has_result { "said that a key does not exist" } else { "had a result" };
        let mut lines = vec![format!("no reply to `{f}` has {symptom}"), because.clone()];
        lines.extend(evidence.iter().cloned().chain(advice.map(str::to_owned)));
        Some(wrong_file(&lines.join("\n")))
    }
}

impl Selectors {
    fn of(&mut self, f: &str) -> &mut Replies {
        // Most calls need no copy of the name.
        if !self.0.contains_key(f) {
            self.0.insert(f.to_owned(), Replies::default());
        }
        self.0.get_mut(f).expect("it was inserted")
    }

    /// Records a well-formed reply, which has a result or else says that there is none. Returns the earlier
    /// malformed replies that are violations now.
    pub(crate) fn record_match(&mut self, f: &str, has_result: bool) -> Vec<Failure> {
        let replies = self.of(f);
        if has_result {
            replies.has_result = true;
        } else {
            replies.missing_key = MissingKey::Settled;
        }
        replies.violations()
    }

    /// Records a malformed reply, and returns it if it is a violation. `may_be_missing` says whether it is
    /// the reply to a read of a key that may not exist yet.
    pub(crate) fn record_malformed(
        &mut self,
        f: &str,
        failure: Failure,
        may_be_missing: bool,
    ) -> Option<Failure> {
        let replies = self.of(f);
        if may_be_missing && replies.missing_key == MissingKey::NotSeen {
            replies.missing_key = MissingKey::Malformed(replies.deferred.len());
        }
        replies.deferred.push(failure);
        replies.violations().pop()
    }

    /// Fails if so many malformed replies are deferred that the file must be wrong.
    pub(crate) fn check(&mut self) -> Fallible {
        let is_wrong = self.0.values().any(|replies| replies.deferred.len() >= MAX_MALFORMED);
        if is_wrong { self.finish() } else { Ok(()) }
    }

    /// Fails if some malformed replies are still deferred.
    pub(crate) fn finish(&mut self) -> Fallible {
        let all = std::mem::take(&mut self.0);
        all.iter().find_map(|(f, replies)| replies.mistake(f)).map_or(Ok(()), Err)
    }
}

pub(crate) fn wrong_file(reason: &str) -> InterpreterError {
    let text = format!("the system file does not fit the program: {}", reason.replace('\n', "\n  "));
    InterpreterError::NoService(rashomon_plan::secrets::redact(&text))
}

/// Fails if a client could not use the reply to the request `f`, for a reason that is not the program's. If
/// the run went on, such requests would look like an outage.
pub(crate) fn check_usable(f: &str, outcome: &Outcome) -> Fallible {
    let Outcome::Info(reason) = outcome else { return Ok(()) };
    let text = || format!("`{f}` through {}", reason.text);
    match reason.kind {
        ReasonKind::BeyondLimit => Err(InterpreterError::BeyondLimit(text())),
        ReasonKind::WrongFile => Err(wrong_file(&text())),
        _ => Ok(()),
    }
}

/// Whether the file has selectors for the reply to this operation.
pub(crate) fn has_selectors(run: &Interpreter<'_>, invocation: &Invocation) -> bool {
    run.policy().system_file.is_some_and(|file| {
        let body = run.workload().request(invocation).body;
        body.get("type").and_then(Value::as_str).is_some_and(|kind| file.has_selectors(kind))
    })
}

/// Whether a reply has a result. An empty list or a missing key would fit a wrong selector as well.
pub(crate) fn has_result(outcome: &Outcome) -> bool {
    let Outcome::Ok(_, reply) = outcome else { return false };
    let is_empty = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
    let is_behind = [MISSING, PENDING].iter().any(|name| reply.get(*name).is_some_and(Value::is_string));
    !is_behind && !reply.get("value").is_some_and(is_empty)
}

#[cfg(test)]
mod tests {
    use rashomon_core::Class;

    use super::*;

    fn malformed(selectors: &mut Selectors, may_be_missing: bool) -> Option<Failure> {
        let failure = Failure::new(Class::MalformedReply, "malformed-reply", "`value` is empty");
        selectors.record_malformed("read", failure, may_be_missing)
    }

    #[test]
    fn an_odd_reply_for_every_missing_key_is_a_mistake_in_the_file() {
        let mut selectors = Selectors::default();
        assert!(malformed(&mut selectors, true).is_none());
        assert!(selectors.record_match("read", true).is_empty());
        // A replica that lags may lack a key that was written.
        assert!(malformed(&mut selectors, false).is_none());
        assert!(selectors.finish().unwrap_err().to_string().contains("add `missing-if`"));
    }

    #[test]
    fn an_odd_reply_is_a_violation_once_the_program_has_said_that_a_key_is_missing() {
        let mut selectors = Selectors::default();
        selectors.record_match("read", true);
        assert!(malformed(&mut selectors, true).is_none());
        assert_eq!(selectors.record_match("read", false).len(), 1);
        assert!(malformed(&mut selectors, true).is_some());
        assert!(selectors.finish().is_ok());
    }

    #[test]
    fn odd_replies_that_begin_at_a_written_key_are_violations() {
        let mut selectors = Selectors::default();
        selectors.record_match("read", true);
        assert!(malformed(&mut selectors, false).is_some() && malformed(&mut selectors, true).is_some());
        assert!(selectors.finish().is_ok());
    }
}
