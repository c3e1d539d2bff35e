//! With the feature `seeded-entropy`, a seed repeats although raft-rs draws its timeouts from `thread_rng`.

#![cfg(target_os = "linux")]

use std::time::Duration;

use libraries::RaftRs;

#[test]
fn timeouts_from_thread_rng_follow_the_seed() {
    let test = rashomon::simulate::<RaftRs>().option("timeouts", "thread-rng").nodes(3).rate(30);
    let test = test.faults("partition,kill").scenario("none").time_limit(Duration::from_secs(5));
    // A sweep runs only its first seed twice.
    for seed in 0..12 {
        assert_eq!(test.clone().seeds(seed..seed + 1).run().unwrap().nondeterminism, None);
    }
}
