//! A short sweep of each correct reference system. It also shows that they are deterministic.

use std::time::Duration;

use rashomon_run::testing::Simulation;

#[test]
fn every_correct_system_is_valid_and_repeats() {
    for system in rashomon_systems::systems().iter().filter(|system| system.info.flaw.is_none()) {
        let test = Simulation::of(system).workload(system.info.workloads[0]).faults("kill").scenario("none");
        test.seeds(0..2).rate(30).time_limit(Duration::from_secs(4)).assert_valid();
    }
}
