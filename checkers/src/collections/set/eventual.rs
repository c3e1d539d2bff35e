//! Eventually consistent sets.

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Phase, Verdict};

use super::{Element, State, elements};
use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, completed};
use crate::describe::node;
use crate::stats::quantiles;
use crate::undecided::Undecided;

/// Checks a set that reaches every node in the end, as Maelstrom's `g-set` and `broadcast` do.
///
/// Operations: those of [`Set`](super::Set), and `remove` in an `or-set`, an *observed-remove set* (Shapiro
/// et al. 2011). A *final* read is invoked with [`Phase::Final`]: after all faults, and when the system
/// has had time to spread its elements. Other reads may miss any element, since it may not have spread yet.
///
/// - *lost element*: acknowledged, never removed, and missing from a final read that began later;
/// - *resurrected element*: in a final read that began after its removal was acknowledged, although all its
///   adds ended before the removal;
/// - *divergent reads*: one final read shows it and another does not, although both began after all changes
///   had ended;
/// - *phantom* and *duplicate* elements, in any read: as for [`Set`](super::Set). An element is also a
///   phantom if its removal succeeds although no add explains it.
///
/// Each is *invalid*. A change that ended `info` may have happened or not, but the final reads must agree on
/// it. *Unknown* when no final read shows an element.
#[derive(Clone, Copy, Debug)]
pub struct EventualSet {
    name: &'static str,
    /// The name of the operation that adds.
    add: &'static str,
    has_remove: bool,
}

/// The anomalies, the worst first.
const ORDER: [&str; 5] =
    ["lost-element", "resurrected-element", "divergent-reads", "phantom-element", "duplicate-element"];

/// What the final reads of a set show of one element.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FinalReads<'h> {
    /// A read that shows the element.
    shown: Option<Pair<'h>>,
    /// A read that misses the element, which was acknowledged earlier and never removed.
    lost: Option<Pair<'h>>,
    /// An acknowledged removal of the element, and a later read that still shows the element.
    resurrected: Option<[Pair<'h>; 2]>,
    /// Two reads that began after all changes, of which only the first shows the element.
    divergent: Option<[Pair<'h>; 2]>,
}

impl<'h> FinalReads<'h> {
    /// `reads` yields each final read, and whether it shows the element. All adds and removals of the set had
    /// ended at the index `quiet_from`.
    pub(super) fn new(
        reads: &(impl Iterator<Item = (Pair<'h>, bool)> + Clone),
        adds: &[Pair<'h>],
        removals: &[Pair<'h>],
        quiet_from: u64,
    ) -> FinalReads<'h> {
        let read = |wanted: bool, from: u64| {
            let mut reads = reads.clone();
            reads.find(|(read, shows)| *shows == wanted && read.invoke.index >= from).map(|(read, _)| read)
        };
        let acknowledged = adds.iter().filter(|add| add.outcome() == Kind::Ok).map(completed).min();
        let is_removed = removals.iter().any(|removal| removal.outcome() != Kind::Fail);
        // An add that may have happened after a removal explains the element.
        let is_last = |removal: &Pair<'_>| {
            adds.iter().all(|add| match add.outcome() {
                Kind::Ok => completed(add) < removal.invoke.index,
                outcome => outcome == Kind::Fail,
            })
        };
        let removals = removals.iter().filter(|removal| removal.outcome() == Kind::Ok && is_last(removal));
        let removal = removals.min_by_key(|removal| completed(removal));
        FinalReads {
            shown: read(true, 0),
            lost: acknowledged.filter(|_| !is_removed).and_then(|from| read(false, from)),
            resurrected: removal.and_then(|removal| Some([*removal, read(true, completed(removal))?])),
            divergent: read(true, quiet_from).zip(read(false, quiet_from)).map(|(one, other)| [one, other]),
        }
    }
}

impl EventualSet {
    /// A checker of Maelstrom's `g-set`.
    pub fn grow_only() -> EventualSet {
        EventualSet { name: "g-set", add: "add", has_remove: false }
    }

    /// A checker of Maelstrom's `broadcast`.
    pub fn broadcast() -> EventualSet {
        EventualSet { name: "broadcast", add: "broadcast", has_remove: false }
    }

    /// A checker of sets from which elements are also removed.
    pub fn observed_remove() -> EventualSet {
        EventualSet { name: "or-set", add: "add", has_remove: true }
    }
}

impl Decide for EventualSet {
    fn name(&self) -> &'static str {
        self.name
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let (elements, reads) = elements(history, self.add, self.has_remove, budget)?;
        let is_final = |pair: &Pair<'_>| {
            pair.invoke.f == "read" && pair.invoke.phase() == Phase::Final && pair.outcome() == Kind::Ok
        };
        let final_reads = history.pairs().filter(is_final).count();
        let mut anomalies = Anomalies::within(budget);
        for element in &elements {
            if let Some(read) = element.finals.lost {
                anomalies.add("lost-element", || lost(element, read));
            } else if let Some(ops) = element.finals.resurrected {
                anomalies.add("resurrected-element", || resurrected(element, ops));
            } else if let Some(reads) = element.finals.divergent {
                anomalies.add("divergent-reads", || divergent(element, reads));
            }
            if let Some(removal) = element.phantom_removal.filter(|_| !element.is(State::Phantom)) {
                anomalies.add("phantom-element", || phantom_removal(element, removal));
            }
            for (state, name) in
                [(State::Phantom, "phantom-element"), (State::Duplicate, "duplicate-element")]
            {
                if element.is(state) {
                    anomalies.add(name, || element.anomaly(state, name));
                }
            }
        }
        let shown = elements.iter().filter(|element| element.finals.shown.is_some()).count();
        let facts = format!(
            "{} elements, {shown} of them in final reads; {reads} reads, {final_reads} of them final",
            elements.len()
        );
        let tested = match (final_reads, shown) {
            (0, _) => Err("no final read succeeded"),
            (_, 0) => Err("no final read shows an element"),
            _ => Ok(""),
        };
        let lost = anomalies.count("lost-element");
        let counts =
            [("elements", elements.len()), ("lost", lost), ("reads", reads), ("final_reads", final_reads)];
        let latencies = elements.iter().filter_map(Element::stable_latency).collect();
        let verdict = anomalies.conclude(self.name, &ORDER, &facts, tested, &counts);
        Ok(verdict.with_stat("stable_latency", quantiles(latencies)))
    }
}

/// Names a final read by its node, if known, and its index.
fn place(read: &Pair<'_>) -> String {
    let op = read.invoke.index;
    node(read).map_or_else(|| format!("op {op}"), |node| format!("{node} (op {op})"))
}

fn lost(element: &Element<'_>, read: Pair<'_>) -> Anomaly {
    let add = element.adds.iter().filter(|add| add.outcome() == Kind::Ok).min_by_key(|add| completed(add));
    let value = &element.value;
    let added =
        add.map_or_else(String::new, |add| format!("{} {value} (op {})", add.invoke.f, add.invoke.index));
    let others = match &element.finals.shown {
        Some(shown) => format!("although that of {} did", place(shown)),
        None => "and neither did any other".to_owned(),
    };
    let because = format!(
        "{added} was acknowledged, but the final read of {} did not return it, {others}",
        place(&read)
    );
    let ops = [add.copied(), element.finals.shown, Some(read)].into_iter().flatten().collect();
    anomaly("lost-element", because, ops, [("element".to_owned(), value.clone())])
}

fn resurrected(element: &Element<'_>, [removal, read]: [Pair<'_>; 2]) -> Anomaly {
    let value = &element.value;
    let because = format!(
        "remove {value} (op {}) was acknowledged, but the final read of {} returned {value}",
        removal.invoke.index,
        place(&read)
    );
    let ops = element.adds.first().copied().into_iter().chain([removal, read]).collect();
    anomaly("resurrected-element", because, ops, [("element".to_owned(), value.clone())])
}

fn phantom_removal(element: &Element<'_>, removal: Pair<'_>) -> Anomaly {
    let value = &element.value;
    let because =
        format!("remove {value} (op {}) succeeded, but {value} had not been added", removal.invoke.index);
    let ops = element.adds.first().copied().into_iter().chain([removal]).collect();
    anomaly("phantom-element", because, ops, [("element".to_owned(), value.clone())])
}

fn divergent(element: &Element<'_>, [shown, missing]: [Pair<'_>; 2]) -> Anomaly {
    let value = &element.value;
    let because = format!(
        "the final read of {} returned {value}, but that of {} did not",
        place(&shown),
        place(&missing)
    );
    anomaly("divergent-reads", because, vec![shown, missing], [("element".to_owned(), value.clone())])
}
