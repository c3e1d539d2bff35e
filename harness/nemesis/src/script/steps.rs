//! The steps of a script with their states. A run asks for the next step at every event, so a long script
//! needs indices.

use std::collections::BTreeSet;
use std::ops::Deref;

use rashomon_core::{FaultId, NodeId, Time};

use crate::config::ScriptStep;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The step waits for earlier steps, or for its trigger.
    Waiting,
    /// The step has been triggered and is injected at this time.
    Armed { at: Time, source: Option<NodeId> },
    /// The step waits for its crash point.
    Watching,
    /// The fault of the step is active. If it has a duration, it is healed at `until`.
    Active { id: FaultId, until: Option<Time> },
    /// The step is done.
    Done,
}

impl State {
    /// When the step is injected or healed.
    fn due(self) -> Option<Time> {
        match self {
            State::Armed { at, .. } => Some(at),
            State::Active { until, .. } => until,
            State::Waiting | State::Watching | State::Done => None,
        }
    }
}

/// The steps in the order of the script. They can be read like a slice, and changed only by
/// [`set`](Steps::set).
#[derive(Debug)]
pub(super) struct Steps {
    all: Vec<(ScriptStep, State)>,
    due: BTreeSet<(Time, usize)>,
    waiting: BTreeSet<usize>,
}

impl Steps {
    pub(super) fn new(steps: &[ScriptStep]) -> Steps {
        let all = steps.iter().map(|step| (step.clone(), State::Waiting)).collect();
        Steps { all, due: BTreeSet::new(), waiting: (0..steps.len()).collect() }
    }

    pub(super) fn set(&mut self, position: usize, state: State) {
        if let Some(at) = std::mem::replace(&mut self.all[position].1, state).due() {
            self.due.remove(&(at, position));
        }
        self.due.extend(state.due().map(|at| (at, position)));
        if state == State::Waiting {
            self.waiting.insert(position);
        } else {
            self.waiting.remove(&position);
        }
    }

    /// The time and the position of each step that has a time, the earliest first.
    pub(super) fn due(&self) -> impl Iterator<Item = (Time, usize)> {
        self.due.iter().copied()
    }

    /// The steps that are [`State::Waiting`], with their positions.
    pub(super) fn waiting(&self) -> impl Iterator<Item = (usize, &ScriptStep)> {
        self.waiting.iter().map(|position| (*position, &self.all[*position].0))
    }
}

impl Deref for Steps {
    type Target = [(ScriptStep, State)];

    fn deref(&self) -> &[(ScriptStep, State)] {
        &self.all
    }
}
