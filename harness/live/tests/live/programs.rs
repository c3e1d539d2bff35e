//! Programs that a system file describes: their start, their end, and what they leave behind.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use rashomon_core::{Counter, Disruption, Event, FaultId, NodeId, Skew, Time, World};
use rashomon_linux::{read_only, tree};
use rashomon_live::{Config, LiveWorld};

use crate::support::{self, TestCluster, is_alive, nodes, state};

tests![
    a_kill_ends_everything_that_a_program_started: check_loopback,
    a_pause_stops_everything_that_a_program_started: check_loopback,
    a_program_that_ends_at_the_start_is_reported_with_its_output,
    a_program_that_goes_to_the_background_is_reported,
    a_program_that_never_becomes_ready_is_reported_with_the_reason,
    progress_extends_only_a_default_timeout,
    a_program_that_prints_without_end_does_not_stop_the_run,
    a_killed_harness_leaves_nothing_of_a_program: check_loopback,
    a_slow_disk_delays_the_syncs_of_a_program,
    a_program_uses_the_wrong_clock_of_its_machine: check_clocks,
    a_clock_changes_below_a_parent_that_sends_signals: check_clocks,
    a_clock_that_cannot_be_changed_is_an_error_with_the_cause: check_clocks,
    the_setup_sees_the_disk_of_a_node: check_own_disks,
    later_full_disks_sometimes_leave_a_little_space: check_own_disks,
];

/// A program with a child, and with a daemon that has left its parent and its process group. None reacts to
/// SIGTERM.
const SERVER: &str = r#"trap '' TERM
rm -f "$1/daemon" "$1/child"
echo $$ > "$1/server"
(set -m; sh -c 'echo $$ > "$0/daemon"; exec sleep 1000' "$1" &)
sh -c 'echo $$ > "$0/child"; exec sleep 1000' "$1" &
while [ ! -s "$1/daemon" ] || [ ! -s "$1/child" ]; do sleep 0.01; done
echo serving
wait
"#;

/// A configuration whose nodes run this shell script, with their data folder as argument.
fn config(script: &str, dir: &Path) -> Config {
    let client = "[client.http]\nbase = \"http://{ip}:8000\"\nread = { get = \"/\" }";
    support::program("sh script.sh {dir}", client, script, dir)
}

fn cluster(script: &str) -> TestCluster {
    TestCluster::with(1, |own| *own = config(script, &own.dir.clone()))
}

/// The processes of the program above.
fn pids(dir: &Path) -> Vec<i32> {
    let data = dir.join("nodes/n1/data");
    let pid = |name| std::fs::read_to_string(data.join(name)).unwrap().trim().parse().unwrap();
    ["server", "child", "daemon"].map(pid).into()
}

fn a_kill_ends_everything_that_a_program_started() {
    let mut cluster = cluster(SERVER);
    let first = pids(cluster.dir.path());
    assert!(first.iter().all(|pid| is_alive(*pid)));
    let fault = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    assert!(!first.iter().any(|pid| is_alive(*pid)));
    cluster.heal(fault);
    cluster.world.verify_healed().unwrap();
    let second = pids(cluster.dir.path());
    assert!(second.iter().all(|pid| is_alive(*pid) && !first.contains(pid)));
    assert!(!cluster.events.iter().any(|event| matches!(event, Event::Exit { .. })));
    cluster.world.shutdown().unwrap();
    assert!(!second.iter().any(|pid| is_alive(*pid)));
}

fn a_pause_stops_everything_that_a_program_started() {
    let mut cluster = cluster(SERVER);
    let pids = pids(cluster.dir.path());
    let fault = cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    assert!(pids.iter().all(|pid| state(*pid) == Some('T')), "{pids:?}");
    cluster.heal(fault);
    assert!(pids.iter().all(|pid| state(*pid).is_some_and(|state| state != 'T')), "{pids:?}");
    cluster.world.verify_healed().unwrap();
    // A paused program ends with the harness as well.
    cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    drop(cluster.world);
    assert!(!pids.iter().any(|pid| is_alive(*pid)));
}

/// The error of a program that does not start.
fn error(script: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    let config = Config { ready_timeout: Duration::from_secs(1), ..config(script, dir.path()) };
    LiveWorld::start(config).expect_err("the program started").to_string()
}

fn a_program_that_ends_at_the_start_is_reported_with_its_output() {
    let text = error("echo the port is in use >&2; exit 3");
    assert!(text.starts_with("n1: exited with status 3") && text.contains("the port is in use"), "{text}");
    let text = error("kill -SEGV $$");
    assert!(text.contains("was ended by signal 11"), "{text}");
}

fn a_program_that_goes_to_the_background_is_reported() {
    let text = error("sleep 1000 &");
    assert!(text.contains("exited with status 0") && text.contains("must stay in the foreground"), "{text}");
}

fn progress_extends_only_a_default_timeout() {
    // The start that must fail is much longer than its timeout, which stalls would lengthen.
    for (line, steps, starts) in [("", 8, true), ("timeout = '2s'", 30, false)] {
        let script = &format!(
            "for step in $(seq {steps}); do echo migration $step; sleep 0.3; done; echo serving; sleep 1000"
        );
        let dir = tempfile::tempdir().unwrap();
        let rest = format!("{line}\n[client.http]\nbase = 'http://{{ip}}:8000'\nread.get = '/'");
        let config = support::program("sh script.sh", &rest, script, dir.path());
        let error = LiveWorld::start(Config { ready_timeout: Duration::from_secs(2), ..config }).err();
        assert_eq!(error.is_none(), starts, "{error:?}");
    }
}

fn a_program_that_never_becomes_ready_is_reported_with_the_reason() {
    let text = error("echo starting; sleep 1000");
    assert!(text.contains("was not ready within 1s (the role's `timeout`)"), "{text}");
    assert!(
        text.contains("starting") && text.contains("no line of its output matches `^serving$`"),
        "{text}"
    );
}

fn a_program_that_prints_without_end_does_not_stop_the_run() {
    let mut cluster = cluster("echo serving; while :; do echo more; done");
    let fault = cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    cluster.heal(fault);
    cluster.world.verify_healed().unwrap();
    assert_eq!(cluster.world.running(), [NodeId(1)]);
}

/// Runs another harness with the program above, and continues until it is killed.
pub(crate) fn run_harness(dir: &Path) -> ExitCode {
    let mut world = LiveWorld::start(config(SERVER, dir)).unwrap();
    println!("started");
    std::io::stdout().flush().unwrap();
    loop {
        world.poll(Time::MAX);
    }
}

fn a_killed_harness_leaves_nothing_of_a_program() {
    support::kill_harness("program-harness", |dir, _| pids(dir));
}

fn a_slow_disk_delays_the_syncs_of_a_program() {
    let mut cluster = cluster("echo serving; while :; do sync \"$1\"; done");
    let time = Duration::from_millis(5);
    let slow = Disruption::SlowDisk { nodes: nodes(&[1]), at_least: time, at_most: time };
    let slow_syncs =
        |cluster: &mut TestCluster| cluster.world.network().unwrap().nodes[&NodeId(1)].slow_syncs;
    assert_eq!(slow_syncs(&mut cluster), 0);
    let fault = cluster.inject(&slow);
    cluster.until("slow", |cluster| slow_syncs(cluster) >= 3);
    let impact = cluster.heal(fault);
    assert!(impact.took_effect && impact.counts.get(Counter::SlowSyncs) >= 3, "{impact:?}");
    let paused = cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    let fault = cluster.inject(&slow);
    assert!(!cluster.heal(fault).took_effect, "a paused program syncs nothing");
    cluster.heal(paused);
    cluster.world.verify_healed().unwrap();
}

fn a_program_uses_the_wrong_clock_of_its_machine() {
    // A new process has the true time for a moment, so `date` waits for its input.
    let script = r#"echo serving
        while :; do (sleep 0.2; echo now) | date -f - +%s > "$1/new"; mv "$1/new" "$1/now"; done"#;
    let mut cluster = cluster(script);
    let shown = cluster.dir.path().join("nodes/n1/data/now");
    let ahead = || {
        let shown: i64 = std::fs::read_to_string(&shown).ok()?.trim().parse().ok()?;
        Some(shown - std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64)
    };
    cluster.until("right", |_| ahead().is_some_and(|seconds| seconds > -60));
    let fault = cluster
        .inject(&Disruption::Clock { nodes: nodes(&[1]), skew: Skew::Behind(Duration::from_hours(1)) });
    cluster.until("wrong", |_| ahead().is_some_and(|seconds| seconds < -3_000));
    // The clock belongs to the machine.
    let restart = cluster.inject(&Disruption::Restart { nodes: nodes(&[1]) });
    cluster.heal(restart);
    std::fs::remove_file(&shown).unwrap();
    cluster.until("wrong again", |_| ahead().is_some_and(|seconds| seconds < -3_000));
    let impact = cluster.heal(fault);
    assert!(impact.took_effect && impact.counts.get(Counter::Clocks) == 1, "{impact:?}");
    cluster.until("right again", |_| ahead().is_some_and(|seconds| seconds > -60));
    cluster.world.verify_healed().unwrap();
}

fn a_clock_changes_below_a_parent_that_sends_signals() {
    // An init process such as `tini` forwards each SIGCONT at some later moment. This one sends it all the
    // time.
    let mut cluster = cluster("sleep 1000 & echo serving; while kill -CONT $!; do :; done");
    let skew = Skew::Ahead(Duration::from_hours(1));
    for _ in 0..10 {
        let fault = cluster.inject(&Disruption::Clock { nodes: nodes(&[1]), skew });
        cluster.heal(fault);
        cluster.world.verify_healed().unwrap();
    }
    assert!(!cluster.events.iter().any(|event| matches!(event, Event::LostControl { .. })));
}

fn a_clock_that_cannot_be_changed_is_an_error_with_the_cause() {
    let mut cluster = cluster("echo serving; exec sleep 1000");
    let supervisor = cluster.world.pids()[&NodeId(1)];
    let program = tree::descendants(supervisor).unwrap()[0];
    let maps = std::fs::read_to_string(format!("/proc/{program}/maps")).unwrap();
    let vdso = maps.lines().find(|line| line.ends_with("[vdso]")).unwrap().split('-').next().unwrap();
    // The header of an ELF library has padding here, so the program does not notice the change.
    let padding = u64::from_str_radix(vdso, 16).unwrap() + 15;
    let pause = cluster.inject(&Disruption::Pause { nodes: nodes(&[1]) });
    read_only::write(program, &[(padding, &[1])]).unwrap();
    cluster.heal(pause);

    let clock = Disruption::Clock { nodes: nodes(&[1]), skew: Skew::Ahead(Duration::from_hours(1)) };
    // On a busy machine, only the healing learns of the failure.
    let _ = cluster.world.inject(FaultId(9), &clock);
    cluster.until("reported", |cluster| {
        let log = std::fs::read_to_string(cluster.dir.path().join("nodes/n1/stderr.log"));
        log.unwrap().contains("cannot be changed")
    });
    let error = cluster.world.heal(FaultId(9)).unwrap_err().to_string();
    assert!(
        error.contains("`clock` could not be injected at n1") && error.contains("another tool"),
        "{error}"
    );
    cluster.world.verify_healed().unwrap();
}

fn the_setup_sees_the_disk_of_a_node() {
    let tables = "[cluster]\nsetup = 'test -f {dir}/started'\n[client.command]\ncommand = 'cat'";
    let script = "touch \"$1/started\"; echo serving; sleep 1000";
    let dir = tempfile::tempdir().unwrap();
    let config = support::program("sh script.sh {dir}", tables, script, dir.path());
    LiveWorld::start(Config { disk: Some(rashomon_live::best_disk()), ..config }).unwrap();
}

fn later_full_disks_sometimes_leave_a_little_space() {
    let mut cluster = TestCluster::with(1, |own| {
        let disk = Some(rashomon_live::best_disk());
        *own = Config { disk, ..config("echo serving; sleep 1000", &own.dir) };
    });
    let pid = cluster.world.pids()[&NodeId(1)];
    let data = format!("/proc/{pid}/root{}/nodes/n1/data", cluster.dir.path().display());
    let mut blocks = Vec::new();
    for number in 0..12 {
        let mut file = std::fs::File::create(format!("{data}/{number}")).unwrap();
        let fault = cluster.inject(&Disruption::FullDisk { nodes: nodes(&[1]) });
        blocks.push((0..100).take_while(|_| file.write_all(&[1; 4096]).is_ok()).count());
        assert!(cluster.heal(fault).took_effect);
    }
    // A full ext4 disk always has one block.
    assert!(blocks[0] <= 1 && blocks[1..].contains(&blocks[0]), "{blocks:?}");
    assert!(blocks.iter().any(|count| *count > 1), "{blocks:?}");
}
