//! One read of all lists and workers, and whether it shows a cluster in its desired state.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::apps::{Apply, Apps, Desired};
use super::instances::Instances;
use super::values::{Inspection, List, Names, Resources, Row, Run};
use crate::sort::OrderBy;

/// How the cluster, as one round of reads shows it, differs from the state that it should reach.
pub(super) struct Shortfall {
    /// The name of the anomaly to report if the difference remains at the deadline.
    pub(super) name: &'static str,
    pub(super) calls: Vec<u32>,
    pub(super) because: String,
}

pub(super) struct Round<'a> {
    pub(super) lists: &'a [List],
    pub(super) inspections: &'a [Inspection],
    pub(super) desired: BTreeMap<u32, Desired>,
    pub(super) names: &'a Names,
}

impl Round<'_> {
    fn running(&self) -> impl Iterator<Item = (&Inspection, &Run)> {
        self.inspections.iter().flat_map(|worker| worker.running().map(move |run| (worker, run)))
    }

    pub(super) fn replicas(&self, app: u32) -> impl Iterator<Item = (&Inspection, &Run)> {
        self.running().filter(move |(_, run)| run.row.app == app && run.template.kind != "master")
    }

    pub(super) fn capacity(&self) -> Resources {
        self.inspections.iter().map(|worker| worker.capacity).sum()
    }

    fn tenant(&self, run: &Run) -> Option<u32> {
        Some(self.desired.get(&run.row.app)?.apply.tenant)
    }

    /// The resources that a tenant's running instances use on all workers.
    pub(super) fn used(&self, tenant: u32) -> Resources {
        let own = self.running().filter(|(_, run)| self.tenant(run) == Some(tenant));
        own.map(|(_, run)| run.template.resources).sum()
    }

    /// The result of each check, in the same order in every round of a step. `misplaced` is the anomaly name
    /// for an extra replica, or a missing replica that would fit.
    pub(super) fn check(
        &self,
        misplaced: &'static str,
        apps: &Apps,
        instances: &Instances,
    ) -> Vec<Result<(), Shortfall>> {
        let mut results = vec![self.check_lists()];
        let certain = self.desired.iter().filter(|(_, app)| app.is_certain);
        let outdated = |name: &u32, app: &Desired| self.find_outdated(*name, &app.apply, apps, instances);
        results.extend(certain.clone().map(|(name, app)| {
            let may_surge = app.apply.template.kind == "service" && outdated(name, app).is_some();
            self.check_surplus(*name, &app.apply, may_surge, misplaced)
        }));
        // The reads may fall between two short tasks of an app, and so see none of its tasks.
        let steady = certain.filter(|(name, app)| {
            app.apply.is_closing
                || app.apply.template.kind != "task"
                || app.apply.replicas == 0
                || !instances.has_run(**name)
        });
        results.extend(steady.clone().map(|(name, app)| self.check_lack(*name, app, misplaced)));
        results.extend(steady.map(|(name, app)| {
            outdated(name, app).filter(|_| self.can_roll(*name, &app.apply)).map_or(Ok(()), Err)
        }));
        results
    }

    /// The lists must show exactly the running replicas as running. All other instances must be pending or
    /// final.
    fn check_lists(&self) -> Result<(), Shortfall> {
        let replicas = || self.running().filter(|(_, run)| run.template.kind != "master");
        let mut unlisted: FxHashMap<u32, u32> =
            replicas().map(|(worker, run)| (run.row.id.number(), worker.node)).collect();
        for list in self.lists {
            let mut placed = list.instances.iter().filter(|row| !row.is_final() && row.state != "pending");
            let mut runs =
                |row: &Row| unlisted.remove(&row.id.number()).is_some_and(|node| Some(node) == row.node);
            if let Some(row) = placed.find(|row| !(row.is_running() && runs(row))) {
                let worker = self.inspections.iter().find(|worker| Some(worker.node) == row.node);
                let but = if row.is_running() { ", but its worker does not run it" } else { "" };
                return Err(Shortfall {
                    name: "stuck",
                    calls: worker
                        .iter()
                        .map(|worker| worker.read.invoked)
                        .chain([list.read.invoked])
                        .collect(),
                    because: format!("{} is still listed as {}{but}", self.names.instance(row), row.state),
                });
            }
        }
        let Some((worker, run)) = replicas().find(|(_, run)| unlisted.contains_key(&run.row.id.number()))
        else {
            return Ok(());
        };
        Err(Shortfall {
            name: "stuck",
            calls: self.lists.iter().map(|list| list.read.invoked).chain([worker.read.invoked]).collect(),
            because: format!("{}, but is not listed as running", self.describe(worker, run)),
        })
    }

    fn describe(&self, worker: &Inspection, run: &Run) -> String {
        format!("{} runs on {}", self.names.instance(&run.row), self.names.node(worker.node))
    }

    /// Checks that an app has no more running or pending instances than requested, and that stateful
    /// instances have the lowest ordinals. With `may_surge`, new replicas may wait beside the old ones. An
    /// app may have one master, unless it was removed.
    fn check_surplus(
        &self,
        app: u32,
        apply: &Apply,
        may_surge: bool,
        name: &'static str,
    ) -> Result<(), Shortfall> {
        for list in self.lists {
            let listed =
                |state| list.instances.iter().filter(move |row| row.app == app && row.state == state);
            let running = if may_surge { 0 } else { listed("running").count() };
            if let Some(row) = listed("pending").nth((apply.replicas as usize).saturating_sub(running)) {
                let because = format!(
                    "{} is pending beyond the app's {} replicas",
                    self.names.instance(row),
                    apply.replicas
                );
                return Err(Shortfall { name, calls: vec![apply.invoked, list.read.invoked], because });
            }
        }
        let own = || self.running().filter(|(_, run)| run.row.app == app);
        if let Some((worker, run)) = own().filter(|(_, run)| run.template.kind == "master").nth(1) {
            let because = format!("{} as a second master of its app", self.describe(worker, run));
            return Err(Shortfall { name, calls: vec![apply.invoked, worker.read.invoked], because });
        }
        let mut counted = own().filter(|(_, run)| run.template.kind != "master" || apply.replicas == 0);
        let too_high =
            || own().find(|(_, run)| run.template.kind == "stateful" && run.row.ordinal >= apply.replicas);
        let Some((worker, run)) = counted.nth(apply.replicas as usize).or_else(too_high) else {
            return Ok(());
        };
        let because = format!("{} beyond the app's {} replicas", self.describe(worker, run), apply.replicas);
        Err(Shortfall { name, calls: vec![apply.invoked, worker.read.invoked], because })
    }

    /// An app may lack replicas only if no worker has room, even after the preemption that the system
    /// promises.
    fn check_lack(&self, app: u32, desired: &Desired, name: &'static str) -> Result<(), Shortfall> {
        let Apply { invoked, tenant, replicas, template, .. } = desired.apply;
        let (count, needed) = (self.replicas(app).count(), template.resources);
        if count >= replicas as usize {
            return Ok(());
        }
        let shortfall = |name, worker: &Inspection, reason: &str| {
            let node = self.names.node(worker.node);
            let because = format!(
                "app {app} has {count} of {replicas} replicas; the next needs {needed}, and {node} {reason}"
            );
            Err(Shortfall { name, calls: vec![invoked, worker.read.invoked], because })
        };
        if let Some(worker) = self.inspections.iter().find(|worker| worker.has_room(needed)) {
            return shortfall(name, worker, &format!("has {} free", worker.capacity - worker.used()));
        }
        if self.lists.iter().any(|list| !list.preempts) {
            return Ok(());
        }
        if self.lists.iter().all(|list| list.share.unwrap_or(0) == 0) {
            let priority = desired.priorities.0;
            let is_lower =
                |run: &Run| self.desired.get(&run.row.app).is_some_and(|app| app.priorities.1 < priority);
            let Some(worker) = self.find_room(needed, is_lower) else { return Ok(()) };
            let reason = format!("would have room without replicas whose priority is below its {priority}");
            return shortfall("inverted", worker, &reason);
        }
        let total = self.capacity();
        let share = |tenant| self.lists.iter().find(|list| list.tenant == tenant)?.share;
        let promised = |tenant| Some(total.load(total) * u128::from(share(tenant)?));
        if promised(tenant).is_none_or(|promised| (self.used(tenant) + needed).load(total) * 100 > promised) {
            return Ok(());
        }
        for other in self.lists.iter().map(|list| list.tenant).filter(|other| *other != tenant) {
            let (used, guaranteed) = (self.used(other), promised(other).unwrap_or(0));
            let has_room = |worker: &&Inspection| {
                let freed = to_free(worker, needed, |run| self.tenant(run) == Some(other));
                freed.is_some_and(|freed| (used - freed).load(total) * 100 >= guaranteed)
            };
            if let Some(worker) = self.inspections.iter().find(has_room) {
                let reason = format!(
                    "has that room, but tenant {other} has borrowed it: tenant {tenant} is promised {}% of \
                     {total}, and uses only {}",
                    share(tenant).unwrap_or(0),
                    self.used(tenant)
                );
                return shortfall("starved", worker, &reason);
            }
        }
        Ok(())
    }

    fn find_room(&self, needed: Resources, may_stop: impl Fn(&Run) -> bool) -> Option<&Inspection> {
        self.inspections.iter().find(|worker| to_free(worker, needed, &may_stop).is_some())
    }

    /// Whether a rollout can proceed: a worker has room for a new replica, or the app is stateful and all its
    /// replicas run. Tasks have no rollout.
    fn can_roll(&self, app: u32, Apply { replicas, template, .. }: &Apply) -> bool {
        template.kind == "stateful" && self.replicas(app).count() == *replicas as usize
            || template.kind != "task"
                && self.inspections.iter().any(|worker| worker.has_room(template.resources))
    }

    fn find_outdated(
        &self,
        app: u32,
        apply: &Apply,
        apps: &Apps,
        instances: &Instances,
    ) -> Option<Shortfall> {
        let Apply { invoked, template, .. } = *apply;
        let old_version = |run: &Run| {
            let version = template.version?;
            let own = if let Some(own) = run.template.version {
                (own != version).then(|| format!("version {own}"))
            } else {
                // An instance is outdated if it existed before this version was applied.
                let mut sources = apps.sources(app, instances.first_read(&run.row)?);
                sources
                    .all(|apply| apply.template.version != Some(version))
                    .then(|| "an earlier version".to_owned())
            };
            Some(format!("in {}: the rollout of version {version} has not replaced it", own?))
        };
        let old_template = |run: &Run| {
            let differs = (run.template.kind, run.template.resources) != (template.kind, template.resources);
            differs.then(|| format!("with {}, but its app now has {template}", run.template))
        };
        let outdated = |(worker, run)| Some((worker, run, old_version(run).or_else(|| old_template(run))?));
        let (worker, run, reason) = self.replicas(app).find_map(outdated)?;
        let because = format!("{} {reason}", self.describe(worker, run));
        Some(Shortfall { name: "outdated", calls: vec![invoked, worker.read.invoked], because })
    }
}

/// The resources freed by stopping replicas, smallest first, until `needed` fits on the worker.
fn to_free(worker: &Inspection, needed: Resources, may_stop: impl Fn(&Run) -> bool) -> Option<Resources> {
    let victims = worker.running().filter(|run| run.template.kind != "master" && may_stop(run));
    let mut sizes: Vec<Resources> = victims.map(|run| run.template.resources).collect();
    sizes.order_by(|size| *size);
    let (wanted, mut freed) = (worker.used() + needed, Resources::default());
    sizes.into_iter().find_map(|size| {
        freed = freed + size;
        wanted.fits(worker.capacity + freed).then_some(freed)
    })
}
