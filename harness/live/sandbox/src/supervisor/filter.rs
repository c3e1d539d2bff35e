//! The seccomp filter that intercepts system calls of a program.
//!
//! The filter has three purposes. It notifies a FUSE disk of calls that the kernel does not pass to FUSE,
//! such as `syncfs`. It delays and fails syncs on other disks. And it reports when the program calls `exec`
//! or reads a wrong clock.
//!
//! A trapped call waits until a thread of this process lets it continue. A signal can end that wait with
//! `EINTR`, which a real disk never returns. So the filter traps only the calls that the plan needs.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;
use std::time::{Duration, Instant};

use rashomon_core::{DurationRange, Seed, SmallMap};
use rashomon_linux::seccomp::{Condition, Observation, Observer, PendingCall, Rule};
use rashomon_linux::vdso::MARK;
use rustix::fs::FsWord;

use crate::messages::Traps;

/// With these flags, `sync_file_range` waits for the disk.
const WAITS: u32 = 1 | 4;
/// The modes of `fallocate` that ext4 has and FUSE lacks.
const MOVES_DATA: u32 = (libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE) as u32;

impl Traps {
    fn rules(self, is_fuse: bool) -> Vec<Rule> {
        let of_files = self.syncs && !is_fuse;
        let all = [
            (of_files, libc::SYS_fsync, None),
            (of_files, libc::SYS_fdatasync, None),
            (of_files, libc::SYS_msync, Some((2, Condition::AnyBit(libc::MS_SYNC as u32)))),
            (of_files, libc::SYS_sync_file_range, Some((3, Condition::AnyBit(WAITS)))),
            (self.syncs, libc::SYS_sync, None),
            (self.syncs, libc::SYS_syncfs, None),
            (is_fuse, libc::SYS_fallocate, Some((1, Condition::AnyBit(MOVES_DATA)))),
            (self.clocks, libc::SYS_execve, None),
            (self.clocks, libc::SYS_execveat, None),
            (self.clocks, libc::SYS_clock_gettime, Some((2, Condition::Equals(MARK)))),
        ];
        all.into_iter()
            .filter(|(is_needed, ..)| *is_needed)
            .map(|(_, call, argument)| Rule { call, argument })
            .collect()
    }
}

/// An observed action of a program.
#[derive(Debug)]
pub(super) enum Event {
    /// The program begins a sync.
    Sync,
    /// The program has begun a sync that is delayed.
    SlowSync,
    /// A sync is about to fail.
    FailedSync,
    /// The program has read a wrong clock.
    ClockRead,
    /// The program is about to call `exec`.
    Execute,
    /// The program's system calls cannot be observed any more, so its syncs fail.
    Broken(io::Error),
}

/// The filter of a program and of everything that it starts.
#[derive(Clone, Debug)]
pub(super) struct Filter(Arc<Shared>);

/// The FUSE disks that a program can write to.
#[derive(Debug, Default)]
pub(super) struct FuseDisks {
    pub(super) roots: Vec<PathBuf>,
    /// Whether the program also writes to them through overlayfs.
    pub(super) has_layers: bool,
}

#[derive(Debug, Default)]
struct Shared {
    traps: Traps,
    fuse: FuseDisks,
    delay: Mutex<Option<DurationRange>>,
    syncs: AtomicU64,
    slow_syncs: AtomicU64,
    fails: AtomicBool,
    failed_syncs: AtomicU64,
}

impl Shared {
    /// Lets a call continue, after reporting it to a FUSE disk that would otherwise miss it.
    fn proceed(&self, observer: &Observer, call: PendingCall) -> io::Result<()> {
        let device = |path: &Path| path.metadata().ok().map(|file| file.dev());
        let is_on_disk = |root| {
            let file = format!("/proc/{}/fd/{}", call.thread, call.arguments[0] as i32);
            self.fuse.has_layers
                && rustix::fs::statfs(&file)
                    .is_ok_and(|system| system.f_type == libc::OVERLAYFS_SUPER_MAGIC as FsWord)
                || device(file.as_ref()).is_none_or(|own| Some(own) == device(root))
        };
        for root in &self.fuse.roots {
            match call.call {
                libc::SYS_sync => rashomon_disk::sync(root)?,
                libc::SYS_syncfs if is_on_disk(root) => rashomon_disk::sync(root)?,
                libc::SYS_fallocate if is_on_disk(root) => rashomon_disk::report_unsupported_fallocate(root)?,
                _ => {}
            }
        }
        observer.proceed(call)
    }
}

impl Filter {
    pub(super) fn new(traps: Traps, fuse: FuseDisks) -> Filter {
        Filter(Arc::new(Shared { traps, fuse, ..Shared::default() }))
    }

    /// Returns an error if this machine cannot observe system calls.
    pub(super) fn check() -> io::Result<()> {
        // Install the test filter in a temporary thread, because a filter cannot be removed.
        let install = Builder::new().spawn(|| Observer::install(&Traps::ALL.rules(false)).map(drop))?;
        install.join().unwrap_or_else(|_| Err(io::Error::other("a thread has panicked")))
    }

    /// Starts a program with the filter. `seed` determines the delays, and `notify` is called for
    /// each event.
    ///
    /// If the kernel refuses to filter system calls, the program runs without the filter.
    pub(super) fn spawn(
        &self,
        command: &mut Command,
        seed: Seed,
        notify: impl FnMut(Event) + Send + 'static,
    ) -> io::Result<Child> {
        let rules = self.0.traps.rules(!self.0.fuse.roots.is_empty());
        if rules.is_empty() {
            return command.spawn();
        }
        let (sender, receiver) = sync_channel::<Observer>(1);
        let shared = Arc::clone(&self.0);
        Builder::new().name("filter".to_owned()).spawn(move || {
            if let Ok(observer) = receiver.recv() {
                Delays { observer, shared, seed, waiting: SmallMap::new(), notify }.run();
            }
        })?;
        // The filter belongs to this thread, and the program inherits it.
        let start = move || {
            match Observer::install(&rules) {
                // The other thread needs the observer first: it must let the program's own `exec` continue.
                Ok(observer) => drop(sender.send(observer)),
                Err(error) => log!("the system calls of the program cannot be observed: {error}"),
            }
            command.spawn()
        };
        std::thread::scope(|scope| {
            let starter = Builder::new().name("start".to_owned()).spawn_scoped(scope, start)?;
            starter
                .join()
                .unwrap_or_else(|_| Err(io::Error::other("the thread that starts the program has panicked")))
        })
    }

    /// Delays every later sync; `None` for no delay.
    pub(super) fn set_delay(&self, delay: Option<DurationRange>) {
        *self.0.delay.lock().unwrap_or_else(PoisonError::into_inner) = delay;
    }

    /// Sets whether later syncs fail with `EIO` without writing anything.
    pub(super) fn set_failing(&self, fail: bool) {
        self.0.fails.store(fail, Ordering::Relaxed);
    }

    /// How many syncs have failed.
    pub(super) fn failed(&self) -> u64 {
        self.0.failed_syncs.load(Ordering::Relaxed)
    }

    /// How many syncs there were, and how many of these were delayed.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.0.syncs.load(Ordering::Relaxed), self.0.slow_syncs.load(Ordering::Relaxed))
    }
}

/// The thread that lets system calls continue.
struct Delays<N> {
    observer: Observer,
    shared: Arc<Shared>,
    seed: Seed,
    /// The syncs that wait, by thread, and when each may continue.
    waiting: SmallMap<u32, (Instant, PendingCall)>,
    notify: N,
}

impl<N: FnMut(Event)> Delays<N> {
    fn run(mut self) {
        loop {
            match self.step() {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return (self.notify)(Event::Broken(error)),
            }
        }
    }

    /// Handles the next system call, or the syncs that have waited long enough. Returns false when the
    /// program has ended.
    fn step(&mut self) -> io::Result<bool> {
        let due = self.waiting.values().map(|(due, _)| *due).min();
        match self.observer.next(due.map(|due| due.saturating_duration_since(Instant::now())))? {
            Observation::Call(call) => match call.call {
                libc::SYS_clock_gettime => self.pass(call, Event::ClockRead)?,
                libc::SYS_execve | libc::SYS_execveat => self.pass(call, Event::Execute)?,
                libc::SYS_fallocate => self.shared.proceed(&self.observer, call)?,
                _ => self.sync(call)?,
            },
            Observation::Timeout => {}
            Observation::End => return Ok(false),
        }
        let now = Instant::now();
        let due = |(at, _): &(Instant, PendingCall)| *at <= now;
        for (_, (_, call)) in self.waiting.take_if(|_, waiting| due(waiting)) {
            self.shared.proceed(&self.observer, call)?;
        }
        Ok(true)
    }

    fn pass(&mut self, call: PendingCall, event: Event) -> io::Result<()> {
        self.observer.proceed(call)?;
        (self.notify)(event);
        Ok(())
    }

    fn sync(&mut self, call: PendingCall) -> io::Result<()> {
        if let Some((_, interrupted)) = self.waiting.get_mut(&call.thread) {
            // A signal has interrupted the sync, and the kernel has started it again.
            *interrupted = call;
            return Ok(());
        }
        let number = self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        (self.notify)(Event::Sync);
        // `sync` cannot report an error.
        if self.shared.fails.load(Ordering::Relaxed) && call.call != libc::SYS_sync {
            self.shared.failed_syncs.fetch_add(1, Ordering::Relaxed);
            // Notify first, since the program may exit as soon as the sync fails.
            (self.notify)(Event::FailedSync);
            return self.observer.fail(call, libc::EIO);
        }
        let delay = *self.shared.delay.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(delay) = delay else { return self.shared.proceed(&self.observer, call) };
        self.shared.slow_syncs.fetch_add(1, Ordering::Relaxed);
        let delay: Duration = delay.draw(self.seed.split_number(number));
        self.waiting.insert(call.thread, (Instant::now() + delay, call));
        (self.notify)(Event::SlowSync);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::process::Stdio;

    use super::*;

    const ROLE: &str = "RASHOMON_TEST_SYNCS";

    /// The program under the filter. The test starts its own executable again for it, with `ROLE` set.
    fn sync_files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        File::sync_all(file.as_file()).unwrap();
        let threads = [(); 2].map(|()| {
            let file = file.reopen().unwrap();
            std::thread::spawn(move || file.sync_data().unwrap())
        });
        for thread in threads {
            thread.join().unwrap();
        }
        assert!(Command::new(std::env::current_exe().unwrap()).arg("--help").status().unwrap().success());
    }

    /// Runs that process, and returns how many syncs there were, how many were delayed, and the events.
    fn run(delay: Option<DurationRange>) -> ((u64, u64), Vec<String>) {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args(["--exact", "supervisor::filter::tests::each_sync_of_a_program_is_counted_and_delayed"])
            .env(ROLE, "1")
            .stdout(Stdio::null());
        let syncs = Filter::new(Traps::ALL, FuseDisks::default());
        syncs.set_delay(delay);
        let (sender, events) = std::sync::mpsc::channel();
        let notify = move |event| sender.send(format!("{event:?}")).unwrap();
        let status = syncs.spawn(&mut command, Seed(1), notify).unwrap().wait().unwrap();
        assert!(status.success(), "{status}");
        (syncs.counts(), events.into_iter().collect())
    }

    #[test]
    fn each_sync_of_a_program_is_counted_and_delayed() {
        if std::env::var_os(ROLE).is_some() {
            sync_files();
            return;
        }
        Filter::check().unwrap();
        assert_eq!(
            run(None),
            ((3, 0), ["Execute", "Sync", "Sync", "Sync", "Execute"].map(String::from).to_vec())
        );
        let begun = Instant::now();
        let (counts, events) = run(Some(DurationRange::micros(20_000, 30_000)));
        assert_eq!(counts, (3, 3));
        assert_eq!(
            events,
            ["Execute", "Sync", "SlowSync", "Sync", "SlowSync", "Sync", "SlowSync", "Execute"]
        );
        assert!(begun.elapsed() >= Duration::from_millis(40), "the first sync waits, then the two others");
    }
}
