//! The same small program on the real kernel and in virtual time.

use std::fs::File;
use std::io::{PipeReader, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use rashomon_core::{DurationRange, Seed};
use rashomon_virtual_time::{Clocks, FOLDER, Host, Obstacle, Progress, Streams};

tests! {
    sleeps_and_clocks_are_those_of_the_kernel: check_virtual_time,
    files_have_the_times_that_the_kernel_would_give_them: check_virtual_time,
    many_readings_of_the_clock_take_little_time: check_virtual_time,
    futexes_are_those_of_the_kernel: check_virtual_time,
    reads_and_writes_are_those_of_the_kernel: check_virtual_time,
    polls_are_those_of_the_kernel: check_virtual_time,
    timers_are_those_of_the_kernel: check_virtual_time,
    signals_are_those_of_the_kernel: check_virtual_time,
    processes_are_those_of_the_kernel: check_virtual_time,
    stopped_processes_and_files_of_signals_are_those_of_the_kernel: check_virtual_time,
    connections_of_a_guest_begin_and_fail_as_those_of_the_kernel: check_virtual_time,
    connections_of_a_guest_carry_data_and_end_as_those_of_the_kernel: check_virtual_time,
    sockets_of_a_guest_time_out_and_keep_their_ports_as_those_of_the_kernel: check_virtual_time,
    entropy_and_cores_are_those_of_a_kernel: check_virtual_time,
    only_the_seed_decides_entropy_ids_addresses_and_the_order_of_threads: check_virtual_time,
    what_cannot_be_emulated_is_an_obstacle_with_its_cause: check_virtual_time,
}

/// The executable of `calls.c`.
static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let program = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("virtual-time-calls");
    // Several tests may compile it at once.
    let own = program.with_extension(std::process::id().to_string());
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/live/virtual_time/calls.c");
    let flags = ["-pthread", "-Wall", "-Wextra", source, "-o"];
    assert!(Command::new("cc").args(flags).arg(&own).status().unwrap().success());
    std::fs::rename(own, &program).unwrap();
    program
});

struct Output {
    pipe: PipeReader,
    text: Vec<u8>,
}

impl Streams for Output {
    fn transfer(&mut self) -> Result<bool, Obstacle> {
        let before = self.text.len();
        // This ends with an error when the pipe is empty.
        let _ = self.pipe.read_to_end(&mut self.text);
        Ok(self.text.len() > before)
    }
}

/// What a group of calls prints in virtual time.
fn simulate(group: &str, seed: u64) -> Result<String, Obstacle> {
    let (host, (pipe, writer)) = (Host::start()?, std::io::pipe()?);
    rustix::io::ioctl_fionbio(&pipe, true)?;
    let streams = [File::open("/dev/null")?.into(), writer.try_clone()?.into(), writer.into()];
    let mut command = Command::new(&*PROGRAM);
    command.arg(group).current_dir(FOLDER);
    let mut program = match group {
        "connections" | "streams" | "socket-limits" => {
            host.spawn_guest(&command, &streams, DurationRange::micros(0, 0), Seed(seed))?
        }
        _ => host.spawn(&command, &streams, Seed(seed))?,
    };
    let mut output = Output { pipe, text: Vec::new() };
    let mut now = Duration::from_hours(1);
    let clocks = |monotonic| Clocks { monotonic, wall: monotonic + Duration::from_hours(500_000) };
    let end = loop {
        match program.run(clocks(now), &mut output)? {
            Progress::WaitsUntil(next) if next < Duration::from_mins(61) => now = next,
            other => break other,
        }
    };
    let (text, status) = (String::from_utf8(output.text).unwrap(), host.end(program)?);
    assert!(end == Progress::Ended && status.success(), "{end:?}, {status}, with seed {seed}:\n{text}");
    Ok(text)
}

fn assert_same_as_real(group: &str) {
    let folder = tempfile::tempdir().unwrap();
    let real = Command::new(&*PROGRAM).arg(group).current_dir(&folder).stdin(Stdio::null()).output().unwrap();
    let expected = String::from_utf8(real.stdout).unwrap();
    assert!(real.status.success() && expected.lines().count() > 5, "{expected}");
    for seed in 0..5 {
        let found = simulate(group, seed).unwrap();
        let difference = found.lines().zip(expected.lines()).find(|(found, expected)| found != expected);
        assert_eq!((difference, found.len()), (None, expected.len()), "seed {seed}");
    }
}

fn sleeps_and_clocks_are_those_of_the_kernel() {
    assert_same_as_real("clocks");
}

fn files_have_the_times_that_the_kernel_would_give_them() {
    assert_same_as_real("files");
}

fn many_readings_of_the_clock_take_little_time() {
    assert_eq!(simulate("readings", 1).unwrap(), "5 ms on 1 core\n");
}

fn futexes_are_those_of_the_kernel() {
    assert_same_as_real("futexes");
}

fn reads_and_writes_are_those_of_the_kernel() {
    assert_same_as_real("reads");
}

fn polls_are_those_of_the_kernel() {
    assert_same_as_real("polls");
}

fn timers_are_those_of_the_kernel() {
    assert_same_as_real("timers");
}

fn signals_are_those_of_the_kernel() {
    assert_same_as_real("signals");
}

fn processes_are_those_of_the_kernel() {
    assert_same_as_real("processes");
}

fn stopped_processes_and_files_of_signals_are_those_of_the_kernel() {
    assert_same_as_real("stops");
}

fn connections_of_a_guest_begin_and_fail_as_those_of_the_kernel() {
    assert_same_as_real("connections");
}

fn connections_of_a_guest_carry_data_and_end_as_those_of_the_kernel() {
    assert_same_as_real("streams");
}

fn sockets_of_a_guest_time_out_and_keep_their_ports_as_those_of_the_kernel() {
    assert_same_as_real("socket-limits");
}

fn entropy_and_cores_are_those_of_a_kernel() {
    assert_same_as_real("machine");
}

fn only_the_seed_decides_entropy_ids_addresses_and_the_order_of_threads() {
    let [first, again, other] = [1, 1, 2].map(|seed| simulate("chances", seed).unwrap());
    assert_eq!(first, again);
    let are_equal: Vec<bool> = first.lines().zip(other.lines()).map(|(one, other)| one == other).collect();
    assert_eq!(are_equal, [false, true, false], "{first}\n{other}");
}

fn what_cannot_be_emulated_is_an_obstacle_with_its_cause() {
    for (group, cause) in [
        ("spin", "a thread has computed for 3 s"),
        ("block", "a thread waits in real time, in system call 73"),
        ("serve", "it uses a socket"),
        ("datagram", "it uses a socket"),
        ("call", "it uses a socket of a server outside the simulation: server"),
    ] {
        let found = simulate(group, 1).unwrap_err().to_string();
        assert!(found.starts_with(cause), "{group}: {found}");
    }
}
