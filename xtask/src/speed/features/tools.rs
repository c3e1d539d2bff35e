//! The commands that work on runs, large plans, and reports in a browser.

use super::{fault_at, needs_one_of, script};
use crate::speed::feature::{Feature, Size, Step};
use crate::speed::redis;

pub(super) fn features(size: Size) -> Vec<Feature> {
    let Size { seed, scale } = size;
    let run = |seconds: u64, flag: &str| {
        Step::valid(format!("sim raft --plan plan.toml --seed {seed} --time-limit {seconds}s {flag}"))
    };
    let shard = |number| {
        let seeds = 40 * scale;
        Step::valid(format!("sim echo --seed {seed} --seeds {seeds} --shard {number}/2 --out shard-{number}"))
    };
    let compare = Step::valid(format!("compare raft paxos --sim --search 0s --seed {seed} --seeds {scale}"));
    let pauses = script((0..100 * scale).map(|second| fault_at(1000 * second, "fault = 'pause'", "500ms")));
    let after_run = |step| [Step::plan(""), run(12 * scale, ""), step];
    vec![
        shrink_simulation(size),
        shrink_processes(size),
        Feature::new("compare", [compare]),
        Feature::new("merge", [shard(1), shard(2), Step::valid("merge shard-1 shard-2")]),
        Feature::new("report", after_run(Step::valid("report runs/latest"))),
        Feature {
            skipped: needs_one_of(&["chromium", "chromium-browser", "google-chrome"])
                .or_else(|| needs_one_of(&["python3"])),
            ..Feature::new("browser", after_run(Step::Browser("runs/latest/report.html")))
        },
        Feature::new(
            "large plan",
            [Step::plan(&format!("rate = 5\n{pauses}")), run(100 * scale + 1, "--no-trace")],
        ),
    ]
}

/// A script with one harmless fault a second, and then the `harmful` ones. A run stops at its first
/// violation, so only a late one makes a large input for shrinking.
fn failing_late(harmless: u64, harmful: impl IntoIterator<Item = String>) -> String {
    script((0..harmless).map(|second| fault_at(1000 * second, "fault = 'pause'", "10ms")).chain(harmful))
}

/// A plan in which a primary acknowledges writes that its backup lacks, and is then replaced. The failover
/// repeats, so that every seed loses a write.
pub(super) fn plan_to_shrink(scale: u64) -> Step {
    let limit = 12 * scale;
    let harmless = limit - 9;
    let failover =
        |round: u64| fault_at(1000 * (harmless + 3 * round), "fault = 'partition', shape = 'leader'", "2s");
    let faults = failing_late(harmless, (0..3).map(failover));
    let settings = "nodes = 4\nrate = 100\nbugs = ['ack-before-replication']";
    Step::plan(&format!("time-limit = '{limit}s'\n{settings}\n{faults}"))
}

fn shrink_simulation(Size { seed, scale }: Size) -> Feature {
    let run = format!("sim primary_backup --plan plan.toml --seed {seed} --jobs 1");
    Feature::new("shrink simulation", [plan_to_shrink(scale), Step::invalid(run)])
}

/// Redis without a disk loses its data in each kill, so the failure repeats in every attempt.
fn shrink_processes(Size { seed, scale }: Size) -> Feature {
    let steps = [
        redis::system_file(),
        Step::plan(&failing_late(scale, [fault_at(1000 * scale, "fault = 'kill'", "100ms")])),
        Step::invalid(format!("test redis.toml --plan plan.toml --seed {seed} --time-limit {}s", scale + 1)),
        Step::valid("shrink runs/latest --times 1 --max-misses 1"),
    ];
    Feature { skipped: needs_one_of(&["redis-server"]), ..Feature::new("shrink processes", steps) }
}
