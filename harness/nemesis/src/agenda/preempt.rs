//! Gives `preempt` a share of a search's time, since one trial seldom finds a race.

use rashomon_core::{FaultKind, Time};

use super::{Agenda, LAST};
use crate::patterns::PREEMPT_TIME;
use crate::trials::Trial;

const PREEMPT: Trial = Trial::Alone(FaultKind::Preempt, None);

impl Agenda {
    /// Returns the trial `preempt` if other trials have had their share since its last turn.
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
        is_due.then(|| {
            self.queue.retain(|trial| *trial != PREEMPT);
            self.preempted_until = now + PREEMPT_TIME;
            PREEMPT
        })
    }
}
