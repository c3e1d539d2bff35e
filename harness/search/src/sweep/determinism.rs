//! Checks that a system is deterministic, by comparing two simulations of one seed.
//!
//! Runs are equal if their histories, faults, network counters and findings are. The text of messages does
//! not count, since the order of a serialized `HashMap` need not change what a system does.

use std::fmt;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{Cause, Validity, WorldError};
use rashomon_plan::Plan;
use rashomon_results::store::HistoryWriter;
use rashomon_results::{Ended, Finding, Note, NoteKind, RunVerdict, StoreError};
use rashomon_run::progress::{NoObserver, Observer};
use rashomon_run::{FinishedRun, SimulatedRun, Source, TimeBudget, simulate};
use rashomon_verdict::check::Limits;
use serde::Serialize;
use serde_json::json;

/// Maximum length of a quoted event, in characters.
const MAX_QUOTED: usize = 240;

const ENTROPY: &str = if cfg!(all(feature = "seeded-entropy", target_os = "linux")) {
    "a `HashMap` or a generator in a static, or a hasher that is seeded by addresses"
} else {
    "`thread_rng`, or the order of a `HashMap`: the feature `seeded-entropy` fixes both, on Linux"
};

const CAUSES: &[&str] = &[
    ENTROPY,
    "a real clock, such as `Instant::now`: take the time from the node's context",
    "statics, thread-locals or files that outlive a run",
    "threads that a node starts",
];

/// The usual causes in async code.
const SERVICE_CAUSES: &[&str] = &[
    ENTROPY,
    "a real clock, real sockets, or a runtime with several threads",
    "the runtime's own random choices, as in `tokio::select!`: pass the seed to the runtime",
    "statics, thread-locals or files that outlive a run",
];

/// The usual causes in a program.
const PROGRAM_CAUSES: &[&str] = &[
    "the instructions `rdtsc` and `rdrand`, which read the real time and real entropy",
    "files outside of its data folder that change, such as those in /proc",
    "a blocking write that does not fit into its pipe, or one of more than 100 kB to a socket",
];

/// The first difference between two runs of one seed. `Display` explains it in several lines.
#[derive(Clone, Debug)]
pub struct Difference {
    seed: u64,
    first: Mismatch,
    /// The first difference between two more runs, with traces. It is usually nearer to the cause.
    traced: Option<Mismatch>,
    causes: &'static [&'static str],
}

/// A difference between two runs: the name of the part that differs, and its content in each run.
#[derive(Clone, Debug)]
struct Mismatch {
    part: &'static str,
    sides: [String; 2],
}

impl Mismatch {
    /// The first items that differ.
    fn find<T: PartialEq>(part: &'static str, lists: [&[T]; 2], show: fn(&T) -> String) -> Option<Mismatch> {
        let [one, other] = lists;
        let at = (0..one.len().max(other.len())).find(|at| one.get(*at) != other.get(*at))?;
        let sides = lists.map(|list| list.get(at).map_or_else(|| "nothing".to_owned(), show));
        Some(Mismatch { part, sides })
    }

    fn of_findings(verdicts: [&RunVerdict; 2]) -> Option<Mismatch> {
        // A checker may time out in only one of two equal runs, since its limit is real time. That is no
        // difference.
        let mut rows = verdicts.iter().flat_map(|verdict| &verdict.checkers);
        if rows.any(|row| row.valid == Validity::Unknown && row.cause != Some(Cause::Vacuous)) {
            return None;
        }
        let [one, other] = verdicts.map(|verdict| Finding::first(&verdict.checkers));
        // The verdict of a stored run orders the anomalies of a program by their causes.
        if one.as_ref().is_some_and(|first| first.among(&verdicts[1].checkers).next().is_some()) {
            return None;
        }
        Mismatch::find("findings", [one.as_slice(), other.as_slice()], Finding::to_string)
    }

    /// Both sides, shortened so that their first different character remains.
    fn lines(&self) -> [String; 2] {
        let [one, other] = &self.sides;
        let common = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
        let skipped = common.saturating_sub(MAX_QUOTED * 3 / 4);
        [("one run:  ", one), ("the other:", other)].map(|(label, side)| {
            let quoted: String = side.chars().skip(skipped).take(MAX_QUOTED).collect();
            format!("  {label} {}{quoted}", if skipped > 0 { "..." } else { "" })
        })
    }
}

fn as_json(item: &impl Serialize) -> String {
    json!(item).to_string()
}

/// Simulates a plan to its end, since an interrupted run would differ from any other.
pub(super) fn run(plan: &Plan, is_traced: bool) -> Result<SimulatedRun, WorldError> {
    simulate(Source::Plan(plan), Limits::default(), is_traced, &mut NoObserver, &AtomicBool::new(false))
}

/// Like [`run`], but returns `None` if `stop` is set before the run has been checked or has shown a
/// violation. `stop` must be set when the `budget` has no more time for simulations.
pub(super) fn run_unless(
    stop: &AtomicBool,
    budget: &TimeBudget,
    plan: &Plan,
    observer: &mut (dyn Observer + Send),
) -> Option<Result<SimulatedRun, WorldError>> {
    let deadline = budget.left_before_report().and_then(|time| Instant::now().checked_add(time));
    let limits = Limits { deadline, ..Limits::default() };
    let is_cut_short = |run: &SimulatedRun| {
        run.verdict.ended == Ended::Interrupted || deadline.is_some_and(|deadline| Instant::now() >= deadline)
    };
    match simulate(Source::Plan(plan), limits, false, observer, stop) {
        Ok(part) if is_cut_short(&part) => {
            (part.verdict.valid == Validity::Invalid).then(|| run(plan, false))
        }
        whole => Some(whole),
    }
}

impl Difference {
    fn new(plan: &Plan, first: Mismatch) -> Difference {
        // A run of servers has no trace in memory.
        let traced = || plan.system.has_whole_messages().then(|| run(plan, true).ok()).flatten();
        let trace = || traced().map_or_default(|run| run.trace.events);
        Difference {
            seed: plan.seed.0,
            first,
            traced: Mismatch::find("traces", [&trace(), &trace()], as_json),
            causes: if plan.system.kind.is_program() { PROGRAM_CAUSES } else { CAUSES },
        }
    }

    /// The difference if the system started in the first run, but failed to start in the second.
    pub(super) fn of_start(plan: &Plan, error: &WorldError) -> Difference {
        Difference::new(
            plan,
            Mismatch { part: "starts", sides: ["it started".to_owned(), error.to_string()] },
        )
    }

    /// Compares two runs of `plan`.
    pub(super) fn between(plan: &Plan, runs: [&SimulatedRun; 2]) -> Option<Difference> {
        Mismatch::find("histories", runs.map(|run| run.history.ops()), as_json)
            .or_else(|| Mismatch::find("faults", runs.map(|run| &run.schedule[..]), as_json))
            .or_else(|| Mismatch::find("message counts", runs.map(|run| &run.network.links[..]), as_json))
            .or_else(|| Mismatch::of_findings(runs.map(|run| &run.verdict)))
            .map(|first| Difference::new(plan, first))
    }

    /// Compares two runs of async code.
    pub(crate) fn of_service(seed: u64, runs: [&FinishedRun; 2]) -> Option<Difference> {
        Mismatch::find("histories", runs.map(|run| run.history.ops()), as_json)
            .or_else(|| Mismatch::of_findings(runs.map(|run| &run.verdict)))
            .map(|first| Difference { seed, first, traced: None, causes: SERVICE_CAUSES })
    }

    /// Compares the history and the finding of a run in memory with those of a stored run.
    pub(super) fn with_stored(
        plan: &Plan,
        run: &SimulatedRun,
        stored: &FinishedRun,
    ) -> Result<Option<Difference>, StoreError> {
        // Parsing may round a number, so this compares text.
        let file = stored.folder.history_file();
        let mut expected = Vec::new();
        let mut writer = HistoryWriter::new(&file, &mut expected, &run.origin(plan))?;
        run.history.ops().iter().try_for_each(|op| writer.write(op))?;
        writer.flush()?;
        drop(writer);
        let written = std::fs::read(&file).map_err(StoreError::io(&file, "reading"))?;
        let [one, other] =
            [&expected, &written].map(|text| text.split(|byte| *byte == b'\n').collect::<Vec<_>>());
        let first = Mismatch::find("histories", [&one, &other], |line| String::from_utf8_lossy(line).into())
            .or_else(|| Mismatch::of_findings([&run.verdict, &stored.verdict]));
        Ok(first.map(|first| Difference::new(plan, first)))
    }

    /// Simulates the plan of a stored run again, and compares the two. A difference is added to its report.
    pub fn of_rerun(plan: &Plan, stored: &mut FinishedRun) -> Result<Option<Difference>, StoreError> {
        let difference = match run(plan, false) {
            Ok(rerun) => Difference::with_stored(plan, &rerun, stored)?,
            Err(error) => Some(Difference::of_start(plan, &error)),
        };
        if let Some(difference) = &difference {
            stored.add_note(difference.note())?;
        }
        Ok(difference)
    }

    /// A note for the verdict, which shows the difference and lists its usual causes.
    pub(crate) fn note(&self) -> Note {
        let mut excerpt = vec![format!("the first difference in their {}:", self.first.part)];
        excerpt.extend(self.first.lines());
        if let Some(traced) = &self.traced {
            excerpt.push(format!("the first difference in the {} of two more runs:", traced.part));
            excerpt.extend(traced.lines());
        }
        excerpt.push("usual causes:".to_owned());
        excerpt.extend(self.causes.iter().map(|cause| format!("- {cause}")));
        let text = format!("the system is not deterministic: two runs of seed {} differ", self.seed);
        Note { kind: NoteKind::Nondeterminism, text, excerpt }
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Note { text, excerpt, .. } = self.note();
        writeln!(f, "\n  {text}")?;
        excerpt.iter().try_for_each(|line| writeln!(f, "  {line}"))
    }
}
