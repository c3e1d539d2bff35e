//! Reads of the output. A *pass* begins at cursor 0, and each of its reads continues where the one before has
//! ended.

use rashomon_core::Kind;
use rashomon_core::history::Pair;
use serde::Deserialize;

use super::{Record, Records, WINDOW};
use crate::anomalies::completed;
use crate::describe::returned;

/// The two outputs in which each record appears once.
const OUTPUTS: [&str; 2] = ["the counts", "the windows and late records"];

#[derive(Deserialize)]
struct Question {
    #[serde(default)]
    pass: u64,
    cursor: u64,
    /// The ids of the last records, which close the windows of all others. The client has waited for their
    /// effect.
    closing: Option<Vec<u64>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Page {
    cursor: u64,
    counts: Vec<(u64, u64, u64)>,
    windows: Vec<(u64, u64, Vec<u64>)>,
    late: Vec<u64>,
    /// The output of the user's functions, which has its own checker.
    processed: Vec<serde::de::IgnoredAny>,
}

/// How the output shows a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Entry {
    Count(u64),
    Window(u64),
    Late,
}

impl Entry {
    fn output(self) -> usize {
        usize::from(!matches!(self, Entry::Count(_)))
    }

    fn describe(self) -> String {
        match self {
            Entry::Count(count) => format!("number {count} of its key"),
            Entry::Window(end) => format!("in the window that ends at {end}"),
            Entry::Late => "late".to_owned(),
        }
    }
}

/// The first time that a read showed a record in one of the outputs.
pub(super) struct Sighting {
    record: u32,
    entry: Entry,
    pub(super) read: u32,
    known_at: u64,
}

impl Sighting {
    pub(super) fn is_late(&self) -> bool {
        self.entry == Entry::Late
    }
}

#[derive(Default)]
pub(super) struct Pass {
    cursor: u64,
    /// For each sighting, the read of this pass that showed it.
    shown: Vec<Option<u32>>,
    /// So many sightings were looked for at an end of the output.
    compared: usize,
}

impl Records {
    pub(super) fn read(&mut self, read: &Pair<'_>) -> Result<(), serde_json::Error> {
        let Some(result) = returned(read) else { return Ok(()) };
        let (question, page) = (Question::deserialize(&read.invoke.value)?, Page::deserialize(result)?);
        // A read that does not continue its pass may overlap with another one.
        if question.cursor != self.passes.entry(question.pass).or_default().cursor {
            return Ok(());
        }
        let mut pass = Pass { cursor: page.cursor, ..self.passes.remove(&question.pass).unwrap_or_default() };
        self.pass_bytes -= size_of_val(&pass.shown[..]);
        let counts = page.counts.iter().map(|(key, id, count)| (*id, Some(*key), Entry::Count(*count)));
        let windows = page
            .windows
            .iter()
            .flat_map(|(key, end, ids)| ids.iter().map(|id| (*id, Some(*key), Entry::Window(*end))));
        for (id, key, entry) in
            counts.chain(windows).chain(page.late.iter().map(|id| (*id, None, Entry::Late)))
        {
            self.see(&mut pass, id, key, entry, read);
        }
        if page.counts.is_empty()
            && page.windows.is_empty()
            && page.late.is_empty()
            && page.processed.is_empty()
        {
            self.find_retracted(&mut pass, read.invoke.index);
            if let Some(last) = question.closing.filter(|_| !self.has_final_read) {
                self.find_lost(&last, read.invoke.index);
            }
        }
        self.pass_bytes += size_of_val(&pass.shown[..]);
        self.passes.insert(question.pass, pass);
        Ok(())
    }

    fn see(&mut self, pass: &mut Pass, id: u64, key: Option<u64>, entry: Entry, read: &Pair<'_>) {
        let call = read.invoke.index;
        let position =
            self.positions.get(&id).filter(|position| key.is_none_or(|key| key == self.sent[**position].key));
        let Some(&position) = position else {
            return self.findings.report("phantom", &[call], || {
                format!("record {id} is in the output, but was not sent, or had another key")
            });
        };
        let first =
            *self.sent[position].first[entry.output()].get_or_insert(self.sightings.len() as u32) as usize;
        if first == self.sightings.len() {
            self.sightings.push(Sighting {
                record: position as u32,
                entry,
                read: call as u32,
                known_at: completed(read),
            });
            self.verify(position, entry, call);
        }
        pass.shown.resize(pass.shown.len().max(first + 1), None);
        let (emit, sighting) = (self.sent[position].emit, &self.sightings[first]);
        if let Some(before) = pass.shown[first].replace(call as u32) {
            self.findings.report("duplicate", &[emit, before.into(), call], || {
                format!("record {id} is twice in {}", OUTPUTS[entry.output()])
            });
        } else if sighting.entry != entry {
            let because = || {
                format!(
                    "record {id} was {}, and in another pass {}",
                    sighting.entry.describe(),
                    entry.describe()
                )
            };
            self.findings.report("retracted", &[sighting.read.into(), call], because);
        }
    }

    /// Checks a new entry against the input.
    fn verify(&mut self, position: usize, entry: Entry, call: u64) {
        let Record { id, key, time, emit, .. } = self.sent[position];
        let (end, highest) = ((time - time % WINDOW).saturating_add(WINDOW), self.highest_time);
        let (name, other, reason) = match entry {
            Entry::Count(count) => match self.counts.insert((key, count), call as u32) {
                Some(other) => ("wrong-count", other.into(), "so is another record".to_owned()),
                None if count == 0 => ("wrong-count", emit, "counts begin with 1".to_owned()),
                None => return,
            },
            Entry::Window(shown) if shown != end => ("wrong-window", emit, format!("its time is {time}")),
            _ if highest < end => {
                ("early-window", emit, format!("no record with a time of {end} or more had been sent"))
            }
            _ => return,
        };
        self.findings
            .report(name, &[other, call], || format!("record {id} is {}, but {reason}", entry.describe()));
    }

    /// A pass that has reached the end must have shown all that was visible before.
    fn find_retracted(&mut self, pass: &mut Pass, call: u64) {
        let known = self.sightings.partition_point(|sighting| sighting.known_at < call);
        if let Some(missing) =
            (pass.compared..known).find(|position| pass.shown.get(*position).is_none_or(Option::is_none))
        {
            let Sighting { record, entry, read, .. } = self.sightings[missing];
            let id = self.sent[record as usize].id;
            let because = || {
                format!(
                    "record {id} was {}, and a later pass over the whole output lacks that",
                    entry.describe()
                )
            };
            self.findings.report("retracted", &[read.into(), call], because);
        }
        pass.compared = pass.compared.max(known);
    }

    /// Checks that the output is complete. Without the `last` records in the history, nothing is due.
    fn find_lost(&mut self, last: &[u64], call: u64) {
        let find = |id| Some(&self.sent[*self.positions.get(id)?]).filter(|record| record.ended_at < call);
        let Some(last) = last.iter().map(find).collect::<Option<Vec<&Record>>>() else { return };
        let Some(closed_at) = last.iter().map(|record| record.time).min() else { return };
        self.has_final_read = true;
        if let Some(refused) = last.iter().find(|record| record.outcome != Kind::Ok) {
            let because = || "the input accepted no record in time after all faults were healed".to_owned();
            return self.findings.report("stuck", &[refused.emit], because);
        }
        for record in self.sent.iter().filter(|record| record.outcome == Kind::Ok && record.ended_at < call) {
            let Record { id, time, emit, first, .. } = *record;
            let due = if time / WINDOW < closed_at / WINDOW { 2 } else { 1 };
            if let Some(output) = first[..due].iter().position(Option::is_none) {
                let because = || {
                    format!(
                        "record {id} was acknowledged, and is missing from {} at the end",
                        OUTPUTS[output]
                    )
                };
                self.findings.report("lost", &[emit, call], because);
            }
        }
        for Sighting { record, entry, read, .. } in
            self.sightings.iter().filter(|sighting| sighting.known_at < call)
        {
            let Record { id, key, .. } = self.sent[*record as usize];
            if let Entry::Count(count @ 2..) = *entry
                && !self.counts.contains_key(&(key, count - 1))
            {
                let because = || {
                    format!(
                        "record {id} is number {count} of key {key}, and the number before is missing at the end"
                    )
                };
                self.findings.report("lost", &[(*read).into(), call], because);
            }
        }
    }
}
