//! What must happen in the closing phase, when all faults are healed.
//!
//! Each step applies some apps, and then reads all lists and workers in rounds. It passes with the first
//! round that shows its goal, and fails with an overdue one that does not. Closing operations are numbered,
//! and nothing after a gap counts.

use std::collections::BTreeMap;

use rashomon_core::Kind;
use rashomon_core::history::Pair;
use rustc_hash::FxHashMap;

use super::report;
use super::values::{Inspection, List, Names, Reply, Resources, Row, Run, View, number, resources, word};
use crate::recorder::Findings;

/// The fewest rounds over which shares are measured.
const SHARE_ROUNDS: usize = 10;
/// The percentage of its share that a tenant must get. Tasks cannot be divided, and take time to start.
const TOLERANCE: u128 = 75;

/// Why a round does not show the goal: the anomaly, its operations and its explanation.
type Shortfall = (&'static str, Vec<u32>, String);

struct App {
    call: u32,
    tenant: u32,
    replicas: u32,
    resources: Resources,
}

#[derive(Default)]
struct Step {
    name: &'static str,
    is_open: bool,
    rounds: usize,
    /// The CPUs of each tenant, summed over the rounds.
    usage: FxHashMap<u32, u128>,
    has_finished_task: bool,
}

#[derive(Default)]
pub(super) struct Progress {
    pub(super) passed: Vec<&'static str>,
    pub(super) bytes: usize,
    /// The number of the next closing operation.
    next: u32,
    has_abandoned_step: bool,
    apps: BTreeMap<u32, App>,
    step: Step,
    /// The reads of the current round, each with its invocation.
    lists: Vec<(u32, List)>,
    inspections: Vec<(u32, Inspection)>,
}

impl Progress {
    /// Whether a step has neither passed nor failed.
    pub(super) fn is_undecided(&self) -> bool {
        self.has_abandoned_step || self.step.is_open
    }

    pub(super) fn add(
        &mut self,
        pair: &Pair<'_>,
        view: Option<View>,
        names: &Names,
        findings: &mut Findings,
    ) -> Result<(), String> {
        let (call, value) = (pair.invoke.index as u32, &pair.invoke.value);
        let mark = &value["closing"];
        if mark.is_null() || number(mark, "number")? != self.next || pair.completion.is_none() {
            return Ok(());
        }
        self.next += 1;
        let name = word(mark, "step", &[&["settle", "fill", "share"]])?;
        if name != self.step.name {
            self.has_abandoned_step |= self.step.is_open;
            self.step = Step { name, is_open: true, ..Step::default() };
        }
        let is_overdue = mark["overdue"] == true;
        match view.map(|view| view.reply) {
            Some(Reply::List(list)) => {
                self.bytes += size_of::<List>() + size_of_val(&*list.instances);
                self.lists.push((call, list));
            }
            Some(Reply::Inspection(inspection)) => {
                self.bytes += size_of::<Inspection>() + size_of_val(&*inspection.runs);
                self.inspections.push((call, inspection));
            }
            None if pair.outcome() == Kind::Ok => {
                let (tenant, replicas) = (number(value, "tenant")?, number(value, "replicas")?);
                self.apps.insert(
                    number(value, "app")?,
                    App { call, tenant, replicas, resources: resources(value)? },
                );
            }
            None if is_overdue => {
                let because =
                    || format!("`{}` still does not succeed, although all faults are healed", pair.invoke.f);
                report(findings, "stuck", &[call], because);
            }
            None => {}
        }
        if mark["ends_round"] == true && pair.outcome() == Kind::Ok {
            self.end_round(is_overdue, names, findings);
        }
        Ok(())
    }

    fn end_round(&mut self, is_overdue: bool, names: &Names, findings: &mut Findings) {
        let shown = match self.step.name {
            "share" => self.check_shares(),
            _ => self.check_views(names).and_then(|()| self.check_replicas(names)),
        };
        match shown {
            _ if self.step.name == "share" && self.step.rounds < SHARE_ROUNDS => {}
            Ok(()) if self.step.is_open => {
                self.step.is_open = false;
                self.passed.push(self.step.name);
            }
            Err((name, calls, because)) if self.step.is_open && is_overdue => {
                report(findings, name, &calls, || format!("long after all faults were healed, {because}"));
            }
            Ok(()) | Err(_) => {}
        }
        (self.lists, self.inspections, self.bytes) = Default::default();
    }

    /// The running runs of this round, each with its invocation and node.
    fn running(&self) -> impl Iterator<Item = (u32, u32, &Run)> {
        self.inspections
            .iter()
            .flat_map(|(call, worker)| worker.running().map(|run| (*call, worker.node, run)))
    }

    /// The lists must show as running exactly what runs. All else must be pending or final.
    fn check_views(&self, names: &Names) -> Result<(), Shortfall> {
        let replicas = || self.running().filter(|(.., run)| run.kind != "master");
        let mut unlisted: FxHashMap<u32, u32> =
            replicas().map(|(_, node, run)| (run.row.id.number(), node)).collect();
        for (call, list) in &self.lists {
            let mut placed = list.instances.iter().filter(|row| !row.is_final() && row.state != "pending");
            let mut runs =
                |row: &Row| unlisted.remove(&row.id.number()).is_some_and(|node| Some(node) == row.node);
            if let Some(row) = placed.find(|row| !(row.is_running() && runs(row))) {
                let worker = self.inspections.iter().find(|(_, worker)| Some(worker.node) == row.node);
                let but = if row.is_running() { ", but does not run" } else { "" };
                let because = format!("{} is still listed as {}{but}", names.instance(row), row.state);
                return Err((
                    "stuck",
                    worker.iter().map(|(call, _)| *call).chain([*call]).collect(),
                    because,
                ));
            }
        }
        let Some((call, node, run)) =
            replicas().find(|(.., run)| unlisted.contains_key(&run.row.id.number()))
        else {
            return Ok(());
        };
        let because = format!(
            "{} runs on {}, but is not listed as running",
            names.instance(&run.row),
            names.node(node)
        );
        Err(("stuck", self.lists.iter().map(|(call, _)| *call).chain([call]).collect(), because))
    }

    /// An app must have its replicas as far as they fit, and no more. A removed app has no master either.
    fn check_replicas(&self, names: &Names) -> Result<(), Shortfall> {
        let anomaly = if self.step.name == "fill" { "leak" } else { "stuck" };
        let mut counts: FxHashMap<u32, u32> = FxHashMap::default();
        for (call, node, Run { row, kind, .. }) in self.running() {
            let Some(app) = self.apps.get(&row.app) else { continue };
            let count = counts.entry(row.app).or_default();
            *count += u32::from(*kind != "master" || app.replicas == 0);
            if *count > app.replicas {
                let because = format!(
                    "{} runs on {} beyond the app's {} replicas",
                    names.instance(row),
                    names.node(node),
                    app.replicas
                );
                return Err((anomaly, vec![app.call, call], because));
            }
        }
        for (name, app) in &self.apps {
            let count = counts.get(name).copied().unwrap_or(0);
            if count < app.replicas
                && let Some((call, worker)) =
                    self.inspections.iter().find(|(_, worker)| worker.has_room(app.resources))
            {
                let because = format!(
                    "app {name} has {count} of {} replicas, although {} has room",
                    app.replicas,
                    names.node(worker.node)
                );
                return Err((anomaly, vec![app.call, *call], because));
            }
        }
        Ok(())
    }

    /// Tasks must finish, and each tenant must get its share of the CPUs that are in use.
    fn check_shares(&mut self) -> Result<(), Shortfall> {
        let step = &mut self.step;
        step.rounds += 1;
        for run in self.inspections.iter().flat_map(|(_, worker)| &worker.runs) {
            let Some(app) = self.apps.get(&run.row.app).filter(|app| app.replicas > 0) else { continue };
            step.has_finished_task |= run.row.state == "finished";
            if run.row.is_running() {
                *step.usage.entry(app.tenant).or_default() += u128::from(run.resources[0]);
            }
        }
        let applies = self.apps.values().filter(|app| app.replicas > 0).map(|app| app.call);
        if !step.has_finished_task {
            return Err(("stuck", applies.collect(), "no new task has finished".to_owned()));
        }
        let total: u128 = step.usage.values().sum();
        for (call, List { tenant, share, .. }) in &self.lists {
            let used = step.usage.get(tenant).copied().unwrap_or(0);
            if used * 100 * 100 < total * u128::from(*share) * TOLERANCE {
                let because = format!(
                    "tenant {tenant} has had {}% of the CPUs in use over {} rounds, and is promised {share}%",
                    used * 100 / total,
                    step.rounds
                );
                return Err(("unfair", applies.chain([*call]).collect(), because));
            }
        }
        Ok(())
    }
}
