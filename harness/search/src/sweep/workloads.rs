//! The order in which the runs of a search take their workloads.
//!
//! Some damage shows in only one workload, and a search of real processes has few runs. So it repeats no
//! workload before each has had a run.

use std::collections::BTreeSet;

use rand::seq::SliceRandom;
use rashomon_core::Seed;
use rashomon_plan::registry;

/// Orders the workloads of a system for the search that begins at `seed`.
///
/// The first of `served` is the default, and stays first. The others are shuffled, so that short searches
/// differ. A workload comes last if the earlier ones already send all its operations.
pub fn workload_order(served: &[String], seed: Seed) -> Vec<String> {
    let mut shuffled = served.to_vec();
    if let Some((_default, others)) = shuffled.split_first_mut() {
        others.shuffle(&mut seed.split("workloads").rng());
    }
    let mut sent: BTreeSet<&str> = BTreeSet::new();
    let mut distinct = Vec::new();
    let mut similar = Vec::new();
    for name in shuffled {
        let ops = registry::workload(&name).map_or_default(|workload| workload.ops);
        if distinct.is_empty() || ops.iter().any(|op| !sent.contains(op)) {
            distinct.push(name);
        } else {
            similar.push(name);
        }
        sent.extend(ops);
    }
    distinct.extend(similar);
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_comes_first_and_a_similar_workload_last() {
        let served = ["register", "read-write", "set", "watch"].map(str::to_owned);
        let orders: BTreeSet<String> =
            (0..20).map(|seed| workload_order(&served, Seed(seed)).join(" ")).collect();
        assert_eq!(
            Vec::from_iter(orders),
            ["register set watch read-write", "register watch set read-write"]
        );
    }
}
