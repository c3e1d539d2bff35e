//! Faults of the disk, the clock and the scheduler of a program's machine, as the harness orders them.

use std::io;
use std::process::{Child, Command};

use rashomon_core::{FaultKind, TRUE_RATE, WallClock};
use rashomon_linux::tree;
use rashomon_process::Unsupported;
use rashomon_process::clock::Clock;
use rashomon_process::config::NodeConfig;
use rashomon_process::control::{ClockState, NodeCounters, Order, Report};
use rashomon_process::guest::{self, Request};

use super::clock::ProgramClock;
use super::filter::{Event, Filter};

/// Checks that the syncs of programs can be delayed on this machine. The error says why not.
pub fn check_slow_disks() -> Result<(), Unsupported> {
    static RESULT: std::sync::OnceLock<Result<(), String>> = std::sync::OnceLock::new();
    RESULT
        .get_or_init(|| Filter::check().map_err(|error| error.to_string()))
        .clone()
        .map_err(|error| format!("system calls of programs cannot be filtered (seccomp): {error}"))
        .map_err(Unsupported::Seccomp)
}

/// Checks that the clocks of programs can be wrong on this machine, and that their use is observed. The error
/// says why not.
pub fn check_clocks() -> Result<(), Unsupported> {
    ProgramClock::check().map_err(Unsupported::Clocks).and_then(|()| check_slow_disks())
}

/// Reports to the harness that a fault is not in effect, so that no verdict claims to have tested it.
pub(super) fn report_not_injected(kind: FaultKind, reason: &impl ToString) {
    let reason = reason.to_string();
    log!("{reason}");
    rashomon_process::control::report(&Report::NotInjected { kind, reason });
}

/// The disk and the clock of a program.
#[derive(Debug)]
pub(super) struct MachineFaults {
    /// The PID of this process in `/proc`.
    root: i32,
    run: Clock,
    wall: WallClock,
    syncs: Filter,
    clock: ProgramClock,
}

impl MachineFaults {
    /// Starts a program on a machine with the disk and the clock of `config`. `report` sends a report to the
    /// harness.
    pub(super) fn start(
        command: &mut Command,
        config: &NodeConfig,
        syncs: Filter,
        root: i32,
        report: fn(&Report),
    ) -> io::Result<(Child, MachineFaults)> {
        let clock = ProgramClock::new(root, config.clock)?;
        syncs.set_delay(config.disk_delay);
        syncs.set_failing(config.syncs_fail);
        let seed = config.seed.split("disk").split(&config.me.to_string());
        let for_thread = syncs.clone();
        let observed = clock.clone();
        let child = syncs.spawn(command, seed.split_number(config.incarnation.into()), move |event| {
            match event {
                Event::Sync => return report(&Report::Sync),
                Event::SlowSync | Event::FailedSync => {}
                Event::ClockRead => observed.process_reads(),
                Event::Execute => return observed.process_executes(),
                Event::Broken(error) => {
                    log!("the program is ended, since its syncs cannot be observed any more: {error}");
                    report(&Report::LostControl);
                    // Killing the program also ends this supervisor.
                    let _ = tree::kill(root);
                    return;
                }
            }
            // Report the counters at once, because a power failure may end this process before the harness
            // asks for them.
            report(&Report::Counters { counters: counters(&for_thread, &observed) });
        })?;
        let mut faults = MachineFaults { root, run: config.clock, wall: WallClock::default(), syncs, clock };
        faults.set_clock(config.wall.clone());
        Ok((child, faults))
    }

    /// Carries out an order, and returns the report that acknowledges it.
    pub(super) fn carry_out(&mut self, order: Order) -> Report {
        let id = match order {
            Order::Ping { id }
            | Order::ReportSyncs { id }
            | Order::Trace { id, .. }
            | Order::SlowNode { id, .. }
            | Order::Signal { id, .. } => id,
            Order::FailSyncs { id, fail } => {
                self.syncs.set_failing(fail);
                id
            }
            Order::SlowDisk { id, delay } => {
                self.syncs.set_delay(delay);
                id
            }
            Order::Preempt { id, preemption } => {
                super::preempt::set(preemption, self.root, self.run);
                id
            }
            Order::Clock { id, wall } => {
                self.set_clock(wall);
                id
            }
        };
        // The monotonic clock stays correct.
        let clock = ClockState { ahead: self.wall.error(self.run.now()), rate: TRUE_RATE };
        Report::Done { id, counters: counters(&self.syncs, &self.clock), clock }
    }

    fn set_clock(&mut self, wall: WallClock) {
        let result = if guest::is_active() {
            Request::SetClock { wall: wall.clone(), run: self.run }.send().map(drop)
        } else {
            self.clock.set(wall.clone())
        };
        match result {
            Ok(()) => {}
            Err(error) if wall.is_correct() => {
                log!("the program is ended, since its clock stays wrong: {error}");
                rashomon_process::control::report(&Report::LostControl);
                if let Err(error) = tree::kill(self.root) {
                    log!("{error}");
                }
            }
            Err(error) => report_not_injected(FaultKind::Clock, &error),
        }
        self.wall = wall;
    }
}

fn counters(syncs: &Filter, clock: &ProgramClock) -> NodeCounters {
    let failed_syncs = syncs.failed();
    let (syncs, slow_syncs) = syncs.counts();
    let clock_reads =
        if guest::is_active() { Request::WrongReadings.send().unwrap_or(0) } else { clock.reads() };
    NodeCounters { syncs, slow_syncs, failed_syncs, clock_reads, ..NodeCounters::default() }
}
