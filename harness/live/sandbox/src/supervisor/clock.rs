//! The wall clock of the machine that a program runs on, as all of its processes see it.
//!
//! While a fault makes the clock wrong, a thread makes sure that all processes of the program see the same
//! wrong time. A forked process inherits the wrong clock. After an `exec`, a process sees the true time for a
//! moment, until the thread finds it and changes its clock again.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::Builder;
use std::time::{Duration, Instant, SystemTime};

use rashomon_core::{FaultKind, Skew, TRUE_RATE, WallClock};
use rashomon_linux::vdso::{MAX_STROBES, Parameters, Vdso};
use rashomon_linux::{doing, tree};
use rashomon_process::clock::Clock;
use rustix::process::{Signal, pidfd_send_signal};

use super::faults::report_not_injected;
use super::preempt;

/// How long it may take to change the clocks of all processes, or to stop one process. A thread that is in a
/// sync stops only when the sync ends.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often in a row the clock of a process is tried after an error that is likely to stay, and the pause
/// between the attempts. The program runs during these pauses.
const MAX_FAILURES: u32 = 4;
const FAILURE_PAUSE: Duration = Duration::from_millis(100);
/// Delay between an `exec` and the first check of all processes. The interval then doubles up to
/// `LAST_CHECK`.
const FIRST_CHECK: Duration = Duration::from_micros(200);
const LAST_CHECK: Duration = Duration::from_secs(2);

#[derive(Debug)]
enum Message {
    Set(WallClock, Sender<io::Result<()>>),
    Executes,
    Reads,
}

/// The wall clock of a program.
#[derive(Clone, Debug)]
pub(super) struct ProgramClock {
    messages: Sender<Message>,
    reads: Arc<AtomicU64>,
}

impl ProgramClock {
    /// Returns an error if the clocks of programs cannot be changed on this machine.
    pub(super) fn check() -> Result<(), String> {
        static RESULT: std::sync::OnceLock<Result<(), String>> = std::sync::OnceLock::new();
        let failed = |error| format!("the clock of a child process cannot be changed: {error}");
        RESULT.get_or_init(|| Vdso::read()?.try_out().map_err(failed)).clone()
    }

    /// Creates an initially correct clock for the descendants of `root`. Clock errors are functions of the
    /// time on `run`.
    pub(super) fn new(root: i32, run: Clock) -> io::Result<ProgramClock> {
        let (messages, queue) = channel();
        let processes =
            Processes { root, run, vdso: Vdso::read(), wanted: None, has_changed: false, next_check: None };
        Builder::new().name("clock".to_owned()).spawn(move || processes.run(&queue))?;
        Ok(ProgramClock { messages, reads: Arc::default() })
    }

    /// Sets the clock error and waits until all processes have it. The program must have started: before
    /// `exec`, its process shares memory with the supervisor.
    pub(super) fn set(&self, wall: WallClock) -> io::Result<()> {
        let ended = || io::Error::other("the thread that sets the clock has ended");
        let (answer, answered) = channel();
        self.messages.send(Message::Set(wall, answer)).map_err(|_| ended())?;
        answered.recv().map_err(|_| ended())?
    }

    /// Notifies the clock thread that a process is about to call `exec`, which resets its clock to the true
    /// time.
    pub(super) fn process_executes(&self) {
        // If the thread has ended, the next call of `set` reports that.
        let _ = self.messages.send(Message::Executes);
    }

    /// A process has read the wrong time.
    pub(super) fn process_reads(&self) {
        self.reads.fetch_add(1, Ordering::Relaxed);
        let _ = self.messages.send(Message::Reads);
    }

    /// The number of observed reads of a wrong clock. Only the first read after each change of the clock is
    /// sure to be counted.
    pub(super) fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }
}

/// The state of the clock thread.
struct Processes {
    root: i32,
    run: Clock,
    vdso: Result<Vdso, String>,
    /// The wanted clock error; `None` for a correct clock.
    wanted: Option<Parameters>,
    /// Whether the clock of any process was ever changed.
    has_changed: bool,
    /// When the processes are checked next, and the time until the check after that.
    next_check: Option<(Instant, Duration)>,
}

impl Processes {
    fn run(mut self, messages: &Receiver<Message>) {
        loop {
            let message = match self.next_check {
                Some((at, _)) => messages.recv_timeout(at.saturating_duration_since(Instant::now())),
                None => messages.recv().map_err(|_| RecvTimeoutError::Disconnected),
            };
            match message {
                Ok(Message::Set(wall, answer)) => {
                    let result = parameters(&wall, self.run).and_then(|wanted| {
                        self.wanted = wanted;
                        self.apply()
                    });
                    // `set` waits for the answer.
                    let _ = answer.send(result);
                }
                Ok(Message::Executes) => self.check_after(FIRST_CHECK),
                Ok(Message::Reads) => self.unmark(),
                Err(RecvTimeoutError::Timeout) => {
                    let pause = self.next_check.take().map_or(LAST_CHECK, |(_, pause)| pause);
                    match self.apply() {
                        Err(error) => report_not_injected(FaultKind::Clock, &error),
                        Ok(()) if pause < LAST_CHECK => self.check_after(pause * 2),
                        Ok(()) => {}
                    }
                }
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn check_after(&mut self, pause: Duration) {
        if self.wanted.is_some() {
            self.next_check = Some((Instant::now() + pause, pause));
        }
    }

    /// Updates the processes until all have the wanted clock.
    fn apply(&mut self) -> io::Result<()> {
        let vdso = match (&self.vdso, &self.wanted) {
            (_, None) if !self.has_changed => return Ok(()),
            (Ok(vdso), _) => vdso,
            (Err(reason), _) => return Err(io::Error::other(reason.clone())),
        };
        let until = Instant::now() + TIMEOUT;
        let mut failures = BTreeMap::<i32, u32>::new();
        loop {
            let mut pause = None;
            let mut problem = None;
            for pid in tree::descendants(self.root)? {
                let result = match vdso.shows(pid, self.wanted.as_ref()) {
                    Ok(true) => continue,
                    Ok(false) => tree::lineage(self.root, pid)
                        .and_then(|lineage| while_stopped(&lineage, || vdso.set(pid, self.wanted.as_ref()))),
                    Err(error) => Err(error),
                };
                // A process that was forked or executed in the meantime is found in the next round.
                pause = pause.max(Some(Duration::from_micros(100)));
                let Err(error) = result else {
                    self.has_changed = true;
                    continue;
                };
                let count = failures.entry(pid).or_default();
                if !is_transient(&error) {
                    *count += 1;
                    pause = Some(FAILURE_PAUSE);
                }
                if *count >= MAX_FAILURES || Instant::now() > until {
                    problem = Some(doing(format!("the clock of process {pid} cannot be changed"))(error));
                }
            }
            match (problem, pause) {
                (Some(error), _) => return Err(error),
                (None, Some(pause)) => std::thread::sleep(pause),
                (None, None) => return Ok(()),
            }
        }
    }

    /// Stops intercepting clock reads. One observed read shows that the fault took effect, and intercepting
    /// more would slow the program down.
    fn unmark(&self) {
        let (Ok(vdso), Ok(processes)) = (&self.vdso, tree::descendants(self.root)) else { return };
        for pid in processes {
            // Some kernels need a stopped process. After any other error, the process has ended, or its reads
            // just stay slow.
            if vdso.unmark(pid).is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy) {
                let _ =
                    tree::lineage(self.root, pid).and_then(|all| while_stopped(&all, || vdso.unmark(pid)));
            }
        }
    }
}

/// Whether an error only says that the process is reading the time, or is ending or executing a program.
fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{NotFound, ResourceBusy, UnexpectedEof, WriteZero};
    matches!(error.kind(), ResourceBusy | NotFound | UnexpectedEof | WriteZero)
        || error.raw_os_error() == Some(libc::ESRCH)
}

/// Converts a clock error from a function of the run's time to a function of the true wall clock.
fn parameters(wall: &WallClock, run: Clock) -> io::Result<Option<Parameters>> {
    if wall.is_correct() {
        return Ok(None);
    }
    let nanoseconds = |duration: Duration| duration.as_nanos() as i64;
    let wall_clock = || SystemTime::UNIX_EPOCH.elapsed().map(nanoseconds).map_err(io::Error::other);
    let epoch = start_of_run(wall_clock, || run.now().0 as i64)?;
    let (since, gained) = wall.since();
    let drift = (i64::from(wall.rate()) - i64::from(TRUE_RATE)) * (1 << 32) / i64::from(TRUE_RATE);
    let mut parameters =
        Parameters { ahead: gained, since: epoch + since.0 as i64, drift, epoch, ..Parameters::default() };
    let mut strobes = parameters.strobes.iter_mut();
    for skew in wall.skews() {
        match skew {
            Skew::Ahead(by) => parameters.ahead += nanoseconds(*by),
            Skew::Behind(by) => parameters.ahead -= nanoseconds(*by),
            Skew::Strobe { by, every } => {
                let too_many =
                    || io::Error::other(format!("a clock can have {MAX_STROBES} strobes at a time"));
                *strobes.next().ok_or_else(too_many)? = Some((nanoseconds(*every), nanoseconds(*by)));
            }
            // The rate already includes these skews.
            Skew::Fast(_) | Skew::Slow(_) => {}
        }
    }
    Ok(Some(parameters))
}

/// The time of the true wall clock at which the run began. All times are in nanoseconds.
///
/// The two clocks cannot be read at the same instant. If the thread is preempted between the readings, their
/// difference is too small, and a drift would begin too early. So the largest of several differences is used.
fn start_of_run(wall_clock: impl Fn() -> io::Result<i64>, run_clock: impl Fn() -> i64) -> io::Result<i64> {
    const READINGS: usize = 5;
    let mut start = i64::MIN;
    for _ in 0..READINGS {
        let now = wall_clock()?;
        start = start.max(now - run_clock());
    }
    Ok(start)
}

/// Runs `act` while every thread of these processes is stopped. Processes that were already stopped stay
/// stopped.
///
/// Parents stop first and continue last. A running parent could continue its child too early, as `tini` does
/// when it forwards SIGCONT, or react to the stop of its child, as `su` does.
fn while_stopped(lineage: &[i32], act: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let Some((&pid, below)) = lineage.split_first() else { return act() };
    // This descriptor identifies the process regardless of its PID in this thread's namespace.
    let process = File::open(format!("/proc/{pid}"))?;
    let was_stopped = preempt::is_stopped(pid);
    if !was_stopped {
        pidfd_send_signal(&process, Signal::STOP)?;
    }
    let until = Instant::now() + TIMEOUT;
    let result = loop {
        if preempt::is_stopped(pid) {
            break while_stopped(below, act);
        }
        if Instant::now() > until {
            break Err(io::Error::other("it does not stop"));
        }
        std::thread::sleep(Duration::from_micros(100));
    };
    // Do not resume a process that a fault has paused in the meantime. Such a process has a pending SIGSTOP.
    if !was_stopped && !has_pending_stop(pid) {
        pidfd_send_signal(&process, Signal::CONT)?;
    }
    result
}

fn has_pending_stop(pid: i32) -> bool {
    let status = std::fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let pending = status.lines().find_map(|line| line.strip_prefix("ShdPnd:"));
    let pending = pending.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0);
    pending & 1 << (Signal::STOP.as_raw() - 1) != 0
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use std::cell::Cell;
    use std::io::{BufRead, BufReader, Write};
    use std::process::{Child, ChildStdout, Command, Stdio};

    use rashomon_core::Time;

    use super::*;

    const ROLE: &str = "RASHOMON_TEST_CLOCK";
    const TEST: &str = "supervisor::clock::tests::reads_clocks_for_another_test";
    const HOUR: Duration = Duration::from_hours(1);

    /// Nanoseconds that the wall clock of this process shows.
    fn wall_clock() -> i64 {
        SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64
    }

    /// The process that the other test runs. It prints what its clocks show, again for each line of input, or
    /// executes itself.
    #[test]
    fn reads_clocks_for_another_test() {
        if std::env::var_os(ROLE).is_none() {
            return;
        }
        let begun = Instant::now();
        let print = || println!("\nclocks {} {}", wall_clock(), begun.elapsed().as_nanos());
        print();
        for line in std::io::stdin().lines() {
            if line.unwrap() == "execute" {
                let mut again = Command::new(std::env::current_exe().unwrap());
                assert!(again.args(["--exact", TEST, "--nocapture"]).status().unwrap().success());
            } else {
                print();
            }
        }
    }

    struct Program {
        child: Child,
        output: BufReader<ChildStdout>,
    }

    impl Program {
        /// Starts the program below a shell, so that no process of another test is near it.
        fn start() -> Program {
            let mut child = Command::new("/bin/sh")
                .args(["-c", "\"$0\" \"$@\"; exit"])
                .arg(std::env::current_exe().unwrap())
                .args(["--exact", TEST, "--nocapture"])
                .env(ROLE, "1")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let output = BufReader::new(child.stdout.take().unwrap());
            let mut program = Program { child, output };
            program.read(wall_clock());
            program
        }

        fn clocks(&mut self, line: &str) -> ([i64; 2], i64) {
            let before = wall_clock();
            writeln!(self.child.stdin.as_ref().unwrap(), "{line}").unwrap();
            self.read(before)
        }

        /// Lower and upper bounds on the program's wall clock offset in nanoseconds, and its monotonic time.
        /// The program must have read the clocks after `before`.
        fn read(&mut self, before: i64) -> ([i64; 2], i64) {
            loop {
                let mut line = String::new();
                assert_ne!(self.output.read_line(&mut line).unwrap(), 0, "the program has ended");
                let numbers = line.trim_end().strip_prefix("clocks ").and_then(|rest| rest.split_once(' '));
                if let Some((shown, monotonic)) = numbers {
                    let shown: i64 = shown.parse().unwrap();
                    return ([shown - wall_clock(), shown - before], monotonic.parse().unwrap());
                }
            }
        }

        /// Whether the program's wall clock has the same error as `wall`.
        fn agrees_with(&mut self, wall: &WallClock, run: Clock) -> bool {
            let before = wall.error(run.now());
            let [least, most] = self.clocks("").0;
            let after = wall.error(run.now());
            // Rounding costs less than a microsecond.
            least <= before.max(after) + 1_000 && most >= before.min(after) - 1_000
        }
    }

    #[test]
    fn preemption_between_the_readings_of_two_clocks_does_not_shift_the_start_of_the_run() {
        const START: i64 = 1_000_000_000;
        const DELAY: i64 = 3_000_000;
        for preempted_after in 1..=10 {
            let readings = Cell::new(0);
            let run_clock = || {
                readings.set(readings.get() + 1);
                if readings.get() > preempted_after { DELAY } else { 0 }
            };
            let start = start_of_run(|| Ok(START + run_clock()), run_clock).unwrap();
            assert_eq!(start, START, "preempted after reading {preempted_after}");
        }
    }

    #[test]
    fn a_program_and_what_it_executes_show_the_wrong_time() {
        let mut program = Program::start();
        let run = Clock::starting_now();
        let clock = ProgramClock::new(program.child.id() as i32, run).unwrap();
        let mut wall = WallClock::default();
        assert!(program.agrees_with(&wall, run));
        let strobe = |by| Skew::Strobe { by, every: HOUR };
        for skews in [
            vec![Skew::Ahead(HOUR)],
            vec![Skew::Behind(HOUR), Skew::Fast(90)],
            vec![Skew::Slow(90)],
            vec![strobe(HOUR), Skew::Ahead(HOUR), strobe(2 * HOUR)],
            vec![],
            vec![Skew::Behind(HOUR)],
        ] {
            let monotonic = program.clocks("").1;
            wall.set(run.now(), skews);
            clock.set(wall.clone()).unwrap();
            assert!(program.agrees_with(&wall, run), "{wall:?}");
            let passed = program.clocks("").1 - monotonic;
            assert!((0..HOUR.as_nanos() as i64 / 2).contains(&passed), "elapsed time stays true");
        }
        program.clocks("execute");
        clock.process_executes();
        while !program.agrees_with(&wall, run) {}
        wall.set(run.now(), vec![]);
        clock.set(wall.clone()).unwrap();
        assert!(program.agrees_with(&wall, run));

        wall.set(Time::ZERO, vec![strobe(HOUR); MAX_STROBES + 1]);
        assert!(clock.set(wall).unwrap_err().to_string().contains("4 strobes"));
        // The program exits when its input is closed.
        drop(program.child.stdin.take());
        assert!(program.child.wait().unwrap().success());
    }
}
