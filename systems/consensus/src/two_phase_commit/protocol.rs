//! What the coordinator, the participants and clients exchange.

use std::fmt;

use rashomon_core::rpc::RequestId;
use rashomon_core::{Map, NodeId, Protocol, Value, variant_name};
use rashomon_kit::kv::key;
use rashomon_kit::{SharedMap, debug_as_display};
use serde::{Deserialize, Serialize};

use super::account::{ACCOUNTS, Account, AccountId, AccountNumber, Transfer, Write};

/// The message, timer and record types of two-phase commit.
#[derive(Clone, Copy, Debug)]
pub struct TwoPhaseCommitProtocol;

impl Protocol for TwoPhaseCommitProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::Decide { decision, .. } => variant_name(decision),
            Message::Answer { answer, .. } => variant_name(answer),
            _ => variant_name(message),
        }
    }
}

/// The unique name of a transaction, written `t1.4`.
///
/// Presumed abort needs unique names, since nothing else of an aborted transaction is remembered. So the
/// coordinator persists a new epoch whenever it starts.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct TransactionId {
    /// The number of the coordinator's start.
    pub epoch: u64,
    /// The number of the transaction in that epoch, from 1.
    pub number: u64,
}

/// A message. It names its transaction, so a late message is recognised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "`transaction` means the same in every message")]
pub enum Message {
    /// Coordinator to participant: take the locks, and do your part of the operation. This promises nothing
    /// yet.
    Execute { transaction: TransactionId, operation: Operation },
    /// Coordinator to participant: vote. This is the first phase.
    Prepare {
        transaction: TransactionId,
        /// The id of the participant's process that executed the operation. A process with another id has
        /// restarted since then and lost the locks, so it votes no.
        incarnation: u32,
        /// All participants that change something. A participant in doubt can ask them for the decision.
        writers: Vec<NodeId>,
    },
    /// The decision: the second phase. It comes from the coordinator, or from a participant that knows it.
    Decide { transaction: TransactionId, decision: Decision },
    /// From a participant that voted yes, to the coordinator and the other writers: what is the decision?
    Inquire { transaction: TransactionId },
    /// Participant to coordinator.
    Answer { transaction: TransactionId, answer: Answer },
}

/// An answer to the coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The reply to `execute`: it is done, and the participant holds the locks.
    Executed {
        /// A random number that identifies the participant's process. Its locks end with it.
        incarnation: u32,
        /// The accounts that were read.
        accounts: Vec<(AccountNumber, Account)>,
    },
    /// The reply to `execute`: it is not done, and the participant holds no locks.
    Refused(Refusal),
    /// The reply to `prepare`.
    Voted(Vote),
    /// To the decision to commit: it is on disk, so the coordinator may forget it. An abort needs no such
    /// answer.
    Committed,
}

/// A participant's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Vote {
    /// The participant can commit, whatever happens: its part of the transaction is on disk.
    Yes,
    /// The participant changed nothing and has released its locks. It does not need the decision.
    ReadOnly,
    /// The participant cannot commit, and has aborted its part.
    No,
}

/// The end of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    /// All of it takes effect.
    Commit,
    /// None of it does.
    Abort,
}

/// Why a participant does not do its part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// Another transaction holds a lock that it needs.
    Conflict,
    /// The balance is smaller than the amount.
    Insufficient,
    /// The account takes no more transfers.
    Full,
    /// The participant has already aborted its part.
    Aborted,
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Coordinator: repeat all messages that were not answered.
    Resend,
    /// Coordinator: abort this transaction.
    GiveUp(TransactionId),
    /// Participant: ask for the decisions that it needs.
    Inquire,
    /// Participant: abort its part of this transaction, for which no vote was requested.
    Idle(TransactionId),
}

/// A record of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// A record of the coordinator.
    Coordinator(CoordinatorRecord),
    /// A record of a participant.
    Participant(ParticipantRecord),
}

/// A record of the coordinator's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CoordinatorRecord {
    /// The coordinator starts, and numbers its transactions from 1.
    Epoch(u64),
    /// The coordinator decides to commit.
    Commit {
        /// The transaction.
        transaction: TransactionId,
        /// The client's request, so that a repetition of it is not executed again.
        request: Option<RequestId>,
        /// The participants that must commit.
        writers: Vec<NodeId>,
    },
    /// All writers have committed. Not forced.
    End(TransactionId),
    /// Checkpoint: the last request of this session that committed.
    Session(RequestId),
}

/// A record of a participant's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ParticipantRecord {
    /// The participant can commit, and will vote yes.
    Prepared {
        /// The transaction.
        transaction: TransactionId,
        /// What to install if it commits.
        writes: Vec<Write>,
        /// All participants that change something.
        writers: Vec<NodeId>,
    },
    /// The participant has received the decision. Forced only for a commit.
    Decided(TransactionId, Decision),
    /// Checkpoint: this transaction and all before it are over, except those that are prepared.
    Forgotten(TransactionId),
    /// Checkpoint: the accounts that were ever changed.
    Accounts(SharedMap<AccountId, Account>),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`transaction` means the same in every probe")]
pub enum Probe {
    /// A node starts, and remembers these transactions. Of those up to `forgotten`, a participant knows that
    /// they are over.
    Boot {
        prepared: Vec<TransactionId>,
        committed: Vec<TransactionId>,
        aborted: Vec<TransactionId>,
        forgotten: TransactionId,
    },
    /// The coordinator accepts requests. `committed` has the last request that committed in each session, up
    /// to a limit on the number of sessions.
    Coordinator { epoch: u64, committed: Vec<RequestId> },
    /// The coordinator begins a transaction. A transfer has the name of its request, if there is one.
    Begin { transaction: TransactionId, request: Option<RequestId> },
    /// This process of a participant has done its part, and holds the locks.
    Execute { transaction: TransactionId, incarnation: u32 },
    /// A participant locks accounts.
    Lock { transaction: TransactionId, accounts: Vec<AccountId>, exclusive: bool },
    /// A participant releases all locks of a transaction.
    Unlock { transaction: TransactionId },
    /// A participant prepares a transfer. `transfers` is the resulting length of an account's list of
    /// transfers, and `most` is the limit.
    Grow { transfers: usize, most: usize },
    /// A participant votes.
    Vote { transaction: TransactionId, vote: Vote },
    /// A node decides or learns the decision. The coordinator adds all participants, and those that voted for
    /// it.
    Decide { transaction: TransactionId, decision: Decision, participants: Vec<NodeId>, agreed: Vec<NodeId> },
    /// The coordinator forgets a committed transaction.
    End { transaction: TransactionId },
    /// A participant in doubt has asked for the decision without an answer.
    Blocked { transaction: TransactionId },
    /// The status of a node: these transactions have not ended there.
    Status { unfinished: Vec<TransactionId> },
}

/// A client's request, such as
/// `{"type":"transfer","key":"b","id":7,"from":0,"to":5,"amount":3}`. `session` and `sequence` come together
/// or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub struct Request {
    /// The request id, which is the same in each retry.
    pub id: Option<RequestId>,
    /// What to do.
    pub operation: Operation,
}

/// What one transaction does. The key names the bank.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Operation {
    /// Move an amount from one account to another.
    Transfer {
        /// The bank.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The accounts and the amount.
        #[serde(flatten)]
        transfer: Transfer,
    },
    /// Read all accounts.
    ReadAccounts {
        /// The bank.
        #[serde(deserialize_with = "key")]
        key: String,
    },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `transfer`.
    TransferOk,
    /// The reply to `read_accounts`.
    ReadAccountsOk {
        /// The accounts in order.
        accounts: Vec<Account>,
    },
}

impl TryFrom<Map<String, Value>> for Request {
    type Error = String;

    fn try_from(body: Map<String, Value>) -> Result<Request, String> {
        let id = RequestId::of(&body).map_err(|error| error.to_string())?;
        let operation = Operation::deserialize(Value::Object(body)).map_err(|error| error.to_string())?;
        if let Operation::Transfer { transfer: Transfer { from, to, amount, .. }, .. } = &operation {
            if from.0 >= ACCOUNTS || to.0 >= ACCOUNTS || from == to {
                return Err(format!("a transfer is between two of the accounts 0 to {}", ACCOUNTS - 1));
            }
            if !(1..=i64::from(u32::MAX)).contains(amount) {
                return Err(format!("an amount of {amount}; it must be at least 1 and fit into 32 bits"));
            }
        }
        Ok(Request { id, operation })
    }
}

impl Operation {
    /// The accounts that it reads or changes.
    pub(super) fn accounts(&self) -> Vec<AccountId> {
        let (key, numbers) = match self {
            Operation::Transfer { key, transfer } => (key, vec![transfer.from, transfer.to]),
            Operation::ReadAccounts { key } => (key, (0..ACCOUNTS).map(AccountNumber).collect()),
        };
        numbers.into_iter().map(|number| (key.clone(), number)).collect()
    }

    /// Whether it changes its accounts.
    pub(super) fn writes(&self) -> bool {
        matches!(self, Operation::Transfer { .. })
    }
}

impl From<TransactionId> for String {
    fn from(id: TransactionId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for TransactionId {
    type Error = String;

    fn try_from(text: String) -> Result<TransactionId, String> {
        let numbers = text.strip_prefix('t').and_then(|numbers| numbers.split_once('.'));
        let parsed = numbers.and_then(|(epoch, number)| Some((epoch.parse().ok()?, number.parse().ok()?)));
        let (epoch, number) = parsed.ok_or_else(|| format!("`{text}` is not a transaction, such as t1.4"))?;
        Ok(TransactionId { epoch, number })
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}.{}", self.epoch, self.number)
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Vote::Yes => "yes",
            Vote::ReadOnly => "read-only",
            Vote::No => "no",
        })
    }
}

impl fmt::Display for Decision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Decision::Commit => "commit",
            Decision::Abort => "abort",
        })
    }
}

debug_as_display!(TransactionId, Decision);

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Request, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn requests_are_plain_json() {
        let transfer = r#"{"type":"transfer","key":"b","id":7,"from":0,"to":5,"amount":3,"session":1,"sequence":2,
                           "msg_id":4}"#;
        let expected = Transfer { id: 7, from: AccountNumber(0), to: AccountNumber(5), amount: 3 };
        let operation = Operation::Transfer { key: "b".into(), transfer: expected };
        assert_eq!(
            parse(transfer),
            Ok(Request { id: Some(RequestId { session: 1, sequence: 2 }), operation })
        );
        let operation = Operation::ReadAccounts { key: "b".into() };
        assert_eq!(parse(r#"{"type":"read_accounts","key":"b"}"#), Ok(Request { id: None, operation }));
    }

    #[test]
    fn an_invalid_request_is_refused_with_the_reason() {
        let error = |text: &str| parse(text).unwrap_err();
        let transfer = |rest: &str| error(&format!(r#"{{"type":"transfer","key":"b","id":1,{rest}}}"#));
        assert!(transfer(r#""from":1,"to":1,"amount":1"#).contains("between two"));
        assert!(transfer(r#""from":1,"to":6,"amount":1"#).contains("0 to 5"));
        assert!(transfer(r#""from":1,"to":2,"amount":0"#).contains("at least 1"));
        assert!(transfer(r#""from":1,"to":2"#).contains("missing field `amount`"));
        assert!(transfer(r#""from":1,"to":2,"amount":1,"session":1"#).contains("without `sequence`"));
        assert!(error(r#"{"type":"fly","key":"b"}"#).starts_with("unknown variant `fly`"));
    }

    #[test]
    fn the_name_of_a_transaction_is_text() {
        let id = TransactionId { epoch: 2, number: 14 };
        assert_eq!(serde_json::to_string(&id).unwrap(), r#""t2.14""#);
        assert_eq!(serde_json::from_str::<TransactionId>(r#""t2.14""#).unwrap(), id);
        assert!(serde_json::from_str::<TransactionId>(r#""t2""#).is_err());
    }
}
