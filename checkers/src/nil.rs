//! The two meanings of a read of `nil` in the formats of Jepsen.
//!
//! For Jepsen's checker Knossos, such a read has not recorded its value. Many clients use `nil` for an empty
//! register, where it shows a lost write. A file does not say which it means, so its verdict must hold for
//! both.

use rashomon_core::{Cause, Validity, Value, Verdict};

use crate::Question;
use crate::formats::Format;
use crate::linearizable::LATE_UNRECORDED;
use crate::registry::find;

/// The unknown verdict that replaces `verdict` if it depends on the meaning of `nil`.
///
/// `verdict` answers `question` for a history in this format. `check` checks that history again, and is
/// called only if its reads of `nil` can make a difference.
pub fn doubt_about_nil(
    verdict: &Verdict,
    question: &Question,
    format: Format,
    has_null_reads: impl FnOnce() -> bool,
    check: impl FnOnce(&Question) -> Option<Verdict>,
) -> Option<Verdict> {
    let is_open = format.nil_reads_anything() && question.nil_reads_anything.is_none();
    if !is_open || !could_change(verdict, question) || !has_null_reads() {
        return None;
    }
    let as_value = check(&Question { nil_reads_anything: Some(false), ..question.clone() })?;
    let reason = format!(
        "the history is {} if a read of nil may have read any value, and {} if nil is a value; choose with \
         `--nil wildcard` or `--nil value`",
        verdict.valid, as_value.valid
    );
    let cause = as_value.cause.filter(|cause| *cause == Cause::Budget);
    (as_value.valid != verdict.valid).then(|| Verdict { cause, ..Verdict::unknown(&verdict.checker, reason) })
}

/// Whether reads that return the value null could change a verdict that has ignored them.
fn could_change(verdict: &Verdict, question: &Question) -> bool {
    let is_decided = match verdict.valid {
        // More results cannot remove a violation.
        Validity::Invalid => true,
        Validity::Unknown => verdict.cause != Some(Cause::Vacuous),
        // A read that began before any other operation had ended can always have found an empty register.
        Validity::Valid => {
            verdict.checker == "linearizable-register"
                && question.initial.as_ref().is_none_or(Value::is_null)
                && verdict.stats.get(LATE_UNRECORDED).is_some_and(|reads| reads == 0)
        }
    };
    !is_decided && find(&verdict.checker).is_some_and(|entry| entry.has_nil_wildcards)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::formats::{read, reads_null};
    use crate::{Budget, check};

    /// Whether a history in `history.txt` is in doubt, and whether it was checked again to find that out.
    fn doubt(ops: &str, question: &Question) -> (bool, bool) {
        let recording = read(Format::JepsenText, &ops.replace("; ", "\n")).unwrap();
        let checks = Cell::new(0);
        let check = |question: &Question| {
            checks.set(checks.get() + 1);
            check(&recording, question, &Budget::unlimited()).ok()
        };
        let has_null_reads = || recording.history.ops().iter().any(reads_null);
        let doubt =
            doubt_about_nil(&check(question).unwrap(), question, recording.format, has_null_reads, check);
        assert!(doubt.as_ref().is_none_or(|doubt| doubt.valid == Validity::Unknown));
        (doubt.is_some(), checks.get() > 1)
    }

    const WRITE: &str = "0 :invoke :write 1; 0 :ok :write 1";
    const READ: &str = "0 :invoke :read nil; 0 :ok :read 1";
    const NIL: &str = "0 :invoke :read nil; 0 :ok :read nil";

    #[test]
    fn a_history_is_checked_again_only_if_the_meaning_can_matter() {
        let overlapping = format!("1 :invoke :read nil; {WRITE}; {READ}; 1 :ok :read nil");
        for (ops, expected) in [
            (format!("{WRITE}; {READ}; {NIL}"), (true, true)),
            (format!("{WRITE}; {NIL}"), (true, true)),
            (format!("{WRITE}; {READ}; 0 :invoke :write nil; 0 :ok :write nil; {NIL}"), (false, true)),
            (format!("{WRITE}; {READ}"), (false, false)),
            (format!("{NIL}; {WRITE}; {READ}"), (false, false)),
            (overlapping, (false, false)),
            (format!("{READ}; {NIL}"), (false, false)),
        ] {
            assert_eq!(doubt(&ops, &Question::default()), expected, "{ops}");
        }
    }

    #[test]
    fn the_question_decides_what_a_read_of_nil_can_show() {
        let (early, late) = (format!("{NIL}; {WRITE}; {READ}"), format!("{WRITE}; {READ}; {NIL}"));
        let model = |name: &str| Question { checker: Some(name.to_owned()), ..Question::default() };
        assert!(doubt(&early, &Question { initial: Some(0.into()), ..Question::default() }).0);
        assert!(doubt(&late, &model("sequential")).0);
        assert!(doubt(&late, &model("read-your-writes")).0);
        assert_eq!(doubt(&late, &model("stats")), (false, false));
        let wildcard = Question { nil_reads_anything: Some(true), ..Question::default() };
        assert_eq!(doubt(&late, &wildcard), (false, false));
        let transactions = "0 :invoke :txn [[:r 1 nil]]; 0 :ok :txn [[:r 1 nil]]; \
                            0 :invoke :txn [[:w 1 1] [:w 2 1]]; 0 :ok :txn [[:w 1 1] [:w 2 1]]; \
                            0 :invoke :txn [[:r 1 nil] [:r 2 nil]]; 0 :ok :txn [[:r 1 nil] [:r 2 1]]";
        assert!(doubt(transactions, &model("multi-register")).0);
    }
}
