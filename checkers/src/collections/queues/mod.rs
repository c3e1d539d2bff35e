//! Checkers for queues that may return their elements in any order.
//!
//! Both checkers count how often each element was enqueued and dequeued, in linear time. [`UnorderedQueue`]
//! checks that every dequeued element was enqueued before, [`TotalQueue`] that every enqueued element was
//! dequeued. [`models::Queue`](crate::linearizable::models::Queue) is for queues with an order.

mod elements;
mod stuck;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, Cause, History, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, by_key, completed};
use crate::nemesis::first_fault;
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::values::ValueTable;
use elements::{Element, Fault, Queue};
use stuck::{STUCK, Stuck};

/// Checks a queue that returns its elements in any order, as Jepsen's `queue` with an unordered model does:
/// every dequeue needs an enqueue of its own.
///
/// Operations: `enqueue` with the element; `dequeue`, whose `ok` value is the element, or nil if there was
/// none; `drain`, whose `ok` value lists all removed elements. Equal elements are counted. Keys are separate
/// queues.
///
/// - *phantom dequeue*: of an element that no operation enqueued;
/// - *aborted dequeue*: of an element whose enqueues all failed;
/// - *future dequeue*: of an element that was enqueued later;
/// - *duplicate dequeue*: of an element that was dequeued more often than enqueued.
///
/// Each is *invalid*. An enqueue that ended `info` may have happened, so it can explain a dequeue. A dequeue
/// or drain that ended `info` claims nothing. Jepsen's checker also accepts a failed enqueue as an
/// explanation. *Unknown* when no element was dequeued.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnorderedQueue;

impl Decide for UnorderedQueue {
    fn name(&self) -> &'static str {
        "unordered-queue"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let queues = queues(history, false, budget)?;
        let elements = || queues.iter().flat_map(|queue| queue.elements.values());
        let mut anomalies = Anomalies::within(budget);
        for element in elements() {
            for (fault, dequeue) in element.faults() {
                anomalies.add(fault.name(), || element.anomaly(fault, dequeue));
            }
        }
        let sum = |count: fn(&Element<'_>) -> usize| elements().map(count).sum::<usize>();
        let enqueues = sum(|element| element.enqueues.len());
        let dequeued = sum(|element| element.dequeues.len());
        let facts = format!("{enqueues} enqueues, {dequeued} elements dequeued");
        let tested = match dequeued {
            0 => Err("no element was dequeued"),
            _ => Ok(", each of them from an enqueue"),
        };
        let counts = [
            ("enqueues", enqueues),
            ("dequeued", dequeued),
            ("recovered", elements().map(Element::recovered).sum()),
        ];
        Ok(anomalies.conclude(self.name(), &Fault::ALL.map(Fault::name), &facts, tested, &counts))
    }
}

/// The queues of a history. The error says what is wrong with an operation, or which budget ran out.
fn queues<'h>(
    history: &'h History,
    has_acks: bool,
    budget: &Budget<'_>,
) -> Result<Vec<Queue<'h>>, Undecided> {
    let mut values = ValueTable::default();
    let mut queues = by_key(history, budget, |queue: &mut Queue<'_>, pair| {
        if has_acks { queue.add_with_acks(pair, &mut values) } else { queue.add(pair, &mut values) }
    })?;
    for element in queues.iter_mut().flat_map(|queue| queue.elements.values_mut()) {
        element.dequeues.order_by(completed);
    }
    Ok(queues)
}

/// Checks a queue that is emptied at the end, as Jepsen's `total-queue` does: every enqueued element must be
/// dequeued.
///
/// The operations are those of [`UnorderedQueue`].
///
/// - *lost element*: its enqueue was acknowledged, a later operation found the queue empty, and it was never
///   dequeued;
/// - *stuck element*: it does not leave its queue, although no fault has undone its removal;
/// - *phantom*, *aborted* and *future dequeue*: as for [`UnorderedQueue`].
///
/// Each is *invalid*. Duplicate dequeues are only counted, since a queue may deliver an element more than
/// once. An operation *found the queue empty* if it is a successful drain, a dequeue that returned nil, or
/// one that failed with the error `empty` or `exhausted`. `queue is empty` counts too.
///
/// The element of an enqueue that ended `info` need not be dequeued; if it is, it counts as `recovered`. A
/// dequeue that ended `info` may have taken one element. So the checker tolerates one missing element for
/// each such dequeue (`unanswered`): a correct queue whose response was lost looks the same. A drain that
/// ended `info` may have taken any number, so then the verdict is *unknown* if an element is missing. It is
/// also *unknown* when acknowledged elements were never dequeued and the queue was not found empty later
/// (`remaining`), and when nothing was acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub struct TotalQueue {
    has_acks: bool,
}

impl TotalQueue {
    /// The checker of queues in which `receive` only hides an element for a while, and `ack` removes it.
    ///
    /// An `ack` names its element, so an `ack` with an unknown outcome can explain only why that element is
    /// missing. The *final* receives are invoked with `"final"`, when all hidden elements are visible again.
    /// They count like dequeues.
    pub fn with_acks() -> TotalQueue {
        TotalQueue { has_acks: true }
    }

    /// The part of the summary about missing elements that indeterminate operations explain.
    fn unaccounted(self, count: usize) -> String {
        match (count, self.has_acks) {
            (0, _) => "none unaccounted for".to_owned(),
            (_, true) => format!("{count} unaccounted for: lost, or hidden by indeterminate final receives"),
            (_, false) => format!(
                "{count} unaccounted for: lost, or taken by indeterminate dequeues; the workload ack-queue can prove a loss"
            ),
        }
    }
}

/// The anomalies of [`TotalQueue`], the worst first.
const TOTAL_ORDER: [&str; 5] =
    ["lost-element", STUCK, "phantom-dequeue", "aborted-dequeue", "future-dequeue"];

impl Decide for TotalQueue {
    fn name(&self) -> &'static str {
        if self.has_acks { "ack-queue" } else { "total-queue" }
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let queues = queues(history, self.has_acks, budget)?;
        let elements = || queues.iter().flat_map(|queue| queue.elements.values());
        let mut anomalies = Anomalies::within(budget);
        let mut duplicated = 0;
        for element in elements() {
            for (fault, dequeue) in element.faults() {
                if fault == Fault::Duplicate {
                    duplicated += 1;
                } else {
                    anomalies.add(fault.name(), || element.anomaly(fault, dequeue));
                }
            }
        }
        let mut unknown = Vec::new();
        let (mut lost, mut remaining, mut unanswered) = (0, 0, 0);
        let first_fault = first_fault(history);
        for (queue, step) in queues.iter().zip(0..) {
            budget.check(step, 0)?;
            match stuck::find(queue, first_fault) {
                // The missing elements of this queue may wait behind the stuck ones, so they are not lost.
                Some(Stuck::Proven(anomaly)) => {
                    anomalies.add(STUCK, || anomaly);
                    continue;
                }
                Some(Stuck::Unproven) => {
                    unknown.push("acks did not remove their elements, but they were slow".to_owned());
                }
                None => {}
            }
            let missing = Missing::of(queue);
            remaining += missing.total - missing.lost.len();
            if missing.lost.len() > missing.unseen {
                lost += missing.lost.len();
                for (element, enqueue) in &missing.lost {
                    anomalies.add("lost-element", || missing.anomaly(element, *enqueue));
                }
            } else if missing.unseen == usize::MAX && !missing.lost.is_empty() {
                unknown.push(format!(
                    "{} elements were never dequeued, and a drain without an answer may have taken them",
                    missing.lost.len()
                ));
            } else {
                unanswered += missing.lost.len();
            }
        }
        unknown.dedup();
        if remaining > 0 {
            unknown.push(format!(
                "{remaining} acknowledged elements were never dequeued, and the queue was not found empty later"
            ));
        }
        let sum = |count: fn(&Element<'_>) -> usize| elements().map(count).sum::<usize>();
        let acknowledged = sum(|element| element.acknowledged().count());
        let dequeued = sum(|element| element.dequeues.len());
        let recovered: usize = elements().map(Element::recovered).sum();
        if acknowledged == 0 {
            unknown.push("too little tested: no enqueue was acknowledged".to_owned());
        }
        let facts = format!(
            "{acknowledged} enqueues acknowledged, {dequeued} elements dequeued, {recovered} of them recovered, {duplicated} \
             duplicated, {}",
            self.unaccounted(unanswered)
        );
        let verdict = match anomalies.verdict(self.name(), &TOTAL_ORDER, &facts) {
            Some(invalid) => invalid,
            None if unknown.is_empty() => Verdict::valid(self.name(), facts),
            None => {
                let summary = format!("{}; {facts}", unknown.join("; "));
                let cause = (acknowledged == 0 && unknown.len() == 1).then_some(Cause::Vacuous);
                Verdict { unknown, cause, ..Verdict::unknown(self.name(), summary) }
            }
        };
        let counts = [
            ("attempts", sum(|element| element.enqueues.len())),
            ("acknowledged", acknowledged),
            ("dequeued", dequeued),
            ("lost", lost),
            ("remaining", remaining),
            ("unanswered", unanswered),
            ("recovered", recovered),
            ("duplicated", duplicated),
        ];
        Ok(counts.into_iter().fold(verdict, |verdict, (name, count)| verdict.with_stat(name, count)))
    }
}

/// The acknowledged elements of a queue that were never dequeued.
#[derive(Debug, Default)]
struct Missing<'a, 'h> {
    /// The elements, with their enqueues, that were acknowledged before `found_empty` began.
    lost: Vec<(&'a Element<'h>, Pair<'h>)>,
    /// The operation that found the queue empty and proves the most unexplained losses.
    found_empty: Option<Pair<'h>>,
    /// All operations that found the queue empty.
    all_empty: &'a [Pair<'h>],
    /// Number of lost elements that indeterminate dequeues or drains may have taken.
    unseen: usize,
    /// The number of all missing elements.
    total: usize,
}

impl<'a, 'h> Missing<'a, 'h> {
    fn of(queue: &'a Queue<'h>) -> Missing<'a, 'h> {
        let missing = queue
            .elements
            .values()
            .flat_map(|element| element.never_dequeued().into_iter().map(move |enqueue| (element, enqueue)));
        let mut missing: Vec<(&Element<'_>, Pair<'_>)> = missing.collect();
        missing.order_by(|(_, enqueue)| completed(enqueue));
        let before = |list: &[u64], end: u64| list.partition_point(|began| *began < end);
        let unseen = |empty: &Pair<'_>| match before(&queue.open_drains, completed(empty)) {
            0 => before(&queue.open_dequeues, completed(empty)),
            _ => usize::MAX,
        };
        // Elements that were acknowledged later may have been enqueued after the queue was empty.
        let lost = |empty: &Pair<'_>| {
            missing.partition_point(|(_, enqueue)| completed(enqueue) < empty.invoke.index)
        };
        let found_empty = queue.found_empty.iter().copied().max_by_key(|empty| {
            let (lost, unseen) = (lost(empty), unseen(empty));
            (lost.saturating_sub(unseen), lost)
        });
        let (count, unseen) = found_empty.map_or((0, 0), |empty| (lost(&empty), unseen(&empty)));
        let total = missing.len();
        missing.truncate(count);
        Missing { lost: missing, found_empty, all_empty: &queue.found_empty, unseen, total }
    }

    fn anomaly(&self, element: &Element<'_>, enqueue: Pair<'h>) -> Anomaly {
        let received = element.dequeues.last().filter(|pair| pair.invoke.f == "receive").copied();
        // An earlier empty queue proves nothing if the element was only hidden, or may have been taken.
        let earlier = self.all_empty.partition_point(|empty| empty.invoke.index < completed(&enqueue));
        let first = self
            .all_empty
            .get(earlier)
            .filter(|_| received.is_none() && self.unseen == 0)
            .copied()
            .or(self.found_empty);
        let [empty, last] = [first, self.found_empty].map(|pair| pair.map_or(0, |pair| pair.invoke.index));
        let others = match self.unseen {
            0 => String::new(),
            unseen => format!(
                "; there are {} such elements, and dequeues without an answer may have taken only {unseen}",
                self.lost.len()
            ),
        };
        let fate = received.map_or("it was never dequeued".to_owned(), |pair| {
            format!("it was not delivered again after op {}, although no ack removed it", pair.invoke.index)
        });
        let because = format!(
            "the enqueue of {} (op {}) was acknowledged, the queue was found empty later (op {empty}), and \
             {fate}{others}",
            element.value, enqueue.invoke.index
        );
        let ops = [Some(enqueue), received, first].into_iter().flatten().collect();
        let details =
            [("element".to_owned(), element.value.clone()), ("last_missing".to_owned(), last.into())];
        anomaly("lost-element", because, ops, details)
    }
}
