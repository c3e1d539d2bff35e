//! What the nodes of the lock service and their clients exchange.

use std::fmt;

use rashomon_core::{NodeId, Protocol, variant_name};
use rashomon_kit::kv::key;
use rashomon_kit::{SharedMap, debug_as_display, display_inner};
use serde::{Deserialize, Serialize, Serializer};

use super::resource::Cell;

/// The message, timer and record types of the lock service, with tokens or without.
#[derive(Clone, Copy, Debug)]
pub struct LockProtocol;

impl Protocol for LockProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::Lock { action, .. } => variant_name(action),
            Message::Access { access, .. } => variant_name(access),
            Message::Answer { answer, .. } => variant_name(answer),
        }
    }
}

/// A fencing token: the number of a grant of one lock, from 1. Chubby calls it the lock generation number.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token(pub u64);

/// A critical section's number in its holder's process, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SectionId(pub u64);

/// The number of a request for a lease in its section, from 1; 0 is before the first.
///
/// A lease counts from the start of its round, before the server received the request. So the holder never
/// believes in it for longer than the server does.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Round(pub u64);

/// The unique name of a critical section.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// The holder.
    pub node: NodeId,
    /// A random number that the holder's process chooses when it starts.
    pub incarnation: u64,
    /// The section.
    pub section: SectionId,
}

/// A message. It names the critical section that it belongs to, so a late message cannot be mistaken for
/// another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// From a holder to a lock server.
    Lock {
        /// Whether to acquire, renew or release the lock.
        action: Action,
        /// The lock.
        lock: String,
        /// The critical section.
        owner: Owner,
        /// The owner's latest request for a lease.
        round: Round,
    },
    /// From a holder to the resource.
    Access {
        /// The key, which is also the name of its lock.
        key: String,
        /// The critical section.
        owner: Owner,
        /// The token of the section's lease. `None` in Redlock, which has no tokens.
        token: Option<Token>,
        /// The client's name for the work.
        work: u64,
        /// The read or write.
        access: Access,
    },
    /// From a lock server or the resource to a holder.
    Answer {
        /// The critical section.
        owner: Owner,
        /// The answer.
        answer: Answer,
    },
}

/// What a holder wants from a lock server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Grant the lock if it is free. For the present owner this renews the lease.
    Acquire,
    /// Start the lease anew if the owner still has it.
    Renew,
    /// Free the lock. Never answered: if the message is lost, the lease expires.
    Release,
}

/// A read or write at the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// Return the value. This starts the section.
    Read,
    /// Set the value.
    Write {
        /// The number of the write in its section, from 1.
        step: u64,
        /// The new value.
        value: u64,
    },
}

/// An answer to a holder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The lock server grants one lease, counted from the start of the round.
    Granted {
        /// The lock.
        lock: String,
        /// The token to send to the resource. `None` in Redlock.
        token: Option<Token>,
        /// The round that is answered.
        round: Round,
    },
    /// Another owner has the lock.
    Denied {
        /// The round that is answered.
        round: Round,
    },
    /// The value that the section reads.
    Value(u64),
    /// The write of this step is done.
    Written(u64),
    /// The resource has seen a newer token. It refuses this step, and every later one; 0 is the read.
    Fenced(u64),
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Lock server: the lease of this lock expires.
    LeaseExpires(String),
    /// Holder: a timer of one critical section.
    Section(SectionId, SectionTimer),
}

/// A timer of a critical section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SectionTimer {
    /// Repeat the last message that was not answered.
    Retry,
    /// Stop trying to acquire the lock.
    GiveUp,
    /// Renew the lease.
    Renew,
    /// The work before the next write is done.
    WorkDone,
    /// Stop relying on the lease that was requested in this round.
    LeaseOver(Round),
}

/// A record of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// Lock server: the present state of a lock.
    Lock {
        /// The lock.
        lock: String,
        /// The last token that was granted.
        token: Token,
        /// The lease, unless the lock is free.
        lease: Option<Lease>,
    },
    /// Resource: an accepted read or write.
    Entry {
        /// The key.
        key: String,
        /// The read or write.
        entry: Entry,
    },
    /// Resource: a snapshot of all keys.
    Cells(SharedMap<String, Cell>),
}

/// An active lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The critical section that holds the lease.
    pub owner: Owner,
    /// The last round in which the owner requested or renewed the lease.
    pub round: Round,
    /// Its fencing token.
    pub token: Token,
}

/// A read or write that the resource accepted. Clients see it as `[work, token, "read" or "write", value]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The critical section.
    pub owner: Owner,
    /// The client's name for the work.
    pub work: u64,
    /// The token that the section showed.
    pub token: Option<Token>,
    /// The number of the write in its section, from 1; 0 is the read.
    pub step: u64,
    /// The value that was read or written.
    pub value: u64,
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`lock`, `token` and `owner` mean the same in every probe")]
pub enum Probe {
    /// A lock server starts. Every lease that it remembers starts anew.
    ServerStart,
    /// The server grants a lock.
    Grant { lock: String, token: Token, owner: Owner },
    /// The server renews a lease.
    Renew { lock: String, token: Token },
    /// The server denies a lock `to` a section, because the lease with this token is active.
    Deny { lock: String, token: Token, to: Owner },
    /// The server frees a lock of `owner` because `by` released it.
    Release { lock: String, token: Token, owner: Owner, by: Owner },
    /// A lease expires.
    Expire { lock: String, token: Token },
    /// A server of Redlock grants or renews a lease in this round. `is_new`: the lock was free.
    Hold { lock: String, owner: Owner, round: Round, is_new: bool },
    /// A server of Redlock frees a lock, because `by` released it in this round.
    Free { lock: String, by: Owner, round: Round },
    /// A grant with this token reaches an open section.
    Granted { owner: Owner, token: Option<Token> },
    /// A holder accesses the resource; step 0 is the read. `grants` counts the servers that granted its lease
    /// and to which it has not released it, out of `servers`.
    Act { lock: String, token: Option<Token>, owner: Owner, step: u64, grants: usize, servers: usize },
    /// A holder has the value, or has written, and works before the write of this step.
    Work { lock: String, owner: Owner, step: u64 },
    /// A holder asks a server to renew its lease.
    Extend { owner: Owner },
    /// A holder learns that its lease was renewed in this round.
    Extended { owner: Owner, round: Round },
    /// A holder aborts a section, because the lease of this round is over. A lease lasts `lease_ms`
    /// milliseconds.
    Lapse { owner: Owner, round: Round, lease_ms: u64 },
    /// The resource accepts an access.
    Accept { lock: String, token: Option<Token>, owner: Owner, step: u64 },
    /// The status of the lock server or of a holder: these locks are taken, or wanted.
    Status { locks: Vec<String> },
    /// The resource refuses an access, because it has seen a greater token: the fence.
    Fence { lock: String, token: Option<Token>, fence: Token },
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// To a holder: acquire the lock of this key, increment the value at the resource, release the lock.
    Work {
        /// The key.
        #[serde(deserialize_with = "key")]
        key: String,
        /// A unique name for this piece of work, by which the journal refers to it.
        work: u64,
    },
    /// To the resource: return the journal of this key.
    Read {
        /// The key.
        #[serde(deserialize_with = "key")]
        key: String,
    },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `work`.
    WorkOk {
        /// The token under which it was done; null without tokens.
        token: Option<Token>,
        /// The value that the section read.
        read: u64,
        /// The value that it wrote last.
        wrote: u64,
    },
    /// The reply to `read`.
    ReadOk {
        /// Every accepted read and write, in order.
        #[serde(serialize_with = "journal")]
        value: Vec<Entry>,
    },
}

fn journal<S: Serializer>(entries: &[Entry], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(entries.iter().map(|Entry { work, token, step, value, .. }| {
        (work, token, if *step == 0 { "read" } else { "write" }, value)
    }))
}

impl Token {
    /// The token of the next grant.
    #[must_use]
    pub fn next(self) -> Token {
        Token(self.0 + 1)
    }
}

impl Round {
    /// The next round.
    #[must_use]
    pub fn next(self) -> Round {
        Round(self.0 + 1)
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:08x}/{}", self.node, self.incarnation as u32, self.section.0)
    }
}

display_inner!(Token, SectionId, Round);
debug_as_display!(Token, SectionId, Round, Owner);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_replies_are_plain_json() {
        let request: Request =
            serde_json::from_str(r#"{"type":"work","key":"x","work":7,"msg_id":1,"session":2,"sequence":3}"#)
                .unwrap();
        assert_eq!(request, Request::Work { key: "x".into(), work: 7 });
        let owner = Owner { node: NodeId(3), incarnation: 1, section: SectionId(1) };
        let entry = |step, value| Entry { owner, work: 7, token: Some(Token(4)), step, value };
        let reply = Reply::ReadOk { value: vec![entry(0, 5), entry(1, 6)] };
        assert_eq!(
            serde_json::to_string(&reply).unwrap(),
            r#"{"type":"read_ok","value":[[7,4,"read",5],[7,4,"write",6]]}"#
        );
        let reply = Reply::WorkOk { token: None, read: 5, wrote: 7 };
        assert_eq!(
            serde_json::to_string(&reply).unwrap(),
            r#"{"type":"work_ok","token":null,"read":5,"wrote":7}"#
        );
    }

    #[test]
    fn an_invalid_request_is_refused_with_the_reason() {
        let error = |text: &str| serde_json::from_str::<Request>(text).unwrap_err().to_string();
        assert!(error(r#"{"type":"work","key":"x"}"#).contains("missing field `work`"));
        assert!(error(r#"{"type":"work","key":"x","work":-1}"#).contains("-1"));
        assert!(error(r#"{"type":"lock","key":"x"}"#).contains("unknown variant `lock`"));
        let long = format!(r#"{{"type":"read","key":"{}"}}"#, "k".repeat(2000));
        assert!(error(&long).contains("longest allowed"));
    }
}
