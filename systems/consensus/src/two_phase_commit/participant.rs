//! The participant: it keeps some of the accounts, executes its part of each transaction, and votes.
//!
//! Locks are shared to read and exclusive to change. A transaction that cannot get its locks at once does not
//! wait for them: it is refused and aborts. Without waiting there is no deadlock, neither at one participant
//! nor across several. (Bernstein, Hadzilacos and Goodman 1987, section 3.5, call this *no waiting*.)

use rand::RngExt;
use rashomon_core::{BootError, Node, NodeId, SmallMap};
use rashomon_kit::{SharedMap, brief, few, few_entries};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::account::{Account, AccountId, AccountNumber, MAX_TRANSFERS, Transfer, Write, keeper};
use super::bugs::{EARLY_LOCK_RELEASE, PARTIAL_VISIBILITY, VOTE_BEFORE_FORCE};
use super::config::{Config, Cx};
use super::protocol::{
    Answer, Decision, Message, Operation, ParticipantRecord, Probe, Record, Refusal, Timer, TransactionId,
    TwoPhaseCommitProtocol, Vote,
};
use super::termination::{Outcome, Outcomes, REMEMBERED};

/// Maximum number of transfers that an account takes part in.
fn max_transfers(cx: &Cx<'_>) -> usize {
    cx.limit(MAX_TRANSFERS, 24)
}

/// A participant. What it votes for is on disk before it votes.
#[derive(Debug)]
pub(super) struct Participant {
    pub(super) config: Config,
    /// The accounts that were ever changed.
    accounts: SharedMap<AccountId, Account>,
    locks: Locks,
    /// The transactions that it has executed and not voted on. Only in memory.
    pub(super) executed: SmallMap<TransactionId, Executed>,
    /// The transactions that it is *in doubt* of: it voted yes and does not know the decision.
    pub(super) doubts: SmallMap<TransactionId, Doubt>,
    pub(super) outcomes: Outcomes,
    /// A random number that identifies this process.
    incarnation: u32,
    /// The number of records in the log.
    logged: u64,
}

/// The result of an execution.
#[derive(Debug)]
pub(super) struct Executed {
    /// The accounts that it read.
    accounts: Vec<(AccountNumber, Account)>,
    /// What to install if the transaction commits.
    writes: Vec<Write>,
}

/// A transaction that the participant voted for, without a decision.
#[derive(Debug)]
pub(super) struct Doubt {
    /// What to install if the transaction commits.
    pub(super) writes: Vec<Write>,
    /// The participants that change something.
    pub(super) writers: Vec<NodeId>,
    /// How often the timer for inquiries has fired since the vote.
    pub(super) inquiries: u64,
}

impl Doubt {
    /// The vote, and the balances that a commit would install: `voted yes: b/0 = 17`.
    fn describe(&self) -> String {
        let write =
            |Write { account: (bank, number), balance, .. }: &Write| format!("{bank}/{number} = {balance}");
        let writes: Vec<String> = self.writes.iter().map(write).collect();
        brief(format_args!("voted yes: {}", writes.join(", ")))
    }
}

impl Participant {
    /// Rebuilds a participant from its log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<Participant, BootError> {
        let mut participant = Participant {
            config,
            accounts: SharedMap::default(),
            locks: Locks::default(),
            executed: SmallMap::new(),
            doubts: SmallMap::new(),
            outcomes: Outcomes::default(),
            incarnation: 0,
            logged: records.len() as u64,
        };
        for record in records {
            let Record::Participant(record) = record else {
                return Err(BootError("a participant's log has a record of the coordinator".to_owned()));
            };
            match record {
                ParticipantRecord::Prepared { transaction, writes, writers } => {
                    // Start at 1 to skip the initial wait: the decision may have been sent while the process
                    // was down.
                    participant.doubts.insert(transaction, Doubt { writes, writers, inquiries: 1 });
                }
                ParticipantRecord::Decided(transaction, decision) => {
                    // In a checkpoint, a decision has no `Prepared` record before it, because the stored
                    // accounts already include its writes.
                    let doubt = participant.doubts.remove(&transaction);
                    participant.end(transaction, doubt.map_or_else(Vec::new, |doubt| doubt.writes), decision);
                }
                ParticipantRecord::Forgotten(transaction) => participant.outcomes.forget(transaction),
                ParticipantRecord::Accounts(accounts) => participant.accounts = accounts,
            }
        }
        Ok(participant)
    }

    fn on_execute(&mut self, id: TransactionId, operation: &Operation, cx: &mut Cx<'_>) {
        if !self.executed.contains_key(&id) {
            if self.doubts.contains_key(&id) || self.outcomes.is_over(id) {
                return self.answer(id, Answer::Refused(Refusal::Aborted), cx);
            }
            match self.execute(id, operation, cx) {
                Ok(executed) => drop(self.executed.insert(id, executed)),
                Err(refusal) => {
                    self.unlock(id, cx);
                    return self.answer(id, Answer::Refused(refusal), cx);
                }
            }
            cx.probe(Probe::Execute { transaction: id, incarnation: self.incarnation });
            cx.set_timer(Timer::Idle(id), self.config.idle);
        }
        let accounts = self.executed[&id].accounts.clone();
        self.answer(id, Answer::Executed { incarnation: self.incarnation, accounts }, cx);
    }

    /// Takes the locks, and computes what was read and what to write.
    fn execute(
        &mut self,
        id: TransactionId,
        operation: &Operation,
        cx: &mut Cx<'_>,
    ) -> Result<Executed, Refusal> {
        let mine = |(_, number): &AccountId| keeper(&self.config.participants, *number) == cx.me();
        let accounts: Vec<AccountId> = operation.accounts().into_iter().filter(mine).collect();
        if operation.writes() || !cx.has(PARTIAL_VISIBILITY) {
            self.lock(id, accounts.clone(), operation.writes(), cx)?;
        }
        let accounts = accounts.into_iter().map(|id| {
            let account = self.accounts.get(&id).cloned().unwrap_or_default();
            (id, account)
        });
        match operation {
            Operation::ReadAccounts { .. } => {
                let accounts = accounts.map(|((_, number), account)| (number, account)).collect();
                Ok(Executed { accounts, writes: Vec::new() })
            }
            Operation::Transfer { transfer, .. } => {
                let writes: Result<_, _> =
                    accounts.map(|(id, account)| account.write(id, transfer, max_transfers(cx))).collect();
                Ok(Executed { accounts: Vec::new(), writes: writes? })
            }
        }
    }

    fn lock(
        &mut self,
        id: TransactionId,
        accounts: Vec<AccountId>,
        exclusive: bool,
        cx: &mut Cx<'_>,
    ) -> Result<(), Refusal> {
        if !self.locks.acquire(id, accounts.clone(), exclusive) {
            return Err(Refusal::Conflict);
        }
        cx.probe(Probe::Lock { transaction: id, accounts, exclusive });
        Ok(())
    }

    pub(super) fn unlock(&mut self, id: TransactionId, cx: &mut Cx<'_>) {
        if self.locks.release(id) {
            cx.probe(Probe::Unlock { transaction: id });
        }
    }

    /// Handles a request to vote. The participant can commit only if its current process has executed the
    /// transaction.
    fn on_prepare(&mut self, id: TransactionId, incarnation: u32, writers: Vec<NodeId>, cx: &mut Cx<'_>) {
        let earlier_vote = match self.outcomes.get(id) {
            _ if self.doubts.contains_key(&id) => Some(Vote::Yes),
            Some(Outcome::Read) => Some(Vote::ReadOnly),
            Some(Outcome::Decided(Decision::Abort)) => Some(Vote::No),
            // The message is late: the coordinator has decided.
            Some(Outcome::Decided(Decision::Commit)) => return,
            None if self.outcomes.is_over(id) && !self.executed.contains_key(&id) => return,
            None => None,
        };
        if let Some(vote) = earlier_vote {
            return self.answer(id, Answer::Voted(vote), cx);
        }
        let Some(executed) = self.executed.remove(&id).filter(|_| incarnation == self.incarnation) else {
            self.abort(id, cx);
            return self.vote(id, Vote::No, cx);
        };
        cx.cancel_timer(Timer::Idle(id));
        if executed.writes.is_empty() {
            self.outcomes.insert(id, Outcome::Read);
            self.vote(id, Vote::ReadOnly, cx);
            return self.unlock(id, cx);
        }
        self.report_sizes(&executed.writes, cx);
        self.doubts
            .insert(id, Doubt { writes: executed.writes.clone(), writers: writers.clone(), inquiries: 0 });
        let record = ParticipantRecord::Prepared { transaction: id, writes: executed.writes, writers };
        if cx.has(VOTE_BEFORE_FORCE) {
            self.vote(id, Vote::Yes, cx);
            self.log(record, cx);
        } else {
            self.log(record, cx);
            self.vote(id, Vote::Yes, cx);
        }
        if cx.has(EARLY_LOCK_RELEASE) {
            self.unlock(id, cx);
        }
    }

    fn report_sizes(&self, writes: &[Write], cx: &mut Cx<'_>) {
        let accounts = writes.iter().filter_map(|write| self.accounts.get(&write.account));
        let transfers = 1 + accounts.map(|account| account.transfers.len()).max().unwrap_or(0);
        cx.probe(Probe::Grow { transfers, most: max_transfers(cx) });
    }

    fn vote(&self, id: TransactionId, vote: Vote, cx: &mut Cx<'_>) {
        cx.probe(Probe::Vote { transaction: id, vote });
        self.answer(id, Answer::Voted(vote), cx);
    }

    pub(super) fn answer(&self, id: TransactionId, answer: Answer, cx: &mut Cx<'_>) {
        cx.send(self.config.coordinator, Message::Answer { transaction: id, answer });
    }

    /// Aborts a transaction on which it has not voted.
    pub(super) fn abort(&mut self, id: TransactionId, cx: &mut Cx<'_>) {
        if self.executed.remove(&id).is_some() {
            cx.cancel_timer(Timer::Idle(id));
        }
        self.unlock(id, cx);
        self.outcomes.insert(id, Outcome::Decided(Decision::Abort));
    }

    /// Remembers a decision, and installs the writes of a commit.
    pub(super) fn end(&mut self, id: TransactionId, writes: Vec<Write>, decision: Decision) {
        self.outcomes.insert(id, Outcome::Decided(decision));
        for Write { account, balance, transfer } in
            writes.into_iter().filter(|_| decision == Decision::Commit)
        {
            let account = self.accounts.get_or_default(&account);
            account.balance = balance;
            account.transfers.push(transfer);
        }
    }

    /// Persists a record, or replaces the log by the state, which includes the record.
    pub(super) fn log(&mut self, record: ParticipantRecord, cx: &mut Cx<'_>) {
        self.logged += 1;
        if self.logged < self.config.checkpoint_every {
            return cx.persist(Record::Participant(record));
        }
        self.logged = 0;
        let decided = |(id, outcome): &(TransactionId, Outcome)| match outcome {
            Outcome::Decided(decision) => Some(ParticipantRecord::Decided(*id, *decision)),
            Outcome::Read => None,
        };
        let prepared = |(id, doubt): (&TransactionId, &Doubt)| ParticipantRecord::Prepared {
            transaction: *id,
            writes: doubt.writes.clone(),
            writers: doubt.writers.clone(),
        };
        let records = [ParticipantRecord::Accounts(self.accounts.clone())].into_iter();
        let records = records.chain([ParticipantRecord::Forgotten(self.outcomes.forgotten)]);
        let records = records.chain(self.outcomes.latest.iter().filter_map(decided));
        let records = records.chain(self.doubts.iter().map(prepared));
        cx.checkpoint(records.map(Record::Participant).collect());
    }
}

impl Account {
    /// The effect of a transfer on this account.
    fn write(&self, account: AccountId, transfer: &Transfer, most: usize) -> Result<Write, Refusal> {
        let change = if account.1 == transfer.from { -transfer.amount } else { transfer.amount };
        let balance = self.balance + change;
        if balance < 0 {
            return Err(Refusal::Insufficient);
        }
        if self.transfers.len() >= most {
            return Err(Refusal::Full);
        }
        Ok(Write { account, balance, transfer: transfer.id })
    }
}

/// The locks at one participant: the accounts that each transaction has locked, and whether exclusively.
#[derive(Debug, Default)]
struct Locks(SmallMap<TransactionId, (Vec<AccountId>, bool)>);

impl Locks {
    /// Locks these accounts for a transaction that has no locks yet. Returns false if one of them is not
    /// free.
    fn acquire(&mut self, by: TransactionId, accounts: Vec<AccountId>, exclusive: bool) -> bool {
        let conflicts = |(locked, alone): &(Vec<AccountId>, bool)| {
            (exclusive || *alone) && locked.iter().any(|account| accounts.contains(account))
        };
        if self.0.values().any(conflicts) {
            return false;
        }
        self.0.insert(by, (accounts, exclusive));
        true
    }

    /// Releases all locks of a transaction. Returns false if it had none.
    fn release(&mut self, by: TransactionId) -> bool {
        self.0.remove(&by).is_some()
    }

    /// The locks of each transaction: `exclusive: b/0 b/1`.
    fn describe(&self) -> Value {
        few_entries(self.0.iter().map(|(id, (accounts, exclusive))| {
            let mode = if *exclusive { "exclusive" } else { "shared" };
            let accounts: Vec<String> =
                accounts.iter().map(|(bank, number)| format!("{bank}/{number}")).collect();
            (id, brief(format_args!("{mode}: {}", accounts.join(" "))))
        }))
    }
}

impl Node<TwoPhaseCommitProtocol> for Participant {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.incarnation = cx.rng().random();
        if self.logged > 0 {
            info!("recovers its log; transactions in doubt: {}", few(self.doubts.keys()));
        }
        cx.probe(Probe::Boot {
            prepared: self.doubts.keys().copied().collect(),
            committed: self.outcomes.decided(Decision::Commit),
            aborted: self.outcomes.decided(Decision::Abort),
            forgotten: self.outcomes.forgotten,
        });
        let accounts = |doubt: &Doubt| doubt.writes.iter().map(|write| write.account.clone()).collect();
        let doubts: Vec<_> = self.doubts.iter().map(|(id, doubt)| (*id, accounts(doubt))).collect();
        for (id, accounts) in doubts {
            let locked = self.lock(id, accounts, true, cx);
            assert!(
                locked.is_ok() || cx.has(EARLY_LOCK_RELEASE),
                "{id} was prepared while it had its locks, so they are free"
            );
        }
        self.inquire(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        self.outcomes.keep(cx.limit(REMEMBERED, 8));
        match message {
            Message::Execute { transaction, operation } => self.on_execute(transaction, &operation, cx),
            Message::Prepare { transaction, incarnation, writers } => {
                self.on_prepare(transaction, incarnation, writers, cx);
            }
            Message::Decide { transaction, decision } => self.on_decide(from, transaction, decision, cx),
            Message::Inquire { transaction } => self.on_inquire(from, transaction, cx),
            Message::Answer { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Inquire => self.inquire(cx),
            Timer::Idle(id) if self.executed.contains_key(&id) => {
                warn!("aborts {id}, for which no vote was requested");
                self.abort(id, cx);
            }
            Timer::Idle(_) | Timer::Resend | Timer::GiveUp(_) => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let without_vote = self.executed.keys().chain(self.locks.0.keys());
        Some(Probe::Status { unfinished: self.doubts.keys().chain(without_vote).copied().collect() })
    }

    fn describe(&self) -> Option<Value> {
        let outcome = self.outcomes.latest.back().map(|(id, outcome)| match outcome {
            Outcome::Decided(decision) => format!("{id} {decision}"),
            Outcome::Read => format!("{id} read-only"),
        });
        Some(json!({
            "role": "participant",
            "not yet voted": few(self.executed.keys()),
            "in doubt": few_entries(self.doubts.iter().map(|(id, doubt)| (id, doubt.describe()))),
            "locks": self.locks.describe(),
            "last outcome": outcome,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readers_share_a_lock_and_writers_do_not() {
        let accounts =
            |numbers: &[u32]| numbers.iter().map(|n| ("b".to_owned(), AccountNumber(*n))).collect();
        let id = |number| TransactionId { epoch: 1, number };
        let mut locks = Locks::default();
        assert!(locks.acquire(id(1), accounts(&[0, 1]), false));
        assert!(locks.acquire(id(2), accounts(&[1, 2]), false));
        assert!(!locks.acquire(id(3), accounts(&[2, 3]), true));
        assert!(locks.acquire(id(3), accounts(&[3]), true), "a refused transaction has locked nothing");
        assert!(!locks.acquire(id(4), accounts(&[3]), false));
        assert!(locks.release(id(2)));
        assert!(!locks.release(id(2)));
        assert!(!locks.acquire(id(4), accounts(&[1]), true), "the first transaction still reads it");
        assert!(locks.acquire(id(4), accounts(&[2]), true));
    }
}
