//! Checks that each instance of an app was requested by an `apply`, and that the control plane's `list`
//! replies agree with what the workers have run.

use std::collections::BTreeMap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::apps::{Apply, Apps};
use super::values::{Inspection, List, Names, Row, Template};
use super::workers::{Life, Workers};
use super::{Report, Subject};
use crate::jobs::span::Span;

/// The first observed value of each field of an instance, with the read that showed it.
struct Instance {
    row: Row,
    first: Span,
    node: Option<(u32, Span)>,
    template: Option<(Template, Span)>,
    tenant: Option<(u32, Span)>,
    /// The first `list` reply that shows the instance as running.
    running: Option<Span>,
    /// The final state of the instance, with the `list` reply that shows it.
    outcome: Option<(&'static str, Span)>,
    /// The first `list` reply that shows the instance in a final state, or no longer shows it.
    ended: Option<Span>,
}

impl Instance {
    fn new(row: Row, first: Span) -> Instance {
        Instance {
            row,
            first,
            node: None,
            template: None,
            tenant: None,
            running: None,
            outcome: None,
            ended: None,
        }
    }

    fn add_row(&mut self, row: &Row, read: Span, report: &mut Report) {
        if (self.row.app, self.row.ordinal) != (row.app, row.ordinal) {
            report.add("reused", row, &[self.first.invoked, read.invoked], |names| {
                let [one, two] =
                    [&self.row, row].map(|row| format!("replica {} of app {}", row.ordinal, row.app));
                format!("the id {} was given to two instances: {one}, and {two}", names.id(row))
            });
        }
        let Some(node) = row.node else { return };
        let (before, first) = *self.node.get_or_insert((node, read));
        if before != node {
            report.add("reused", row, &[first.invoked, read.invoked], |names| {
                let (instance, before, node) = (names.instance(row), names.node(before), names.node(node));
                format!("{instance} was on {before} and on {node}, but an instance has only one worker")
            });
        }
    }

    fn add_listed(&mut self, row: &Row, list: &List, report: &mut Report) {
        let read = list.read;
        let (tenant, first) = *self.tenant.get_or_insert((list.tenant, read));
        if tenant != list.tenant {
            report.add("reused", row, &[first.invoked, read.invoked], |names| {
                format!(
                    "{} was listed for tenant {tenant} and for tenant {}",
                    names.instance(row),
                    list.tenant
                )
            });
        }
        if row.is_final() {
            self.ended.get_or_insert(read);
            let (state, first) = *self.outcome.get_or_insert((row.state, read));
            if state != row.state {
                report.add("changed", row, &[first.invoked, read.invoked], |names| {
                    format!(
                        "{} was listed as {state}, which is final, and as {}",
                        names.instance(row),
                        row.state
                    )
                });
            }
        } else if let Some(ended) = self.ended.filter(|ended| ended.precedes(read)) {
            report.add("changed", row, &[ended.invoked, read.invoked], |names| {
                format!("{}, but a later list shows it as {}", self.describe_end(names), row.state)
            });
        }
        if row.is_running() {
            self.running.get_or_insert(read);
        }
    }

    fn describe_end(&self, names: &Names) -> String {
        let instance = names.instance(&self.row);
        match self.outcome.filter(|(_, read)| self.ended.is_some_and(|ended| ended.invoked == read.invoked)) {
            Some((state, _)) => format!("the control plane listed {instance} as {state}, which is final"),
            None => {
                format!("the control plane removed {instance} from its list, which means that it has ended")
            }
        }
    }

    /// Checks that each field of the instance was requested by some `apply`. The master of an app is an
    /// exception: its kind and size are not those of the app.
    fn check_source(&self, apps: &Apps, report: &mut Report) {
        let Row { app, ordinal, .. } = self.row;
        let mut require = |read: Span, is_source: &dyn Fn(&Apply) -> bool, claim: &dyn Fn() -> String| {
            let mut sources = apps.sources(app, read);
            let calls: Vec<u32> =
                sources.clone().take(1).map(|apply| apply.invoked).chain([read.invoked]).collect();
            if !sources.any(is_source) {
                report.add("phantom", &self.row, &calls, |names| {
                    format!("{} {}, but no `apply` had asked for that", names.instance(&self.row), claim())
                });
            }
        };
        require(self.first, &|apply| apply.replicas > 0, &|| "exists".to_owned());
        if let Some((tenant, read)) = self.tenant {
            require(read, &|apply| apply.tenant == tenant, &|| format!("is listed for tenant {tenant}"));
        }
        match self.template {
            Some((template @ Template { kind: "master", .. }, read)) => {
                require(read, &|apply| apply.may_have(template.version), &|| format!("has {template}"));
                if let Some((_, list)) = self.tenant {
                    report.add("misreported", &self.row, &[read.invoked, list.invoked], |names| {
                        format!("{} is listed as a replica, but runs as a master", names.instance(&self.row))
                    });
                }
                return;
            }
            Some((template, read)) => {
                let is_source = |apply: &Apply| {
                    (apply.template.kind, apply.template.resources) == (template.kind, template.resources)
                        && apply.may_have(template.version)
                };
                require(read, &is_source, &|| format!("has {template}"));
            }
            None => {}
        }
        let has_ordinal = |apply: &Apply| apply.template.kind != "stateful" || ordinal < apply.replicas;
        require(self.first, &has_ordinal, &|| format!("is replica {ordinal}"));
    }

    /// Reports an instance that is listed as running or finished, although no worker started it.
    fn check_unplaced(&self, workers: &Workers, report: &mut Report) {
        let claim = self
            .running
            .map(|list| ("running", list))
            .or(self.outcome.filter(|(state, _)| *state == "finished"));
        if let Some((state, list)) = claim
            && let Some(proofs) = workers.all_complete_after(list)
        {
            let calls: Vec<_> = proofs.iter().chain([&list]).map(|read| read.invoked).collect();
            report.add("misreported", &self.row, &calls, |names| {
                format!(
                    "the control plane listed {} as {state}, but no worker has started it",
                    names.instance(&self.row)
                )
            });
        }
    }

    /// Compares the listed states of the instance with its runs. `lives` is in start order.
    fn check_runs(&self, lives: &[&Life], workers: &Workers, report: &mut Report) {
        let (row, Some((node, _))) = (&self.row, self.node) else {
            return self.check_unplaced(workers, report);
        };
        let is_task = self.template.is_some_and(|(template, _)| template.kind == "task");
        if let [one, two, ..] = lives
            && is_task
        {
            report.add("reused", row, &[one.shown.invoked, two.shown.invoked], |names| {
                let (instance, node) = (names.instance(row), names.node(node));
                let (one, two) = (one.run.number, two.run.number);
                format!(
                    "{instance} is a task and must run once, but {node} started it as runs {one} and {two}"
                )
            });
        }
        for life in lives {
            if let (Some(ended), Some(alive)) = (self.ended, life.alive_after())
                && ended.precedes(alive)
            {
                report.add("changed", row, &[ended.invoked, life.shown.invoked, alive.invoked], |names| {
                    format!(
                        "{}, but it ran on {} after that",
                        self.describe_end(names),
                        names.node(life.node)
                    )
                });
            }
        }
        let mut misreport = |state: &str, list: Span, proof: Span, truth: &str| {
            report.add("misreported", row, &[proof.invoked, list.invoked], |names| {
                let (instance, node) = (names.instance(row), names.node(node));
                format!("the control plane listed {instance} as {state}, but on {node} it {truth}")
            });
        };
        if let Some(list) = self.running
            && let Some(complete) = workers.complete_after(node, list)
        {
            let absent = |life: &Life| life.absent.filter(|absent| list.precedes(*absent));
            match lives.iter().find(|life| !life.run.row.never_starts()).map(|life| absent(life)) {
                None => misreport("running", list, complete, "never started"),
                Some(Some(absent)) => misreport("running", list, absent, "started only later"),
                Some(None) => {}
            }
        }
        let Some((state, list)) = self.outcome else { return };
        match (lives.last(), workers.complete_after(node, list)) {
            (None, Some(complete)) if ["finished", "rejected", "conflict"].contains(&state) => {
                misreport(state, list, complete, "has no run");
            }
            (Some(latest), complete)
                if (is_task || complete.is_some()) && !covers(state, &latest.run.row, is_task) =>
            {
                misreport(state, list, latest.shown, &format!("was {}", latest.run.row.state));
            }
            _ => {}
        }
    }
}

/// Whether the control plane may report the final state `listed` for an instance whose last run on a worker
/// is `run`.
fn covers(listed: &str, run: &Row, is_task: bool) -> bool {
    match (listed, run.state) {
        ("lost", _) => true,
        ("failed", ended) => ended != "finished",
        ("rejected" | "conflict", "running") => false,
        // An instance may be stopped while it waits for a restart.
        ("killed", "failed") => !is_task,
        (_, ended) => listed == ended || !run.is_final(),
    }
}

#[derive(Default)]
struct Tenant {
    share: Option<(u32, Span)>,
    preempts: Option<(bool, Span)>,
    /// The listed instances of the tenant that have not ended.
    live: Vec<usize>,
}

/// All instances. Reads must be added in completion order.
#[derive(Default)]
pub(super) struct Instances {
    /// The instances, indexed by their interned ids.
    all: Vec<Option<Instance>>,
    tenants: BTreeMap<u32, Tenant>,
}

impl Instances {
    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.all.capacity() * size_of::<Option<Instance>>() + self.tenants.len() * size_of::<Tenant>()
    }

    /// Whether a worker has shown a replica of this app.
    pub(super) fn has_run(&self, app: u32) -> bool {
        let own = self.all.iter().flatten().filter(|instance| instance.row.app == app);
        own.filter_map(|instance| instance.template).any(|(template, _)| template.kind != "master")
    }

    /// The first read that showed the instance of a row.
    pub(super) fn first_read(&self, row: &Row) -> Option<Span> {
        Some(self.all[row.id.number() as usize].as_ref()?.first)
    }

    fn add_row(&mut self, row: &Row, read: Span, report: &mut Report) -> &mut Instance {
        let position = row.id.number() as usize;
        self.all.resize_with(self.all.len().max(position + 1), || None);
        let instance = self.all[position].get_or_insert_with(|| Instance::new(*row, read));
        instance.add_row(row, read, report);
        instance
    }

    pub(super) fn add_runs(&mut self, inspection: &Inspection, report: &mut Report) {
        let read = inspection.read;
        for run in &inspection.runs {
            let instance = self.add_row(&run.row, read, report);
            let (before, first) = *instance.template.get_or_insert((run.template, read));
            if before != run.template {
                report.add("reused", &run.row, &[first.invoked, read.invoked], |names| {
                    format!("{} had {before}, and then {}", names.instance(&run.row), run.template)
                });
            }
        }
    }

    pub(super) fn add_list(&mut self, list: &List, apps: &Apps, report: &mut Report) {
        self.check_promises(list, report);
        let (read, mut listed, mut ordinals) = (list.read, FxHashSet::default(), FxHashMap::default());
        let mut live = std::mem::take(&mut self.tenants.entry(list.tenant).or_default().live);
        for row in &list.instances {
            let instance = self.add_row(row, read, report);
            live.extend(instance.tenant.is_none().then_some(row.id.number() as usize));
            instance.add_listed(row, list, report);
            let mut kinds = apps.sources(row.app, read).map(|apply| apply.template.kind);
            if !listed.insert(row.id.number() as usize) {
                report.add("reused", row, &[read.invoked], |names| {
                    format!("a list has {} twice", names.instance(row))
                });
            } else if row.is_running()
                && let Some(other) = ordinals.insert((row.app, row.ordinal), row)
                && kinds.next() == Some("stateful")
                && kinds.all(|kind| kind == "stateful")
            {
                report.add("overlap", row, &[read.invoked], |names| {
                    let (Row { app, ordinal, .. }, one, two) = (row, names.id(other), names.id(row));
                    format!(
                        "replica {ordinal} of the stateful app {app} must never run twice, but a list shows its \
                         instances {one} and {two} as running"
                    )
                });
            }
        }
        live.retain(|position| {
            let instance = self.all[*position].as_mut().expect("it was listed");
            if !listed.contains(position) && instance.tenant.is_some_and(|(_, first)| first.precedes(read)) {
                instance.ended.get_or_insert(read);
            }
            instance.ended.is_none()
        });
        self.tenants.entry(list.tenant).or_default().live = live;
    }

    fn check_promises(&mut self, list: &List, report: &mut Report) {
        let List { read, tenant, preempts, .. } = *list;
        let promises = self.tenants.entry(tenant).or_default();
        let (before, first) = *promises.preempts.get_or_insert((preempts, read));
        if before != preempts {
            report.add("changed", Subject::Tenant(tenant), &[first.invoked, read.invoked], |_| {
                format!("the lists of tenant {tenant} disagree on whether the system preempts")
            });
        }
        let Some(share) = list.share else { return };
        let (before, first) = *promises.share.get_or_insert((share, read));
        if before != share {
            report.add("changed", Subject::Tenant(tenant), &[first.invoked, read.invoked], |_| {
                format!("tenant {tenant} was promised {before}% of the cluster, and then {share}%")
            });
        } else if first.invoked == read.invoked {
            let shares = self.tenants.values().filter_map(|tenant| tenant.share);
            let sum: u64 = shares.clone().map(|(share, _)| u64::from(share)).sum();
            if sum > 100 {
                let calls: Vec<u32> = shares.map(|(_, read)| read.invoked).collect();
                report.add("overcommit", Subject::Tenant(tenant), &calls, |_| {
                    format!("together, the tenants are promised {sum}% of the cluster")
                });
            }
        }
    }

    /// Runs the checks that need the whole history.
    pub(super) fn check(&self, apps: &Apps, workers: &Workers, report: &mut Report) {
        let mut lives: Vec<Vec<&Life>> = vec![Vec::new(); self.all.len()];
        for life in workers.lives() {
            lives[life.run.row.id.number() as usize].push(life);
        }
        for (instance, lives) in self.all.iter().zip(&lives) {
            let instance = instance.as_ref().expect("each id is from a row");
            instance.check_source(apps, report);
            instance.check_runs(lives, workers, report);
        }
    }
}
