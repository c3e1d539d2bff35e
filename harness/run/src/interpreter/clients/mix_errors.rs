//! Follows up on the server errors in a random mix while no fault is active.
//!
//! Clearly more errors than expected make the mix a *suspect*. After a fault, they may still belong to that,
//! as when a burst meets the dead connections of a pool. So the usual mix comes back for one round, and the
//! suspect is then repeated. The next fault waits for that.

use rashomon_core::generator::Mix;
use rashomon_verdict::Incident;
use rashomon_verdict::recovery::{Expectation, SampleResult, Tally};

use super::Completed;

pub(crate) struct MixErrors {
    pub(crate) expected: Expectation,
    pub(crate) is_after_fault: bool,
    /// The results since the state last changed, or since a round has ended with few enough errors.
    results: Tally,
    /// The number of results in all rounds. Each was a chance to find too many errors.
    seen: u64,
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    Clear,
    /// The round has the usual mix, and the suspect comes next.
    Pausing(Suspect),
    Repeating(Suspect),
    /// No fault explains the errors. One such mix is enough for the verdict.
    Confirmed(Suspect),
}

struct Suspect {
    mix: Mix,
    results: Tally,
    error: String,
}

impl MixErrors {
    pub(super) fn new() -> MixErrors {
        MixErrors {
            expected: Expectation::of(None),
            is_after_fault: false,
            results: Tally::default(),
            seen: 0,
            state: State::Clear,
        }
    }

    /// Counts the result of a request in a round with this `mix`. Returns whether the round should go on with
    /// the usual mix.
    pub(super) fn observe(&mut self, mix: Mix, completed: &Completed, result: SampleResult) -> bool {
        let is_pausing = matches!(self.state, State::Pausing(_));
        if completed.open.is_varied == is_pausing || mix.is_empty() != is_pausing {
            return false;
        }
        self.results.add(result, 1);
        self.seen += 1;
        if !result.is_error() {
            return false;
        }
        let MixErrors { results, expected, .. } = *self;
        let suspect = || Suspect { mix, results, error: completed.error_text().cloned().unwrap_or_default() };
        self.state = match self.state {
            State::Clear if expected.is_exceeded_by(results, self.seen as f64) => {
                if self.is_after_fault {
                    State::Pausing(suspect())
                } else {
                    State::Confirmed(suspect())
                }
            }
            // The mix is not the cause, and these errors are samples of the recovery.
            State::Pausing(_) if expected.is_exceeded_by(results, 1.0) => State::Clear,
            State::Repeating(_) if expected.is_exceeded_by(results, 1.0) => State::Confirmed(suspect()),
            State::Confirmed(_) => return true,
            State::Clear | State::Pausing(_) | State::Repeating(_) => return false,
        };
        self.results = Tally::default();
        true
    }

    /// Ends a round, and returns the mix that the next one must repeat, if any. A slow program may need
    /// several rounds for enough results.
    pub(super) fn end_round(&mut self) -> Option<Mix> {
        let is_healthy = self.results.total > 0 && self.results.share() <= self.expected.limit();
        if is_healthy || matches!(self.state, State::Pausing(_)) {
            self.results = Tally::default();
        }
        self.state = match std::mem::take(&mut self.state) {
            State::Repeating(_) if is_healthy => State::Clear,
            State::Pausing(suspect) | State::Repeating(suspect) => State::Repeating(suspect),
            decided @ (State::Clear | State::Confirmed(_)) => decided,
        };
        if let State::Repeating(suspect) = &self.state { Some(suspect.mix) } else { None }
    }

    /// Whether a suspect is neither cleared nor confirmed.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, State::Pausing(_) | State::Repeating(_))
    }

    /// Stops waiting for a repetition. The suspect then counts as confirmed.
    pub(crate) fn give_up(&mut self) {
        self.state = match std::mem::take(&mut self.state) {
            State::Clear => State::Clear,
            State::Pausing(suspect) | State::Repeating(suspect) | State::Confirmed(suspect) => {
                State::Confirmed(suspect)
            }
        };
    }

    /// The mix that had too many errors, unless it was cleared.
    pub(crate) fn incident(&self) -> Option<Incident> {
        let (State::Pausing(suspect) | State::Repeating(suspect) | State::Confirmed(suspect)) = &self.state
        else {
            return None;
        };
        let Suspect { mix, results, error } = suspect;
        Some(Incident::FailingMix { mix: mix.to_string(), results: *results, error: error.clone() })
    }
}
