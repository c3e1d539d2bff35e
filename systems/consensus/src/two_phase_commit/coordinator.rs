//! The coordinator: it accepts requests, has the participants execute them, collects the votes, and decides.

use std::collections::BTreeMap;

use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use rashomon_core::{BootError, Node, NodeId, SmallMap, SmallSet, Ticket};
use rashomon_kit::{few, few_entries, names};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::account::{Account, AccountNumber, keeper};
use super::bugs::{DECISION_NOT_LOGGED, MAJORITY_COMMITS, RECOVERY_GUESSES_ABORT};
use super::config::{Config, Cx};
use super::protocol::{
    Answer, CoordinatorRecord, Decision, Message, Operation, Probe, Record, Refusal, Reply, Request, Timer,
    TransactionId, TwoPhaseCommitProtocol, Vote,
};
use super::sessions::{RequestState, Sessions};

/// Maximum number of undecided transactions. A coordinator without its participants refuses further ones.
const MAX_UNDECIDED: usize = 4096;

/// Maximum number of sessions that a probe names, so that it fits into a line of output.
pub(super) const REPORTED_SESSIONS: usize = 1000;

/// The coordinator. A decision to commit is on disk before any other node can know it.
#[derive(Debug)]
pub(super) struct Coordinator {
    config: Config,
    epoch: u64,
    /// The number of transactions in this epoch.
    begun: u64,
    /// The transactions without a decision. Only in memory: the coordinator presumes that a transaction which
    /// it does not know is aborted.
    undecided: SmallMap<TransactionId, Undecided>,
    /// The committed transactions that some participants have not acknowledged.
    committed: BTreeMap<TransactionId, Committed>,
    sessions: Sessions,
    /// The number of records in the log.
    logged: u64,
}

/// A transaction without a decision.
#[derive(Debug)]
struct Undecided {
    operation: Operation,
    request: Option<RequestId>,
    /// The clients that wait for the decision.
    tickets: Vec<Ticket>,
    participants: SmallMap<NodeId, Stage>,
    /// The accounts that were read.
    accounts: SmallMap<AccountNumber, Account>,
}

/// How far a participant is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Executing,
    /// It holds its locks, in this incarnation.
    Executed(u32),
    Voted(Vote),
}

/// A committed transaction.
#[derive(Debug)]
struct Committed {
    request: Option<RequestId>,
    /// The participants that may not know the decision.
    unacknowledged: SmallSet<NodeId>,
}

impl Coordinator {
    /// Rebuilds a coordinator from its log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<Coordinator, BootError> {
        let (logged, mut epoch) = (records.len() as u64, 0);
        let (mut committed, mut sessions) = (BTreeMap::new(), Sessions::default());
        for record in records {
            let Record::Coordinator(record) = record else {
                return Err(BootError("the coordinator's log has a record of a participant".to_owned()));
            };
            match record {
                CoordinatorRecord::Epoch(last) => epoch = last,
                CoordinatorRecord::Session(request) => sessions.set(request, RequestState::Committed),
                CoordinatorRecord::Commit { transaction, request, writers } => {
                    if let Some(request) = request {
                        sessions.set(request, RequestState::Committed);
                    }
                    let unacknowledged = writers.into_iter().collect();
                    committed.insert(transaction, Committed { request, unacknowledged });
                }
                CoordinatorRecord::End(transaction) => drop(committed.remove(&transaction)),
            }
        }
        let (epoch, undecided) = (epoch + 1, SmallMap::new());
        Ok(Coordinator { config, epoch, begun: 0, undecided, committed, sessions, logged })
    }

    /// Begins a transaction.
    fn begin(&mut self, ticket: Ticket, request: Option<RequestId>, operation: Operation, cx: &mut Cx<'_>) {
        self.begun += 1;
        let id = TransactionId { epoch: self.epoch, number: self.begun };
        cx.probe(Probe::Begin { transaction: id, request });
        if let Some(request) = request {
            self.sessions.set(request, RequestState::Undecided(id));
        }
        let keeper = |number| keeper(&self.config.participants, number);
        let participants =
            operation.accounts().into_iter().map(|(_, number)| (keeper(number), Stage::Executing)).collect();
        let (tickets, accounts) = (vec![ticket], SmallMap::new());
        self.undecided.insert(id, Undecided { operation, request, tickets, participants, accounts });
        self.ask_participants(id, cx);
        cx.set_timer(Timer::GiveUp(id), self.config.give_up);
    }

    /// Asks the participants that have not answered: first to execute, and when all have executed, for their
    /// votes.
    fn ask_participants(&self, id: TransactionId, cx: &mut Cx<'_>) {
        let Some(Undecided { operation, participants, .. }) = self.undecided.get(&id) else { return };
        let executing = participants.values().any(|stage| *stage == Stage::Executing);
        let writers: Vec<NodeId> = participants.keys().copied().filter(|_| operation.writes()).collect();
        for (node, stage) in participants {
            let message = match *stage {
                Stage::Executing => Message::Execute { transaction: id, operation: operation.clone() },
                Stage::Executed(incarnation) if !executing => {
                    Message::Prepare { transaction: id, incarnation, writers: writers.clone() }
                }
                Stage::Executed(_) | Stage::Voted(_) => continue,
            };
            cx.send(*node, message);
        }
    }

    fn on_executed(
        &mut self,
        from: NodeId,
        id: TransactionId,
        incarnation: u32,
        accounts: Vec<(AccountNumber, Account)>,
        cx: &mut Cx<'_>,
    ) {
        let Some(undecided) = self.undecided.get_mut(&id) else { return self.send_decision(from, id, cx) };
        if undecided.participants.get(&from) != Some(&Stage::Executing) {
            return;
        }
        undecided.participants.insert(from, Stage::Executed(incarnation));
        undecided.accounts.extend(accounts);
        if undecided.participants.values().all(|stage| *stage != Stage::Executing) {
            // All locks are held at this moment, so the vote may begin.
            self.ask_participants(id, cx);
        }
    }

    fn on_vote(&mut self, from: NodeId, id: TransactionId, vote: Vote, cx: &mut Cx<'_>) {
        let Some(undecided) = self.undecided.get_mut(&id) else { return self.send_decision(from, id, cx) };
        undecided.participants.insert(from, Stage::Voted(vote));
        if vote == Vote::No {
            let error = RpcError::new(ErrorCode::Abort, format!("{from} lost its part of the transaction"));
            self.abort(id, error, cx);
        } else if undecided.has_enough_votes(cx) {
            self.commit(id, cx);
        }
    }

    /// Commits a transaction for which all have voted.
    fn commit(&mut self, id: TransactionId, cx: &mut Cx<'_>) {
        let Some(undecided) = self.undecided.remove(&id) else { return };
        cx.cancel_timer(Timer::GiveUp(id));
        if !undecided.operation.writes() {
            // The participants have finished. The accounts were read while all locks were held.
            let accounts: Vec<Account> = undecided.accounts.into_values().collect();
            for ticket in undecided.tickets {
                cx.reply(ticket, Reply::ReadAccountsOk { accounts: accounts.clone() });
            }
            return;
        }
        let request = undecided.request;
        if let Some(request) = request {
            self.sessions.set(request, RequestState::Committed);
        }
        let writers: Vec<NodeId> = undecided.participants.keys().copied().collect();
        let unacknowledged = writers.iter().copied().collect();
        self.committed.insert(id, Committed { request, unacknowledged });
        if !cx.has(DECISION_NOT_LOGGED) {
            self.log(CoordinatorRecord::Commit { transaction: id, request, writers }, cx);
        }
        cx.probe(undecided.decide(id, Decision::Commit));
        self.send_commit(id, cx);
        for ticket in undecided.tickets {
            cx.reply(ticket, Reply::TransferOk);
        }
    }

    /// The second phase, for the participants that have not acknowledged it.
    fn send_commit(&self, id: TransactionId, cx: &mut Cx<'_>) {
        for node in self.committed.get(&id).iter().flat_map(|committed| &committed.unacknowledged) {
            cx.send(*node, Message::Decide { transaction: id, decision: Decision::Commit });
        }
    }

    /// Aborts a transaction, if it is undecided. This needs no record: a transaction that is not on disk is
    /// presumed aborted.
    fn abort(&mut self, id: TransactionId, error: RpcError, cx: &mut Cx<'_>) {
        let Some(undecided) = self.undecided.remove(&id) else { return };
        cx.cancel_timer(Timer::GiveUp(id));
        cx.probe(undecided.decide(id, Decision::Abort));
        for node in undecided.participants.keys() {
            cx.send(*node, Message::Decide { transaction: id, decision: Decision::Abort });
        }
        for ticket in undecided.tickets {
            cx.refuse(ticket, error.clone());
        }
        if let Some(request) = undecided.request {
            self.sessions.set(request, RequestState::Aborted(error));
        }
    }

    /// Sends the decision on a transaction that is no longer in progress. The coordinator remembers a commit
    /// until all writers have acknowledged it, so any other transaction is presumed aborted.
    fn send_decision(&self, to: NodeId, id: TransactionId, cx: &mut Cx<'_>) {
        let decision = if self.committed.contains_key(&id) { Decision::Commit } else { Decision::Abort };
        cx.send(to, Message::Decide { transaction: id, decision });
    }

    fn on_committed(&mut self, from: NodeId, id: TransactionId, cx: &mut Cx<'_>) {
        let Some(committed) = self.committed.get_mut(&id) else { return };
        committed.unacknowledged.remove(&from);
        if committed.unacknowledged.is_empty() {
            self.committed.remove(&id);
            cx.probe(Probe::End { transaction: id });
            // Not forced: without this record the coordinator sends the decision again after a restart.
            self.log(CoordinatorRecord::End(id), cx);
        }
    }

    /// Repeats all messages that were not answered.
    fn resend(&self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Resend, self.config.resend);
        for id in self.undecided.keys() {
            self.ask_participants(*id, cx);
        }
        for id in self.committed.keys() {
            self.send_commit(*id, cx);
        }
    }

    /// Persists a record, or replaces the log by the state, which includes the record.
    fn log(&mut self, record: CoordinatorRecord, cx: &mut Cx<'_>) {
        self.logged += 1;
        if self.logged < self.config.checkpoint_every {
            return cx.persist(Record::Coordinator(record));
        }
        self.logged = 0;
        let sessions = self.sessions.committed().map(CoordinatorRecord::Session);
        let committed = self.committed.iter().map(|(id, committed)| CoordinatorRecord::Commit {
            transaction: *id,
            request: committed.request,
            writers: committed.unacknowledged.iter().copied().collect(),
        });
        let records = [CoordinatorRecord::Epoch(self.epoch)].into_iter().chain(sessions).chain(committed);
        cx.checkpoint(records.map(Record::Coordinator).collect());
    }
}

impl Undecided {
    /// Whether all nodes of the transaction have voted for it. The coordinator's own vote is always yes.
    fn has_enough_votes(&self, cx: &Cx<'_>) -> bool {
        let nodes = 1 + self.participants.len();
        let votes = 1 + self.participants.values().filter(|stage| matches!(stage, Stage::Voted(_))).count();
        if cx.has(MAJORITY_COMMITS) { votes > nodes / 2 } else { votes == nodes }
    }

    /// The probe for a decision on this transaction.
    fn decide(&self, id: TransactionId, decision: Decision) -> Probe {
        let voted_for = |stage: &Stage| matches!(stage, Stage::Voted(Vote::Yes | Vote::ReadOnly));
        let agreed = self.participants.iter().filter(|(_, stage)| voted_for(stage)).map(|(node, _)| *node);
        let participants = self.participants.keys().copied().collect();
        Probe::Decide { transaction: id, decision, participants, agreed: agreed.collect() }
    }

    /// How far each participant is: `n2 voted yes, n4 executed`.
    fn describe(&self) -> String {
        let stages = self.participants.iter().map(|(node, stage)| match stage {
            Stage::Executing => format!("{node} executing"),
            Stage::Executed(_) => format!("{node} executed"),
            Stage::Voted(vote) => format!("{node} voted {vote}"),
        });
        stages.collect::<Vec<_>>().join(", ")
    }
}

impl Refusal {
    fn error(self) -> RpcError {
        let (code, text) = match self {
            Refusal::Conflict => (ErrorCode::TxnConflict, "another transaction has locked an account"),
            Refusal::Insufficient => {
                (ErrorCode::PreconditionFailed, "the balance is smaller than the amount")
            }
            Refusal::Full => (ErrorCode::PreconditionFailed, "the account takes no more transfers"),
            Refusal::Aborted => (ErrorCode::Abort, "a participant has aborted"),
        };
        RpcError::new(code, text)
    }
}

impl Node<TwoPhaseCommitProtocol> for Coordinator {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.log(CoordinatorRecord::Epoch(self.epoch), cx);
        info!("begins epoch {}; unfinished commits in its log: {}", self.epoch, few(self.committed.keys()));
        let committed = self.committed.keys().copied().collect();
        let forgotten = TransactionId::default();
        cx.probe(Probe::Boot { prepared: Vec::new(), committed, aborted: Vec::new(), forgotten });
        let committed = self.sessions.committed().take(REPORTED_SESSIONS).collect();
        cx.probe(Probe::Coordinator { epoch: self.epoch, committed });
        if cx.has(RECOVERY_GUESSES_ABORT) {
            for (transaction, committed) in std::mem::take(&mut self.committed) {
                for node in committed.unacknowledged {
                    cx.send(node, Message::Decide { transaction, decision: Decision::Abort });
                }
            }
        }
        self.resend(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Answer { transaction, answer } => match answer {
                Answer::Executed { incarnation, accounts } => {
                    self.on_executed(from, transaction, incarnation, accounts, cx);
                }
                Answer::Refused(refusal) => self.abort(transaction, refusal.error(), cx),
                Answer::Voted(vote) => self.on_vote(from, transaction, vote, cx),
                Answer::Committed => self.on_committed(from, transaction, cx),
            },
            Message::Inquire { transaction } if !self.undecided.contains_key(&transaction) => {
                self.send_decision(from, transaction, cx);
            }
            Message::Inquire { .. }
            | Message::Execute { .. }
            | Message::Prepare { .. }
            | Message::Decide { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Resend => self.resend(cx),
            Timer::GiveUp(id) => {
                if let Some(undecided) = self.undecided.get(&id) {
                    warn!("aborts {id}, whose votes are overdue: {}", undecided.describe());
                }
                self.abort(id, RpcError::new(ErrorCode::Abort, "a vote did not arrive in time"), cx);
            }
            Timer::Inquire | Timer::Idle(_) => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let undecided = self.undecided.keys().chain(self.sessions.undecided());
        Some(Probe::Status { unfinished: undecided.chain(self.committed.keys()).copied().collect() })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request { id, operation } = request;
        // A repeated read is executed again.
        let id = id.filter(|_| operation.writes());
        match id.map_or(RequestState::New, |id| self.sessions.get(id)) {
            RequestState::New if self.undecided.len() >= cx.limit(MAX_UNDECIDED, 4) => {
                cx.refuse(ticket, RpcError::unavailable("too many transactions are undecided", None));
            }
            RequestState::New => self.begin(ticket, id, operation, cx),
            RequestState::Undecided(transaction) => {
                if let Some(undecided) = self.undecided.get_mut(&transaction) {
                    undecided.tickets.push(ticket);
                }
            }
            RequestState::Committed => cx.reply(ticket, Reply::TransferOk),
            RequestState::Aborted(error) => cx.refuse(ticket, error),
            RequestState::Past => {
                cx.refuse(ticket, RpcError::new(ErrorCode::Crash, "the session has sent a later request"));
            }
        }
    }

    fn describe(&self) -> Option<Value> {
        let committed = self
            .committed
            .iter()
            .map(|(id, committed)| (id, format!("waits for {}", names(&committed.unacknowledged))));
        Some(json!({
            "role": "coordinator",
            "epoch": self.epoch,
            "undecided": few_entries(self.undecided.iter().map(|(id, undecided)| (id, undecided.describe()))),
            "committed": few_entries(committed),
        }))
    }
}
