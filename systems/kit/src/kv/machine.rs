//! The state machine itself.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use serde::{Deserialize, Serialize};

use super::{Command, Digest, Hasher, LastRequest, Proposal, Query, Register, Reply, Table};

/// The result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The register was set.
    Written,
    /// The register had the expected value, and was set.
    Swapped,
    /// The register had this value instead of the expected one, and did not change.
    Mismatch(Option<i64>),
    /// The register is gone.
    Deleted,
    /// The element is in the set.
    Added,
}

impl Answer {
    /// The answer as the client gets it.
    pub fn reply(self) -> Result<Reply, RpcError> {
        match self {
            Answer::Written => Ok(Reply::WriteOk),
            Answer::Swapped => Ok(Reply::CasOk),
            Answer::Deleted => Ok(Reply::DeleteOk),
            Answer::Added => Ok(Reply::AddOk),
            Answer::Mismatch(found) => {
                let found = found.map_or_else(|| "nothing".to_owned(), |value| value.to_string());
                Err(RpcError::new(ErrorCode::PreconditionFailed, format!("the key holds {found}")))
            }
        }
    }
}

/// What happened to a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The proposal ran, with this answer.
    Ran(Answer),
    /// The proposal had run before, with this answer.
    Repeated(Answer),
    /// Its session has a later request. The client does not wait for this answer any more, and the machine
    /// has forgotten it.
    Superseded,
}

impl Applied {
    /// The answer as the client gets it.
    pub fn reply(self) -> Result<Reply, RpcError> {
        match self {
            Applied::Ran(answer) | Applied::Repeated(answer) => answer.reply(),
            Applied::Superseded => {
                Err(RpcError::new(ErrorCode::Crash, "the session has moved on to a later request"))
            }
        }
    }
}

/// Registers, sets and the session table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    pub(super) registers: Table<Register>,
    pub(super) sets: BTreeMap<String, BTreeSet<i64>>,
    pub(super) sessions: Table<LastRequest>,
    sets_digest: Digest,
}

impl Machine {
    /// A machine with the empty state.
    pub fn new() -> Machine {
        Machine::default()
    }

    /// The digest of the whole state. Equal states have equal digests, and different ones almost never.
    pub fn digest(&self) -> Digest {
        self.registers.digest() + self.sets_digest + self.sessions.digest()
    }

    /// The number of entries of the session table.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Runs a proposal, unless it ran before according to its session.
    pub fn apply(&mut self, proposal: &Proposal) -> Applied {
        if let Some(id) = proposal.id
            && let Some(known) = self.recall(id)
        {
            return known;
        }
        Applied::Ran(self.run(proposal))
    }

    /// The answer from the session table, if the request ran before.
    fn recall(&self, id: RequestId) -> Option<Applied> {
        let LastRequest(_, sequence, answer) = *self.sessions.get(&id.session)?;
        match id.sequence.cmp(&sequence) {
            Ordering::Less => Some(Applied::Superseded),
            Ordering::Equal => Some(Applied::Repeated(answer)),
            Ordering::Greater => None,
        }
    }

    /// Runs a proposal without a look at the session table. Only a seeded bug calls this directly.
    pub fn run(&mut self, proposal: &Proposal) -> Answer {
        let answer = match &proposal.command {
            Command::Write { key, value } => {
                self.set_register(key, *value);
                Answer::Written
            }
            Command::Cas { key, from, to } => {
                let found = self.register(key);
                if found == *from {
                    self.set_register(key, *to);
                    Answer::Swapped
                } else {
                    Answer::Mismatch(found)
                }
            }
            Command::Delete { key } => {
                self.registers.remove(key);
                Answer::Deleted
            }
            Command::Add { key, element } => {
                self.add_element(key, *element);
                Answer::Added
            }
            Command::Increment { key, delta } => {
                let sum = self.register(key).unwrap_or_default();
                self.set_register(key, sum.saturating_add(*delta));
                Answer::Added
            }
        };
        if let Some(RequestId { session, sequence }) = proposal.id {
            self.sessions.insert(LastRequest(session, sequence, answer));
        }
        answer
    }

    /// Answers a query from the present state.
    pub fn answer(&self, query: &Query) -> Reply {
        match query {
            Query::Read { key } => Reply::ReadOk { value: self.register(key) },
            Query::ReadSet { key } => Reply::ReadSetOk {
                value: self.sets.get(key).map_or_default(|set| set.iter().copied().collect()),
            },
        }
    }

    fn register(&self, key: &str) -> Option<i64> {
        self.registers.get(key).map(|Register(_, value)| *value)
    }

    pub(super) fn set_register(&mut self, key: &str, value: i64) {
        self.registers.insert(Register(key.to_owned(), value));
    }

    pub(super) fn add_element(&mut self, key: &str, element: i64) {
        if self.sets.entry(key.to_owned()).or_default().insert(element) {
            let digest = Hasher::new("element").text(key).maybe(Some(element)).finish();
            self.sets_digest = self.sets_digest + digest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(session: u64, sequence: u64, command: Command) -> Proposal {
        Proposal { id: Some(RequestId { session, sequence }), command }
    }

    fn write(key: &str, value: i64) -> Command {
        Command::Write { key: key.into(), value }
    }

    fn cas(from: Option<i64>, to: i64) -> Command {
        Command::Cas { key: "x".into(), from, to }
    }

    #[test]
    fn cas_takes_what_it_expects_and_nothing_else() {
        let mut machine = Machine::new();
        assert_eq!(machine.apply(&ask(1, 1, cas(Some(1), 2))), Applied::Ran(Answer::Mismatch(None)));
        assert_eq!(machine.apply(&ask(1, 2, cas(None, 2))), Applied::Ran(Answer::Swapped));
        assert_eq!(machine.apply(&ask(1, 3, cas(None, 3))), Applied::Ran(Answer::Mismatch(Some(2))));
        assert_eq!(machine.answer(&Query::Read { key: "x".into() }), Reply::ReadOk { value: Some(2) });
        let error = Answer::Mismatch(Some(2)).reply().unwrap_err();
        assert_eq!(error.code, ErrorCode::PreconditionFailed);
    }

    #[test]
    fn a_repeated_request_is_answered_from_memory() {
        let mut machine = Machine::new();
        let first = ask(7, 1, cas(None, 2));
        assert_eq!(machine.apply(&first), Applied::Ran(Answer::Swapped));
        machine.apply(&ask(8, 1, write("x", 5)));
        let digest = machine.digest();
        assert_eq!(machine.apply(&first), Applied::Repeated(Answer::Swapped));
        assert_eq!(machine.digest(), digest, "nothing changed");
        machine.apply(&ask(7, 2, write("y", 1)));
        assert_eq!(machine.apply(&first), Applied::Superseded);
        assert_eq!(Applied::Superseded.reply().unwrap_err().code, ErrorCode::Crash);
    }

    #[test]
    fn without_an_id_every_request_is_new() {
        let mut machine = Machine::new();
        let request = Proposal { id: None, command: cas(None, 2) };
        assert_eq!(machine.apply(&request), Applied::Ran(Answer::Swapped));
        assert_eq!(machine.apply(&request), Applied::Ran(Answer::Mismatch(Some(2))));
    }

    #[test]
    fn the_digest_depends_on_the_state_and_not_on_the_way_to_it() {
        let run = |commands: &[Command]| {
            let mut machine = Machine::new();
            for command in commands {
                machine.apply(&Proposal { id: None, command: command.clone() });
            }
            machine.digest()
        };
        assert_eq!(run(&[write("x", 1), write("y", 2)]), run(&[write("y", 7), write("y", 2), write("x", 1)]));
        assert_ne!(run(&[write("x", 1)]), run(&[write("x", 2)]));
        assert_ne!(run(&[write("x", 1)]), run(&[Command::Add { key: "x".into(), element: 1 }]));
        let mut machine = Machine::new();
        machine.apply(&ask(1, 1, write("x", 1)));
        assert_ne!(machine.digest(), run(&[write("x", 1)]), "the session table is state too");
    }
}
