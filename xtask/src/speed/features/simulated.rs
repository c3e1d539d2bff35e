//! Each reference system in virtual time: one run, and a sweep. Also one run of each kind of program.

use super::needs_one_of;
use crate::speed::catalogue::{Catalogue, System};
use crate::speed::feature::{Feature, Size, Step};

pub(super) fn features(catalogue: &Catalogue, Size { seed, scale }: Size) -> Vec<Feature> {
    let of_system = |System { name, .. }: &System| {
        let run = format!("sim {name} --plan plan.toml --seed {seed} --time-limit {}s", 12 * scale);
        let sweep = format!("sim {name} --seed {seed} --seeds {} --jobs 1", 2 * scale);
        [
            Feature::new(format!("sim {name}"), [Step::plan(""), Step::valid(run)]),
            Feature::new(format!("sweep {name}"), [Step::valid(sweep)]),
        ]
    };
    catalogue
        .reference_systems()
        .flat_map(of_system)
        .chain([program(seed, scale), server(seed, scale)])
        .collect()
}

/// The example Raft in Python, with partitions and kills.
fn program(seed: u64, scale: u64) -> Feature {
    let system = "name = 'raft'\nworkloads = ['register']\ndurable = true\nclient.maelstrom = {}\n\
                  node.command = 'python3 ./raft.py'";
    let files = [
        ("raft.toml", system),
        ("raft.py", include_str!("../../../../examples/maelstrom/python/raft.py")),
        ("node.py", include_str!("../../../../examples/maelstrom/python/node.py")),
    ];
    let run = format!(
        "sim raft.toml --seed {seed} --rate 10 --nemesis partition,kill --time-limit {}s",
        30 * scale
    );
    let steps = files.into_iter().map(|(name, text)| Step::File { name, text: text.to_owned() });
    let steps: Vec<Step> = steps.chain([Step::valid(run)]).collect();
    Feature { skipped: needs_one_of(&["python3"]), ..Feature::new("sim of a program", steps) }
}

/// Three members of etcd, whose leader is killed again and again.
fn server(seed: u64, scale: u64) -> Feature {
    let faults = "--nemesis kill --target leader --nemesis-interval 2s";
    let run = format!("sim etcd --seed {seed} --rate 10 {faults} --time-limit {}s", 10 * scale);
    Feature { skipped: needs_one_of(&["etcd"]), ..Feature::new("sim of servers", [Step::valid(run)]) }
}
