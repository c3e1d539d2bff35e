//! The disk of an OSD: its copy of each placement group.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::rpc::RequestId;
use rashomon_kit::Journaled;
use rashomon_kit::kv::{Answer, LastRequest, Register, Table};

use super::bugs::DIVERGENT_ENTRIES_KEPT;
use super::map::FullMap;
use super::protocol::{Change, Contents, Cx, Entry, Info, Progress, Record, Version};

/// Maximum number of bytes of JSON that the changes in one message have.
const BATCH_BYTES: usize = 7 << 10;

/// One copy of a group: the objects as of the tail, and the log after it. So an entry is rolled back by
/// removing it.
#[derive(Debug, Default)]
pub(super) struct Replica {
    pub(super) progress: Progress,
    pub(super) tail: Version,
    pub(super) log: VecDeque<Entry>,
    objects: Table<Register>,
    /// The last trimmed request of each session.
    requests: Table<LastRequest>,
}

impl Replica {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Append(entry) => self.log.push_back(entry.clone()),
            Change::Trim { to, keeps_requests } => {
                while let Some(Entry { version, request, answer, key, value }) =
                    self.log.pop_front_if(|entry| entry.version.1 <= *to)
                {
                    self.tail = version;
                    if let Some(value) = value {
                        self.objects.insert(Register(key, value));
                    }
                    if *keeps_requests {
                        self.remember(request, answer);
                    }
                }
            }
            Change::RollBack(to) => self.log.retain(|entry| entry.version.1 <= *to),
            Change::Reset(tail) => {
                let progress = Progress { is_incomplete: true, activated: 0, ..self.progress };
                *self = Replica { progress, tail: *tail, ..Replica::default() };
            }
            Change::Object(key, value) => self.objects.insert(Register(key.clone(), *value)),
            Change::Request(request, answer) => self.remember(*request, *answer),
            Change::Objects(page) => self.objects.insert_page(page),
            Change::Requests(page) => self.requests.insert_page(page),
            Change::Complete => self.progress.is_incomplete = false,
            Change::Activate(interval) => self.progress.activated = *interval,
            Change::Start(interval) => self.progress.started = *interval,
        }
        self.progress.head = self.log.back().map_or(self.tail, |entry| entry.version);
    }

    fn remember(&mut self, request: RequestId, answer: Answer) {
        self.requests.insert(LastRequest(request.session, request.sequence, answer));
    }

    /// The value of an object after the log entries up to `position`.
    pub(super) fn read(&self, key: &str, position: u64) -> Option<i64> {
        let last = self.log.iter().rfind(|entry| entry.version.1 <= position && entry.key == key);
        last.map_or_else(|| self.objects.get(key).map(|Register(_, value)| *value), |entry| entry.value)
    }

    /// The last request of a session, its answer, and a position that includes it.
    pub(super) fn last_request(&self, session: u64) -> Option<(RequestId, Answer, u64)> {
        if let Some(entry) = self.log.iter().rfind(|entry| entry.request.session == session) {
            return Some((entry.request, entry.answer, entry.version.1));
        }
        let LastRequest(session, sequence, answer) = *self.requests.get(&session)?;
        Some((RequestId { session, sequence }, answer, self.tail.1))
    }

    pub(super) fn info(&self) -> Info {
        let mut ends = vec![self.tail];
        for Entry { version, .. } in &self.log {
            ends.pop_if(|end| end.0 == version.0);
            ends.push(*version);
        }
        Info { progress: self.progress, tail: self.tail, ends }
    }

    /// The changes that make another copy equal to this one: those for its log, and those of a backfill if it
    /// needs one.
    pub(super) fn recovery(&self, other: &Info, cx: &Cx<'_>) -> (Vec<Change>, Vec<Change>) {
        // One primary wrote all entries of an interval. So two logs agree up to the shorter run of an
        // interval that both have.
        let agreed = |own: &Version| Some(other.ends.iter().find(|end| end.0 == own.0)?.1.min(own.1));
        let mut common = self.info().ends.iter().rev().find_map(agreed);
        if cx.has(DIVERGENT_ENTRIES_KEPT) {
            common = Some(other.progress.head.1.min(self.progress.head.1));
        }
        match common
            .filter(|common| *common >= self.tail.1.max(other.tail.1) && !other.progress.is_incomplete)
        {
            Some(common) => (
                self.log_after(common, (other.progress.head.1 > common).then_some(Change::RollBack(common))),
                Vec::new(),
            ),
            None => self.full_copy(),
        }
    }

    fn log_after(&self, position: u64, first: Option<Change>) -> Vec<Change> {
        first
            .into_iter()
            .chain(self.log.iter().filter(|entry| entry.version.1 > position).cloned().map(Change::Append))
            .collect()
    }

    fn full_copy(&self) -> (Vec<Change>, Vec<Change>) {
        let mut backfill =
            self.objects.parts(|Register(key, value)| Change::Object(key, value), Change::Objects);
        let request =
            |LastRequest(session, sequence, answer)| Change::Request(RequestId { session, sequence }, answer);
        backfill.extend(self.requests.parts(request, Change::Requests));
        backfill.extend((!self.progress.is_incomplete).then_some(Change::Complete));
        (self.log_after(0, Some(Change::Reset(self.tail))), backfill)
    }

    /// The head and the objects, if the copy is complete.
    pub(super) fn contents(&self) -> Option<Contents> {
        let mut objects: BTreeMap<String, i64> =
            self.objects.rows().map(|Register(key, value)| (key.clone(), *value)).collect();
        objects.extend(self.log.iter().filter_map(|entry| Some((entry.key.clone(), entry.value?))));
        (!self.progress.is_incomplete).then_some((self.progress.head.1, objects))
    }

    pub(super) fn describe(&self) -> String {
        let Progress { head, is_incomplete, activated, started } = self.progress;
        let (tail, ids) = (self.tail, self.requests.len());
        let log = if is_incomplete { "incomplete, log" } else { "log" };
        format!("{log} {tail} to {head}, activated {activated}, started {started}, {ids} older request ids")
    }
}

/// The first changes, as many as fit into a message.
pub(super) fn batch<'a>(changes: impl IntoIterator<Item = &'a Change>, cx: &Cx<'_>) -> Vec<Change> {
    let escaped =
        |key: &str| key.bytes().map(|byte| if byte.is_ascii_alphanumeric() { 1 } else { 6 }).sum::<usize>();
    let mut bytes = 0;
    let fits = |change: &&Change| {
        bytes += match change {
            Change::Append(Entry { key, .. }) => 224 + escaped(key),
            Change::Object(key, _) => 40 + escaped(key),
            Change::Request(..) => 112,
            Change::Objects(page) => 64 + page.bytes(),
            Change::Requests(page) => 64 + page.bytes(),
            _ => 64,
        };
        bytes <= BATCH_BYTES
    };
    changes.into_iter().take(cx.limit(usize::MAX, 16)).take_while(fits).cloned().collect()
}

#[derive(Debug, Default)]
pub(super) struct Store {
    pub(super) incarnation: Option<u64>,
    map: Option<Box<FullMap>>,
    replicas: Vec<Replica>,
    /// An empty copy, which is returned for groups that were never written.
    empty: Replica,
}

impl Store {
    pub(super) fn replica(&self, group: usize) -> &Replica {
        self.replicas.get(group).unwrap_or(&self.empty)
    }
}

impl Journaled for Store {
    type Record = Record;

    fn apply(&mut self, record: &Record) {
        match record {
            Record::Incarnation(incarnation) => self.incarnation = Some(*incarnation),
            Record::Changes(group, changes) => {
                self.replicas.resize_with(self.replicas.len().max(group + 1), Replica::default);
                for change in changes {
                    self.replicas[*group].apply(change);
                }
            }
            Record::Map(map) => self.map = Some(map.clone()),
            Record::Paxos(_) => {}
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let mut records = Vec::from_iter(self.incarnation.map(Record::Incarnation));
        records.extend(self.map.clone().map(Record::Map));
        for (group, replica) in self.replicas.iter().enumerate() {
            let (mut changes, backfill) = replica.full_copy();
            changes.extend(backfill);
            changes.extend([
                Change::Activate(replica.progress.activated),
                Change::Start(replica.progress.started),
            ]);
            records.extend(changes.chunks(8).map(|changes| Record::Changes(group, changes.to_vec())));
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_copy_is_stored_in_pages_and_keeps_its_objects_and_requests() {
        let (mut store, count) = (Store::default(), 5000);
        for position in 1..=count {
            let request = RequestId { session: position, sequence: 3 };
            let (version, key) = (Version(1, position), position.to_string());
            let entry = Entry { version, request, answer: Answer::Written, key, value: Some(7) };
            let trim = Change::Trim { to: position - 1, keeps_requests: true };
            store.apply(&Record::Changes(0, vec![Change::Append(entry), trim]));
        }
        let records = store.snapshot();
        assert!(records.len() < 30, "{} records", records.len());

        let mut restored = Store::default();
        for record in &records {
            restored.apply(&serde_json::from_str(&serde_json::to_string(record).unwrap()).unwrap());
        }
        assert_eq!(restored.replica(0).contents(), store.replica(0).contents());
        assert_eq!(restored.replica(0).read("17", count), Some(7));
        let request = RequestId { session: 17, sequence: 3 };
        assert_eq!(restored.replica(0).last_request(17), Some((request, Answer::Written, count - 1)));
    }
}
