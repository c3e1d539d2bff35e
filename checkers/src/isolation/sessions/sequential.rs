//! The checker of sequential consistency.

use rashomon_core::{History, Kind, Validity, Verdict};

use super::history::SessionHistory;
use crate::Budget;
use crate::anomalies::{Decide, invalid};
use crate::isolation::{Operation, check_operations};
use crate::linearizable::models::Register;
use crate::undecided::Undecided;

/// Decides whether registers are sequentially consistent, where written values are unique.
///
/// Each operation is a transaction of its own. So this asks whether they are serializable in an order that
/// respects every session: see [`Isolated::registers`](crate::isolation::Isolated::registers).
///
/// - *Valid*: such an order was found and replayed.
/// - *Invalid*: there is none. The anomaly is `lost-update`, two cas of the same version, or else
///   `not-sequential`.
/// - *Unknown*: a value was written twice; nothing succeeded; the budget ran out.
#[derive(Clone, Debug)]
pub struct Sequential {
    register: Register,
}

impl Default for Sequential {
    fn default() -> Sequential {
        Sequential::of(Register::cas())
    }
}

impl Sequential {
    /// Creates a checker with the settings of `register`, such as its initial value.
    pub fn of(register: Register) -> Sequential {
        Sequential { register }
    }
}

impl Decide for Sequential {
    fn name(&self) -> &'static str {
        "sequential"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let sessions = SessionHistory::new(history, &self.register, budget)?;
        if let Some(anomaly) = sessions.unwritten_read() {
            return Ok(invalid(self.name(), anomaly));
        }
        let operations: Vec<Operation<'_>> = sessions.operations().collect();
        // Any order explains operations that read nothing.
        let verdict = if operations.iter().any(|one| one.reads.is_some()) {
            check_operations(&operations, budget)?
        } else {
            Verdict::valid(self.name(), "")
        };
        match verdict.valid {
            Validity::Unknown => Err(Undecided { cause: verdict.cause, text: verdict.unknown.join("; ") }),
            Validity::Valid => {
                let count = operations.len();
                let summary = format!(
                    "one order respects every session and explains the results of all {count} operations"
                );
                Ok(Verdict::valid(self.name(), summary))
            }
            Validity::Invalid => {
                let worst = &verdict.anomalies[0];
                let is_call = |event: &&u64| history.op(**event).is_some_and(|op| op.kind == Kind::Invoke);
                let calls: Vec<u32> =
                    worst.events.iter().filter(is_call).map(|event| *event as u32).collect();
                let name = if worst.name == "lost-update" { "lost-update" } else { "not-sequential" };
                Ok(invalid(self.name(), sessions.anomaly(name, &calls, worst.because.clone())))
            }
        }
    }
}
