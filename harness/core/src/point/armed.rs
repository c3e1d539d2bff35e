//! Decides whether a message has reached a breakpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Breakpoint, MessagePoint, Point};
use crate::{Link, NodeId, SmallMap, Time};

/// Maximum number of message names whose last use is remembered. Further ones are never a turn.
const MAX_NAMES: usize = 1000;

/// The message points that breakpoints wait for.
#[derive(Debug, Default)]
pub struct ArmedPoints {
    points: Vec<Armed>,
    /// When each node last sent a message of each name.
    last_sent: BTreeMap<String, SmallMap<NodeId, Time>>,
}

#[derive(Debug)]
struct Armed {
    point: MessagePoint,
    nodes: Vec<NodeId>,
    after_silence: Option<Duration>,
}

impl ArmedPoints {
    /// Waits for the message points among these breakpoints, and for no others.
    pub fn replace(&mut self, breakpoints: &[Breakpoint]) {
        self.points.clear();
        for Breakpoint { nodes, points, after_silence } in breakpoints {
            self.points.extend(points.iter().filter_map(Point::message).map(|point| Armed {
                point: point.clone(),
                nodes: nodes.clone(),
                after_silence: *after_silence,
            }));
        }
    }

    /// Whether no breakpoint waits for a message.
    pub fn is_empty(&self) -> bool {
        self.points.is_empty()
    }

    /// Whether a point has exactly this name.
    pub fn has_name(&self, name: &str) -> bool {
        self.points.iter().any(|armed| armed.point.name == name)
    }

    /// Counts a message against each point that it matches. If a point has no more messages to
    /// skip, removes all points and returns the node that has reached it: the caller, if both ends qualify.
    pub fn count_down(&mut self, call: Link, seen: &MessagePoint) -> Option<NodeId> {
        let mut matching =
            self.points.iter_mut().filter(|armed| armed.after_silence.is_none() && armed.point.matches(seen));
        let node = matching.find_map(|Armed { point, nodes, .. }| {
            let node = [call.from, call.to].into_iter().find(|end| nodes.contains(end))?;
            let is_due = point.skip == 0;
            point.skip = point.skip.saturating_sub(1);
            is_due.then_some(node)
        })?;
        self.points.clear();
        Some(node)
    }

    /// Records a message of `sender`. If a breakpoint waits for this [turn](Breakpoint::after_silence),
    /// removes all points and returns the sender.
    pub fn reach_turn(&mut self, now: Time, sender: NodeId, seen: &MessagePoint) -> Option<NodeId> {
        if self.last_sent.len() < MAX_NAMES && !self.last_sent.contains_key(&seen.name) {
            self.last_sent.insert(seen.name.clone(), SmallMap::new());
        }
        let last = self.last_sent.get_mut(&seen.name)?.insert(sender, now);
        let silence = last.map_or(Duration::MAX, |last| now.since(last));
        let is_reached = self.points.iter().any(|Armed { point, nodes, after_silence }| {
            after_silence.is_some_and(|least| silence >= least)
                && nodes.contains(&sender)
                && point.matches(seen)
        });
        is_reached.then(|| {
            self.points.clear();
            sender
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_is_a_message_that_its_sender_has_not_sent_for_a_while() {
        let (old_leader, new_leader) = (NodeId(1), NodeId(2));
        let append: Point = serde_json::from_str(r#"{"request": "append"}"#).unwrap();
        let seen = append.message().unwrap();
        let at = |second| Time::from(Duration::from_secs(second));
        let turn = [Breakpoint {
            after_silence: Some(Duration::from_secs(2)),
            ..Breakpoint::new(vec![old_leader, new_leader], vec![append.clone()])
        }];
        let mut armed = ArmedPoints::default();
        assert_eq!(armed.reach_turn(at(0), old_leader, seen), None);
        armed.replace(&turn);
        assert_eq!(armed.reach_turn(at(1), old_leader, seen), None);
        assert_eq!(armed.count_down(Link { from: old_leader, to: new_leader }, seen), None);
        assert_eq!(armed.reach_turn(at(2), new_leader, seen), Some(new_leader));
        armed.replace(&turn);
        assert_eq!(armed.reach_turn(at(3), new_leader, seen), None);
        assert_eq!(armed.reach_turn(at(3), old_leader, seen), Some(old_leader));
    }
}
