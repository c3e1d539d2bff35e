//! Isolation levels, and which level implies which.

use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use rashomon_core::ParseError;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::named_enum;

named_enum! {
    /// What transactions may see of each other, from the weakest level to the strongest. Some cannot be
    /// compared.
    ///
    /// Read uncommitted (PL-1), read committed (PL-2), repeatable read (PL-2.99) and serializable (PL-3) are
    /// defined as in Adya's thesis (1999). The other levels are defined as in Cerone, Bernardi and Gotsman
    /// (CONCUR 2015), by a visibility and an arbitration relation.
    ///
    /// The levels after serializable are Elle's other consistency models. They have no row in the table of
    /// levels. Each holds if a level that implies it holds, is violated by the anomalies that it is known to
    /// forbid, and is unknown otherwise.
    pub enum Isolation: "an isolation" {
        ReadUncommitted = "read-uncommitted", "The writes of transactions do not interleave: no G0.";
        ReadCommitted = "read-committed",
            "Transactions read only the final values of committed transactions: no G1.";
        ReadAtomic = "read-atomic", "A transaction sees all effects of another transaction, or none.";
        Causal = "causal", "A transaction that sees another also sees what the other saw.";
        Prefix = "prefix", "Each transaction sees a prefix of one order of all transactions.";
        ParallelSnapshot = "parallel-snapshot-isolation",
            "Causal, and concurrent transactions do not write the same key.";
        Snapshot = "snapshot-isolation", "Prefix, and concurrent transactions do not write the same key.";
        RepeatableRead = "repeatable-read",
            "No cycle over single items. As the histories here have no predicate reads, this equals serializable.";
        Serializable = "serializable",
            "Running all transactions one after another, in some order, gives the same results.";
        MonotonicAtomicView = "monotonic-atomic-view", "A transaction that saw one effect of another sees all from then on.";
        MonotonicView = "monotonic-view", "Adya's PL-2L: no G-monotonic.";
        MonotonicSnapshotRead = "monotonic-snapshot-read", "Adya's PL-MSR: no G-MSR.";
        CursorStability = "cursor-stability", "Adya's PL-CS: no lost update.";
        UpdateAtomic = "update-atomic", "Read atomic, and no lost update.";
        ConsistentView = "consistent-view", "Adya's PL-2+: no G-single.";
        ForwardConsistentView = "forward-consistent-view", "Adya's PL-FCV: no `G-SIb`.";
        UpdateSerializable = "update-serializable", "Adya's PL-3U: no G-update.";
        MonotonicReads = "monotonic-reads", "A process sees what its earlier reads saw.";
        MonotonicWrites = "monotonic-writes", "The writes of a process are seen in their order.";
        ReadYourWrites = "read-your-writes", "A process sees its earlier writes.";
        WritesFollowReads = "writes-follow-reads", "A write is seen after the writes that its process had read.";
        Pram = "pram", "Monotonic reads, monotonic writes, and read your writes.";
        Sequential = "sequential", "Single reads and writes have an order that agrees with each process.";
        Linearizable = "linearizable", "Single reads and writes have an order that agrees with real time.";
    }
}

named_enum! {
    /// The additional order that an isolation level respects, from weakest to strongest. Each is a column of
    /// the table of levels.
    pub enum Order: "an order" {
        Plain = "plain", "None.";
        Session = "session", "Session order: a transaction sees the earlier transactions of its process.";
        RealTime = "realtime", "Real time: a transaction sees all transactions that ended before it began.";
    }
}

/// An isolation level, together with the order that it respects: one cell of the table of levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level {
    /// What transactions may see of each other.
    pub isolation: Isolation,
    /// Whether the order of transactions must also respect session order or real time.
    pub order: Order,
}

/// [`Isolation::implied`] of each level, cached because every anomaly needs it.
static IMPLIED: LazyLock<[u32; Isolation::ALL.len()]> =
    LazyLock::new(|| Isolation::ALL.map(Isolation::implied));

/// Other names of levels, from Adya's thesis and Jepsen's checker Elle. The variants of serializability are
/// all treated as the same level, because a history shows only what transactions read.
const ALIASES: [(&str, Isolation); 15] = [
    ("pl-1", Isolation::ReadUncommitted),
    ("pl-2", Isolation::ReadCommitted),
    ("pl-2l", Isolation::MonotonicView),
    ("pl-msr", Isolation::MonotonicSnapshotRead),
    ("pl-cs", Isolation::CursorStability),
    ("pl-2+", Isolation::ConsistentView),
    ("pl-fcv", Isolation::ForwardConsistentView),
    ("pl-si", Isolation::Snapshot),
    ("pl-2.99", Isolation::RepeatableRead),
    ("pl-3u", Isolation::UpdateSerializable),
    ("pl-3", Isolation::Serializable),
    ("1sr", Isolation::Serializable),
    ("conflict-serializable", Isolation::Serializable),
    ("view-serializable", Isolation::Serializable),
    ("causal-cerone", Isolation::Causal),
];

impl Isolation {
    /// The isolation levels that have a row in the table which `rashomon check --levels` prints.
    pub fn rows() -> impl Iterator<Item = Isolation> {
        Isolation::ALL.into_iter().filter(|isolation| isolation.is_row())
    }

    fn is_row(self) -> bool {
        self <= Isolation::Serializable
    }

    /// The order that this level respects by definition. For example, linearizability always respects real
    /// time.
    fn own_order(self) -> Order {
        use Isolation as I;
        match self {
            I::Linearizable => Order::RealTime,
            I::MonotonicReads
            | I::MonotonicWrites
            | I::ReadYourWrites
            | I::WritesFollowReads
            | I::Pram
            | I::Sequential => Order::Session,
            _ => Order::Plain,
        }
    }

    /// The levels directly below this one: the strongest of the other levels that it implies.
    fn next_weaker(self) -> &'static [Isolation] {
        use Isolation as I;
        match self {
            I::ReadUncommitted
            | I::MonotonicReads
            | I::MonotonicWrites
            | I::ReadYourWrites
            | I::WritesFollowReads => &[],
            I::ReadCommitted => &[I::ReadUncommitted],
            I::MonotonicAtomicView | I::MonotonicView | I::MonotonicSnapshotRead | I::CursorStability => {
                &[I::ReadCommitted]
            }
            I::ReadAtomic => &[I::MonotonicAtomicView],
            I::UpdateAtomic => &[I::ReadAtomic],
            I::Causal => &[I::ReadAtomic, I::Pram, I::WritesFollowReads],
            I::RepeatableRead => &[I::ReadAtomic, I::CursorStability],
            I::Prefix => &[I::Causal],
            I::ConsistentView => &[I::CursorStability, I::MonotonicView],
            I::ParallelSnapshot => &[I::Causal, I::UpdateAtomic, I::ConsistentView],
            I::ForwardConsistentView => &[I::ConsistentView],
            I::Snapshot => {
                &[I::Prefix, I::ParallelSnapshot, I::ForwardConsistentView, I::MonotonicSnapshotRead]
            }
            I::UpdateSerializable => &[I::ForwardConsistentView],
            I::Serializable => &[I::Snapshot, I::RepeatableRead, I::UpdateSerializable, I::Linearizable],
            I::Pram => &[I::MonotonicReads, I::MonotonicWrites, I::ReadYourWrites],
            I::Sequential => &[I::Pram, I::WritesFollowReads],
            I::Linearizable => &[I::Sequential],
        }
    }

    /// Whether every history that satisfies this level also satisfies the other.
    pub fn implies(self, other: Isolation) -> bool {
        IMPLIED[self as usize] & (1 << other as u32) != 0
    }

    /// A bit set of this level and all levels that it implies.
    fn implied(self) -> u32 {
        self.next_weaker().iter().fold(1 << self as u32, |bits, weaker| bits | weaker.implied())
    }
}

impl Level {
    /// Serializable in an order that agrees with real time.
    pub const STRICT_SERIALIZABLE: Level =
        Level { isolation: Isolation::Serializable, order: Order::RealTime };

    /// Serializable in an order that agrees with that of each process.
    pub const STRONG_SESSION_SERIALIZABLE: Level =
        Level { isolation: Isolation::Serializable, order: Order::Session };

    /// All levels of the table, row by row.
    pub fn all() -> impl Iterator<Item = Level> {
        Isolation::rows()
            .flat_map(|isolation| Order::ALL.into_iter().map(move |order| Level { isolation, order }))
    }

    /// Whether every history that satisfies this level also satisfies the other.
    pub fn implies(self, other: Level) -> bool {
        self.isolation.implies(other.isolation) && self.order >= other.order
    }

    /// The levels that have no row in the table which `rashomon check --levels` prints.
    fn others() -> impl Iterator<Item = Level> {
        let others = Isolation::ALL.into_iter().filter(|isolation| !isolation.is_row());
        others.map(|isolation| Level { isolation, order: isolation.own_order() })
    }

    /// Whether this is snapshot isolation or parallel snapshot isolation. Both forbid concurrent writes to
    /// one key, so they may depend on an order of writes that no read shows.
    pub(super) fn forbids_concurrent_writers(self) -> bool {
        matches!(self.isolation, Isolation::ParallelSnapshot | Isolation::Snapshot)
    }

    fn bit(self) -> u128 {
        1 << (self.isolation as u32 * 3 + self.order as u32)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.order {
            _ if *self == Level::STRICT_SERIALIZABLE => "strict-serializable".to_owned(),
            _ if !self.isolation.is_row() => self.isolation.name().to_owned(),
            Order::Plain => self.isolation.name().to_owned(),
            Order::Session => format!("strong-session-{}", self.isolation.name()),
            Order::RealTime => format!("strong-{}", self.isolation.name()),
        };
        f.pad(&name)
    }
}

impl FromStr for Level {
    type Err = ParseError;

    fn from_str(name: &str) -> Result<Level, ParseError> {
        let lowercase = name.trim_start_matches(':').to_ascii_lowercase();
        if lowercase == "strict-serializable" || lowercase == "pl-ss" {
            return Ok(Level::STRICT_SERIALIZABLE);
        }
        let prefixes =
            [("strong-session-", Order::Session), ("session-", Order::Session), ("strong-", Order::RealTime)];
        let stripped =
            prefixes.into_iter().find_map(|(prefix, order)| Some((lowercase.strip_prefix(prefix)?, order)));
        let (rest, order) = stripped.unwrap_or((&lowercase, Order::Plain));
        let mut names =
            Isolation::ALL.map(|isolation| (isolation.name(), isolation)).into_iter().chain(ALIASES);
        match names.find(|(known, _)| *known == rest) {
            Some((_, isolation)) if isolation.is_row() => Ok(Level { isolation, order }),
            Some((_, isolation)) if stripped.is_none() => {
                Ok(Level { isolation, order: isolation.own_order() })
            }
            _ => Err(ParseError(format!(
                "`{name}` is not an isolation level; the levels are {}, each also with the prefix strong-session- or \
                 strong-, and without a prefix strict-serializable, {}",
                Isolation::rows().map(Isolation::name).collect::<Vec<_>>().join(", "),
                Level::others().map(|level| level.isolation.name()).collect::<Vec<_>>().join(", ")
            ))),
        }
    }
}

/// A set of levels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Levels(u128);

impl Levels {
    /// All levels that imply one of these isolations and respect at least this order. They are violated by an
    /// anomaly that these isolations forbid.
    pub(super) fn implying(isolations: &[Isolation], order: Order) -> Levels {
        let weakest = |isolation: &Isolation| Level { isolation: *isolation, order };
        let implying = Level::all()
            .chain(Level::others())
            .filter(|level| isolations.iter().any(|one| level.implies(weakest(one))));
        Levels(implying.fold(0, |bits, level| bits | level.bit()))
    }

    pub(super) fn contains(self, level: Level) -> bool {
        self.0 & level.bit() != 0
    }

    pub(super) fn with(self, level: Level) -> Levels {
        Levels(self.0 | level.bit())
    }

    /// How many levels of this set appear in the table of levels.
    pub(super) fn count(self) -> usize {
        Level::all().filter(|level| self.contains(*level)).count()
    }

    pub(super) fn includes(self, other: Levels) -> bool {
        self.0 | other.0 == self.0
    }

    pub(super) fn union(self, other: Levels) -> Levels {
        Levels(self.0 | other.0)
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Level, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::{Isolation, Level, Levels, Order};

    #[test]
    fn names_parse_to_their_levels() {
        for level in Level::all().chain(Level::others()) {
            assert_eq!(level.to_string().parse(), Ok(level));
            assert!(Level::STRICT_SERIALIZABLE.implies(level), "{level}");
        }
        for (alias, name) in [
            (":PL-SS", "strict-serializable"),
            ("strong-session-PL-2", "strong-session-read-committed"),
            ("session-serializable", "strong-session-serializable"),
            ("PRAM", "pram"),
        ] {
            assert_eq!(alias.parse::<Level>().unwrap().to_string(), name);
        }
        assert!("serialisable".parse::<Level>().unwrap_err().to_string().contains("strict-serializable"));
    }

    #[test]
    fn the_strongest_level_implies_all_others_and_the_weakest_none() {
        for level in Level::all() {
            assert!(Level::STRICT_SERIALIZABLE.implies(level), "{level}");
            let weakest = Level { isolation: Isolation::ReadUncommitted, order: Order::Plain };
            assert_eq!(weakest.implies(level), level == weakest);
        }
        assert!(!Isolation::Prefix.implies(Isolation::ParallelSnapshot));
        assert!(!Isolation::RepeatableRead.implies(Isolation::Snapshot));
    }

    #[test]
    fn an_anomaly_that_a_level_forbids_violates_all_that_imply_it() {
        let violated = Levels::implying(&[Isolation::Snapshot], Order::Session);
        for level in Level::all() {
            let expected = level.order >= Order::Session
                && [Isolation::Snapshot, Isolation::Serializable].contains(&level.isolation);
            assert_eq!(violated.contains(level), expected, "{level}");
        }
    }
}
