//! Whether every reply repeats its request.

use rashomon_core::{History, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, wrong};
use crate::describe::returned;
use crate::undecided::Undecided;

/// Checks an echo service, as Maelstrom's `echo` does.
///
/// Operation: `echo` with any value, whose `ok` value must be the same.
///
/// - *wrong echo*: the reply has another value.
///
/// An `echo` that ended `info` or `fail` claims nothing. *Unknown* when none succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Echo;

impl Decide for Echo {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut anomalies = Anomalies::within(budget);
        let mut replies = 0_usize;
        for pair in history.pairs() {
            if pair.invoke.f != "echo" {
                return Err(
                    wrong(&pair, format!("an echo service has no operation `{}`", pair.invoke.f)).into()
                );
            }
            budget.check(pair.invoke.index, 1)?;
            let (sent, Some(received)) = (&pair.invoke.value, returned(&pair)) else { continue };
            replies += 1;
            if received != sent {
                let because = || format!("op {} sent {sent} and received {received} back", pair.invoke.index);
                anomalies.report("wrong-echo", [pair], because);
            }
        }
        let tested =
            if replies == 0 { Err("no request was answered") } else { Ok(", all equal to their requests") };
        Ok(anomalies.conclude(self.name(), &["wrong-echo"], &format!("{replies} replies"), tested, &[]))
    }
}
