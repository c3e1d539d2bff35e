//! What a generated history must contain.

use rashomon_core::Seed;

use crate::named_enum;

/// The size of a history, and its clients. Clients are always busy.
#[derive(Clone, Copy, Debug)]
pub struct HistoryConfig {
    /// The number of operations.
    pub operations: u64,
    /// The number of clients.
    pub clients: u64,
    /// How many of a thousand operations never return.
    pub open_per_mille: u64,
    /// The seed of all random choices.
    pub seed: Seed,
}

/// A source of small random numbers, each derived from the seed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RandomNumbers {
    seed: Seed,
    drawn: u64,
}

impl RandomNumbers {
    pub(super) fn new(seed: Seed) -> RandomNumbers {
        RandomNumbers { seed, drawn: 0 }
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.drawn += 1;
        self.seed.split_number(self.drawn).0 % bound
    }
}

named_enum! {
    /// A violation that the generator can insert into a history, by default at 95% of its length.
    pub enum Violation: "a violation that can be generated" {
        StaleRead = "stale-read", "A read returns a value that was replaced long before.";
        Garbage = "garbage", "A read or a removal returns a value that was never written.";
        LostUpdate = "lost-update", "Two cas succeed from the same value.";
        Duplicate = "duplicate", "A value is removed from a queue twice, or is in a set or a list twice.";
        Reordered = "reordered", "A value is removed before its turn.";
        FalseEmpty = "false-empty", "A removal finds nothing although there are many values.";
        Lost = "lost", "An acknowledged element is never in the set.";
        Overcount = "overcount", "A read returns more than was ever added.";
        Undercount = "undercount", "A read returns less than was acknowledged.";
        WrongTotal = "wrong-total", "The balances of a read have a wrong total.";
        NegativeBalance = "negative-balance", "A balance of a read is negative.";
        IncompatibleOrder = "incompatible-order", "Two reads return the elements of a list in different orders.";
        Internal = "internal", "A transaction does not read its own write.";
        AbortedRead = "g1a", "A transaction reads a write of a failed transaction.";
    }
}

impl Violation {
    /// Whether this violation is certain only if all operations return. Otherwise a removal that never
    /// returned may have taken the missing value.
    pub fn needs_complete_operations(self) -> bool {
        matches!(self, Violation::Reordered | Violation::FalseEmpty)
    }
}
