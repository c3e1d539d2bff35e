//! Whether no id was generated twice.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, wrong};
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};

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

impl Decide for UniqueIds {
    fn name(&self) -> &'static str {
        "unique-ids"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut values = ValueTable::default();
        let mut first: BTreeMap<(Option<&str>, ValueId), Pair<'_>> = BTreeMap::new();
        let mut anomalies = Anomalies::within(budget);
        let (mut requested, mut generated) = (0, 0);
        for pair in history.pairs() {
            if pair.invoke.f != "generate" {
                return Err(
                    wrong(&pair, format!("a generator of ids has no operation `{}`", pair.invoke.f)).into()
                );
            }
            requested += 1;
            let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) else { continue };
            let id = &completion.value;
            if id.is_null() {
                return Err(
                    format!("op {}: a generate that ended ok returned no id", completion.index).into()
                );
            }
            generated += 1;
            let before = *first.entry((pair.invoke.key.as_deref(), values.intern(id))).or_insert(pair);
            if before.invoke.index != pair.invoke.index {
                anomalies.add("duplicate-id", || {
                    let (one, two) = (before.invoke.index, pair.invoke.index);
                    let because = format!("the id {id} was generated twice, by op {one} and by op {two}");
                    anomaly("duplicate-id", because, vec![before, pair], [("id".to_owned(), id.clone())])
                });
            }
            budget.check(pair.invoke.index, first.len() * size_of::<(ValueId, Pair<'_>)>() * 2)?;
        }
        let facts = format!("{requested} ids requested, {generated} generated");
        let tested = if generated < 2 { Err("") } else { Ok(", all different") };
        let duplicates = anomalies.count("duplicate-id");
        let counts = [("requested", requested), ("generated", generated), ("duplicates", duplicates)];
        Ok(anomalies.conclude(self.name(), &["duplicate-id"], &facts, tested, &counts))
    }
}
