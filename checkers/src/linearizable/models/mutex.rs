//! A lock that at most one process holds.

use rashomon_core::history::Pair;
use rashomon_core::{Process, Value};

use crate::coordination::free_locks::is_foreign;
use crate::describe::returned;
use crate::linearizable::{DataType, Effect, LockOp};

/// A mutex, free at first, with or without fencing tokens.
///
/// Operations, as `f`: `acquire`, possible when the mutex is free; `release`, possible for the process that
/// holds it, or for any process if the mutex is [without owner](Mutex::without_owner). With fencing tokens an
/// `ok` acquire returns a token greater than all tokens before it.
///
/// An acquire that ended `info` may have taken the mutex with an unknown token. The model assumes the
/// smallest possible one, since any history that a greater token allows is also allowed with the smallest.
#[derive(Clone, Copy, Debug)]
pub struct Mutex {
    has_tokens: bool,
    has_owner: bool,
}

/// What one operation on a [`Mutex`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MutexAction {
    /// This process took the free mutex.
    Acquire(u64),
    /// This process took the free mutex and received this token.
    AcquireToken(u64, u64),
    /// This process held the mutex and released it.
    Release(u64),
}

/// The state of a [`Mutex`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct MutexState {
    /// The process that holds it, if any.
    pub holder: Option<u64>,
    /// The last token issued; `None` before the first one and without fencing tokens.
    pub token: Option<u64>,
}

impl Mutex {
    /// A mutex without fencing tokens.
    pub fn plain() -> Mutex {
        Mutex { has_tokens: false, has_owner: true }
    }

    /// A mutex with fencing tokens.
    pub fn fenced() -> Mutex {
        Mutex { has_tokens: true, has_owner: true }
    }

    /// The same mutex, which any process may release while it is taken, as in Knossos.
    pub fn without_owner(self) -> Mutex {
        Mutex { has_owner: false, ..self }
    }
}

impl DataType for Mutex {
    type State = MutexState;
    type Action = MutexAction;

    fn name(&self) -> &'static str {
        if self.has_tokens { "fenced-mutex" } else { "mutex" }
    }

    fn initial(&self) -> MutexState {
        MutexState::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<MutexAction>, String> {
        let Process::Client(process) = pair.invoke.process else {
            return Err("only clients acquire locks".to_owned());
        };
        let process = if self.has_owner { process } else { 0 };
        match (pair.invoke.f.as_str(), returned(pair)) {
            ("acquire" | "release", _) if is_foreign(pair.invoke) => Ok(None),
            ("acquire", Some(token)) if self.has_tokens => match token.as_u64() {
                Some(token) => Ok(Some(MutexAction::AcquireToken(process, token))),
                None => Err(format!("an acquire returns its fencing token, a number, not {token}")),
            },
            ("acquire", _) => Ok(Some(MutexAction::Acquire(process))),
            ("release", _) => Ok(Some(MutexAction::Release(process))),
            (other, _) => Err(format!("the model {} has no operation `{other}`", self.name())),
        }
    }

    fn step(&self, state: &MutexState, action: &MutexAction) -> Option<MutexState> {
        match *action {
            MutexAction::Acquire(process) => {
                let token = self.has_tokens.then(|| state.token.map_or(0, |last| last.saturating_add(1)));
                state.holder.is_none().then_some(MutexState { holder: Some(process), token })
            }
            MutexAction::AcquireToken(process, token) => {
                let token = Some(token);
                let possible = state.holder.is_none() && token > state.token;
                possible.then_some(MutexState { holder: Some(process), token })
            }
            MutexAction::Release(process) => {
                (state.holder == Some(process)).then_some(MutexState { holder: None, ..*state })
            }
        }
    }

    fn effect(&self, action: &MutexAction) -> Effect<MutexState> {
        let state = |holder| MutexState { holder, token: None };
        match *action {
            MutexAction::Acquire(process) if !self.has_tokens => {
                Effect::Cas(state(None), state(Some(process)))
            }
            MutexAction::Release(process) if !self.has_tokens => {
                Effect::Cas(state(Some(process)), state(None))
            }
            MutexAction::Acquire(_) | MutexAction::AcquireToken(..) | MutexAction::Release(_) => {
                Effect::Unknown
            }
        }
    }

    fn lock_op(&self, action: &MutexAction) -> Option<LockOp> {
        Some(match *action {
            MutexAction::Acquire(process) | MutexAction::AcquireToken(process, _) => LockOp::Acquire(process),
            MutexAction::Release(process) => LockOp::Release(process),
        })
    }

    fn reachable(&self, from: &MutexState, to: &MutexState) -> bool {
        from.token <= to.token
    }

    fn show(&self, state: &MutexState) -> Value {
        match (state.holder, state.token) {
            (None, _) => "free".into(),
            (Some(_), None) if !self.has_owner => "taken".into(),
            (Some(_), Some(token)) if !self.has_owner => format!("taken with token {token}").into(),
            (Some(process), None) => format!("held by process {process}").into(),
            (Some(process), Some(token)) => format!("held by process {process} with token {token}").into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_token_may_be_zero() {
        let (mutex, acquire) = (Mutex::fenced(), MutexAction::AcquireToken(1, 0));
        let held = mutex.step(&mutex.initial(), &acquire).unwrap();
        let free = mutex.step(&held, &MutexAction::Release(1)).unwrap();
        assert_eq!(mutex.step(&free, &acquire), None);
    }
}
