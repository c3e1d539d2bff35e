//! Each checker, on the history of a simulated run or on a generated one.

use rashomon_histories::generate::HistoryKind;

use crate::speed::catalogue::{Catalogue, Checker, System, Workload};
use crate::speed::feature::{Feature, Size, Step};

/// Where the history for a checker comes from.
#[derive(Clone, Copy)]
enum Source {
    /// `rashomon generate`.
    Generated(HistoryKind),
    /// `xtask input` with these arguments, and this many operations at the usual size.
    Input(&'static str, u64),
    /// A simulation of Raft's registers, whose history has kills and power failures.
    Raft,
}

/// The input of each checker that neither a simulated workload nor a generator of its own name reaches.
const SOURCES: [(&str, Source); 33] = [
    ("linearizable-multi-register", Source::Input("outages multi-register", 1000)),
    ("linearizable-kv", Source::Input("format porcupine-kv", OPERATIONS)),
    ("linearizable-set", Source::Generated(HistoryKind::Set)),
    ("linearizable-element-set", Source::Input("outages element-set", OPERATIONS)),
    ("linearizable-list", Source::Input("lists", OPERATIONS)),
    ("linearizable-mutex", Source::Input("outages mutex", OPERATIONS)),
    ("linearizable-fenced-mutex", Source::Input("outages fenced-mutex", OPERATIONS)),
    ("process-crash-register", Source::Raft),
    ("process-crash-replicas", Source::Raft),
    ("ephemeral-mutex", Source::Input("outages mutex", OPERATIONS)),
    ("ephemeral-fenced-mutex", Source::Input("outages fenced-mutex", OPERATIONS)),
    ("free-locks", Source::Input("outages mutex", OPERATIONS)),
    ("g-set", Source::Input("settled set", OPERATIONS)),
    ("broadcast", Source::Input("settled broadcast", OPERATIONS)),
    ("unordered-queue", Source::Generated(HistoryKind::Queue)),
    ("total-queue", Source::Input("settled queue", OPERATIONS)),
    ("g-counter", Source::Input("settled counter", OPERATIONS)),
    ("pn-counter", Source::Input("settled counter", OPERATIONS)),
    ("sequential", Source::Generated(HistoryKind::CasRegister)),
    ("read-your-writes", Source::Generated(HistoryKind::CasRegister)),
    ("monotonic-reads", Source::Generated(HistoryKind::CasRegister)),
    ("monotonic-writes", Source::Generated(HistoryKind::CasRegister)),
    ("writes-follow-reads", Source::Generated(HistoryKind::CasRegister)),
    ("ack-queue", Source::Input("rounds ack-queue", OPERATIONS)),
    ("unique-ids", Source::Input("rounds unique-ids", OPERATIONS)),
    ("records", Source::Input("rounds records", OPERATIONS)),
    ("write-once", Source::Input("rounds write-once", OPERATIONS)),
    ("cache", Source::Generated(HistoryKind::Register)),
    ("long-fork", Source::Input("rounds long-fork", OPERATIONS)),
    ("causal-reverse", Source::Input("rounds causal-reverse", OPERATIONS)),
    ("adya", Source::Input("rounds adya", OPERATIONS)),
    ("causal", Source::Input("rounds causal", OPERATIONS)),
    ("watch", Source::Input("rounds watch", OPERATIONS)),
];

pub(super) fn features(catalogue: &Catalogue, size: Size) -> Vec<Feature> {
    let of_run = |(Workload { name, .. }, system): (&Workload, &System)| {
        let steps = [Step::plan(""), simulate(&system.name, name, size), Step::valid("check runs/latest")];
        Feature::new(format!("check run {name}"), steps)
    };
    let generated = HistoryKind::ALL.map(|kind| check(kind.name(), Source::Generated(kind), size));
    let others = catalogue.checkers.iter().filter(|checker| !is_reached(checker, catalogue));
    let of_other = |Checker { name }: &Checker| match SOURCES.iter().find(|(checker, _)| checker == name) {
        Some((_, source)) => check(name, *source, size),
        None => {
            Feature::skipped(format!("check {name}"), "no reference system or generator makes its history")
        }
    };
    let steps =
        [input("deletes", OPERATIONS, size), Step::valid("check history --model linearizable-register")];
    let deletes = Feature::new("check register with deletes".to_owned(), steps);
    catalogue
        .simulated_workloads()
        .map(of_run)
        .chain(generated)
        .chain([deletes])
        .chain(others.map(of_other))
        .collect()
}

/// Whether a simulated workload has this checker, or a kind of generated history names it.
fn is_reached(Checker { name }: &Checker, catalogue: &Catalogue) -> bool {
    let is_named_by = |kind: &HistoryKind| {
        rashomon::checkers::by_name(kind.name()).is_some_and(|checker| checker.name() == name)
    };
    HistoryKind::ALL.iter().any(is_named_by)
        || catalogue.simulated_workloads().any(|(workload, _)| workload.checkers.contains(name))
}

fn check(checker: &str, source: Source, size: Size) -> Feature {
    let check = |file| Step::valid(format!("check {file} --model {checker}"));
    let steps = match source {
        Source::Generated(kind) => vec![generate(kind, size), check("history")],
        Source::Input(kind, operations) => vec![input(kind, operations, size), check("history")],
        Source::Raft => {
            vec![Step::plan(""), simulate("raft", "register", size), check("runs/latest/history.jsonl")]
        }
    };
    Feature::new(format!("check {checker}"), steps)
}

fn simulate(system: &str, workload: &str, Size { seed, scale }: Size) -> Step {
    let flags = format!("--workload {workload} --seed {seed} --time-limit {}s", 30 * scale);
    Step::valid(format!("sim {system} --plan plan.toml {flags} --no-trace"))
}

/// The number of operations in a generated history of the usual size.
pub(super) const OPERATIONS: u64 = 50_000;

/// Writes the file `history`.
pub(super) fn generate(kind: HistoryKind, Size { seed, scale }: Size) -> Step {
    Step::valid(format!("generate {kind} --seed {seed} --ops {} --out history", OPERATIONS * scale))
}

/// Writes a `history` that Rashomon cannot generate, with this many operations at the usual size.
pub(super) fn input(kind: &str, operations: u64, Size { seed, scale }: Size) -> Step {
    Step::Xtask(format!("input --seed {seed} --ops {} {kind}", operations * scale))
}
