//! The same seed gives the same run, on this and on any other machine.

use std::fmt::Write as _;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::{
    Cluster, Counter, Event, Fault, FaultId, Impact, Outcome, Reason, RoleInfo, Roles, Seed, Skew, Target,
    Value, World,
};
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, config};

/// The fields of an impact that worlds set, as text.
fn impact_text(impact: &Impact) -> String {
    let took_effect = impact.took_effect;
    let [messages, processes, lost_bytes, slow_syncs, clocks] =
        [Counter::Messages, Counter::Processes, Counter::LostBytes, Counter::SlowSyncs, Counter::Clocks]
            .map(|counter| impact.counts.get(counter));
    format!(
        r#"{{"took_effect":{took_effect},"messages":{messages},"processes":{processes},"lost_bytes":{lost_bytes},"slow_syncs":{slow_syncs},"clocks":{clocks}}}"#
    )
}

/// Everything that happens in a run with many kinds of faults, as text.
fn run_text(seed: Seed) -> String {
    let mut cluster = TestCluster::new(config(seed.0));
    let mut rng = seed.split("story").rng();
    let nodes = cluster.world.nodes().to_vec();
    let mut text = String::new();
    for node in 1..=3 {
        cluster.begin(node, json!({"type": "gossip"}));
    }
    let faults = [
        Fault::Restart { target: Target::One },
        Fault::SlowDisk { target: Target::All },
        Fault::Loss { target: Target::All, percent: 20 },
        Fault::Jitter { target: Target::One, up_to: 50 * MILLISECOND },
        Fault::PowerOff { target: Target::Minority },
        Fault::Duplicate { target: Target::All, percent: 30, up_to: 30 * MILLISECOND },
        Fault::Pause { target: Target::One },
        Fault::Corrupt { target: Target::All, percent: 30 },
        Fault::Kill { target: Target::Majority },
        Fault::Reorder { target: Target::All, percent: 50, up_to: 30 * MILLISECOND },
        Fault::Clock { target: Target::One, skew: Skew::Behind(Duration::from_secs(3)) },
        Fault::Clock { target: Target::Majority, skew: Skew::Fast(7) },
    ];
    let roles = Roles::assign(&[RoleInfo::PEER], &nodes).unwrap();
    for (number, fault) in (0..).zip(&faults) {
        for _ in 0..10 {
            let home = rng.random_range(1..=3_u16);
            let kind = if rng.random_range(0..4_u8) == 0 { "reply-then-write" } else { "write" };
            cluster.begin(home, json!({"type": kind, "value": rng.random_range(0..1000_u64)}));
            cluster.pass(Duration::from_micros(rng.random_range(100..=9_000)));
        }
        cluster.begin(1, json!({"type": "set-timer", "number": number, "after": 40}));
        let running = cluster.world.running();
        let known = Cluster {
            nodes: &nodes,
            roles: &roles,
            running: &running,
            leader: None,
            group_leaders: &[],
            source: None,
        };
        if let Some(disruption) = fault.resolve(&known, &mut rng) {
            cluster.world.inject(FaultId(number), &disruption).unwrap();
            writeln!(text, "{} {disruption}", cluster.world.now().0).unwrap();
        }
        if let Some(before) = number.checked_sub(2) {
            let impact = cluster.world.heal(FaultId(before)).unwrap();
            writeln!(text, "{} {}", cluster.world.now().0, impact_text(&impact)).unwrap();
        }
    }
    cluster.pass(Duration::from_secs(2));
    for number in 0..faults.len() as u32 {
        let impact = cluster.world.heal(FaultId(number)).unwrap();
        writeln!(text, "{}", impact_text(&impact)).unwrap();
    }
    cluster.world.verify_healed().unwrap();
    for node in 1..=3 {
        writeln!(text, "{:?}", cluster.values(node)).unwrap();
    }
    for event in &cluster.events {
        // The derived debug text of other crates may change, so it is not used here.
        match event {
            Event::Probe { at, node, probe } => {
                writeln!(text, "{} {node} {}", at.0, serde_json::to_string(&probe.record()).unwrap())
                    .unwrap();
            }
            Event::Completion { process, outcome: Outcome::Ok(node, body) } => {
                writeln!(text, "{process} ok {node} {}", Value::Object(body.clone())).unwrap();
            }
            Event::Completion {
                process,
                outcome: Outcome::Fail(Reason { text: reason, .. }) | Outcome::Mismatch(_, reason),
            } => {
                writeln!(text, "{process} fail {reason}").unwrap();
            }
            Event::Completion { process, outcome: Outcome::Info(Reason { text: reason, .. }) } => {
                writeln!(text, "{process} info {reason}").unwrap();
            }
            Event::Sync { .. } => {}
            _ => panic!("{event:?}"),
        }
    }
    // Omit the counters that the recorded digest does not cover.
    for (link, counts) in cluster.world.network().links.iter().filter(|(link, _)| !link.is_of_clients()) {
        let counts = serde_json::to_string(counts).unwrap().replace(r#","overflowed":0"#, "");
        writeln!(text, "{link} {counts}").unwrap();
    }
    text
}

/// The digest of one run. It is the same on any machine and in any build.
///
/// If the digest changes, every recorded seed gives another run. That is only right if the simulation was
/// changed on purpose.
#[test]
fn the_run_of_seed_42_never_changes() {
    let text = run_text(Seed(42));
    assert_eq!(text, run_text(Seed(42)));
    let digest = text.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    assert_eq!(format!("{digest:016x}"), "9ed42cea5a201fe3", "{} lines", text.lines().count());
}
