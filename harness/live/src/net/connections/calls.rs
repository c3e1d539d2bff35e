//! Records the requests and replies just before and after each fault of a connection, for the sequence
//! diagrams of a report.

use std::collections::VecDeque;
use std::sync::Arc;

use rashomon_core::{
    CallEvent, FaultCalls, FaultId, Link, MessagePoint, MessageRole, NodeId, ObservedCall, Time,
};

/// The number of recent messages of all nodes that are kept.
const RECENT: usize = 256;
/// How many messages from or to the calling node are kept before a fault, and after each event of that fault.
const CONTEXT: usize = 6;
/// Maximum number of faults whose calls are kept.
const MAX_FAULTS: usize = 2000;
/// A new message is added only to the excerpts of this many latest faults.
const MAX_OPEN_EXCERPTS: usize = 64;

/// One message, from its sender to its receiver.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) time: Time,
    pub(super) link: Link,
    pub(super) class: Arc<MessagePoint>,
}

impl Message {
    fn caller(&self) -> NodeId {
        if self.class.role == MessageRole::Request { self.link.from } else { self.link.to }
    }

    fn touches(&self, node: NodeId) -> bool {
        self.link.from == node || self.link.to == node
    }

    fn observed(&self, event: CallEvent) -> ObservedCall {
        let name = self.class.name.clone();
        let is_reply = self.class.role == MessageRole::Reply;
        ObservedCall { time: self.time, link: self.link, name, is_reply, event }
    }
}

#[derive(Debug)]
struct Excerpt {
    calls: FaultCalls,
    hit: Message,
    /// How many more messages will be added to this excerpt.
    room: usize,
}

#[derive(Debug, Default)]
pub(super) struct CallLog {
    recent: VecDeque<Message>,
    excerpts: VecDeque<Excerpt>,
}

impl CallLog {
    pub(super) fn add(&mut self, message: Message) {
        for excerpt in self.excerpts.iter_mut().rev().take(MAX_OPEN_EXCERPTS) {
            if excerpt.room > 0 && message.touches(excerpt.hit.caller()) {
                excerpt.room -= 1;
                excerpt.calls.calls.push(message.observed(CallEvent::Sent));
            }
        }
        self.recent.truncate(RECENT);
        self.recent.push_front(message);
    }

    /// Begins the excerpt of a fault that has hit a message.
    pub(super) fn begin(&mut self, fault: FaultId, hit: Message) {
        let earlier =
            self.recent.iter().filter(|other| other.time <= hit.time && other.touches(hit.caller()));
        let mut calls: Vec<_> = earlier.take(CONTEXT).map(|other| other.observed(CallEvent::Sent)).collect();
        calls.reverse();
        calls.push(hit.observed(CallEvent::Hit));
        if self.excerpts.len() == MAX_FAULTS {
            self.excerpts.pop_front();
        }
        self.excerpts.push_back(Excerpt { calls: FaultCalls { fault, calls }, hit, room: CONTEXT });
    }

    /// Adds a later event of the connection that a fault has hit.
    pub(super) fn follow(&mut self, fault: FaultId, time: Time, link: Link, event: CallEvent) {
        if let Some(excerpt) = self.excerpts.iter_mut().rfind(|excerpt| excerpt.calls.fault == fault) {
            excerpt.calls.calls.push(ObservedCall { time, link, ..excerpt.hit.observed(event) });
            excerpt.room = CONTEXT;
        }
    }

    pub(super) fn excerpts(&self) -> Vec<FaultCalls> {
        self.excerpts.iter().map(|excerpt| excerpt.calls.clone()).collect()
    }
}
