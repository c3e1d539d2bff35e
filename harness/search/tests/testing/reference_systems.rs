//! Each correct reference system survives a crash, and does the same in two runs.

use rashomon_search::testing::Simulation;

const PLAN: &str = r#"{"version": 1, "time-limit": "5s", "rate": 30, "concurrency": 5, "simulation": {},
    "nemesis": {"script": [{"at": "4s", "do": {"fault": "kill", "target": "n1"}}]}}"#;

#[test]
fn every_correct_system_is_valid_and_repeats() {
    for system in rashomon_systems::systems().iter().filter(|system| system.info.flaw.is_none()) {
        Simulation::of(system).plan(PLAN).scenario("none").seeds(0..1).assert_valid();
    }
}
