//! Whether no id was generated twice.

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::findings::{Cited, Finding, Findings};
use crate::recorder::{self, KeyTable, Recorder, RecorderStream};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "unique-ids";

/// Checks a generator of ids, as Jepsen's and Maelstrom's `unique-ids` do.
///
/// Operation: `generate`, whose `ok` value is the id, of any type. Keys are separate generators.
///
/// - *duplicate id*: two operations returned the same id.
///
/// It is *invalid*. A `generate` that ended `info` or `fail` returned no id, so it claims nothing. *Unknown*
/// when fewer than two ids were generated, and when an `ok` operation returned none.
#[derive(Clone, Copy, Debug, Default)]
pub struct UniqueIds;

impl Checker for UniqueIds {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Ids>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Ids>::default())))
    }
}

#[derive(Default)]
struct Ids {
    generators: KeyTable,
    values: ValueTable,
    /// Each id with the number of its generator, and the operation that returned it.
    generated: Vec<((u32, ValueId), Cited)>,
    requested: usize,
}

impl Recorder for Ids {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        if pair.invoke.f != "generate" {
            return Err(wrong(pair, format!("a generator of ids has no operation `{}`", pair.invoke.f)));
        }
        self.requested += 1;
        let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) else { return Ok(()) };
        if completion.value.is_null() {
            return Err(format!("op {}: a generate that ended ok returned no id", completion.index));
        }
        let id = (self.generators.object_of(pair.invoke), self.values.intern(&completion.value));
        self.generated.push((id, Cited::new(pair)));
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.generators.bytes() + self.values.bytes() + size_of_val(self.generated.as_slice())
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let Ids { values, mut generated, requested, .. } = *self;
        let mut findings = Findings::within(budget);
        generated.order_by(|(id, op)| (*id, op.index()));
        for same in generated.chunk_by(|one, other| one.0 == other.0) {
            let ((_, id), first) = same[0];
            for (_, again) in &same[1..] {
                findings.add("duplicate-id", || {
                    let (id, one, two) = (values.get(id), first.index(), again.index());
                    let because = format!("the id {id} was generated twice, by op {one} and by op {two}");
                    Finding::new([first, *again], because).with_detail("id", id)
                });
            }
        }
        let (anomalies, generated) = (findings.read_operations(archive)?, generated.len());
        let facts = format!("{requested} ids requested, {generated} generated");
        let tested = if generated < 2 { Err("") } else { Ok(", all different") };
        let duplicates = anomalies.count("duplicate-id");
        let counts = [("requested", requested), ("generated", generated), ("duplicates", duplicates)];
        Ok(anomalies.conclude(NAME, &["duplicate-id"], &facts, tested, &counts))
    }
}
