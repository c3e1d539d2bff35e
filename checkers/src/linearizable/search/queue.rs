//! The search for an order of the operations on a queue, where values may repeat.
//!
//! A configuration of the general search contains the whole queue. If two enqueues overlapped, it has to
//! guess their order, and finds out much later, when one of the values comes out. So wrong guesses multiply.
//! This search places an enqueue together with its dequeue instead: the next value to enter the queue is also
//! the next to leave it. A configuration is then just the set of placed operations, and only overlapping
//! operations cause branching.
//!
//! The pairs placed so far have an order exactly if each new one meets these conditions, where *the others*
//! are the operations to be placed later that have returned:
//!
//! - The enqueue was called before the first return of the other enqueues and dequeues.
//! - The dequeue was called before the first return of the other dequeues.
//!
//! They follow from the conditions of the monitor for queues. Where all enqueues and dequeues placed were
//! called before the first return of the others, the queue may have been empty, so dequeues that found it
//! empty are placed there. Enqueues whose values stay in the queue come last.

use super::depth_first::Progress;
use super::interval::{Interval, Placed, first_of_each, intervals};
use super::path::FarthestConfiguration;
use super::visited::{self, Visited};
use super::{COST, Effort, FindOrder, KeyHistory, SearchOp};
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::{NEVER, NO_OP};
use crate::linearizable::monitors::order_queue;

/// Which operations are placed.
#[derive(Clone, Debug, Default)]
struct Configuration {
    enqueues: Placed,
    dequeues: Placed,
    /// Dequeues that found the queue empty.
    empty: Placed,
}

/// A configuration on the current path.
#[derive(Debug)]
struct Frame {
    configuration: Configuration,
    /// The length of the order when the search reached this frame.
    placed: usize,
    /// The pairs of an enqueue and a dequeue that could come next, the most promising one last.
    choices: Vec<(u32, u32)>,
}

/// A search for an order of the operations on a queue.
#[derive(Debug)]
pub(super) struct QueueSearch {
    seed: u64,
    enqueues: Vec<Interval>,
    dequeues: Vec<Interval>,
    empty: Vec<Interval>,
    visited: Visited,
    frames: Vec<Frame>,
    /// Enqueues with their dequeues, as operations. [`NO_OP`] stands for the enqueue of a dequeue that found
    /// the queue empty, and for the dequeue of a value that stays.
    order: Vec<(u32, u32)>,
    farthest: FarthestConfiguration,
    steps: u64,
}

impl QueueSearch {
    /// A search for an order of `ops`, which are sorted by call. `None` if some do not belong to a queue.
    pub(super) fn new(history: &KeyHistory, ops: &[SearchOp], seed: u64) -> Option<QueueSearch> {
        let (mut enqueues, mut dequeues, mut empty) = (Vec::new(), Vec::new(), Vec::new());
        for interval in intervals(history, ops)? {
            match interval.action {
                CollectionOp::Insert(_) => enqueues.push(interval),
                CollectionOp::FindEmpty => empty.push(interval),
                _ => dequeues.push(interval),
            }
        }
        let farthest = FarthestConfiguration { state: history.initial, ..FarthestConfiguration::default() };
        let (visited, frames, order) = (Visited::default(), Vec::new(), Vec::new());
        Some(QueueSearch { seed, enqueues, dequeues, empty, visited, frames, order, farthest, steps: 0 })
    }

    /// Enters a configuration. Returns true if every dequeue that returned is placed.
    fn enter(&mut self, mut configuration: Configuration) -> bool {
        let QueueSearch { seed, enqueues, dequeues, empty, visited, frames, order, farthest, .. } = self;
        let seed = *seed;
        let mut choices = Vec::new();
        loop {
            let Configuration { enqueues: enqueued, dequeues: dequeued, empty: found_empty } = &configuration;
            let enqueue_return = enqueued.first_return(enqueues);
            let dequeue_return = dequeued.first_return(dequeues);
            let latest_call = enqueued.latest_call(enqueues).max(dequeued.latest_call(dequeues));
            let first_return = enqueue_return.min(dequeue_return);
            if latest_call < first_return {
                // The queue may have been empty between these two events.
                let now: Vec<u32> = found_empty.called_before(empty, first_return).collect();
                for index in now {
                    configuration.empty.place(index, empty, seed);
                    order.push((NO_OP, empty[index as usize].op));
                }
            }
            let empty_return = configuration.empty.first_return(empty);
            let end = dequeue_return.min(empty_return);
            if end > farthest.blocking_return {
                let next = configuration.dequeues.called_before(dequeues, end);
                farthest.candidates = next.map(|index| dequeues[index as usize].op).collect();
                let next = configuration.empty.called_before(empty, end);
                farthest.candidates.extend(next.map(|index| empty[index as usize].op));
                farthest.blocking_return = end;
                farthest.placed = order.len();
            }
            if end == NEVER {
                let rest = configuration.enqueues.others(enqueues).map(|index| enqueues[index as usize]);
                order.extend(rest.filter(|rest| !rest.is_pending()).map(|rest| (rest.op, NO_OP)));
                return true;
            }
            let Configuration { enqueues: enqueued, dequeues: dequeued, .. } = &configuration;
            // If a later dequeue finds the queue empty, call times matter: the queue cannot be empty before a
            // placed call.
            let is_empty_later = empty_return != NEVER;
            let next = enqueued.called_before(enqueues, end.min(enqueue_return));
            let next = first_of_each(enqueues, next, is_empty_later);
            let next_out = first_of_each(dequeues, dequeued.called_before(dequeues, end), is_empty_later);
            choices.clear();
            for (enqueue, dequeue) in next.iter().flat_map(|one| next_out.iter().map(|two| (*one, *two))) {
                let (one, two) = (&enqueues[enqueue as usize], &dequeues[dequeue as usize]);
                let is_same = match (one.action, two.action) {
                    (CollectionOp::Insert(one), CollectionOp::Remove(two)) => one == two,
                    (_, action) => action == CollectionOp::RemoveUnknown,
                };
                if is_same && !(one.is_pending() && two.is_pending()) {
                    choices.push((enqueue, dequeue));
                }
            }
            // A unique enqueue and dequeue can be placed without branching, unless that prevents an empty
            // queue later.
            let is_safe = |(enqueue, dequeue): &&(u32, u32)| {
                let dequeue = &dequeues[*dequeue as usize];
                enqueues[*enqueue as usize].is_unique
                    && dequeue.is_unique
                    && (empty_return == NEVER || dequeue.call < enqueue_return)
            };
            let Some((enqueue, dequeue)) = choices.iter().find(is_safe).copied() else { break };
            configuration.enqueues.place(enqueue, enqueues, seed);
            configuration.dequeues.place(dequeue, dequeues, seed);
            order.push((enqueues[enqueue as usize].op, dequeues[dequeue as usize].op));
        }
        let Configuration { enqueues: enqueued, dequeues: dequeued, empty: found_empty } = &configuration;
        if visited.insert(enqueued.fingerprint ^ dequeued.fingerprint ^ found_empty.fingerprint) {
            choices.sort_by_key(|(_, dequeue)| std::cmp::Reverse(dequeues[*dequeue as usize].ret));
            frames.push(Frame { configuration, placed: order.len(), choices });
        }
        false
    }
}

impl FindOrder for QueueSearch {
    fn run(&mut self, _history: &mut KeyHistory, steps: u64) -> Progress {
        let end = self.steps.saturating_add(steps);
        if self.steps == 0 && self.enter(Configuration::default()) {
            return Progress::Found;
        }
        while self.steps < end {
            self.steps += COST;
            let Some(top) = self.frames.last_mut() else { return Progress::Exhausted };
            self.order.truncate(top.placed);
            let Some((enqueue, dequeue)) = top.choices.pop() else {
                self.frames.pop();
                continue;
            };
            let mut next = top.configuration.clone();
            next.enqueues.place(enqueue, &self.enqueues, self.seed);
            next.dequeues.place(dequeue, &self.dequeues, self.seed);
            self.order.push((self.enqueues[enqueue as usize].op, self.dequeues[dequeue as usize].op));
            if self.enter(next) {
                return Progress::Found;
            }
        }
        Progress::Running
    }

    fn order(&self, history: &KeyHistory) -> Vec<u32> {
        order_queue(&history.operations, &self.order)
    }

    fn farthest(&mut self, _initial: u32) -> FarthestConfiguration {
        self.farthest.clone()
    }

    fn effort(&self) -> Effort {
        let size = self.enqueues.len() + self.dequeues.len() + self.empty.len();
        let bytes = visited::bytes(&self.visited)
            + size * (size_of::<Interval>() + size_of::<u32>())
            + self.frames.len() * (size_of::<Frame>() + 128);
        Effort { size, configurations: self.visited.len(), steps: self.steps, bytes }
    }
}
