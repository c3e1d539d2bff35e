//! Measures how much time other work on the machine takes away from a run.
//!
//! A correct system misses deadlines on a machine that is overloaded, swapping or suspended. A thread
//! therefore sleeps again and again, and records how late it wakes up. The system under test can cause such
//! delays itself, so each delay is reduced by the share of the CPUs that its nodes are using.
//!
//! A second thread does the same with small syncs, since other work can block a disk for seconds. A third
//! measures how long programs wait for the harness's own file system and seccomp filter.
//!
//! The scheduler favours threads that mostly sleep, and a node that starts mostly computes. So a fourth
//! thread measures how long the nodes themselves wait for a CPU.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_linux::usage::thread_times;
use rashomon_live::FILTER_THREAD;
use rashomon_plan::{Plan, SystemKind};
use rashomon_results::RunFolder;
use rashomon_verdict::Deadline;

use crate::RunWorld;
use crate::interpreter::Monitor;

/// The length of one sleep.
const INTERVAL: Duration = Duration::from_millis(10);
/// Wake-up latency that is normal even on an idle machine.
const SLACK: Duration = Duration::from_millis(1);
/// The time between two syncs.
const SYNC_INTERVAL: Duration = Duration::from_millis(100);
/// The duration of a sync that is normal even on an idle hard disk.
const SYNC_SLACK: Duration = Duration::from_millis(30);
/// The CPU time of the nodes is read again only after this much delay has accumulated, since reading is
/// expensive.
const DELAY_PER_READING: Duration = Duration::from_millis(100);
/// The time between two readings of all threads of the nodes.
const THREADS_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of delays in memory: at least those of the last 15 minutes.
const MAX_DELAYS: usize = 100_000;

/// Measures the delays of the CPUs and of the disk, each in a thread, until it is dropped.
pub(crate) struct MachineMonitor {
    gauges: Vec<Gauge>,
    run_queue: Gauge,
}

impl MachineMonitor {
    /// Starts measuring. If `folder` is given, this also measures syncs on the disk that holds it.
    pub(crate) fn start(folder: Option<&Path>) -> MachineMonitor {
        let mut gauges = vec![Gauge::start(INTERVAL + SLACK, || thread::sleep(INTERVAL))];
        match folder.map(unnamed_file) {
            Some(Ok(mut file)) => gauges.push(Gauge::start(SYNC_INTERVAL + SYNC_SLACK, move || {
                thread::sleep(SYNC_INTERVAL);
                // Only the duration matters here. If the disk fails, the nodes report that.
                let _ = file.write_all(b".").and_then(|()| file.sync_data());
            })),
            Some(Err(error)) => tracing::warn!("measuring the disk: {error}"),
            None => {}
        }
        let mut before = ThreadTimes::new();
        let run_queue = Gauge::repeat(move |gauge| {
            let begin = Instant::now();
            thread::sleep(THREADS_INTERVAL);
            let nodes = gauge.samples().nodes.clone();
            let processes = rashomon_linux::tree::with_descendants(&nodes).unwrap_or_default();
            let times = processes.into_iter().flat_map(|pid| thread_times(pid, None)).collect();
            let delay = run_queue_delay(&before, &times, begin.elapsed(), cpus());
            gauge.samples().add(Instant::now(), delay);
            before = times;
        });
        MachineMonitor { gauges, run_queue }
    }

    /// Also measures how long programs wait for these FUSE servers, and for the threads that handle their
    /// intercepted system calls.
    pub(crate) fn with_disk_servers(mut self, servers: Vec<i32>) -> MachineMonitor {
        let mut helpers = Helpers { servers, times: BTreeMap::new() };
        self.gauges.push(Gauge::repeat(move |gauge| {
            let nodes = gauge.samples().nodes.clone();
            let delay = helpers.delay(&nodes);
            gauge.samples().add(Instant::now(), delay);
            thread::sleep(SYNC_INTERVAL);
        }));
        self
    }

    /// A monitor with fixed measurements for tests. Each is a time in seconds and the delay at that time.
    #[cfg(test)]
    pub(crate) fn with_delays(delays: &[(u64, Duration)]) -> MachineMonitor {
        // Samples in the future stay recent, however long the test takes.
        let start = Instant::now() + Duration::from_hours(1);
        let delays = delays.iter().map(|(at, delay)| (start + Duration::from_secs(*at), *delay)).collect();
        let gauges = vec![Gauge(Arc::new(Mutex::new(Samples { delays, ..Samples::default() })))];
        MachineMonitor { gauges, run_queue: Gauge(Arc::default()) }
    }
}

impl Monitor for MachineMonitor {
    fn set_nodes(&self, pids: &[i32]) {
        self.gauges.iter().chain([&self.run_queue]).for_each(|gauge| gauge.samples().nodes = pids.to_vec());
    }

    /// Returns the largest delay of any gauge. One hang of the machine shows in several gauges, so a sum
    /// would count it more than once.
    fn delay(&self, period: Duration, deadline: Deadline) -> Duration {
        let run_queue = matches!(deadline, Deadline::Start(_)).then_some(&self.run_queue);
        let gauges = self.gauges.iter().chain(run_queue);
        gauges.map(|gauge| gauge.delay(period, deadline.window())).max().unwrap_or_default()
    }
}

/// Starts the monitor that fits the system of a plan.
pub(super) fn start_monitor(plan: &Plan, folder: &RunFolder, world: &dyn RunWorld) -> Box<dyn Monitor> {
    Box::new(match plan.system.kind {
        SystemKind::Reference(_) | SystemKind::ReferenceAsBlackBox(_) => {
            MachineMonitor::start(Some(folder.path()))
        }
        // The host's disk is not measured: a program could saturate it, and so get its own failure tolerated.
        SystemKind::Program { .. } => MachineMonitor::start(None).with_disk_servers(world.disk_servers()),
        SystemKind::Maelstrom | SystemKind::Service => MachineMonitor::start(None),
    })
}

fn cpus() -> f64 {
    thread::available_parallelism().map_or(1, usize::from) as f64
}

/// How long each thread has run, and how long it has waited for a CPU.
type ThreadTimes = BTreeMap<u32, [Duration; 2]>;

/// The longest time that a thread of the nodes waited for a CPU between two readings. It is reduced by the
/// share of the CPUs that the nodes used, since they caused that part of the wait themselves.
fn run_queue_delay(before: &ThreadTimes, after: &ThreadTimes, elapsed: Duration, cpus: f64) -> Duration {
    let mut used = Duration::ZERO;
    let mut longest = Duration::ZERO;
    for (thread, [run, wait]) in after {
        let [run_before, wait_before] = before.get(thread).copied().unwrap_or_default();
        used += run.saturating_sub(run_before);
        longest = longest.max(wait.saturating_sub(wait_before));
    }
    longest.min(elapsed).mul_f64((1.0 - used.div_duration_f64(elapsed) / cpus).max(0.0))
}

fn unnamed_file(folder: &Path) -> io::Result<File> {
    let path = folder.join("sync-probe");
    let file = File::create(&path)?;
    fs::remove_file(path).map(|()| file)
}

/// Repeats an action in a thread, and records how much longer than usual it takes.
struct Gauge(Arc<Mutex<Samples>>);

#[derive(Default)]
struct Samples {
    /// When each delay ended, and its length.
    delays: VecDeque<(Instant, Duration)>,
    /// When the current action should end.
    due: Option<Instant>,
    /// The process ids of the nodes.
    nodes: Vec<i32>,
}

impl Samples {
    fn add(&mut self, end: Instant, delay: Duration) {
        if self.delays.len() == MAX_DELAYS {
            self.delays.pop_front();
        }
        self.delays.push_back((end, delay));
    }
}

impl Gauge {
    fn start(usual: Duration, mut action: impl FnMut() + Send + 'static) -> Gauge {
        let mut own = OwnShare::default();
        Gauge::repeat(move |gauge| gauge.sample(usual, &mut action, &mut own))
    }

    fn repeat(mut sample: impl FnMut(&Gauge) + Send + 'static) -> Gauge {
        let gauge = Gauge(Arc::default());
        let shared = Arc::downgrade(&gauge.0);
        thread::spawn(move || {
            while let Some(gauge) = shared.upgrade().map(Gauge) {
                sample(&gauge);
            }
        });
        gauge
    }

    fn samples(&self) -> MutexGuard<'_, Samples> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sample(&self, usual: Duration, action: impl FnOnce(), own: &mut OwnShare) {
        let due = Instant::now() + usual;
        self.samples().due = Some(due);
        action();
        let mut samples = self.samples();
        let delay = due.elapsed();
        samples.due = None;
        if delay.is_zero() {
            return;
        }
        samples.add(due + delay, delay.mul_f64(1.0 - own.share));
        let nodes = samples.nodes.clone();
        drop(samples);
        own.update(delay, &nodes);
    }

    fn delay(&self, period: Duration, window: Duration) -> Duration {
        let samples = self.samples();
        let now = Instant::now();
        // Include the action in progress. It may still be blocked, or its thread may not have run yet since
        // the machine was resumed.
        let current = samples.due.map(|due| (now, now - due));
        let delays: Vec<_> =
            samples.delays.iter().copied().chain(current).filter(|(at, _)| now - *at <= period).collect();
        let mut first = 0;
        let mut sum = Duration::ZERO;
        let mut largest = Duration::ZERO;
        for (at, delay) in &delays {
            sum += *delay;
            while *at - delays[first].0 > window {
                sum -= delays[first].1;
                first += 1;
            }
            largest = largest.max(sum);
        }
        largest.min(window)
    }
}

/// The threads of the harness that answer the system calls of programs.
struct Helpers {
    servers: Vec<i32>,
    /// The last reading of each thread.
    times: BTreeMap<u32, Duration>,
}

impl Helpers {
    /// The longest time that a program has waited for one thread since the last call.
    fn delay(&mut self, nodes: &[i32]) -> Duration {
        let disks = self.servers.iter().flat_map(|pid| thread_times(*pid, None));
        let filters = nodes.iter().flat_map(|pid| thread_times(*pid, Some(FILTER_THREAD)));
        // After each reply, the program waits for a CPU about as long as the thread did.
        let times = disks.chain(filters).map(|(thread, [run, wait])| (thread, run + wait * 2));
        let before = std::mem::replace(&mut self.times, times.collect());
        let growth = |(thread, time): (&u32, &Duration)| Some(time.saturating_sub(*before.get(thread)?));
        self.times.iter().filter_map(growth).max().unwrap_or_default()
    }
}

/// The share of all CPUs that the nodes have used recently.
#[derive(Default)]
struct OwnShare {
    share: f64,
    /// When the CPU time of the nodes was last read, and its value.
    reading: Option<(Instant, Duration)>,
    /// The delay that has accumulated since that reading.
    delay: Duration,
}

impl OwnShare {
    fn update(&mut self, delay: Duration, nodes: &[i32]) {
        self.delay += delay;
        if self.delay < DELAY_PER_READING {
            return;
        }
        self.delay = Duration::ZERO;
        let used = rashomon_linux::usage::cpu_time_below(nodes);
        // The total CPU time falls when a node is killed. Such a reading is skipped.
        if let Some((at, before)) = self.reading.replace((Instant::now(), used))
            && let Some(used) = used.checked_sub(before)
        {
            self.share = (used.div_duration_f64(at.elapsed()) / cpus()).min(1.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_add_up_only_within_a_window() {
        let monitor =
            MachineMonitor::with_delays(&[(0, INTERVAL), (10, INTERVAL), (11, INTERVAL), (20, INTERVAL)]);
        let delay = |window| monitor.delay(Duration::MAX, Deadline::Timeout(Duration::from_secs(window)));
        assert_eq!([delay(2), delay(30)], [INTERVAL * 2, INTERVAL * 4]);
    }

    #[test]
    fn the_slower_of_cpu_and_disk_counts() {
        let gauges = [1, 3]
            .into_iter()
            .flat_map(|factor| MachineMonitor::with_delays(&[(0, INTERVAL * factor)]).gauges);
        let monitor = MachineMonitor { gauges: gauges.collect(), ..MachineMonitor::with_delays(&[]) };
        assert_eq!(monitor.delay(Duration::MAX, Deadline::Timeout(Duration::MAX)), INTERVAL * 3);
    }

    #[test]
    fn waiting_for_a_cpu_is_a_delay_unless_the_nodes_use_it() {
        let delay = |threads| {
            let times = (0..threads).map(|thread| (thread, [1, 7].map(Duration::from_secs))).collect();
            run_queue_delay(&ThreadTimes::new(), &times, Duration::from_secs(8), 2.0).as_secs()
        };
        assert_eq!([delay(1), delay(16)], [6, 0]);
    }

    #[test]
    fn waiting_for_a_cpu_counts_only_for_a_start() {
        let run_queue = MachineMonitor::with_delays(&[(0, INTERVAL)]).gauges.remove(0);
        let monitor = MachineMonitor { gauges: Vec::new(), run_queue };
        let delays =
            [Deadline::Start, Deadline::Timeout].map(|kind| monitor.delay(Duration::MAX, kind(INTERVAL)));
        assert_eq!(delays, [INTERVAL, Duration::ZERO]);
    }

    #[test]
    fn the_work_of_a_disk_server_is_a_delay() {
        let script = "while read -r line; do i=0; while [ $i -lt 50000 ]; do i=$((i + 1)); done; exit; done";
        let mut command = std::process::Command::new("sh");
        let mut server = command.args(["-c", script]).stdin(std::process::Stdio::piped()).spawn().unwrap();
        let pid = server.id().cast_signed();
        let mut helpers = Helpers { servers: vec![pid], times: BTreeMap::new() };
        assert_eq!(helpers.delay(&[]), Duration::ZERO);
        writeln!(server.stdin.as_ref().unwrap()).unwrap();
        while rashomon_linux::tree::state(pid) != Some('Z') {
            thread::sleep(INTERVAL);
        }
        assert!(helpers.delay(&[]) > SLACK);
        server.wait().unwrap();
    }

    #[test]
    fn a_suspension_counts_before_the_thread_has_woken_up() {
        let monitor = MachineMonitor::with_delays(&[]);
        monitor.gauges[0].samples().due = Instant::now().checked_sub(INTERVAL * 10);
        assert_eq!(monitor.delay(INTERVAL, Deadline::Timeout(INTERVAL)), INTERVAL);
    }
}
