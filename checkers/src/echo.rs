//! Whether every reply repeats its request.

use rashomon_core::history::Pair;
use rashomon_core::{History, Verdict};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::describe::returned;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "echo";

/// Checks an echo service, as Maelstrom's `echo` does.
///
/// Operation: `echo` with any value, whose `ok` value must be the same.
///
/// - *wrong echo*: the reply has another value.
///
/// An `echo` that ended `info` or `fail` claims nothing. *Unknown* when none succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Echo;

impl Checker for Echo {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(Replies { count: 0, findings: Findings::within(budget) }), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Replies>::default())))
    }
}

#[derive(Default)]
struct Replies {
    count: u64,
    findings: Findings,
}

impl Recorder for Replies {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        if pair.invoke.f != "echo" {
            return Err(wrong(pair, format!("an echo service has no operation `{}`", pair.invoke.f)));
        }
        let (sent, Some(received)) = (&pair.invoke.value, returned(pair)) else { return Ok(()) };
        self.count += 1;
        if received != sent {
            let op = pair.invoke.index;
            self.findings
                .report("wrong-echo", &[op], || format!("op {op} sent {sent} and received {received} back"));
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        size_of::<Replies>()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let Replies { count, findings } = *self;
        let tested =
            if count == 0 { Err("no request was answered") } else { Ok(", all equal to their requests") };
        let anomalies = findings.read_operations(archive)?;
        Ok(anomalies.conclude(NAME, &["wrong-echo"], &format!("{count} replies"), tested, &[]))
    }
}
