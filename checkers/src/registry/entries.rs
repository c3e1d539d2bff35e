//! The entries of all checkers, in the order of `docs/reference/checkers.md`.

use rashomon_core::Value;

use super::{CheckerEntry, Setup};
use crate::Checker;
use crate::cache::Cache;
use crate::collections::counters::{self, EventualCounter};
use crate::collections::queues::{TotalQueue, UnorderedQueue};
use crate::collections::records::{Records, WriteOnce};
use crate::collections::set::{EventualSet, Set};
use crate::consistency::Data;
use crate::coordination::atomic_commitment::AtomicCommitment;
use crate::coordination::consensus::Consensus;
use crate::coordination::critical_sections::CriticalSections;
use crate::coordination::ephemeral_mutex::Expiring;
use crate::coordination::free_locks::FreeLocks;
use crate::coordination::lookups::LookupAgreement;
use crate::coordination::unique_ids::UniqueIds;
use crate::coordination::znodes::{Election, Znodes};
use crate::echo::Echo;
use crate::files::append_only::AppendOnly;
use crate::files::regions::Files;
use crate::isolation::adya::Adya;
use crate::isolation::bank::{self, BANK, Balances};
use crate::isolation::causal::Causal;
use crate::isolation::causal_reverse::CausalReverse;
use crate::isolation::long_fork::LongFork;
use crate::isolation::sessions::{Guarantee, Sequential, SessionGuarantees};
use crate::isolation::{Isolated, Level};
use crate::jobs::batch::Batch;
use crate::jobs::cluster::Cluster;
use crate::jobs::effects::Effects;
use crate::jobs::stream::Stream;
use crate::linearizable::models::{
    Bank, Counter, ElementSet, GrowOnlyList, GrowOnlySet, Kv, MultiRegister, Mutex, PriorityQueue, Queue,
    Stack,
};
use crate::logs::consumer_group::ConsumerGroup;
use crate::logs::kafka::Kafka;
use crate::logs::watch::Watch;
use crate::process_crash::ProcessCrash;
use crate::stats::{Availability, Stats};

/// Only the process that holds a mutex may release it, unless the history comes from Jepsen.
fn mutex(has_tokens: bool, setup: &Setup<'_>) -> Box<dyn Checker> {
    if setup.lease.is_some() {
        return Box::new(Expiring { ends_with_node: false, ..ephemeral(has_tokens, setup) });
    }
    let mutex = if has_tokens { Mutex::fenced() } else { Mutex::plain() };
    let any_may_release = setup.format.any_may_release();
    setup.linearizable(if any_may_release { mutex.without_owner() } else { mutex })
}

/// A mutex whose locks end with their node.
fn ephemeral(has_tokens: bool, setup: &Setup<'_>) -> Expiring {
    Expiring { name: setup.name, has_tokens, ends_with_node: true, lease: setup.lease }
}

/// Configures the promised level, and ignores real time if the format does not record it.
fn isolated(checker: Isolated, setup: &Setup<'_>) -> Box<dyn Checker> {
    let strongest =
        if setup.format.is_timed() { Level::STRICT_SERIALIZABLE } else { Level::STRONG_SESSION_SERIALIZABLE };
    let checker = checker.promising(setup.isolation.unwrap_or(strongest));
    Box::new(if setup.format.is_timed() { checker } else { checker.untimed() })
}

/// Takes the initial balances from `initial`, or else from our workload, or else from the first read.
fn bank(setup: &Setup<'_>) -> Box<dyn Checker> {
    Box::new(match Balances::parse(setup.initial) {
        Ok(balances) => bank::Bank::beginning_with(balances),
        Err(_) if setup.has_transfer_ids => bank::Bank::new(BANK),
        Err(_) => bank::Bank::as_first_read(),
    })
}

/// A checker of one session guarantee, or of all.
const fn session(name: &'static str, build: fn(&Setup<'_>) -> Box<dyn Checker>) -> CheckerEntry {
    CheckerEntry { can_begin_with: |_| true, has_nil_wildcards: true, ..CheckerEntry::new(name, build) }
}

fn only(guarantee: Guarantee, setup: &Setup<'_>) -> Box<dyn Checker> {
    Box::new(SessionGuarantees::only(guarantee).of(setup.register()))
}

/// A checker of linearizability.
const fn model(
    name: &'static str,
    aliases: &'static [&'static str],
    build: fn(&Setup<'_>) -> Box<dyn Checker>,
) -> CheckerEntry {
    CheckerEntry { aliases, has_search: true, ..CheckerEntry::new(name, build).by_key() }
}

const LOST_ELEMENT: &[&str] = &["lost-element"];
/// What the final reads of replicas show if they have not converged.
const UNSETTLED_SET: &[&str] = &["lost-element", "resurrected-element", "divergent-reads"];
const UNSETTLED_COUNTER: &[&str] = &["wrong-sum", "divergent-reads"];

/// All checkers. This is a static because a constant would make other crates compile all checkers again.
pub(super) static CHECKERS: &[CheckerEntry] = &[
    CheckerEntry {
        can_begin_with: |_| true,
        has_nil_wildcards: true,
        ..model("linearizable-register", &["register", "cas-register"], |setup| {
            setup.linearizable(setup.register())
        })
        .on(Data::Registers)
    },
    CheckerEntry {
        can_begin_with: |_| true,
        has_nil_wildcards: true,
        ..model("linearizable-multi-register", &["multi-register"], |setup| {
            let model = MultiRegister::default().with_nil_reading_anything(setup.nil_reads_anything);
            setup.linearizable(model.with_initial(setup.initial))
        })
    },
    CheckerEntry {
        can_begin_with: Value::is_string,
        ..model("linearizable-kv", &["kv"], |setup| {
            setup.linearizable(Kv::default().with_initial(setup.initial.as_str().unwrap_or_default()))
        })
    },
    CheckerEntry {
        can_begin_with: Value::is_i64,
        ..model("linearizable-counter", &[], |setup| {
            setup.linearizable(Counter::default().with_initial(setup.initial.as_i64().unwrap_or_default()))
        })
        .of("counter")
    },
    model("linearizable-queue", &["queue"], |setup| setup.linearizable(Queue::default())).of("queue"),
    model("linearizable-stack", &["stack"], |setup| setup.linearizable(Stack::default())).of("stack"),
    model("linearizable-priority-queue", &["priority-queue"], |setup| {
        setup.linearizable(PriorityQueue::default())
    })
    .of("queue"),
    model("linearizable-set", &[], |setup| setup.linearizable(GrowOnlySet::default())).of("set"),
    model("linearizable-element-set", &["element-set"], |setup| setup.linearizable(ElementSet::default()))
        .of("set"),
    model("linearizable-list", &[], |setup| setup.linearizable(GrowOnlyList::default())).of("list"),
    model("linearizable-mutex", &["mutex"], |setup| mutex(false, setup)).of("lock"),
    model("linearizable-fenced-mutex", &["lock"], |setup| mutex(true, setup)).of("lock"),
    model("linearizable-bank", &[], |setup| setup.linearizable(Bank::new(BANK))).of("bank"),
    CheckerEntry::new("process-crash-register", |_| Box::new(ProcessCrash::Single)).on(Data::Registers),
    CheckerEntry::new("process-crash-replicas", |_| Box::new(ProcessCrash::Replicated)).on(Data::Registers),
    CheckerEntry::new("ephemeral-mutex", |setup| Box::new(ephemeral(false, setup))).of("lock"),
    CheckerEntry::new("ephemeral-fenced-mutex", |setup| Box::new(ephemeral(true, setup))).of("lock"),
    // Sets, queues and counters.
    CheckerEntry {
        aliases: &["set-full"],
        ..CheckerEntry::new("set", |_| Box::new(Set::default()))
            .by_key()
            .of("set")
            .on(Data::Sets)
            .provisional(LOST_ELEMENT)
    },
    CheckerEntry::new("g-set", |_| Box::new(EventualSet::grow_only()))
        .by_key()
        .provisional(UNSETTLED_SET)
        .of("set")
        .on(Data::Sets),
    CheckerEntry::new("broadcast", |_| Box::new(EventualSet::broadcast()))
        .by_key()
        .provisional(UNSETTLED_SET),
    CheckerEntry::new("or-set", |_| Box::new(EventualSet::observed_remove()))
        .provisional(UNSETTLED_SET)
        .of("set")
        .on(Data::Sets)
        .by_key(),
    CheckerEntry::new("unordered-queue", |_| Box::new(UnorderedQueue)).by_key().of("queue"),
    CheckerEntry::new("total-queue", |_| Box::new(TotalQueue::default()))
        .by_key()
        .provisional(LOST_ELEMENT)
        .of("queue")
        .on(Data::Queues),
    CheckerEntry::new("ack-queue", |_| Box::new(TotalQueue::with_acks()))
        .by_key()
        .provisional(LOST_ELEMENT)
        .of("queue")
        .on(Data::Queues),
    CheckerEntry::new("counter", |_| Box::new(counters::Counter)).by_key().of("counter"),
    CheckerEntry::new("g-counter", |_| Box::new(EventualCounter::grow_only()))
        .by_key()
        .provisional(UNSETTLED_COUNTER)
        .of("counter"),
    CheckerEntry::new("pn-counter", |_| Box::new(EventualCounter::positive_negative()))
        .by_key()
        .provisional(UNSETTLED_COUNTER)
        .of("counter"),
    CheckerEntry::new("unique-ids", |_| Box::new(UniqueIds)),
    CheckerEntry::new("records", |_| Box::new(Records))
        .provisional(&["lost-record", "unfinished-job"])
        .of("record")
        .on(Data::Registers),
    CheckerEntry::new("write-once", |_| Box::new(WriteOnce)).provisional(&["lost-write"]).on(Data::Registers),
    CheckerEntry::new("cache", |_| Box::new(Cache)).by_key(),
    CheckerEntry::new("echo", |_| Box::new(Echo)),
    // Agreement.
    CheckerEntry::new("consensus", |_| Box::new(Consensus)).provisional(&["never-learned"]).by_key(),
    CheckerEntry::new("lookup-agreement", |_| Box::new(LookupAgreement)).provisional(&[
        "wrong-owner",
        "divergent-lookups",
        "unknown-owner",
    ]),
    CheckerEntry::new("critical-sections", |_| Box::new(CriticalSections)).of("lock").by_key(),
    CheckerEntry::new("free-locks", |_| Box::new(FreeLocks)).provisional(&["stuck-lock"]).of("lock"),
    // Transactions.
    CheckerEntry {
        has_levels: true,
        accepts_stale_reads: true,
        ..CheckerEntry::new("list-append", |setup| isolated(Isolated::lists(), setup)).on(Data::Sets)
    },
    CheckerEntry {
        has_levels: true,
        can_begin_with: |value| !value.is_null(),
        accepts_stale_reads: true,
        ..CheckerEntry::new("rw-register", |setup| {
            isolated(Isolated::registers_beginning_with(setup.initial.clone()), setup)
        })
        .on(Data::Registers)
    },
    CheckerEntry {
        can_begin_with: |value| Balances::parse(value).is_ok(),
        ..CheckerEntry::new("bank", bank).by_key().of("bank")
    },
    CheckerEntry::new("atomic-commitment", |_| Box::new(AtomicCommitment))
        .provisional(&["lost-commit", "reversed-decision"])
        .of("bank")
        .by_key(),
    CheckerEntry::new("long-fork", |_| Box::new(LongFork)),
    CheckerEntry::new("causal-reverse", |_| Box::new(CausalReverse)),
    CheckerEntry::new("adya", |_| Box::new(Adya)),
    // Sessions.
    session("sequential", |setup| Box::new(Sequential::of(setup.register()))).provisional(&["garbage-read"]),
    CheckerEntry {
        accepts_stale_reads: true,
        ..session("session-guarantees", |setup| Box::new(SessionGuarantees::default().of(setup.register())))
            .by_key()
            .on(Data::Registers)
    },
    session("read-your-writes", |setup| only(Guarantee::ReadYourWrites, setup)),
    session("monotonic-reads", |setup| only(Guarantee::MonotonicReads, setup)),
    session("monotonic-writes", |setup| only(Guarantee::MonotonicWrites, setup)),
    session("writes-follow-reads", |setup| only(Guarantee::WritesFollowReads, setup)),
    CheckerEntry::new("causal", |_| Box::new(Causal)),
    // Logs.
    CheckerEntry::new("kafka", |_| Box::new(Kafka))
        .provisional(&["lost-write", "stuck-replica", "lost-commit", "unseen"])
        .on(Data::Logs),
    CheckerEntry::new("consumer-group", |_| Box::new(ConsumerGroup))
        .provisional(&["never-processed", "lost-write"]),
    CheckerEntry::new("watch", |_| Box::new(Watch)),
    CheckerEntry::new("files", |_| Box::new(Files)).by_key().of("file"),
    CheckerEntry::new("append-only", |_| Box::new(AppendOnly)).by_key().of("file"),
    CheckerEntry::new("znodes", |_| Box::new(Znodes)),
    CheckerEntry::new("election", |_| Box::new(Election)),
    // Jobs.
    CheckerEntry { timeout_anomalies: &["stuck"], ..CheckerEntry::new("effects", |_| Box::new(Effects)) },
    CheckerEntry {
        timeout_anomalies: &["stuck", "leak", "outdated", "starved", "inverted"],
        ..CheckerEntry::new("cluster", |_| Box::new(Cluster))
    },
    CheckerEntry {
        timeout_anomalies: &["stuck"],
        ..CheckerEntry::new("batch", |_| Box::new(Batch)).of("job")
    },
    CheckerEntry { timeout_anomalies: &["stuck"], ..CheckerEntry::new("stream", |_| Box::new(Stream)) },
    // Statistics.
    CheckerEntry::new("stats", |_| Box::new(Stats)),
    CheckerEntry::new("availability", |_| Box::new(Availability)),
];
