//! The keys of a fixture file. `.ci/cases/README.md` explains each key.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use toml::Spanned;

pub(super) type Table = BTreeMap<String, String>;

/// A file with cases, and the settings that they share.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Fixture {
    /// Only `.ci/run` reads this key.
    install: Vec<String>,
    pub needs: Vec<Need>,
    pub tags: Vec<Tag>,
    pub copy: Vec<String>,
    pub files: Table,
    pub env: Table,
    pub variables: Table,
    pub secrets: Vec<String>,
    pub in_memory: bool,
    pub odd_folder: bool,
    pub own_binary: bool,
    pub setup: Vec<Spanned<Step>>,
    pub case: Vec<Case>,
}

/// Something that the machine must offer, and that cannot be installed.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Need {
    Root,
    Tun,
    LoopDevices,
}

/// A suffix of a test's name, by which `.config/nextest.toml` schedules the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Tag {
    Long,
    Alone,
    Timed,
    Compiles,
    Docker,
    Engine,
    Benchmark,
    /// The case belongs to the suite `slow`, although the other cases of its fixture do not.
    Slow,
}

/// A list of steps. With `matrix`, `variants` or `each-system`, it becomes several tests.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Case {
    pub name: String,
    pub tags: Vec<Tag>,
    pub matrix: BTreeMap<String, Vec<String>>,
    pub variants: BTreeMap<String, Table>,
    #[serde(rename = "each-system")]
    pub each_system: bool,
    pub step: Vec<Spanned<Step>>,
}

/// At most one action, and the assertions that must hold after it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Step {
    // The action.
    pub write: Table,
    pub run: Option<String>,
    pub start: Option<String>,
    pub stop: Option<Stop>,
    pub input: String,
    pub env: Table,
    pub save_stdout: Option<String>,
    pub capture: Option<String>,

    // When the step runs, or runs again.
    #[serde(with = "humantime_serde")]
    pub wait_up_to: Option<Duration>,
    pub always: bool,
    pub may_miss: bool,

    // The assertions.
    pub exit: OneOrMany<i32>,
    pub verdict: Option<Verdict>,
    pub anomaly: Option<String>,
    pub took_effect: OneOrMany<String>,
    pub json: Vec<JsonAssertion>,
    pub prints: OneOrMany<String>,
    pub never_prints: OneOrMany<String>,
    pub prints_nothing: bool,
    pub exists: OneOrMany<String>,
    pub absent: OneOrMany<String>,
    pub files: Vec<FileAssertion>,
}

/// How to end the command in the background.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Stop {
    CloseInput,
    Sigint,
    Sigterm,
    Sigkill,
}

/// The verdict of a run, with its exit code.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    Valid = 0,
    Invalid = 1,
    Unknown = 2,
}

/// An assertion on the values that a path selects in a JSON file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct JsonAssertion {
    pub file: Option<String>,
    pub path: String,
    pub equals: Option<Value>,
    pub contains: OneOrMany<String>,
    pub lacks: OneOrMany<String>,
    pub count: Option<usize>,
}

/// An assertion on the files that match a pattern. A folder stands for all files below it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct FileAssertion {
    pub path: String,
    pub contains: OneOrMany<String>,
    pub lacks: OneOrMany<String>,
    pub matches: Option<String>,
    pub min_bytes: Option<u64>,
    pub max_bytes: Option<u64>,
    pub max_lines: Option<usize>,
}

/// A list, which needs no brackets if it has one element.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged, expecting = "a value of the wrong type for this key")]
pub(super) enum OneOrMany<T> {
    One(T),
    Many(Vec<T>),
}

impl<T> OneOrMany<T> {
    pub(super) fn all(&self) -> &[T] {
        match self {
            OneOrMany::One(value) => std::slice::from_ref(value),
            OneOrMany::Many(values) => values,
        }
    }
}

impl<T> Default for OneOrMany<T> {
    fn default() -> Self {
        OneOrMany::Many(Vec::new())
    }
}
