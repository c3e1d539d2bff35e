//! A channel between two nodes that delivers messages once and in order, like a TCP connection, over a
//! network that loses, repeats and reorders them.
//!
//! Both sides must send something in every heartbeat interval: each message also confirms what has arrived.

use std::collections::VecDeque;
use std::fmt;

use rashomon_core::SmallMap;
use serde::{Deserialize, Serialize};

/// A message on a channel.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frame<M> {
    /// The channel, a number that its opener chose.
    pub channel: u64,
    /// A random number chosen by the side that accepted the channel; 0 until the opener has learned it. A
    /// stale duplicate of the first message may open the channel again, but with a new key, so stale
    /// duplicates of later messages are rejected.
    pub key: u64,
    /// The sequence number of the message in its direction, from 1.
    pub number: u64,
    /// The acknowledgement: the sender has received all messages up to this sequence number.
    pub received: u64,
    /// The message itself.
    pub content: M,
}

/// Printed as the message alone.
impl<M: fmt::Debug> fmt::Debug for Frame<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.content.fmt(f)
    }
}

/// Maximum number of out-of-order messages that are buffered.
const WINDOW: u64 = 4096;
/// Number of messages that are repeated at a time while the other side confirms few.
const REPEATED: usize = 64;
/// Number of heartbeat intervals after which an unconfirmed message is sent again.
const TIMEOUT_ROUNDS: u64 = 2;

/// One side of a channel.
#[derive(Debug)]
pub struct Channel<M> {
    id: u64,
    key: u64,
    sent: u64,
    /// The messages that the other side has not confirmed, each with its sequence number and the round in
    /// which it was first sent.
    unconfirmed: VecDeque<(u64, M, u64)>,
    /// The number of heartbeat intervals so far, and of the messages that were confirmed in the current one.
    round: u64,
    newly_confirmed: usize,
    received: u64,
    /// Messages that arrived out of order, by sequence number.
    early: SmallMap<u64, M>,
}

impl<M: Clone> Channel<M> {
    /// Opens a channel with a new random id.
    pub fn open(id: u64) -> Channel<M> {
        Channel::accept(id, 0)
    }

    /// The other side of a channel, with a new random key that is not 0.
    pub fn accept(id: u64, key: u64) -> Channel<M> {
        Channel {
            id,
            key,
            sent: 0,
            unconfirmed: VecDeque::new(),
            round: 0,
            newly_confirmed: 0,
            received: 0,
            early: SmallMap::new(),
        }
    }

    /// The id of the channel, which is the same on both sides.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Whether a message belongs to this channel. The opener learns the key from the first one.
    pub fn admits(&mut self, frame: &Frame<M>) -> bool {
        if self.id == frame.channel && self.key == 0 {
            self.key = frame.key;
        }
        self.id == frame.channel && (self.key == frame.key || frame.number == 1 && frame.key == 0)
    }

    fn frame(&self, number: u64, content: M) -> Frame<M> {
        Frame { channel: self.id, key: self.key, number, received: self.received, content }
    }

    /// The next message, ready to be sent.
    pub fn send(&mut self, content: M) -> Frame<M> {
        self.sent += 1;
        self.unconfirmed.push_back((self.sent, content.clone(), self.round));
        self.frame(self.sent, content)
    }

    /// Receives a frame, and returns the messages that can now be delivered in order.
    pub fn receive(&mut self, frame: Frame<M>) -> Vec<M> {
        while self.unconfirmed.pop_front_if(|(number, ..)| *number <= frame.received).is_some() {
            self.newly_confirmed += 1;
        }
        if frame.number > self.received && frame.number <= self.received + WINDOW {
            self.early.insert(frame.number, frame.content);
        }
        let mut next = Vec::new();
        while let Some(content) = self.early.remove(&(self.received + 1)) {
            self.received += 1;
            next.push(content);
        }
        next
    }

    /// The messages to send again. Called once in each heartbeat interval.
    ///
    /// As in the slow start of TCP, it repeats twice as many as were just confirmed. So a long backlog drains
    /// quickly, and a link that delivers nothing gets little.
    pub fn repeat(&mut self) -> Vec<Frame<M>> {
        self.round += 1;
        let most = REPEATED.max(2 * std::mem::take(&mut self.newly_confirmed));
        let overdue = self.unconfirmed.iter().take_while(|(.., sent)| self.round - sent > TIMEOUT_ROUNDS);
        overdue.take(most).map(|(number, content, _)| self.frame(*number, content.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_arrive_once_and_in_order() {
        let (mut one, mut two) = (Channel::open(7), Channel::accept(7, 9));
        let [a, b, c] = ['a', 'b', 'c'].map(|message| one.send(message));
        assert_eq!(two.receive(b.clone()), []);
        assert_eq!(two.receive(c), []);
        assert_eq!(two.receive(a.clone()), ['a', 'b', 'c']);
        assert_eq!(two.receive(a), []);
        assert_eq!(two.receive(b), []);
    }

    #[test]
    fn copies_of_old_messages_do_not_continue_a_channel() {
        let (mut one, mut two) = (Channel::open(7), Channel::accept(7, 9));
        let (first, early, answer) = (one.send('a'), one.send('b'), two.send('x'));
        assert!(two.admits(&first) && !two.admits(&early), "the opener does not know the key yet");
        assert!(one.admits(&answer));
        let next = one.send('c');
        assert!(two.admits(&next));
        let mut other = Channel::accept(7, 10);
        assert!(other.admits(&first) && !other.admits(&next));
    }

    #[test]
    fn a_backlog_drains_twice_as_fast_in_each_round() {
        let (mut one, mut two) = (Channel::open(7), Channel::accept(7, 9));
        for lost in 0..1000 {
            one.send(lost);
        }
        let mut round = || {
            let delivered = one.repeat().into_iter().flat_map(|frame| two.receive(frame)).count();
            one.receive(two.send(0));
            delivered
        };
        assert_eq!([(); 7].map(|()| round()), [0, 0, 64, 128, 256, 512, 40]);
    }

    #[test]
    fn what_is_not_confirmed_is_repeated() {
        let (mut one, mut two) = (Channel::open(7), Channel::accept(7, 9));
        let [a, _lost] = ['a', 'b'].map(|message| one.send(message));
        assert_eq!(two.receive(a), ['a']);
        assert_eq!(one.receive(two.send('x')), ['x']);
        for _ in 0..TIMEOUT_ROUNDS {
            assert_eq!(one.repeat(), []);
        }
        let again = one.repeat().remove(0);
        assert_eq!((again.number, again.received), (2, 1));
        assert_eq!(two.receive(again), ['b']);
        one.receive(two.send('y'));
        assert_eq!(one.repeat(), [], "everything is confirmed");
    }
}
