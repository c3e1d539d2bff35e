//! The generated histories.

/// A table of histories that are checked with the same arguments.
pub(super) struct Table {
    pub(super) title: &'static str,
    /// Further arguments for `rashomon check`.
    pub(super) arguments: &'static [&'static str],
    pub(super) rows: &'static [Row],
}

/// One history.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) kind: &'static str,
    pub(super) ops: u64,
    pub(super) clients: u64,
    /// Further arguments for `rashomon generate`.
    pub(super) more: &'static [&'static str],
    /// The expected verdict.
    pub(super) wanted: &'static str,
}

const fn row(name: &'static str, kind: &'static str, ops: u64, clients: u64) -> Row {
    Row { name, kind, ops, clients, more: &[], wanted: "valid" }
}

const STALE: &[&str] = &["--info", "1%", "--violation", "stale-read"];

pub(super) const TABLES: [Table; 4] = [
    Table { title: "One object, with monitors", arguments: &[], rows: &MONITORED },
    Table { title: "One object, by search alone", arguments: &["--by-search"], rows: &SEARCHED },
    Table { title: "Transactions of 4 micro-ops on 10 active keys", arguments: &[], rows: &TRANSACTIONS },
    Table { title: "Growth", arguments: &[], rows: &GROWTH },
];

const MONITORED: [Row; 10] = [
    Row { more: STALE, wanted: "invalid", ..row("register, 1% info, one stale read", "register", 1000, 10) },
    row("register", "register", 100_000, 5),
    row("register", "register", 1_000_000, 5),
    row("register", "register", 1_000_000, 10),
    Row {
        more: STALE,
        wanted: "invalid",
        ..row("register, 1% info, one stale read", "register", 1_000_000, 30)
    },
    row("FIFO queue", "queue", 1000, 10),
    row("FIFO queue", "queue", 1_000_000, 10),
    row("priority queue", "priority-queue", 1_000_000, 10),
    row("stack", "stack", 1_000_000, 10),
    row("register with cas", "cas-register", 1_000_000, 10),
];

const SEARCHED: [Row; 3] = [
    row("register", "register", 100_000, 5),
    Row { more: STALE, wanted: "invalid", ..row("register, 1% info, one stale read", "register", 1000, 10) },
    Row { more: &["--info", "1%"], ..row("register, 1% info", "register", 100_000, 5) },
];

const TRANSACTIONS: [Row; 11] = [
    row("list-append", "list-append", 10_000, 20),
    row("list-append", "list-append", 100_000, 20),
    row("list-append", "list-append", 100_000, 500),
    Row {
        more: &["--violation", "stale-read", "--violations", "50"],
        wanted: "invalid",
        ..row("list-append, 0.05% stale", "list-append", 100_000, 20)
    },
    row("list-append", "list-append", 1_000_000, 20),
    row("list-append", "list-append", 1_000_000, 500),
    row("list-append", "list-append", 10_000_000, 20),
    row("rw-register", "rw-register", 10_000, 20),
    row("rw-register", "rw-register", 100_000, 20),
    row("rw-register", "rw-register", 1_000_000, 20),
    Row {
        more: STALE,
        wanted: "invalid",
        ..row("rw-register, one stale read", "rw-register", 1_000_000, 20)
    },
];

/// Histories of increasing length.
const GROWTH: [Row; 5] = [
    row("register", "register", 1000, 10),
    row("register", "register", 10_000, 10),
    row("register", "register", 100_000, 10),
    row("register", "register", 1_000_000, 10),
    row("register", "register", 10_000_000, 10),
];
