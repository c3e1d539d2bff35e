//! Checks power failures against an independent implementation of the rules, which shares no code with the
//! model.

use std::collections::BTreeSet;
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn attributes(is_folder: bool) -> Attributes {
    Attributes { mode: if is_folder { libc::S_IFDIR } else { libc::S_IFREG }, ..Attributes::default() }
}

fn name(text: &str) -> Name {
    (ROOT, text.into())
}

/// A disk with the synced, empty file `a`.
fn model(rules: Rules) -> (Model, InodeId) {
    let mut model =
        Model::new(rules, Box::new(tempfile::tempfile().unwrap()), attributes(true), SystemTime::UNIX_EPOCH);
    let file = model.create(Some(name("a")), attributes(false)).unwrap();
    model.sync_all().unwrap();
    (model, file)
}

const FSYNC: &Scope = &Scope { is_data_only: false, range: None };
const FDATASYNC: &Scope = &Scope { is_data_only: true, range: None };

fn rules() -> impl Strategy<Value = Rules> {
    prop_oneof![Just(Rules::Default), Just(Rules::Strict)]
}

/// Whether a file may have these contents, given its synced version and all later ones.
fn are_legal_contents(found: &[u8], versions: &[Vec<u8>], block: usize) -> bool {
    let is_truncation = |index: &usize| versions[*index].len() < versions[index - 1].len();
    // Try each truncation as the first lost change, and also the case in which no truncation is lost.
    (1..versions.len()).filter(is_truncation).chain([versions.len()]).any(|end| {
        let sizes = versions[(1..end).rfind(is_truncation).unwrap_or(0)].len()..=versions[end - 1].len();
        let truncated = |index: usize| {
            let mut version = versions[index].clone();
            version.truncate(versions[index..end].iter().map(Vec::len).min().unwrap());
            [version, vec![0; found.len()]].concat()
        };
        let candidates: Vec<Vec<u8>> = (0..end).map(truncated).collect();
        let is_old = |(index, bytes): (usize, &[u8])| {
            candidates.iter().any(|old| old[index * block..].starts_with(bytes))
        };
        sizes.contains(&found.len()) && found.chunks(block).enumerate().all(is_old)
    })
}

type Edits = Vec<(Name, Option<InodeId>)>;

/// The directory operations since everything was durable.
#[derive(Debug, Default)]
struct History {
    start: Entries,
    operations: Vec<Edits>,
    synced: BTreeSet<usize>,
}

impl History {
    /// The reachable entries after some of the operations.
    fn after(&self, is_kept: impl Fn(usize) -> bool) -> Entries {
        let mut entries = self.start.clone();
        for index in (0..self.operations.len()).filter(|index| is_kept(*index)) {
            for (name, target) in &self.operations[index] {
                entries.remove(name);
                entries.extend(target.map(|target| (name.clone(), target)));
            }
        }
        let reachable = below(&entries, ROOT);
        entries.retain(|name, _| reachable.contains(&name.0));
        entries
    }

    fn sync(&mut self, id: InodeId, rules: Rules) {
        let now = self.after(|_| true);
        let is_folder = id == ROOT || now.keys().any(|name| name.0 == id);
        let has_new_name = (0..self.operations.len()).any(|index| {
            !self.synced.contains(&index) && self.operations[index].iter().any(|(_, new)| *new == Some(id))
        });
        let commits = rules == Rules::Default && (is_folder || has_new_name);
        for (index, edits) in self.operations.iter().enumerate() {
            if commits || edits.iter().any(|(name, _)| name.0 == id) {
                self.synced.insert(index);
            }
        }
    }

    fn allows(&self, found: &Entries, rules: Rules) -> bool {
        let names = |index: usize| self.operations[index].iter().map(|(name, _)| name);
        let needs = |later: usize, earlier: usize| {
            rules == Rules::Default || names(later).any(|name| names(earlier).any(|other| other == name))
        };
        (0..1_u32 << self.operations.len()).any(|subset| {
            let is_kept = |index: usize| subset >> index & 1 == 1;
            let is_closed = |later| {
                !is_kept(later) || (0..later).all(|earlier| is_kept(earlier) || !needs(later, earlier))
            };
            self.synced.iter().copied().all(is_kept)
                && (0..self.operations.len()).all(is_closed)
                && self.after(is_kept) == *found
        })
    }
}

/// An inode and its descendants.
fn below(entries: &Entries, id: InodeId) -> Vec<InodeId> {
    let children = entries.iter().filter(|(name, _)| name.0 == id);
    children.flat_map(|(_, child)| below(entries, *child)).chain([id]).collect()
}

/// Applies a random directory operation, if the kernel would allow it.
fn operate(model: &mut Model, history: &mut History, (kind, from, to): (u8, usize, usize)) -> Option<Edits> {
    let now = history.after(|_| true);
    let folders: Vec<InodeId> =
        below(&now, ROOT).into_iter().filter(|id| model.inodes[id].is_folder()).collect();
    let to: Name = (folders[to / 3 % folders.len()], ["a", "b", "c"][to % 3].into());
    let old = now.get(&to).copied();
    if kind < 3 && old.is_none() {
        return Some(vec![(to.clone(), model.create(Some(to), attributes(kind > 0)).ok())]);
    }
    let (from, id) = now.iter().cycle().nth(from).map(|(name, id)| (name.clone(), *id))?;
    let may_move = old != Some(id) && !below(&now, id).contains(&to.0);
    match kind {
        3 if old.is_none() && !folders.contains(&id) => {
            model.link(id, to.clone()).ok().map(|()| vec![(to, Some(id))])
        }
        4 => model.remove(from.clone()).ok().map(|()| vec![(from, None)]),
        5 if may_move && !below(&now, old?).contains(&from.0) => {
            model.exchange(from.clone(), to.clone()).ok().map(|()| vec![(from, old), (to, Some(id))])
        }
        6..9 if may_move => {
            model.rename(from.clone(), to.clone()).ok().map(|()| vec![(from, None), (to, Some(id))])
        }
        9 | 10 => {
            let id = if kind == 9 { id } else { to.0 };
            model.sync(id, FSYNC).unwrap();
            history.sync(id, model.rules);
            None
        }
        _ => None,
    }
}

proptest! {
    #[test]
    fn contents_after_power_failures_are_legal(
        rules in rules(),
        rounds in vec((vec((0..8, 0..12_000_usize, 1..9000_usize), 0..8), any::<u64>()), 4),
    ) {
        let ((mut model, file), mut bytes, mut fill) = (model(rules), Vec::new(), 0);
        for (operations, seed) in rounds {
            let mut versions = vec![bytes.clone()];
            for (kind, start, length) in operations {
                let (end, size) = (start + length, bytes.len());
                match kind {
                    0 => model.sync(file, FDATASYNC).map(|()| versions.clear()),
                    1 | 2 => model.resize(file, start as u64).map(|()| bytes.resize(start, 0)),
                    3 => {
                        bytes[start.min(size)..end.min(size)].fill(0);
                        model.zero(file, start as u64..end as u64)
                    }
                    _ => {
                        fill += 1;
                        bytes.resize(size.max(end), 0);
                        bytes[start..end].fill(fill);
                        model.write(file, start as u64, &bytes[start..end])
                    }
                }.unwrap();
                prop_assert!(model.read(file, 0..1 << 20).unwrap() == bytes);
                versions.push(bytes.clone());
            }
            let outcome = model.power_off(seed).unwrap();
            let found = model.read(file, 0..1 << 20).unwrap();
            let block = if rules == Rules::Strict { 512 } else { 4096 };
            prop_assert!(are_legal_contents(&found, &versions, block));
            prop_assert!(outcome.lost_bytes > 0 || found == bytes, "a loss is not reported");
            // A truncation copies the last page for the current and for the durable version.
            prop_assert!(model.pages.used() <= 2 * found.len().div_ceil(4096) as u64, "pages leak");
            bytes = found;
        }
    }

    #[test]
    fn names_after_power_failures_are_legal(
        rules in rules(),
        rounds in vec((vec((0..11_u8, 0..60_usize, 0..180_usize), 0..11), any::<u64>()), 5),
    ) {
        let (mut model, _) = model(rules);
        for (operations, seed) in rounds {
            let mut history = History { start: model.entries.clone(), ..History::default() };
            let links = |entries: &Entries, id: &InodeId| entries.values().filter(|other| *other == id).count();
            let mut never_removed = below(&history.start, ROOT);
            for operation in operations {
                let before = model.entries.clone();
                let edits = operate(&mut model, &mut history, operation);
                history.operations.extend(edits);
                never_removed.retain(|id| links(&model.entries, id) >= links(&before, id));
            }
            prop_assert_eq!(&model.entries, &history.after(|_| true));
            model.power_off(seed).unwrap();
            prop_assert!(history.allows(&model.entries, rules), "{history:?} {:?}", model.entries);
            prop_assert!(never_removed.iter().all(|id| model.inodes.contains_key(id)), "{history:?}");
        }
    }
}

/// All contents that `a` has after these operations and a power failure, with a digit for each block.
fn outcomes(rules: Rules, operate: impl Fn(&mut Model, InodeId) -> io::Result<()>) -> Vec<String> {
    let outcome = |seed| {
        let (mut model, file) = model(rules);
        operate(&mut model, file).and_then(|()| model.power_off(seed)).unwrap();
        let bytes = model.read(model.lookup(&name("a")).unwrap(), 0..1 << 20).unwrap();
        bytes.iter().step_by(rules.block() as usize).map(u8::to_string).collect()
    };
    (0..300).map(outcome).collect::<BTreeSet<String>>().into_iter().collect()
}

#[test]
fn an_append_tears_in_every_legal_way() {
    for (rules, length) in [(Rules::Default, 8192), (Rules::Strict, 1024)] {
        let found = outcomes(rules, |model, file| model.write(file, 0, &vec![1; length]));
        assert_eq!(found, ["", "0", "00", "01", "1", "10", "11"]);
    }
}

#[test]
fn replacing_a_file_needs_a_sync_of_the_file_and_of_the_folder() {
    let replace = |rules, syncs: &str| {
        outcomes(rules, |model, old| {
            let sync = |model: &mut Model, step, id| {
                if syncs.contains(step) { model.sync(id, FSYNC) } else { Ok(()) }
            };
            model.write(old, 0, &[1]).and_then(|()| model.sync(old, FSYNC))?;
            let new = model.create(Some(name("b")), attributes(false))?;
            model.write(new, 0, &[2])?;
            sync(model, "before", new)?;
            model.rename(name("b"), name("a"))?;
            sync(model, "after", new).and(sync(model, "folder", ROOT))
        })
    };
    assert_eq!(replace(Rules::Default, "before"), ["1", "2"]);
    assert_eq!(replace(Rules::Default, "folder"), ["", "0", "2"]);
    assert_eq!(replace(Rules::Default, "after"), ["2"]);
    assert_eq!(replace(Rules::Strict, "after"), ["1", "2"]);
    assert_eq!(replace(Rules::Strict, "before, folder"), ["2"]);
}

#[test]
fn a_deleted_file_is_freed_once_the_deletion_is_durable() {
    let (mut model, file) = model(Rules::Default);
    model.write(file, 0, &[1]).and_then(|()| model.remove(name("a"))).unwrap();
    model.release(file, 0);
    assert_eq!(model.pages.used(), 1);
    model.sync(ROOT, FSYNC).unwrap();
    assert_eq!(model.pages.used(), 0);
}

#[test]
fn nothing_unsynced_survives_a_failed_sync() {
    let write = |model: &mut Model, file| model.write(file, 0, &[1]).map(|()| model.has_failed_sync = true);
    assert_eq!(outcomes(Rules::Default, write), [""]);
}

#[test]
fn a_change_in_the_journal_survives_only_with_all_earlier_ones() {
    for seed in 0..300 {
        let (mut model, log) = model(Rules::Default);
        let new = model.create(Some(name("new")), attributes(false)).unwrap();
        model.resize(new, 4096).and_then(|()| model.rename(name("new"), name("b"))).unwrap();
        model.write(log, 0, &[1]).and_then(|()| model.power_off(seed)).unwrap();
        let size = |text| model.lookup(&name(text)).ok().map(|id| model.inodes[&id].contents.size());
        assert!(matches!((size("b"), size("a")), (None, Some(0)) | (Some(4096), _)), "seed {seed}");
    }
}

#[test]
fn a_synchronous_write_keeps_only_its_own_pages() {
    let found = outcomes(Rules::Default, |model, file| {
        model.write(file, 0, &[1; 8192])?;
        model.write(file, PAGE, &[2])?;
        model.sync(file, &Scope { is_data_only: true, range: Some(PAGE..PAGE + 1) })
    });
    assert_eq!(found, ["02", "12"]);
}

#[test]
fn a_second_sync_does_not_write_what_a_failed_sync_has_dropped() {
    let found = outcomes(Rules::Default, |model, file| {
        model.write(file, 0, &[1]).and_then(|()| model.sync(file, FSYNC))?;
        model.write(file, 0, &[2; 8192]).and_then(|()| model.drop_writes(file))?;
        assert_eq!(model.read(file, 0..1)?, [1]);
        model.sync(file, FSYNC)
    });
    assert_eq!(found, ["10"]);
}

#[test]
fn a_change_is_durable_after_35_seconds_unless_the_rules_are_strict() {
    let after = |rules, seconds: u64| {
        outcomes(rules, |model, file| {
            model.write(file, 0, &[1])?;
            model.now += Duration::from_secs(20);
            model.write(file, 0, &[2]).map(|()| model.now += Duration::from_secs(seconds - 20))
        })
    };
    assert_eq!(after(Rules::Default, 34), ["", "0", "1", "2"]);
    assert_eq!(after(Rules::Default, 35), ["1", "2"]);
    assert_eq!(after(Rules::Default, 55), ["2"]);
    assert_eq!(after(Rules::Strict, 55), ["", "0", "1", "2"]);
}
