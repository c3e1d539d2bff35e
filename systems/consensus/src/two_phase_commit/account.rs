//! The accounts of a bank, and which participant keeps each.

use rashomon_core::NodeId;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The number of accounts of a bank. Banks need not be created: any key names a bank with this many accounts.
pub const ACCOUNTS: u32 = 6;

/// The amount in each account at first.
pub const OPENING: i64 = 20;

/// Maximum number of transfers that an account takes part in. A read returns them all, and must fit into a
/// message.
pub const MAX_TRANSFERS: usize = 200;

/// The number of an account in its bank, from 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AccountNumber(pub u32);

display_inner!(AccountNumber);
debug_as_display!(AccountNumber);

/// A bank and one of its accounts.
pub type AccountId = (String, AccountNumber);

/// The state of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The amount, never negative.
    pub balance: i64,
    /// The transfers from and to it, in the order in which they took effect. So a reader can check of each
    /// transfer whether it is in both accounts.
    pub transfers: Vec<u32>,
}

/// An amount that moves from one account of a bank to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The client's number for it, which both accounts keep.
    pub id: u32,
    /// The account that loses the amount.
    pub from: AccountNumber,
    /// The account that gains the amount.
    pub to: AccountNumber,
    /// The amount, above 0.
    pub amount: i64,
}

/// The effect of a transfer on one account: the after-image that a participant promises to install.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The account.
    pub account: AccountId,
    /// Its new balance.
    pub balance: i64,
    /// The transfer to add to its list.
    pub transfer: u32,
}

impl Default for Account {
    fn default() -> Account {
        Account { balance: OPENING, transfers: Vec::new() }
    }
}

/// The participant that keeps an account. Each keeps a range of numbers, the same in all banks.
pub(super) fn keeper(participants: &[NodeId], account: AccountNumber) -> NodeId {
    participants[account.0 as usize * participants.len() / ACCOUNTS as usize]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accounts_are_spread_evenly_in_ranges() {
        for participants in 1..=9_u16 {
            let nodes = NodeId::first(participants);
            let mut keepers: Vec<NodeId> = (0..ACCOUNTS).map(|n| keeper(&nodes, AccountNumber(n))).collect();
            assert!(keepers.is_sorted());
            keepers.dedup();
            assert_eq!(keepers.len(), usize::from(participants).min(ACCOUNTS as usize));
        }
    }
}
