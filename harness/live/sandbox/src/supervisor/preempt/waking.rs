//! Decides when a thread can be woken, if the tracer has not seen its current call begin.
//!
//! Repeating a call starts its timeout again. If the call has just begun, that is the same as a hold before
//! the call. So the tracer keeps looking at such a thread, until the thread has run between two looks.

use std::time::Duration;

use rashomon_core::Time;

use super::calls::Interruption;

/// The longest time for which a call with a timeout may have waited, if it is to be repeated.
const MAX_WAITED: Duration = Duration::from_millis(250);
/// How often in a row a running thread is left alone, since it may be in the middle of a large write.
const MAX_SKIPS: u32 = 10;

/// What the last look at a thread has shown.
#[derive(Clone, Copy)]
pub(super) struct Look {
    at: Option<Time>,
    /// How often the thread had gone to sleep. `None` if it was between two calls.
    sleeps: Option<u64>,
    /// How many more times the thread is left alone if it runs.
    skips: u32,
}

impl Look {
    /// For a thread that may be in any call, since any time.
    pub(super) const NEVER: Look = Look { at: None, sleeps: None, skips: MAX_SKIPS };

    pub(super) fn between_calls(now: Time) -> Look {
        Look { at: Some(now), sleeps: None, skips: 0 }
    }

    /// Records another look, and returns whether the thread can be woken now. `call` is `None` if it runs.
    pub(super) fn update(&mut self, now: Time, sleeps: u64, call: Option<Interruption>) -> bool {
        let skips = if call.is_some() { MAX_SKIPS } else { self.skips.saturating_sub(1) };
        let last = std::mem::replace(self, Look { at: Some(now), sleeps: Some(sleeps), skips });
        match call {
            None => last.skips == 0,
            Some(Interruption::Harmless | Interruption::Fails) => true,
            Some(Interruption::LosesTimeout) => {
                last.sleeps != self.sleeps && last.at.is_some_and(|at| now.since(at) <= MAX_WAITED)
            }
            Some(Interruption::CutsShort) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_with_a_timeout_is_woken_only_just_after_it_began() {
        let mut look = Look::NEVER;
        let looks = [(0, 7), (50, 7), (1000, 8), (1050, 9)].map(|(millis, sleeps)| {
            look.update(Time::ZERO + Duration::from_millis(millis), sleeps, Some(Interruption::LosesTimeout))
        });
        assert_eq!(looks, [false, false, false, true]);
    }

    #[test]
    fn a_blocked_write_is_not_woken_when_it_makes_progress() {
        let mut look = Look::between_calls(Time::ZERO);
        let calls = [Some(Interruption::CutsShort), None, Some(Interruption::Harmless)];
        assert_eq!(calls.map(|call| look.update(Time::ZERO, 0, call)), [false, false, true]);
    }
}
