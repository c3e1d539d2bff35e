//! How much time the processes below the harness lose to other work on the CPUs.
//!
//! The kernel counts how long each thread has run, and how long it has waited for a CPU. Together that is the
//! *demand* of a run. An idle machine would meet it, up to the number of its CPUs. So only the part that
//! other work has taken is lost. A program that spins in many threads waits for itself, and loses nothing.

use std::collections::BTreeMap;
use std::iter::Sum;
use std::sync::LazyLock;
use std::time::Duration;

use rashomon_linux::tree;
use rashomon_linux::usage::{ThreadTimes, thread_times};

/// A thread may wait this long each time it wakes up, even on an idle machine.
const WAKE_UP: Duration = Duration::from_micros(100);
/// A wait is counted when it ends, and may be longer than one interval. Later intervals get the rest, up to
/// this time.
const MAX_CARRIED: Duration = Duration::from_secs(1);

/// The CPUs that the harness may use. That includes its affinity and the quota of its cgroup.
pub(super) static CPUS: LazyLock<u32> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from) as u32);

/// The times of some threads in one interval, added up.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Demand {
    running: Duration,
    waiting: Duration,
}

impl Demand {
    /// The share of this many CPUs that the threads have used.
    pub(super) fn used_share(self, interval: Duration, cpus: u32) -> f64 {
        self.running.div_duration_f64(interval.saturating_mul(cpus))
    }

    /// How much sooner an idle machine with this many CPUs would have done the work of this interval.
    pub(super) fn lost(self, interval: Duration, cpus: u32) -> Duration {
        let wanted = self.running + self.waiting;
        let possible = wanted.min(interval.saturating_mul(cpus));
        if possible <= self.running {
            return Duration::ZERO;
        }
        wanted.min(interval).mul_f64(1.0 - self.running.div_duration_f64(possible))
    }
}

impl Sum for Demand {
    fn sum<I: Iterator<Item = Demand>>(demands: I) -> Demand {
        demands.fold(Demand::default(), |sum, next| Demand {
            running: sum.running + next.running,
            waiting: sum.waiting + next.waiting,
        })
    }
}

/// Reads the times of all threads of the harness and its descendants.
#[derive(Default)]
pub(super) struct Sampler {
    /// For each process of the machine, the child of the harness below which it runs. That is the harness for
    /// itself, and `None` for other work.
    children: BTreeMap<i32, Option<i32>>,
    threads: BTreeMap<i32, Thread>,
    /// For each child, the share of its life for which a new thread had waited, in the last sample.
    new_waits: BTreeMap<i32, f64>,
}

#[derive(Clone, Copy, Default)]
struct Thread {
    times: ThreadTimes,
    /// The waiting time that did not fit into its interval.
    carried: Duration,
}

impl Thread {
    /// Takes a new reading, and returns the demand since the last one.
    fn update(&mut self, times: ThreadTimes, interval: Duration) -> Demand {
        let last = std::mem::replace(&mut self.times, times);
        let running = times.running.saturating_sub(last.running).min(interval);
        let usual = WAKE_UP * times.slices.saturating_sub(last.slices) as u32;
        let all = self.carried + times.waiting.saturating_sub(last.waiting + usual);
        let waiting = all.min(interval.saturating_sub(running));
        self.carried = all.saturating_sub(waiting).min(MAX_CARRIED);
        Demand { running, waiting }
    }
}

impl Sampler {
    /// Returns the demand below each child of the harness since the last sample, which was `interval` ago.
    pub(super) fn sample(&mut self, interval: Duration) -> BTreeMap<i32, Demand> {
        self.list_processes();
        let mut earlier = std::mem::take(&mut self.threads);
        let mut demands = BTreeMap::<i32, Vec<Demand>>::new();
        let mut new_waits = BTreeMap::<i32, f64>::new();
        for (pid, child) in self.children.iter().filter_map(|(pid, child)| Some((*pid, (*child)?))) {
            for (id, times) in thread_times(pid) {
                let known = earlier.remove(&id);
                if known.is_none() && tree::state(id) == Some('R') {
                    let share = new_waits.entry(child).or_default();
                    *share = share.max(waiting_share(times));
                }
                let mut thread = known.unwrap_or_default();
                demands.entry(child).or_default().push(thread.update(times, interval));
                self.threads.insert(id, thread);
            }
        }
        // Threads that end between two samples take their times with them, as the commands of a shell script
        // do. If two samples in a row find a new thread that wants a CPU, it stands for those others.
        for (child, share) in &new_waits {
            let waiting = interval.mul_f64(self.new_waits.get(child).map_or(0.0, |last| last.min(*share)));
            demands.entry(*child).or_default().push(Demand { running: Duration::ZERO, waiting });
        }
        self.new_waits = new_waits;
        demands.into_iter().map(|(child, demands)| (child, demands.into_iter().sum())).collect()
    }

    /// Finds the new processes, and forgets those that have ended. A known process is not read again: if its
    /// parent ends, a supervisor below the same child adopts it.
    fn list_processes(&mut self) {
        let harness = std::process::id().cast_signed();
        let known = std::mem::take(&mut self.children);
        let find_child = |mut pid| loop {
            if let Some(child) = known.get(&pid) {
                return *child;
            }
            match tree::parent(pid)? {
                parent if parent == harness || pid == harness => return Some(pid),
                parent => pid = parent,
            }
        };
        self.children = tree::processes().into_iter().flatten().map(|pid| (pid, find_child(pid))).collect();
    }
}

/// The share of its life for which a thread that wants a CPU has been waiting.
fn waiting_share(ThreadTimes { running, waiting, slices }: ThreadTimes) -> f64 {
    // The kernel counts a wait or a time slice only when it ends, so assume that the current slice has begun.
    if slices == 0 { 1.0 } else { waiting.div_duration_f64(running.max(WAKE_UP * 10) + waiting) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(80);

    /// The lost milliseconds on two CPUs, for threads that each run and wait for these milliseconds.
    fn lost(threads: u32, running: u64, waiting: u64) -> u128 {
        let [running, waiting] = [running, waiting].map(|time| Duration::from_millis(time) * threads);
        Demand { running, waiting }.lost(INTERVAL, 2).as_millis()
    }

    #[test]
    fn only_the_wait_for_other_work_is_lost() {
        assert_eq!(lost(1, 10, 70), 70, "a busy machine");
        assert_eq!(lost(2, 5, 35), 70, "two processes that take turns on a busy machine");
        assert_eq!(lost(2, 10, 70), 70, "a thread that works beside one that spins");
        assert_eq!(lost(1, 0, 0), 0, "a program that sleeps");
        assert_eq!(lost(8, 20, 60), 0, "a program that spins in eight threads");
        let nodes = Demand { running: INTERVAL * 2, waiting: INTERVAL * 6 };
        assert_eq!(nodes.lost(INTERVAL, u32::MAX).as_millis(), 60, "eight nodes that each deserve a CPU");
    }

    #[test]
    fn a_long_wait_is_spread_over_several_intervals() {
        let times = ThreadTimes { running: Duration::ZERO, waiting: INTERVAL * 2, slices: 0 };
        let mut thread = Thread::default();
        let waits = [(); 3].map(|()| thread.update(times, INTERVAL).waiting);
        assert_eq!(waits, [INTERVAL, INTERVAL, Duration::ZERO]);
    }

    #[test]
    fn the_work_of_a_grandchild_counts_for_its_child() {
        let mut command = std::process::Command::new("sh");
        let mut child = command.args(["-c", "sh -c 'while :; do :; done'; exit"]).spawn().unwrap();
        let pid = child.id().cast_signed();
        let mut sampler = Sampler::default();
        let mut running = Duration::ZERO;
        while running < INTERVAL {
            std::thread::sleep(INTERVAL / 8);
            running += sampler.sample(INTERVAL)[&pid].running;
        }
        tree::kill_with_supervisor(&mut child).unwrap();
    }
}
