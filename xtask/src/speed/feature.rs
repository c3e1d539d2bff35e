//! What a row of the table measures.

/// A feature with an input of one size.
pub(super) struct Feature {
    pub(super) name: String,
    /// The steps run in a new folder. Only the last one is measured, and the others make its input.
    pub(super) steps: Vec<Step>,
    /// What to count in a feature that runs for a fixed time, and so does more work if it is faster.
    pub(super) counted: Option<Counted>,
    /// Something else that does the same work.
    pub(super) peer: Option<Peer>,
    /// Why the feature cannot be measured.
    pub(super) skipped: Option<String>,
}

impl Feature {
    pub(super) fn new(name: impl Into<String>, steps: impl Into<Vec<Step>>) -> Feature {
        Feature { name: name.into(), steps: steps.into(), counted: None, peer: None, skipped: None }
    }

    pub(super) fn skipped(name: impl Into<String>, reason: &str) -> Feature {
        Feature { skipped: Some(reason.to_owned()), ..Feature::new(name, []) }
    }

    /// Whether the result depends on which binary is measured.
    pub(super) fn uses_binary(&self) -> bool {
        !matches!(self.steps.last(), Some(Step::Xtask(_)))
    }
}

#[derive(Clone)]
pub(super) enum Step {
    /// Writes a file.
    File { name: &'static str, text: String },
    /// Runs `rashomon` with these arguments. With another exit code, it may have done less work.
    Rashomon { arguments: String, exit: i32 },
    /// Runs this program with these arguments, to make an input or to call the Rust API.
    Xtask(String),
    /// Opens this page in a browser, and waits until it is drawn.
    Browser(&'static str),
}

impl Step {
    /// Writes `plan.toml`, with these keys after the version.
    pub(super) fn plan(keys: &str) -> Step {
        Step::File { name: "plan.toml", text: format!("version = 1\n{keys}") }
    }

    /// A command that must succeed. If it has a verdict, that must be valid.
    pub(super) fn valid(arguments: impl Into<String>) -> Step {
        Step::Rashomon { arguments: arguments.into(), exit: 0 }
    }

    /// A command that must find a violation.
    pub(super) fn invalid(arguments: impl Into<String>) -> Step {
        Step::Rashomon { arguments: arguments.into(), exit: 1 }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Counted {
    /// The successful operations of a run.
    Operations,
    /// The kills and power failures of all runs of a search.
    Crashes,
}

/// What the rate of a feature is compared with.
pub(super) enum Peer {
    /// Another system, or the same one with other settings.
    Feature(Box<Feature>),
    /// `redis-benchmark`, without Rashomon.
    RedisBenchmark,
}

impl Peer {
    pub(super) fn name(&self) -> &str {
        match self {
            Peer::Feature(feature) => &feature.name,
            Peer::RedisBenchmark => "redis-benchmark",
        }
    }
}

/// What all inputs are derived from.
#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) seed: u64,
    /// An input is this many times the usual one.
    pub(super) scale: u64,
}
