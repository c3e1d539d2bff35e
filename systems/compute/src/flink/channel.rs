//! A FIFO channel from a source to an operator, with flow control by credits.

use std::collections::VecDeque;

use super::protocol::{Element, Input};

/// Maximum number of bytes of elements in a message.
const MAX_BYTES: usize = 6000;

/// How many of the first items fit into `most` bytes. The first item always counts as fitting.
pub(super) fn fitting(sizes: impl Iterator<Item = usize>, most: usize) -> usize {
    let mut sum = 0;
    sizes
        .take_while(|size| {
            sum += size;
            sum == *size || sum <= most
        })
        .count()
}

#[derive(Clone)]
pub(super) struct Sender {
    /// The elements from position `confirmed` on.
    queue: VecDeque<Element>,
    confirmed: usize,
    sent: usize,
    /// The first position without a credit.
    limit: usize,
}

impl Sender {
    pub(super) fn new(buffers: usize) -> Sender {
        Sender { queue: VecDeque::new(), confirmed: 0, sent: 0, limit: buffers }
    }

    pub(super) fn push(&mut self, element: Element) {
        self.queue.push_back(element);
    }

    /// Whether elements wait for credits.
    pub(super) fn has_backlog(&self) -> bool {
        self.confirmed + self.queue.len() > self.end()
    }

    /// The first position that has no credit, or no room in the next message.
    fn end(&self) -> usize {
        self.limit.min(self.confirmed + fitting(self.queue.iter().map(Element::bytes), MAX_BYTES))
    }

    /// The message to send, if there is something new. It has all unconfirmed elements, so it may overtake
    /// earlier ones.
    ///
    /// A retry is sent even without credits, since the message that granted new credits may have been lost.
    pub(super) fn flush(&mut self, from: usize, is_retry: bool) -> Option<Input> {
        let end = self.end();
        let is_due = std::mem::replace(&mut self.sent, end) < end || is_retry && !self.queue.is_empty();
        let elements = self.queue.iter().take(end - self.confirmed).cloned();
        is_due.then(|| Input::Data { from, first: self.confirmed, elements: elements.collect() })
    }

    pub(super) fn on_credit(&mut self, received: usize, limit: usize) {
        self.queue.drain(..received.saturating_sub(self.confirmed));
        (self.confirmed, self.limit) = (self.confirmed.max(received), self.limit.max(limit));
    }
}

#[derive(Clone)]
pub(super) struct Receiver {
    queue: VecDeque<Element>,
    buffers: usize,
    received: usize,
    owes_credit: bool,
}

impl Receiver {
    pub(super) fn new(buffers: usize) -> Receiver {
        Receiver { queue: VecDeque::new(), buffers, received: 0, owes_credit: false }
    }

    pub(super) fn on_data(&mut self, first: usize, elements: &[Element]) -> Result<(), &'static str> {
        let known = self.received.checked_sub(first).ok_or("a channel has skipped elements")?;
        let new = elements.get(known..).unwrap_or_default();
        self.queue.extend(new.iter().cloned());
        self.received += new.len();
        self.owes_credit = true;
        if self.queue.len() > self.buffers { Err("a channel has sent without credit") } else { Ok(()) }
    }

    pub(super) fn pop(&mut self) -> Option<Element> {
        self.queue.pop_front().inspect(|_| self.owes_credit = true)
    }

    /// The message to send, if elements have arrived or buffers have become free.
    pub(super) fn flush(&mut self, from: usize) -> Option<Input> {
        let limit = self.received + self.buffers - self.queue.len();
        std::mem::take(&mut self.owes_credit).then_some(Input::Credit {
            from,
            received: self.received,
            limit,
        })
    }
}
