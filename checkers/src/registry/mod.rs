//! The list of all checkers. Each has one entry and one name.

mod descriptions;
mod entries;

use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use rashomon_core::{Value, Verdict};

use crate::consistency::Data;
use crate::formats::Format;
use crate::isolation::Level;
use crate::linearizable::models::Register;
use crate::linearizable::{DataType, Linearizable};
use crate::{CheckError, Checker};
pub use descriptions::Description;

/// A checker from outside this workspace.
#[derive(Clone, Copy, Debug)]
pub struct ExternalChecker {
    /// Its name, which is also that of its verdicts.
    pub name: &'static str,
    /// What it decides, in one line.
    pub summary: &'static str,
    /// Makes the checker.
    pub make: fn() -> Box<dyn Checker>,
}

static EXTERNAL: OnceLock<Vec<(CheckerEntry, ExternalChecker)>> = OnceLock::new();

/// What the registry knows of a checker.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub struct CheckerEntry {
    /// Its name: in workloads, in verdicts, and for `rashomon check --model`.
    pub name: &'static str,
    /// Other names that [`find`] accepts: of data types, of other tools, and of earlier versions.
    pub aliases: &'static [&'static str],
    /// The noun that reports use for an operation's key, such as `job`. `None` for the keys of a store.
    pub noun: Option<&'static str>,
    /// Whether its objects can begin with this value.
    can_begin_with: fn(&Value) -> bool,
    /// Whether it can check by its search alone, without monitors.
    has_search: bool,
    /// Whether it can take a read of null for one of any value.
    pub(crate) has_nil_wildcards: bool,
    /// Whether it checks by an isolation level that the system promises.
    pub has_levels: bool,
    /// Whether it checks each key independently, so that a long history can be checked key by key.
    pub is_by_key: bool,
    /// The anomalies that more time or a later read could undo, such as a lost element. They count only after
    /// the final reads. All other anomalies are certain in any prefix of a history, and end a live run.
    pub provisional: &'static [&'static str],
    /// Whether it may accept final reads that lack acknowledged writes. A run then also checks durability.
    pub accepts_stale_reads: bool,
    /// The anomalies that it reports when the workload's closing phase has waited for its whole timeout.
    pub timeout_anomalies: &'static [&'static str],
    /// The kind of data in its histories, if their [consistency](crate::consistency) can be measured.
    pub data: Option<Data>,
    /// Makes the checker.
    build: fn(&Setup<'_>) -> Box<dyn Checker>,
}

/// What a checker must know of a history before it reads it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup<'a> {
    /// The name that the checker has in its verdicts.
    pub(crate) name: &'static str,
    /// The value of every key before the first operation; null if none was given.
    pub(crate) initial: &'a Value,
    /// The isolation level to check. Default: the strongest level that the history can show.
    pub(crate) isolation: Option<Level>,
    /// The time after which a lock may end.
    pub(crate) lease: Option<Duration>,
    /// Whether linearizability is checked by the search alone, without monitors.
    pub(crate) by_search: bool,
    /// The format of the history, which says how to read it.
    pub(crate) format: Format,
    /// Whether a read that answered null may have read anything.
    pub(crate) nil_reads_anything: bool,
    /// Whether the history comes from our `bank` workload, in which transfers have ids and all banks start
    /// with the same balances.
    pub(crate) has_transfer_ids: bool,
}

impl Setup<'_> {
    /// For a history that one of our workloads recorded.
    pub(crate) const RUN: Setup<'static> = Setup {
        name: "",
        initial: &Value::Null,
        isolation: None,
        lease: None,
        by_search: false,
        format: Format::Jsonl,
        nil_reads_anything: false,
        has_transfer_ids: true,
    };

    /// The checker of linearizability for a model.
    fn linearizable<M: DataType>(&self, model: M) -> Box<dyn Checker> {
        let checker = Linearizable::named(self.name, model);
        Box::new(if self.by_search { checker.by_search() } else { checker })
    }

    /// The register of each key.
    fn register(&self) -> Register {
        Register::cas().with_nil_reading_anything(self.nil_reads_anything).with_initial(self.initial)
    }
}

impl CheckerEntry {
    /// A checker without aliases and options.
    const fn new(name: &'static str, build: fn(&Setup<'_>) -> Box<dyn Checker>) -> CheckerEntry {
        CheckerEntry {
            name,
            aliases: &[],
            noun: None,
            can_begin_with: |_| false,
            has_search: false,
            has_nil_wildcards: false,
            has_levels: false,
            is_by_key: false,
            provisional: &[],
            accepts_stale_reads: false,
            timeout_anomalies: &[],
            data: None,
            build,
        }
    }

    /// Sets the noun that reports use for this checker's keys.
    const fn of(self, noun: &'static str) -> CheckerEntry {
        CheckerEntry { noun: Some(noun), ..self }
    }

    /// Sets the kind of data in this checker's histories.
    const fn on(self, data: Data) -> CheckerEntry {
        CheckerEntry { data: Some(data), ..self }
    }

    /// Sets the [provisional](Self::provisional) anomalies.
    const fn provisional(self, provisional: &'static [&'static str]) -> CheckerEntry {
        CheckerEntry { provisional, ..self }
    }

    /// The documentation of the checker. An external checker has only a summary.
    pub fn description(&self) -> Description {
        match external(self.name) {
            Some(checker) => {
                Description { checker: self.name, summary: checker.summary, ..Description::default() }
            }
            None => descriptions::find(self.name).expect("every built-in checker has a description"),
        }
    }

    /// Marks a checker of independent keys.
    const fn by_key(self) -> CheckerEntry {
        CheckerEntry { is_by_key: true, ..self }
    }

    /// The checker for histories that our own workloads record. `isolation` defaults to the strongest level.
    pub fn checker(&self, isolation: Option<Level>) -> Box<dyn Checker> {
        self.checker_with_lease(isolation, None)
    }

    /// Like [`Self::checker`], for a system whose locks may end after `lease`.
    pub fn checker_with_lease(&self, isolation: Option<Level>, lease: Option<Duration>) -> Box<dyn Checker> {
        (self.build)(&Setup { name: self.name, isolation, lease, ..Setup::RUN })
    }

    /// Whether its objects can begin with this value.
    pub(crate) fn begins_with(&self, value: &Value) -> bool {
        (self.can_begin_with)(value)
    }

    /// The checker for this history, or why there is none.
    pub(crate) fn checker_for(&self, setup: &Setup<'_>) -> Result<Box<dyn Checker>, CheckError> {
        if setup.by_search && !self.has_search {
            return Err(CheckError::NoSearch(self.name));
        }
        if !setup.initial.is_null() && !self.begins_with(setup.initial) {
            return Err(CheckError::Initial { checker: self.name, value: setup.initial.to_string() });
        }
        Ok((self.build)(&Setup { name: self.name, ..*setup }))
    }
}

impl fmt::Debug for CheckerEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CheckerEntry").field("name", &self.name).finish_non_exhaustive()
    }
}

/// All checkers, in the order in which people should see them.
pub fn checkers() -> impl Iterator<Item = &'static CheckerEntry> {
    EXTERNAL.get().into_iter().flatten().map(|(entry, _)| entry).chain(entries::CHECKERS)
}

/// Whether Rashomon itself has a checker of this name.
pub fn is_builtin(name: &str) -> bool {
    find(name).is_some() && external(name).is_none()
}

/// Why extensions cannot be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterError {
    /// Two extensions of this kind have this name.
    #[error("two {0} are called `{1}`")]
    Duplicate(&'static str, &'static str),
    /// A program can register extensions only once.
    #[error("extensions were added before")]
    Repeated,
}

/// Adds checkers, once for the whole program.
pub fn register(added: &[ExternalChecker]) -> Result<(), RegisterError> {
    for (position, ExternalChecker { name, .. }) in added.iter().enumerate() {
        if find(name).is_some() || added[..position].iter().any(|other| other.name == *name) {
            return Err(RegisterError::Duplicate("checkers", name));
        }
    }
    let build = |setup: &Setup<'_>| (external(setup.name).expect("it is registered").make)();
    let entries = added.iter().map(|checker| (CheckerEntry::new(checker.name, build), *checker));
    EXTERNAL.set(entries.collect()).map_err(|_| RegisterError::Repeated)
}

fn external(name: &str) -> Option<&'static ExternalChecker> {
    EXTERNAL.get()?.iter().map(|(_, checker)| checker).find(|checker| checker.name == name)
}

/// The checker of that name or alias.
pub fn find(name: &str) -> Option<&'static CheckerEntry> {
    checkers().find(|entry| entry.name == name || entry.aliases.contains(&name))
}

/// The checker of that name or alias, for histories that our own workloads record.
pub fn by_name(name: &str) -> Option<Box<dyn Checker>> {
    find(name).map(|entry| entry.checker(None))
}

/// The noun for the keys of a history, from the first of these verdicts whose checker has one.
pub fn noun(verdicts: &[Verdict]) -> Option<&'static str> {
    verdicts.iter().find_map(|verdict| find(&verdict.checker)?.noun)
}
