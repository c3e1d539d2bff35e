//! Gives `preempt` a share of a search's time, since one trial seldom finds a race.

use rashomon_core::{FaultKind, Time};

use super::{Checklist, LAST};
use crate::patterns::PREEMPT_TIME;
use crate::trials::Trial;

const PREEMPT: Trial = Trial::Alone(FaultKind::Preempt, None);

impl Checklist {
    /// The trials that hold threads during one of the user's actions.
    fn held_actions(&self) -> Vec<Trial> {
        self.kinds.iter().copied().filter(|kind| kind.is_custom()).map(Trial::HeldDuring).collect()
    }

    /// Queues those trials before `preempt` itself.
    pub(super) fn queue_held_actions(&mut self) {
        if let Some(position) = self.queue.iter().position(|trial| *trial == PREEMPT) {
            self.queue.splice(position..position, self.held_actions());
        }
    }

    /// Returns the least tried trial of `preempt` if other trials have had their share since its last turn.
    ///
    /// They get less time if little else can go wrong: a single node has no crash points, or the nodes never
    /// send each other a message.
    pub(super) fn due_preempt(&mut self, now: Time, nodes: usize) -> Option<Trial> {
        let others = match nodes {
            1 if !self.options.crash_points => PREEMPT_TIME / 3,
            2.. if self.silence.nodes.len() == nodes => PREEMPT_TIME,
            _ => PREEMPT_TIME * 5,
        };
        let is_due = self.options.search
            && self.ordinary.contains(&PREEMPT)
            && self.last != Some(LAST)
            && now >= self.preempted_until + others;
        if !is_due {
            return None;
        }
        let trial = self.held_actions().into_iter().chain([PREEMPT]).min_by_key(|trial| self.count(trial))?;
        self.queue.retain(|other| *other != trial);
        self.preempted_until = now + PREEMPT_TIME;
        Some(trial)
    }
}
