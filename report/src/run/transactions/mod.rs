//! Anomalies of transactions: a cycle in their order, or operations with impossible results.

mod cycle;

mod card;

mod ring;

pub(crate) use card::marked;
pub(crate) use cycle::Cycle;
pub(crate) use ring::ring;
