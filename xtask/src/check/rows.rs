//! The generated histories.

use rashomon_core::Seed;
use rashomon_histories::generate::{Model, Outages};

/// A table of histories that are checked with the same arguments.
pub(super) struct Table {
    pub(super) title: &'static str,
    /// Further arguments for `rashomon check`.
    pub(super) arguments: &'static [&'static str],
    pub(super) rows: Vec<Row>,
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
    /// A history with outages, instead of one from `rashomon generate`.
    pub(super) outages: Option<Outages>,
    /// The verdicts that are not wrong.
    pub(super) wanted: &'static [&'static str],
}

impl Row {
    pub(super) fn has_rollback(&self) -> bool {
        self.outages.is_some_and(|outages| outages.has_rollback)
    }

    /// Whether the two rows differ only in their length and their clients.
    pub(super) fn has_shape_of(&self, other: &Row) -> bool {
        let shape = |row: &Row| (row.kind, row.more, row.outages.is_some(), row.has_rollback());
        shape(self) == shape(other)
    }

    /// The name of the checker.
    pub(super) fn checker(&self) -> String {
        if self.outages.is_some() { format!("linearizable-{}", self.kind) } else { self.kind.to_owned() }
    }
}

const fn row(name: &'static str, kind: &'static str, ops: u64, clients: u64) -> Row {
    Row { name, kind, ops, clients, more: &[], outages: None, wanted: &["valid"] }
}

const STALE: &[&str] = &["--info", "1%", "--violation", "stale-read"];

pub(super) fn tables() -> [Table; 4] {
    let table = |title, rows: &[Row]| Table { title, arguments: &["--budget", "10m"], rows: rows.to_vec() };
    [
        table("One object, with monitors", &MONITORED),
        Table {
            arguments: &["--budget", "10m", "--by-search"],
            ..table("One object, by search alone", &SEARCHED)
        },
        Table { arguments: &["--budget", "10s"], ..table("One object, with outages", &outages()) },
        table("Transactions of 4 micro-ops on 10 active keys", &TRANSACTIONS),
    ]
}

/// For each model, histories with outages, without and with a rollback. Some of them are too hard to decide.
fn outages() -> Vec<Row> {
    let mut rows = Vec::new();
    for model in Model::ALL {
        let lengths: &[u64] = match model {
            // Each read has all earlier updates, so the size of a file is quadratic in its length.
            Model::Set | Model::List | Model::Bank => &[1000, 10_000],
            _ => &[1000, 10_000, 100_000],
        };
        for has_rollback in [false, true] {
            rows.extend(lengths.iter().map(|&operations| Row {
                outages: Some(Outages { model, operations, has_rollback, seed: Seed(1) }),
                wanted: if has_rollback { &["invalid", "valid", "unknown"] } else { &["valid", "unknown"] },
                ..row(model.name(), model.name(), operations, 10)
            }));
        }
    }
    rows
}

const MONITORED: [Row; 10] = [
    Row {
        more: STALE,
        wanted: &["invalid"],
        ..row("register, 1% info, one stale read", "register", 1000, 10)
    },
    row("register", "register", 100_000, 5),
    row("register", "register", 1_000_000, 5),
    row("register", "register", 1_000_000, 10),
    Row {
        more: STALE,
        wanted: &["invalid"],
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
    Row {
        more: STALE,
        wanted: &["invalid"],
        ..row("register, 1% info, one stale read", "register", 1000, 10)
    },
    Row { more: &["--info", "1%"], ..row("register, 1% info", "register", 100_000, 5) },
];

const TRANSACTIONS: [Row; 11] = [
    row("list-append", "list-append", 10_000, 20),
    row("list-append", "list-append", 100_000, 20),
    row("list-append", "list-append", 100_000, 500),
    Row {
        more: &["--violation", "stale-read", "--violations", "50"],
        wanted: &["invalid"],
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
        wanted: &["invalid"],
        ..row("rw-register, one stale read", "rw-register", 1_000_000, 20)
    },
];
