//! Notes, and which of them belong into a summary.

use serde::{Deserialize, Serialize};

use crate::{CommandLine, RunInfo, Status};

/// The number of seeds within which the zoo finds every seeded bug.
const ZOO_SEEDS: u32 = 2000;

/// A fact about a run that does not change its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The machine-readable category.
    pub kind: NoteKind,
    /// The human-readable text.
    pub text: String,
    /// Lines of a log, or the command of an [expectation](NoteKind::Expectation) or of
    /// [advice](NoteKind::Advice).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excerpt: Vec<String>,
}

impl Note {
    /// A note without an excerpt.
    pub fn new(kind: NoteKind, text: String) -> Note {
        Note { kind, text, excerpt: Vec::new() }
    }
}

impl RunInfo {
    /// A note if a seeded bug did not show, or if the system fails by design.
    pub fn expectation(&self, status: Status) -> Option<Note> {
        let system = self.system.as_ref()?;
        let is_found = status == Status::Invalid;
        let missed = match (&self.flaw, &self.bugs[..]) {
            (Some(flaw), _) if is_found => {
                return Some(Note::new(NoteKind::Expectation, format!("{system} fails by design: {flaw}")));
            }
            _ if is_found => return None,
            (None, []) => return None,
            (Some(_), []) => format!("{system} fails by design, but that did not show"),
            (_, [bug]) => format!("the seeded bug {bug} did not show"),
            (_, bugs) => format!("the seeded bugs {} did not show", bugs.join(", ")),
        };
        // A test in Rust has no such command line.
        let command = self.command_line();
        let Some(program) = command.as_ref().and_then(CommandLine::program) else {
            return Some(Note::new(NoteKind::Expectation, missed));
        };
        let search = CommandLine::new(program, "sim").with([system]).with_each("--bug", &self.bugs);
        Some(Note {
            kind: NoteKind::Expectation,
            text: format!("{missed}; a search in simulation finds a run that fails"),
            excerpt: vec![search.with_flag("--seeds", ZOO_SEEDS).to_string()],
        })
    }
}

/// The category of a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoteKind {
    /// The system served clients for only a small part of the run.
    LittleTested,
    /// Hardly any requests overlapped on the same key.
    FewRaces,
    /// A fault was active while there was nothing to affect.
    IdleFault,
    /// Some nodes served no read before the first fault, so they are not required to serve final reads.
    NodesDoNotServe,
    /// The system need not keep its writes and changed no disk, so a power failure had nothing to lose.
    Stateless,
    /// A service has not noticed that some of its outgoing connections no longer carry data.
    SilentConnections,
    /// A node exited in an allowed way and was restarted.
    Exits,
    /// Kubernetes has restarted or kept a pod on its own, or a part of a pod was not tested.
    Pods,
    /// An inconclusive run was repeated without the suspected cause of its failure.
    ControlRun,
    /// The test continued with a fresh cluster.
    Continued,
    /// The file operations that a power failure before the first anomaly has lost.
    LostOperations,
    /// A log has the report of a panic or a segmentation fault.
    SuspiciousLog,
    /// The last output of a node whose crash is inconclusive.
    CrashOutput,
    /// The logs repeat errors, or have tracebacks that are new after a fault.
    LogErrors,
    /// What may be wrong with the system file, or what to run next.
    Advice,
    /// The effect of an operational fault on a node, or why it had none.
    FaultDetail,
    /// The behaviour that the adaptive nemesis triggered, and how the leader was found.
    Reached,
    /// The behaviour that the adaptive nemesis failed to trigger.
    NotReached,
    /// Assertions of a program should have been true at some time, and were not.
    NeverHeld,
    /// The output of the program's assertion library (SDK) was malformed or exceeded a limit, and was
    /// ignored.
    IgnoredOutput,
    /// Lines of the script of a shell had errors.
    SkippedLines,
    /// Keys of a Compose file, or test templates of an image, had no effect.
    IgnoredKeys,
    /// The faults of an experiment were more than the system promises to survive.
    BeyondPromises,
    /// The system need not make progress in this experiment, but must keep its other promises.
    ProgressNotPromised,
    /// What the workload `recovery` or the commands of `[tests]` have covered.
    Scope,
    /// The command `verify` passed only when it was repeated.
    Repeated,
    /// How much time the machine has taken from the system, and what was measured.
    Stalls,
    /// A time of the plan was not kept, or a replay could not hit the same role.
    Deviation,
    /// A command took longer than its budget.
    Budget,
    /// Other clusters of the search were running on the machine at the same time as the one with a violation.
    Overlap,
    /// Two simulations of one seed were different.
    Nondeterminism,
    /// Whether the seed of an async test repeats its failure.
    Reproduction,
    /// A seeded bug did not show, or the system fails by design.
    Expectation,
}

impl NoteKind {
    /// Whether the short form of a verdict with this status shows notes of this kind. All other notes appear
    /// only with `--verbose` and at the end of the HTML report.
    pub fn is_in_summary(self, status: Status) -> bool {
        match self {
            // These notes give evidence or report something unexpected, so they are always shown.
            NoteKind::ControlRun
            | NoteKind::Pods
            | NoteKind::Advice
            | NoteKind::LostOperations
            | NoteKind::SuspiciousLog
            | NoteKind::LogErrors
            | NoteKind::SkippedLines
            | NoteKind::Overlap
            | NoteKind::Reproduction
            | NoteKind::Expectation
            | NoteKind::BeyondPromises
            | NoteKind::ProgressNotPromised
            | NoteKind::Deviation
            | NoteKind::Budget => true,
            // What a verdict without a violation does not cover.
            NoteKind::Scope
            | NoteKind::Exits
            | NoteKind::LittleTested
            | NoteKind::NotReached
            | NoteKind::NeverHeld
            | NoteKind::NodesDoNotServe
            | NoteKind::SilentConnections
            | NoteKind::IgnoredOutput
            | NoteKind::IgnoredKeys
            | NoteKind::Repeated => status != Status::Invalid,
            NoteKind::FewRaces => status <= Status::Known,
            // Why a fault had no effect, a check had no time, or a node may have crashed.
            NoteKind::CrashOutput | NoteKind::FaultDetail | NoteKind::Stalls => status == Status::Unknown,
            NoteKind::IdleFault
            | NoteKind::Stateless
            | NoteKind::Continued
            // The commands print the whole difference themselves.
            | NoteKind::Nondeterminism
            | NoteKind::Reached => false,
        }
    }
}
