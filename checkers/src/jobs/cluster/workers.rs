//! Checks the *runs* of each worker, which are the starts of instances there: which runs exist, when they
//! were alive, and whether they fit the worker's capacity.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::values::{Inspection, Names, Resources, Row, Run};
use super::{Report, Subject};
use crate::jobs::span::Span;
use crate::sort::OrderBy;

/// What the `inspect` replies of a worker show about the lifetime of one run.
pub(super) struct Life {
    pub(super) node: u32,
    /// The run, with its final state once that is known.
    pub(super) run: Run,
    /// The read that showed the state in `run`.
    pub(super) shown: Span,
    first: Span,
    /// The last read before the run existed.
    pub(super) absent: Option<Span>,
    /// The first read that showed the run as started.
    started: Option<Span>,
    /// The last read that showed the run as running.
    running: Option<Span>,
    /// The first read that showed that the run had stopped.
    stopped: Option<Span>,
}

impl Life {
    /// The latest read such that the run was certainly alive at some time after that read began.
    pub(super) fn alive_after(&self) -> Option<Span> {
        self.started.and(self.running.or(self.absent))
    }

    fn update(&mut self, run: &Run, read: Span, report: &mut Report) {
        let (before, row) = (self.run.row, &run.row);
        let subject = |names: &Names| format!("run {} of {}", run.number, names.node(self.node));
        if before.id != row.id {
            return report.add("reused", &before, &[self.first.invoked, read.invoked], |names| {
                format!(
                    "{} was {}, and then {}",
                    subject(names),
                    names.instance(&before),
                    names.instance(row)
                )
            });
        }
        let is_second_end = before.is_final() && row.is_final() && before.state != row.state;
        let stopped = self.stopped.filter(|stopped| stopped.precedes(read) && !row.is_final());
        if is_second_end || self.started.is_some() && row.never_starts() {
            report.add("changed", row, &[self.shown.invoked, read.invoked], |names| {
                format!(
                    "{}, {}, was {} and then {}",
                    subject(names),
                    names.instance(row),
                    before.state,
                    row.state
                )
            });
        } else if let Some(stopped) = stopped.filter(|_| row.is_running() || before.is_final()) {
            report.add("changed", row, &[stopped.invoked, read.invoked], |names| {
                format!("{}, {}, had ended and then was {}", subject(names), names.instance(row), row.state)
            });
        }
        if row.has_started() {
            self.started.get_or_insert(read);
        }
        if row.is_running() {
            self.running = Some(read.or_later(self.running));
        } else if row.is_final() && !before.is_final() {
            (self.run.row.state, self.shown) = (row.state, read);
            self.stopped.get_or_insert(read);
        }
    }
}

#[derive(Default)]
struct Worker {
    capacity: Option<(Resources, Span)>,
    lives: BTreeMap<u32, Life>,
    /// The runs that were not known to have stopped before the current inspection.
    alive: Vec<u32>,
    /// All runs below this number were shown.
    known: u32,
    /// An inspection may have left out new runs below this number.
    skipped: u32,
    last: Option<Span>,
    /// The last inspection that, together with earlier ones, showed all runs that existed at its time.
    complete: Option<Span>,
}

impl Worker {
    fn add(&mut self, inspection: &Inspection, report: &mut Report) {
        let Inspection { read, node, from, ref runs, .. } = *inspection;
        self.check_capacity(inspection, report);
        self.check_numbers(inspection, report);
        check_pairs(inspection, report);
        for run in runs {
            if !self.lives.contains_key(&run.number) {
                self.check_refusal(run, inspection, report);
                let absent = self.last.filter(|_| run.number >= self.skipped);
                let (started, running, stopped) = (None, None, run.row.is_final().then_some(read));
                let life =
                    Life { node, run: *run, shown: read, first: read, absent, started, running, stopped };
                self.lives.insert(run.number, life);
                self.alive.extend((!run.row.never_starts()).then_some(run.number));
                while self.lives.contains_key(&self.known) {
                    self.known += 1;
                }
            }
            self.lives.get_mut(&run.number).expect("it was added").update(run, read, report);
        }
        self.alive.retain(|number| {
            let life = self.lives.get_mut(number).expect("it was added");
            let shown = runs.binary_search_by_key(number, |run| run.number);
            if !shown.is_ok_and(|position| runs[position].row.is_running())
                && life.started.is_some_and(|started| started.precedes(read))
            {
                life.stopped.get_or_insert(read);
            }
            life.stopped.is_none()
        });
        if from <= self.known {
            self.complete = Some(read.or_later(self.complete));
        } else {
            self.skipped = self.skipped.max(from);
        }
        self.last = Some(read.or_later(self.last));
    }

    fn check_capacity(&mut self, inspection: &Inspection, report: &mut Report) {
        let Inspection { read, node, capacity, .. } = *inspection;
        let (before, first) = *self.capacity.get_or_insert((capacity, read));
        if before != capacity {
            report.add("changed", Subject::Worker(node), &[first.invoked, read.invoked], |names| {
                format!("{} had a capacity of {before}, and then of {capacity}", names.node(node))
            });
        }
        if !inspection.used().fits(capacity) {
            report.add("overcommit", Subject::Worker(node), &[read.invoked], |names| {
                let (node, used) = (names.node(node), inspection.used());
                format!("the instances that run on {node} use {used}, but it has only {capacity}")
            });
        }
    }

    /// Checks that the reply has every run numbered `from` or higher that is known to exist, from an earlier
    /// reply or a higher run number.
    fn check_numbers(&self, inspection: &Inspection, report: &mut Report) {
        let Inspection { read, node, from, ref runs, .. } = *inspection;
        if let Some(twice) = runs.windows(2).find(|pair| pair[0].number == pair[1].number) {
            return report.add("reused", Subject::Worker(node), &[read.invoked], |names| {
                format!("{} shows run {} twice in one reply", names.node(node), twice[0].number)
            });
        }
        let new = &runs[runs.partition_point(|run| run.number < from)..];
        let shown = (0..new.len()).take_while(|place| (new[*place].number - from) as usize == *place).count();
        let next = from.saturating_add(shown as u32);
        let earlier = self.lives.range(next..).map(|(_, life)| life.first).find(|first| first.precedes(read));
        if let Some(proof) = earlier.or((shown < new.len()).then_some(read)) {
            report.add("missing", Subject::Worker(node), &[proof.invoked, read.invoked], |names| {
                format!(
                    "{} was asked for all its runs from {from} on, and left out run {next}",
                    names.node(node)
                )
            });
        }
    }

    /// Checks a new run that the worker has refused for lack of room.
    fn check_refusal(&self, run: &Run, inspection: &Inspection, report: &mut Report) {
        let (&Inspection { read, node, capacity, .. }, Run { row, number, template }) = (inspection, run);
        if !["rejected", "conflict"].contains(&row.state) {
            return;
        }
        let others = self.alive.iter().filter(|other| *other < number).map(|other| &self.lives[other].run);
        let (needed, used) = (template.resources, others.map(|run| run.template.resources).sum());
        let refusal = |names: &Names| {
            format!("{} refused {}, which needs {needed}", names.node(node), names.instance(row))
        };
        let has_room = (needed + used).fits(capacity);
        if !needed.fits(capacity) {
            report.add("overcommit", row, &[read.invoked], |names| {
                format!("{}: the scheduler chose a worker that has only {capacity}", refusal(names))
            });
        } else if row.state == "rejected" {
            let calls: Vec<u32> = self.last.iter().chain([&read]).map(|read| read.invoked).collect();
            let reason = if has_room {
                "it reported no room".to_owned()
            } else {
                format!("earlier runs held up to {used} of its {capacity}")
            };
            report.add("overcommit", row, &calls, |names| {
                format!("{}: {reason}, so the scheduler counted room as free that was in use", refusal(names))
            });
        } else if has_room && (self.skipped..=self.known).contains(number) {
            report.add("misreported", row, &[read.invoked], |names| {
                format!("{}, as a conflict, but at most {used} of its {capacity} were in use", refusal(names))
            });
        }
    }
}

/// Reports duplicate runs within one reply. A run that is still running overlaps every later run that has
/// started.
fn check_pairs(inspection: &Inspection, report: &mut Report) {
    let (mut by_id, mut by_ordinal) = (FxHashMap::default(), FxHashMap::default());
    let (node, calls) = (inspection.node, [inspection.read.invoked]);
    for run @ Run { row, number, template } in inspection.runs.iter().filter(|run| run.row.has_started()) {
        let ordinal = (template.kind == "stateful").then_some((row.app, row.ordinal));
        if let Some(earlier) = ordinal.and_then(|ordinal| by_ordinal.get(&ordinal)) {
            report.add("overlap", row, &calls, |names| overlap(names, (node, earlier), (node, run)));
        } else if let Some(earlier) = by_id.get(&row.id) {
            report.add("reused", row, &calls, |names| {
                let (node, instance) = (names.node(node), names.instance(row));
                format!("{node} started {instance} as run {number}, while it still ran as run {earlier}")
            });
        }
        if row.is_running() {
            by_id.insert(row.id, *number);
            by_ordinal.extend(ordinal.map(|ordinal| (ordinal, *run)));
        }
    }
}

fn overlap(names: &Names, one: (u32, &Run), two: (u32, &Run)) -> String {
    let [first, second] = [one, two].map(|(node, run)| {
        format!("instance {} (run {} of {})", names.id(&run.row), run.number, names.node(node))
    });
    let Row { app, ordinal, .. } = one.1.row;
    format!(
        "replica {ordinal} of the stateful app {app} must never run twice, but {first} and {second} ran at \
         the same time"
    )
}

/// All workers. Inspections must be added in completion order.
#[derive(Default)]
pub(super) struct Workers(BTreeMap<u32, Worker>);

impl Workers {
    pub(super) fn add(&mut self, inspection: &Inspection, report: &mut Report) {
        self.0.entry(inspection.node).or_default().add(inspection, report);
    }

    pub(super) fn count_runs(&self) -> usize {
        self.0.values().map(|worker| worker.lives.len()).sum()
    }

    pub(super) fn bytes(&self) -> usize {
        // The factor 2 is there because the nodes of a B-tree are about half full.
        self.0.len() * size_of::<Worker>() + 2 * self.count_runs() * size_of::<Life>()
    }

    /// The runs of each worker, in the order of their starts.
    pub(super) fn lives(&self) -> impl Iterator<Item = &Life> {
        self.0.values().flat_map(|worker| worker.lives.values())
    }

    /// Finds an `inspect` of the worker that began after `read` and left no run unknown. It proves that the
    /// history shows every run which the worker had started by the time of `read`.
    pub(super) fn complete_after(&self, node: u32, read: Span) -> Option<Span> {
        self.0.get(&node)?.complete.filter(|complete| read.precedes(*complete))
    }

    /// Like [`Workers::complete_after`], for all workers.
    pub(super) fn all_complete_after(&self, read: Span) -> Option<Vec<Span>> {
        self.0
            .keys()
            .map(|node| self.complete_after(*node, read))
            .collect::<Option<Vec<_>>>()
            .filter(|all| !all.is_empty())
    }

    /// Reports runs of the same stateful replica that were alive at once. That is certain if each was alive
    /// after the other had started.
    pub(super) fn find_overlaps(&self, report: &mut Report) {
        let stateful = self.lives().filter(|life| life.run.template.kind == "stateful");
        let mut spans: Vec<(&Life, Span, Span)> =
            stateful.filter_map(|life| Some((life, life.started?, life.alive_after()?))).collect();
        let ordinal = |life: &Life| (life.run.row.app, life.run.row.ordinal);
        spans.order_by(|(life, started, _)| (ordinal(life), started.ended));
        for same in spans.chunk_by(|one, two| ordinal(one.0) == ordinal(two.0)) {
            // `longest[i]` is the run in `same[..=i]` that was alive last.
            let mut longest: Vec<(&Life, Span, Span)> = Vec::new();
            for span @ &(life, started, alive) in same {
                let earlier = same[..longest.len()].partition_point(|(_, other, _)| other.precedes(alive));
                if let Some((other, other_started, other_alive)) = longest[..earlier].last()
                    && started.precedes(*other_alive)
                {
                    let calls = [other_started.invoked, started.invoked, alive.invoked, other_alive.invoked];
                    report.add("overlap", &life.run.row, &calls, |names| {
                        overlap(names, (other.node, &other.run), (life.node, &life.run))
                    });
                }
                longest
                    .push(*longest.last().filter(|(.., last)| last.invoked > alive.invoked).unwrap_or(span));
            }
        }
    }
}
