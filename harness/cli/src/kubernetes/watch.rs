//! Follows the shards of a Job until each has sent its results, or cannot do so.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use serde_json::Value;

use super::cluster::Job;
use super::connection::Connection;
use super::protocol::{End, LEASE, Message, RELEASE, STOP};
use super::status::{self, State};
use super::{INTERRUPTS, Task};
use crate::exit::CommandError;
use crate::input::plan::program;
use crate::output::progress;

const TICK: Duration = Duration::from_millis(100);
/// How often the API server is asked while a shard has no connection.
const POLL: Duration = Duration::from_secs(1);
/// How long a pod may take to start without a known obstacle, as when it pulls a large image.
const MAX_START: Duration = Duration::from_mins(10);

/// One pod of a shard.
pub(super) struct Attempt {
    /// The copy of its results. The folder has the name of the pod.
    pub(super) folder: PathBuf,
    /// The latest violation in its progress.
    pub(super) violation: Option<String>,
    end: Option<End>,
    /// How many bytes of its progress have been printed.
    offset: u64,
}

pub(super) struct Shard {
    /// Such as `shard 1/2`.
    pub(super) name: String,
    pub(super) attempts: Vec<Attempt>,
    /// How the last attempt ended, or why none did. `None` while the shard runs.
    pub(super) outcome: Option<Result<End, String>>,
    connection: Option<Connection>,
    /// Why the last connection ended.
    broken: String,
    last_contact: Instant,
    /// Since when its pod cannot start.
    blocked: Option<Instant>,
}

struct Watch<'a> {
    task: &'a Task<'a>,
    job: &'a Job,
    downloads: &'a Path,
    bar: ProgressBar,
}

/// Copies the results into `downloads`. Returns the shards, and the error that has stopped them, if any.
pub(super) fn until_end(task: &Task<'_>, job: &Job, downloads: &Path) -> (Vec<Shard>, Option<CommandError>) {
    let count = task.flags.shards;
    let bar = progress::counter(count.into(), "{spinner} {elapsed}, {pos}/{len} shards done");
    let watch = Watch { task, job, downloads, bar };
    let mut shards: Vec<Shard> = (1..=count).map(|number| Shard::new(number, count)).collect();
    let (mut error, mut is_stopping, mut next_poll) = (None, false, Instant::now());
    while INTERRUPTS.load(Ordering::Relaxed) < 2 {
        for shard in &mut shards {
            watch.receive(shard);
        }
        if !is_stopping && (error.is_some() || INTERRUPTS.load(Ordering::Relaxed) > 0) {
            is_stopping = true;
            for shard in shards.iter().filter(|shard| shard.outcome.is_none()) {
                if let Some(connection) = &shard.connection {
                    watch.log(shard, "stopping; Ctrl-C skips its last results");
                    connection.order(STOP);
                }
            }
        }
        if shards.iter().all(|shard| shard.connection.is_none() && (is_stopping || shard.outcome.is_some())) {
            break;
        }
        if !is_stopping && Instant::now() >= next_poll && shards.iter().any(Shard::is_waiting) {
            error = watch.poll(&mut shards).err();
            next_poll = Instant::now() + POLL;
        }
        std::thread::sleep(TICK);
    }
    for connection in shards.iter_mut().filter_map(|shard| shard.connection.take()) {
        connection.close();
    }
    watch.bar.finish_and_clear();
    (shards, error)
}

impl Shard {
    fn new(number: u16, count: u16) -> Shard {
        Shard {
            name: format!("shard {number}/{count}"),
            attempts: Vec::new(),
            outcome: None,
            connection: None,
            broken: String::new(),
            last_contact: Instant::now(),
            blocked: None,
        }
    }

    fn is_waiting(&self) -> bool {
        self.outcome.is_none() && self.connection.is_none()
    }
}

impl Watch<'_> {
    fn log(&self, shard: &Shard, text: &str) {
        let prefix = if self.task.flags.shards > 1 { format!("{}: ", shard.name) } else { String::new() };
        for line in text.lines() {
            self.bar.suspend(|| errln!("{prefix}{line}"));
        }
    }

    fn finish(&self, shard: &mut Shard, outcome: Result<End, String>) {
        if let Err(reason) = &outcome {
            self.log(shard, &format!("did not finish: {reason}"));
        }
        shard.outcome = Some(outcome);
        self.bar.inc(1);
    }

    fn receive(&self, shard: &mut Shard) {
        let Some(mut connection) = shard.connection.take() else { return };
        let (messages, is_open) = connection.receive();
        for message in messages {
            let attempt = shard.attempts.last_mut().expect("a connection belongs to an attempt");
            match message {
                Message::Progress { text, offset } => {
                    // Blocks do not count, or a run that cannot be stored would be fetched forever.
                    (attempt.offset, shard.last_contact) = (offset, Instant::now());
                    self.log(shard, &self.task.with_local_paths(&text));
                }
                Message::Violation(text) => attempt.violation = Some(text),
                Message::End(end) => {
                    attempt.end = Some(end);
                    connection.order(RELEASE);
                    if end.is_evicted {
                        self.log(shard, "the pod was evicted");
                    } else {
                        self.finish(shard, Ok(end));
                    }
                }
                Message::Begin | Message::Block { .. } | Message::Complete(_) | Message::Removed(_) => {}
            }
        }
        if is_open {
            shard.connection = Some(connection);
        } else {
            let reason = connection.close();
            if reason != shard.broken && shard.attempts.last().is_some_and(|last| last.end.is_none()) {
                self.log(shard, &format!("lost the connection to the pod: {reason}"));
            }
            shard.broken = reason;
        }
    }

    /// Connects the waiting shards to their pods. An error ends the whole Job.
    fn poll(&self, shards: &mut [Shard]) -> Result<(), CommandError> {
        let has_running = shards.iter().any(|shard| shard.connection.is_some());
        let objects = self.job.objects();
        let events: LazyCell<Value, _> = LazyCell::new(|| self.job.events());
        for (index, shard) in shards.iter_mut().enumerate().filter(|(_, shard)| shard.is_waiting()) {
            match objects.as_ref().map(|objects| status::of_shard(objects, index)) {
                Err(error) if shard.last_contact.elapsed() > LEASE => {
                    self.finish(shard, Err(error.to_string()));
                }
                Err(_) => {}
                Ok(State::Running { pod, node }) => self.connect(shard, pod, node)?,
                Ok(State::Failed(reason)) => self.finish(shard, Err(reason)),
                Ok(State::Unusable(reason)) => {
                    let (image, program) = (self.task.image, program());
                    let text = format!("{image} needs this version of `{program}` in its PATH: {reason}");
                    return Err(CommandError::usage(&text));
                }
                Ok(State::Pending { object, obstacle }) => {
                    let obstacle = obstacle.or_else(|| status::warning(&events, object));
                    // After an eviction, the end of another shard may make room.
                    self.wait(shard, obstacle, has_running && !shard.attempts.is_empty())?;
                }
            }
        }
        Ok(())
    }

    fn wait(
        &self,
        shard: &mut Shard,
        obstacle: Option<String>,
        is_tolerated: bool,
    ) -> Result<(), CommandError> {
        if let (Some(obstacle), None) = (&obstacle, shard.blocked) {
            self.log(shard, &format!("waiting: {obstacle}"));
        }
        if is_tolerated {
            (shard.blocked, shard.last_contact) = (None, Instant::now());
        }
        shard.blocked = obstacle.is_some().then(|| shard.blocked.unwrap_or_else(Instant::now));
        let timeout = self.task.flags.pending_timeout;
        if shard.blocked.is_some_and(|since| since.elapsed() > timeout)
            || shard.last_contact.elapsed() > timeout.saturating_add(MAX_START)
        {
            let obstacle = obstacle.unwrap_or_else(|| "Kubernetes gives no reason".to_owned());
            let text =
                format!("the pod of {} did not start within --pending-timeout: {obstacle}", shard.name);
            return Err(CommandError::usage(&text));
        }
        Ok(())
    }

    fn connect(&self, shard: &mut Shard, pod: &str, node: &str) -> Result<(), CommandError> {
        let folder = self.downloads.join(pod);
        if shard.attempts.iter().all(|attempt| attempt.folder != folder) {
            let again = if shard.attempts.is_empty() { "" } else { " again" };
            self.log(shard, &format!("runs{again} in pod {pod} on {node}"));
            shard.attempts.push(Attempt { folder: folder.clone(), violation: None, end: None, offset: 0 });
            (shard.blocked, shard.last_contact) = (None, Instant::now());
        }
        if shard.last_contact.elapsed() > LEASE {
            self.finish(shard, Err(format!("the pod {pod} cannot be reached: {}", shard.broken)));
        } else if let Some(attempt) =
            shard.attempts.last().filter(|last| last.folder == folder && last.end.is_none())
        {
            let connection = Connection::open(self.job.sender(pod, attempt.offset), folder);
            shard.connection = Some(connection.map_err(|error| CommandError::harness(&error))?);
        }
        Ok(())
    }
}
