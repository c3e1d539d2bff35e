//! Holds the messages of a reference system or of a program for Maelstrom at a breakpoint.
//!
//! From the moment a message reaches a breakpoint, all messages from and to its node are held. A real process
//! runs on until the fault, but no other node sees that.

use std::collections::BTreeMap;

use super::{ArmedPoints, Breakpoint, CallEvent, MessagePoint, MessageRole, Point};
use crate::{FaultId, FaultKind, Link, NodeId, Roles, SmallMap, Time, TraceEvent, is_transport};

/// Maximum number of held messages. Further ones are dropped, as by a full socket buffer.
const MAX_HELD: usize = 4096;
/// Maximum number of different points that are counted.
const MAX_SEEN: usize = 1000;

/// What a [`MessageTrap`] does with a message.
#[derive(Debug, PartialEq, Eq)]
pub enum Passage {
    /// The message goes on to the switch.
    Pass,
    /// The message is lost in the crash of its sender or receiver.
    Drop,
    /// The trap keeps the message.
    Held,
    /// The trap keeps the message, with which this node has reached a breakpoint.
    Reached(NodeId, MessagePoint),
}

/// Sees each message `T` between nodes before the switch does.
#[derive(Debug)]
pub struct MessageTrap<T> {
    roles: Roles,
    armed: ArmedPoints,
    /// Whether messages are counted even while no breakpoint is set. Finding their kind takes time.
    always_counts: bool,
    seen: BTreeMap<MessagePoint, u64>,
    hold: Option<Hold<T>>,
    /// The last incarnation of each node that was killed at a message. Its messages may still be on the way.
    killed: SmallMap<NodeId, u32>,
}

#[derive(Debug)]
struct Hold<T> {
    node: NodeId,
    /// The incarnation of the node, if it has sent the first message.
    incarnation: Option<u32>,
    /// The kind of the first message.
    kind: String,
    /// `None` once a fault has claimed them.
    messages: Option<Vec<(Link, T)>>,
}

impl<T> MessageTrap<T> {
    /// A trap without breakpoints.
    pub fn new(roles: Roles) -> MessageTrap<T> {
        MessageTrap {
            roles,
            armed: ArmedPoints::default(),
            always_counts: false,
            seen: BTreeMap::new(),
            hold: None,
            killed: SmallMap::new(),
        }
    }

    /// Counts all messages from now on.
    pub fn count_messages(&mut self) {
        self.always_counts = true;
    }

    fn is_counting(&self) -> bool {
        self.always_counts || !self.armed.is_empty()
    }

    /// Whether every message passes unseen.
    pub fn is_idle(&self) -> bool {
        !self.is_counting() && self.hold.is_none() && self.killed.is_empty()
    }

    /// Decides on a message from this `incarnation` of its sender.
    pub fn route(
        &mut self,
        now: Time,
        link: Link,
        incarnation: u32,
        kind: impl FnOnce() -> String,
        message: impl FnOnce() -> T,
    ) -> Passage {
        if self.killed.get(&link.from) == Some(&incarnation) {
            return Passage::Drop;
        }
        if let Some(hold) = self.hold.as_mut().filter(|hold| [link.from, link.to].contains(&hold.node)) {
            let Some(held) = hold.messages.as_mut().filter(|held| held.len() < MAX_HELD) else {
                return Passage::Drop;
            };
            held.push((link, message()));
            return Passage::Held;
        }
        let is_watched = self.is_counting() && !link.is_of_clients();
        let Some(name) = is_watched.then(kind).filter(|kind| !is_transport(kind)) else {
            return Passage::Pass;
        };
        let [from, to] = [link.from, link.to].map(|node| self.roles.of(node).map(|role| role.name.clone()));
        let point =
            MessagePoint { from, to, port: None, name, role: MessageRole::Request, during: None, skip: 0 };
        if self.seen.len() < MAX_SEEN {
            *self.seen.entry(point.clone()).or_default() += 1;
        }
        let turn = self.armed.reach_turn(now, link.from, &point);
        let Some(node) = turn.or_else(|| self.armed.count_down(link, &point)) else { return Passage::Pass };
        let incarnation = (node == link.from).then_some(incarnation);
        let messages = Some(vec![(link, message())]);
        self.hold = Some(Hold { node, incarnation, kind: point.name.clone(), messages });
        Passage::Reached(node, point)
    }

    /// Replaces the breakpoints. Returns the messages that no fault has claimed, which go on to the switch.
    pub fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) -> Vec<(Link, T)> {
        self.armed.replace(breakpoints);
        self.hold.take().and_then(|hold| hold.messages).unwrap_or_default()
    }

    /// Gives the held messages to a fault of this kind. Returns its event, and the messages that are lost.
    pub fn claim(
        &mut self,
        at: Time,
        fault: FaultId,
        kind: FaultKind,
    ) -> Option<(TraceEvent, Vec<(Link, T)>)> {
        let hold = self.hold.as_mut()?;
        let lost = hold.messages.take()?;
        if kind.ends_process() {
            self.killed.extend(hold.incarnation.map(|incarnation| (hold.node, incarnation)));
        }
        let link = lost[0].0;
        let kind = hold.kind.clone();
        Some((TraceEvent::Intercepted { at, link, fault, kind, reply: false, event: CallEvent::Hit }, lost))
    }

    /// The points that were counted, and how often.
    pub fn points(&self) -> Vec<(Point, u64)> {
        self.seen.iter().map(|(point, count)| (Point::Message(point.clone()), *count)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RoleInfo;

    fn send(
        trap: &mut MessageTrap<&str>,
        [from, to]: [u16; 2],
        incarnation: u32,
        kind: &'static str,
    ) -> Passage {
        trap.route(
            Time::ZERO,
            Link { from: NodeId(from), to: NodeId(to) },
            incarnation,
            || kind.to_owned(),
            || kind,
        )
    }

    fn holding() -> MessageTrap<&'static str> {
        let roles = Roles::assign(&[RoleInfo::new("node", "")], &NodeId::first(3)).unwrap();
        let mut trap = MessageTrap::new(roles);
        let point = serde_json::from_str(r#"{"request": "commit", "skip": 1}"#).unwrap();
        trap.set_breakpoints(&[Breakpoint::new(vec![NodeId(1)], vec![point])]);
        for (link, kind) in [([1, 2], "prepare"), ([2, 3], "commit"), ([1, 2], "commit")] {
            assert_eq!(send(&mut trap, link, 1, kind), Passage::Pass);
        }
        assert!(matches!(send(&mut trap, [1, 3], 1, "commit"), Passage::Reached(NodeId(1), _)));
        assert_eq!(send(&mut trap, [2, 1], 1, "done"), Passage::Held);
        assert_eq!(send(&mut trap, [2, 3], 1, "ask"), Passage::Pass);
        trap
    }

    #[test]
    fn without_a_fault_the_held_messages_go_on_in_order() {
        let mut trap = holding();
        assert!(matches!(trap.set_breakpoints(&[])[..], [(_, "commit"), (_, "done")]));
        assert!(trap.is_idle());
    }

    #[test]
    fn no_later_message_of_a_killed_process_gets_out() {
        let mut trap = holding();
        assert_eq!(trap.claim(Time::ZERO, FaultId(0), FaultKind::Kill).unwrap().1.len(), 2);
        assert!(trap.set_breakpoints(&[]).is_empty());
        assert_eq!(send(&mut trap, [1, 3], 1, "commit"), Passage::Drop);
        assert_eq!(send(&mut trap, [1, 3], 2, "commit"), Passage::Pass);
    }
}
