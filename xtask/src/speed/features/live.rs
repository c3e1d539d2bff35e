//! Real processes: each reference system and each client, and what traces, disks and searches cost.

use super::{fault_at, needs_one_of, script};
use crate::speed::catalogue::{Catalogue, System};
use crate::speed::feature::{Counted, Feature, Peer, Size, Step};
use crate::speed::redis;

const FULL_LOAD: &str = "--rate 0 --concurrency 32";

/// Each client, and a built-in program that uses it.
const CLIENTS: [(&str, &str); 7] = [
    ("http", "nginx"),
    ("redis", "redis"),
    ("postgres", "postgres"),
    ("etcd", "etcd"),
    ("zookeeper", "zookeeper"),
    ("nats", "nats"),
    ("program", "sqlite"),
];

/// Programs that sync their files for each write.
const ON_DISK: [&str; 2] = ["etcd", "postgres"];

pub(super) fn features(catalogue: &Catalogue, size: Size) -> Vec<Feature> {
    let of_client = |(client, program)| Feature {
        skipped: catalogue.missing(program),
        ..test(&format!("client {client}"), &format!("{program} {FULL_LOAD}"), size)
    };
    let on_disk = |program| Feature { skipped: catalogue.missing(program), ..disk(program, size) };
    let mut features: Vec<Feature> =
        catalogue.reference_systems().map(|system| of_system(system, size)).collect();
    features.extend(CLIENTS.map(of_client));
    features.extend(ON_DISK.map(on_disk));
    features.extend([
        harness(size),
        trace(size),
        Feature { skipped: catalogue.missing("sqlite"), ..explore(size) },
    ]);
    features
}

/// A run without faults.
fn test(name: &str, arguments: &str, Size { seed, scale }: Size) -> Feature {
    let command = format!("test {arguments} --seed {seed} --time-limit {scale}s --nemesis none");
    Feature { counted: Some(Counted::Operations), ..Feature::new(name, [Step::valid(command)]) }
}

fn compared(feature: Feature, peer: Feature) -> Feature {
    Feature { peer: Some(Peer::Feature(Box::new(peer))), ..feature }
}

fn of_system(System { name, family, .. }: &System, size: Size) -> Feature {
    // The clients of these systems mostly poll for jobs, and more polls finish no more jobs.
    let load = if family == "compute" { "" } else { FULL_LOAD };
    let feature = test(&format!("test {name}"), &format!("{name} {load}"), size);
    if name == "paxos" { compared(feature, test("raft", &format!("raft {load}"), size)) } else { feature }
}

/// A server that is so fast that the harness is the limit.
fn harness(size: Size) -> Feature {
    let mut feature = test("harness with redis", &format!("redis.toml {FULL_LOAD}"), size);
    feature.steps.insert(0, redis::system_file());
    let skipped = needs_one_of(&["redis-server"]).or_else(|| needs_one_of(&["redis-benchmark"]));
    Feature { peer: Some(Peer::RedisBenchmark), skipped, ..feature }
}

fn trace(size: Size) -> Feature {
    let raft = |name, flag| test(name, &format!("raft {FULL_LOAD} {flag}"), size);
    compared(raft("trace", ""), raft("--no-trace", "--no-trace"))
}

/// A program on Rashomon's file system. It gets one only for a fault that needs it, so the run ends with one.
fn disk(program: &str, Size { seed, scale }: Size) -> Feature {
    let ending_with = |name: &str, fault: &str| {
        let fault = fault_at(2000 * scale - 100, &format!("fault = '{fault}', target = 'all'"), "50ms");
        let flags = format!("--plan plan.toml --disk default --seed {seed} --time-limit {}s", 2 * scale);
        let steps =
            [Step::plan(&script([fault])), Step::valid(format!("test {program} {FULL_LOAD} {flags}"))];
        Feature { counted: Some(Counted::Operations), ..Feature::new(name, steps) }
    };
    compared(ending_with(&format!("disk {program}"), "power-off"), ending_with("the real disk", "pause"))
}

fn explore(Size { seed, scale }: Size) -> Feature {
    let command = format!("explore sqlite --nemesis kill,power-off --seed {seed} --budget {}s", 20 * scale);
    Feature { counted: Some(Counted::Crashes), ..Feature::new("explore", [Step::valid(command)]) }
}
