//! Elements that never leave their queue.
//!
//! A queue may deliver an element again, so only a removal that never works is a violation. A fault may undo
//! removals, so only those before the first fault count, and those of the final receives.

use std::time::Duration;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, Time};

use super::elements::{Element, Queue};
use crate::anomalies::{anomaly, completed};

pub(super) const STUCK: &str = "stuck-element";

/// An element is stuck after this many removals.
const MAX_REMOVALS: usize = 100;
/// Only removals this far apart count, since a queue may apply them with a delay. A stall adds at most one.
const MIN_GAP: Duration = Duration::from_millis(100);

/// A queue is stuck if it still has all elements that had an `ack`, after at least this many acks.
const MIN_ACKS: usize = 10;
/// An element is stuck if the final receives get it this often, and find its queue empty in between.
const MAX_RETURNS: usize = 10;
/// An `ack` that comes later than this after its delivery proves nothing, since its receipt may have expired.
const MAX_ACK_DELAY: Duration = Duration::from_millis(100);

/// The evidence that a queue does not run empty.
pub(super) enum Stuck {
    Proven(Anomaly),
    /// No `ack` has worked, but most were late, as on a busy machine.
    Unproven,
}

/// Looks for stuck elements. `first_fault` is the index of an event.
pub(super) fn find(queue: &Queue<'_>, first_fault: u64) -> Option<Stuck> {
    let endless = queue.elements.values().find_map(|element| endless_element(element, first_fault));
    let returning = || queue.elements.values().find_map(|element| returning_element(queue, element));
    endless.map(Stuck::Proven).or_else(|| ignored_acks(queue, first_fault)).or_else(returning)
}

/// An element that each `ack` of the final receives only hides.
fn returning_element(queue: &Queue<'_>, element: &Element<'_>) -> Option<Stuck> {
    let start = queue.first_final?;
    let mut acks: Vec<Pair<'_>> =
        element.confirmed_removals.iter().copied().filter(|ack| ack.invoke.index > start).collect();
    acks.dedup_by(|next, ack| {
        let empties =
            |ack: &Pair<'_>| queue.found_empty.partition_point(|one| one.invoke.index < ack.invoke.index);
        empties(next) == empties(ack) || next.invoke.time < ack.invoke.time + MIN_GAP
    });
    let count = acks.len();
    acks.retain(|ack| is_prompt(element, ack));
    let (Some(first), Some(last)) = (acks.first(), acks.get(MAX_RETURNS - 1)) else {
        return (count >= MAX_RETURNS).then_some(Stuck::Unproven);
    };
    let because = format!(
        "{} does not leave its queue: at the end, it kept coming back, despite {MAX_RETURNS} acks (ops {} to {})",
        element.value, first.invoke.index, last.invoke.index
    );
    let details = [("element".to_owned(), element.value.clone())];
    Some(Stuck::Proven(anomaly(STUCK, because, vec![*first, *last], details)))
}

/// An element that is removed again and again.
fn endless_element(element: &Element<'_>, first_fault: u64) -> Option<Anomaly> {
    let mut next = Time::ZERO;
    let mut removals = element.confirmed_removals.iter().filter(|pair| {
        let counts = pair.invoke.time >= next && completed(pair) < first_fault;
        if counts {
            next = pair.invoke.time + MIN_GAP;
        }
        counts
    });
    let (first, last) = (*removals.next()?, *removals.nth(MAX_REMOVALS - 2)?);
    let because = format!(
        "{} does not leave its queue: `{}` succeeded for it at least {MAX_REMOVALS} times (ops {} to {}), \
         without any fault",
        element.value, first.invoke.f, first.invoke.index, last.invoke.index
    );
    Some(anomaly(STUCK, because, vec![first, last], [("element".to_owned(), element.value.clone())]))
}

/// A queue whose final receives return every element that had an `ack` before them.
fn ignored_acks(queue: &Queue<'_>, first_fault: u64) -> Option<Stuck> {
    let start = queue.first_final?;
    let is_final = |receive: &&Pair<'_>| receive.invoke.index >= start && completed(receive) < first_fault;
    let mut ignored = Vec::new();
    for element in queue.elements.values() {
        let receive = element.dequeues.iter().find(is_final);
        for ack in element.confirmed_removals.iter().filter(|ack| completed(ack) < start) {
            ignored.push((element, *ack, *receive?));
        }
    }
    let count = ignored.len();
    let mut prompt = ignored.into_iter().filter(|(element, ack, _)| is_prompt(element, ack));
    let Some((element, ack, receive)) = prompt.nth(MIN_ACKS - 1) else {
        return (count >= MIN_ACKS).then_some(Stuck::Unproven);
    };
    let because = format!(
        "{} was still in its queue at the end (op {}), although its ack (op {}) had succeeded; none of the \
         {count} acks of that queue removed its element, without any fault",
        element.value, receive.invoke.index, ack.invoke.index
    );
    let details = [("element".to_owned(), element.value.clone())];
    Some(Stuck::Proven(anomaly(STUCK, because, vec![ack, receive], details)))
}

/// Whether an `ack` has ended soon after its client asked for the element.
fn is_prompt(element: &Element<'_>, ack: &Pair<'_>) -> bool {
    let earlier = element.dequeues.partition_point(|receive| completed(receive) < ack.invoke.index);
    let receive = element.dequeues[..earlier].iter().rfind(|one| one.invoke.process == ack.invoke.process);
    receive
        .zip(ack.completion)
        .is_some_and(|(receive, end)| end.time.since(receive.invoke.time) <= MAX_ACK_DELAY)
}
