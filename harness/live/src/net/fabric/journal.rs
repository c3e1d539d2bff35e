//! The message journal, a file that records whether and when each message was forwarded.
//!
//! It consists of JSON lines in gzip, so `zcat` reads it. The first line names the format. Then there is one
//! line for each message, with the decision of the switch, and one for each copy whose receiver was not
//! available. The last line says how many lines are missing.
//!
//! ```text
//! {"format":"rashomon-messages","version":1,"run":"..."}
//! {"time":15000000,"link":["n1","n2"],"sequence":7,"bytes":120,"kind":"append","marks":["delayed"],"at":[65000000]}
//! {"time":65000100,"link":["n1","n2"],"sequence":7,"receiver":"absent"}
//! {"end":true,"entries":2,"left_out":0}
//! ```
//!
//! `at` lists when copies are sent to the receiver's socket. It is empty if the message was dropped.
//! `receiver` is `absent` if a fault had killed or paused the process, and `refused` if the kernel did not
//! accept the message. A paused process may still receive it later. The kernel does not say which messages it
//! drops when a buffer is full. It only counts them for each link. So a line never claims that a message was
//! received.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_core::switch::Fate;
use rashomon_core::{Link, NodeId, RunId, Time};
use serde::Serialize;

/// Capacity of the write queue. Entries that do not fit are left out and counted.
const QUEUE: usize = 16 * 1024;
/// How long an entry may stay in memory. A harness that is killed loses these entries.
const FLUSH_AFTER: Duration = Duration::from_millis(500);

/// The file of the journal and its limits.
#[derive(Clone, Debug)]
pub(crate) struct JournalPlan {
    /// The file.
    pub(crate) path: PathBuf,
    /// The run.
    pub(crate) run: RunId,
    /// Maximum size in bytes, before compression.
    pub(crate) cap: u64,
}

/// How many lines a closed journal has, and whether it is complete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JournalSummary {
    /// Lines written, without the first and the last.
    pub entries: u64,
    /// Lines left out because the journal was full or the disk was too slow.
    pub left_out: u64,
    /// Why the journal is incomplete, if it is. A full disk stops the journal and not the run.
    pub error: Option<String>,
}

/// One line of the journal.
#[derive(Debug, Serialize)]
pub(crate) struct Entry {
    time: Time,
    link: (NodeId, NodeId),
    sequence: u64,
    #[serde(flatten)]
    content: Content,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum Content {
    Fate { bytes: usize, kind: String, marks: Vec<&'static str>, at: Vec<Time> },
    Missed { receiver: &'static str },
}

impl Entry {
    /// The decision of the switch about a message.
    pub(crate) fn fate(now: Time, link: Link, kind: String, bytes: usize, fate: &Fate) -> Entry {
        let content = Content::Fate {
            bytes,
            kind,
            marks: fate.applied.names().collect(),
            at: fate.deliveries.iter().map(|delivery| delivery.at).collect(),
        };
        Entry { time: now, link: (link.from, link.to), sequence: fate.sequence, content }
    }

    /// A copy was forwarded, but the receiver was not available or the kernel did not accept it.
    pub(crate) fn missed(now: Time, link: Link, sequence: u64, accepted: bool) -> Entry {
        let content = Content::Missed { receiver: if accepted { "absent" } else { "refused" } };
        Entry { time: now, link: (link.from, link.to), sequence, content }
    }
}

/// The forwarding thread's end of the journal.
#[derive(Debug)]
pub(crate) struct JournalWriter {
    queue: SyncSender<Entry>,
    left_out: Arc<AtomicU64>,
    full: Arc<AtomicBool>,
}

impl JournalWriter {
    /// Queues an entry for writing, without blocking. The entry is left out and counted if the file or the
    /// queue is full.
    pub(crate) fn write(&self, entry: impl FnOnce() -> Entry) {
        if self.full.load(Ordering::Relaxed) || self.queue.try_send(entry()).is_err() {
            self.left_out.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The journal's thread.
#[derive(Debug)]
pub(crate) struct Journal {
    thread: JoinHandle<(u64, io::Result<()>)>,
    left_out: Arc<AtomicU64>,
}

impl Journal {
    /// Creates the file and starts the thread, which ends when the writer is dropped.
    pub(crate) fn start(plan: &JournalPlan) -> io::Result<(Journal, JournalWriter)> {
        let file = BufWriter::new(File::create(&plan.path)?);
        // Use the fastest compression, to leave CPU time for the nodes.
        let mut encoder = GzEncoder::new(file, Compression::fast());
        let header =
            serde_json::json!({"format": "rashomon-messages", "version": 1, "run": plan.run.to_string()});
        writeln!(encoder, "{header}")?;
        let (queue, entries) = sync_channel(QUEUE);
        let left_out = Arc::new(AtomicU64::new(0));
        let full = Arc::new(AtomicBool::new(false));
        let writer = JournalWriter { queue, left_out: Arc::clone(&left_out), full: Arc::clone(&full) };
        let cap = plan.cap;
        let for_thread = Arc::clone(&left_out);
        let thread = std::thread::Builder::new().name("journal".to_owned()).spawn(move || {
            let mut written = 0;
            let ended = write(encoder, &entries, cap, &full, &for_thread, &mut written);
            (written, ended)
        })?;
        Ok((Journal { thread, left_out }, writer))
    }

    /// Waits for the last line. The writer must have been dropped.
    pub(crate) fn close(self) -> io::Result<JournalSummary> {
        let (entries, ended) =
            self.thread.join().map_err(|_| io::Error::other("the journal's thread panicked"))?;
        let error = ended.err().map(|error| format!("the message journal was cut short: {error}"));
        Ok(JournalSummary { entries, left_out: self.left_out.load(Ordering::Relaxed), error })
    }
}

/// The journal thread's main loop. Counts the entries written.
fn write(
    mut encoder: GzEncoder<BufWriter<File>>,
    queue: &Receiver<Entry>,
    cap: u64,
    full: &AtomicBool,
    left_out: &AtomicU64,
    entries: &mut u64,
) -> io::Result<()> {
    let mut bytes = 0;
    let mut line = Vec::new();
    let mut flushed = Instant::now();
    loop {
        if flushed.elapsed() >= FLUSH_AFTER {
            encoder.flush()?;
            flushed = Instant::now();
        }
        match queue.recv_timeout(FLUSH_AFTER) {
            Ok(_) if full.load(Ordering::Relaxed) => {
                left_out.fetch_add(1, Ordering::Relaxed);
            }
            Ok(entry) => {
                line.clear();
                serde_json::to_writer(&mut line, &entry)?;
                line.push(b'\n');
                bytes += line.len() as u64;
                if bytes > cap {
                    full.store(true, Ordering::Relaxed);
                    left_out.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                encoder.write_all(&line)?;
                *entries += 1;
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    let left_out = left_out.load(Ordering::Relaxed);
    let end = serde_json::json!({"end": true, "entries": entries, "left_out": left_out});
    writeln!(encoder, "{end}")?;
    encoder.finish()?.flush()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;
    use rashomon_core::switch::{AppliedFaults, Delivery};

    use super::*;

    const LINK: Link = Link { from: NodeId(1), to: NodeId(2) };

    fn entry(sequence: u64) -> Entry {
        let applied = AppliedFaults { delayed: true, ..AppliedFaults::default() };
        let fate = Fate {
            sequence,
            deliveries: [Delivery { at: Time(9), flip: None }].into_iter().collect(),
            applied,
        };
        Entry::fate(Time(4), LINK, String::new(), 0, &fate)
    }

    fn journal(cap: u64, count: u64) -> (Vec<serde_json::Value>, JournalSummary) {
        let dir = tempfile::tempdir().unwrap();
        let plan = JournalPlan { path: dir.path().join("messages.jsonl.gz"), run: RunId(1), cap };
        let (journal, writer) = Journal::start(&plan).unwrap();
        (0..count).for_each(|sequence| writer.write(|| entry(sequence)));
        drop(writer);
        let summary = journal.close().unwrap();
        let mut text = Vec::new();
        GzDecoder::new(File::open(&plan.path).unwrap()).read_to_end(&mut text).unwrap();
        let lines = text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        (lines.map(|line| serde_json::from_slice(line).unwrap()).collect(), summary)
    }

    #[test]
    fn a_journal_has_a_first_and_a_last_line() {
        let (lines, summary) = journal(1_000_000, 3);
        assert_eq!(summary, JournalSummary { entries: 3, left_out: 0, error: None });
        assert_eq!(lines.len(), 5);
        assert_eq!(lines[0]["format"], "rashomon-messages");
        assert_eq!(
            lines[2].to_string(),
            r#"{"time":4,"link":["n1","n2"],"sequence":1,"bytes":0,"kind":"","marks":["delayed"],"at":[9]}"#
                .parse::<serde_json::Value>()
                .unwrap()
                .to_string()
        );
        assert_eq!(lines[4]["left_out"], 0);
    }

    #[test]
    fn a_full_disk_stops_only_the_journal() {
        let plan = JournalPlan { path: PathBuf::from("/dev/full"), run: RunId(1), cap: 1_000_000 };
        let (journal, writer) = Journal::start(&plan).unwrap();
        (0..3).for_each(|sequence| writer.write(|| entry(sequence)));
        drop(writer);
        let error = journal.close().unwrap().error.unwrap();
        assert!(error.contains("No space left"), "{error}");
    }

    #[test]
    fn a_journal_has_a_maximum_size_and_counts_what_is_missing() {
        let (lines, summary) = journal(300, 50);
        assert!(summary.entries > 0 && summary.entries < 10, "{summary:?}");
        assert_eq!(summary.entries + summary.left_out, 50);
        let end = lines.last().unwrap();
        assert_eq!((&end["entries"], &end["left_out"]), (&summary.entries.into(), &summary.left_out.into()));
    }
}
