//! The options that many workloads share.

pub(crate) use rashomon_core::generator::MixOption::Reads;
use rashomon_core::generator::{Keys, MixOption, WorkloadOption};

/// How many keys a mix uses at most, unless a workload is about many keys. More would rarely meet.
const MAX_KEYS: u64 = 16;
/// The shortest life of a key in a mix. Each key costs a final read, and a shorter life would leave a read
/// few writes to miss.
const MIN_LIFETIME: u64 = 20;

/// The options of a workload that has `keys` keys at a time, each for `lifetime` operations. A mix never
/// lengthens that life, since it bounds the size of replies and the work of checkers.
pub(crate) const fn of_keys(keys: u64, lifetime: u64) -> [WorkloadOption; 5] {
    let count = if keys > MAX_KEYS { (keys / 4, keys) } else { (1, MAX_KEYS) };
    let shortest = if lifetime < MIN_LIFETIME { lifetime } else { MIN_LIFETIME };
    [
        WorkloadOption::ARRIVALS,
        MixOption::Keys.of(keys, count),
        MixOption::Skew.of(0, (0, 50)),
        MixOption::KeyLifetime.of(lifetime, (shortest, lifetime)),
        MixOption::KeyLength.of(0, (0, 0)),
    ]
}

/// Like [`of_keys`], with a share of reads.
pub(crate) const fn with_lifetime(reads: WorkloadOption, keys: u64, lifetime: u64) -> [WorkloadOption; 6] {
    let [arrivals, keys, skew, lifetime, length] = of_keys(keys, lifetime);
    [arrivals, reads, keys, skew, lifetime, length]
}

/// Like [`with_lifetime`], for keys with the usual lifetime.
pub(crate) const fn keyed(reads: WorkloadOption, keys: u64) -> [WorkloadOption; 6] {
    with_lifetime(reads, keys, Keys::MAX_OPS)
}

/// Like [`keyed`], with a share of deletes. Runs vary that only for a system that has opted in.
pub(crate) const fn with_deletes(reads: WorkloadOption, keys: u64) -> [WorkloadOption; 7] {
    let [arrivals, reads, keys, skew, lifetime, length] = keyed(reads, keys);
    [arrivals, reads, keys, skew, lifetime, length, MixOption::Deletes.of(0, (0, 30))]
}
