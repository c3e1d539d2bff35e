//! How short tasks divide the cluster over many rounds: between tenants by share, and within one by priority.

use std::collections::BTreeMap;

use super::apps::Apply;
use super::round::{Round, Shortfall};
use super::values::{Inspection, List, Resources};

/// Minimum number of rounds over which usage is measured.
const ROUNDS: usize = 10;
/// The percentage of its entitlement that a tenant or app must get. Below 100, because tasks take time to
/// start.
const TOLERANCE: u128 = 75;

/// Usage summed over the rounds. A tenant's usage is a [load](Resources::load), as in dominant resource
/// fairness.
#[derive(Default)]
pub(super) struct Usage {
    rounds: usize,
    has_finished_task: bool,
    total: u128,
    /// For each tenant, its total usage, and 100 times its required minimum.
    tenants: BTreeMap<u32, (u128, u128)>,
    /// For each pair of an app and a lower-priority app, how many tasks each had. The counts are summed over
    /// the rounds in which the first app was waiting.
    rivals: BTreeMap<(u32, u32), (u128, u128)>,
}

impl Usage {
    /// Adds the usage that one round of reads shows. Returns whether the cluster is divided as promised, or
    /// `None` while there are too few rounds to tell.
    pub(super) fn add(&mut self, round: &Round<'_>) -> Option<Result<(), Shortfall>> {
        let active = round.desired.iter().map(|(name, app)| (*name, app.apply));
        let apps: Vec<(u32, Apply)> = active.filter(|(_, apply)| apply.replicas > 0).collect();
        let is_new = |app| apps.iter().any(|(name, apply)| *name == app && apply.is_closing);
        let mut runs = round.inspections.iter().flat_map(|worker| &worker.runs);
        self.has_finished_task |= runs.any(|run| run.row.state == "finished" && is_new(run.row.app));
        self.rounds += 1;
        self.count_tenants(round, &apps);
        self.count_rivals(round, &apps);
        (self.rounds >= ROUNDS).then(|| self.check(round, &apps))
    }

    fn count_tenants(&mut self, round: &Round<'_>, apps: &[(u32, Apply)]) {
        let capacity = round.capacity();
        let total = round.inspections.iter().map(Inspection::used).sum::<Resources>().load(capacity);
        self.total += total;
        for List { tenant, share, .. } in round.lists {
            let own = apps.iter().map(|(_, apply)| apply).filter(|apply| apply.tenant == *tenant);
            let tasks =
                own.map(|apply| (apply.template.resources.load(capacity), u128::from(apply.replicas)));
            let demand =
                tasks.clone().map(|(task, count)| task.saturating_mul(count)).fold(0, u128::saturating_add);
            let due = (total * u128::from(share.unwrap_or(0).min(100)) / 100).min(demand);
            // Tasks are indivisible, so a tenant's entitlement may be rounded down to whole tasks.
            let whole = due - due % tasks.map(|(task, _)| task).fold(1, u128::max);
            let (had, least) = self.tenants.entry(*tenant).or_default();
            *had += round.used(*tenant).load(capacity);
            *least += (due * TOLERANCE).min(whole * 100);
        }
    }

    fn count_rivals(&mut self, round: &Round<'_>, apps: &[(u32, Apply)]) {
        let count = |app| round.replicas(app).count() as u128;
        let class = |apply: &Apply| (apply.tenant, apply.template.kind, apply.template.resources);
        // An app that lacks only a few tasks may not have asked for their successors yet.
        let waiting = apps.iter().filter(|(name, apply)| 2 * count(*name) <= apply.replicas.into());
        for (name, apply) in waiting.filter(|(_, apply)| apply.template.kind == "task") {
            for (rival, other) in apps {
                if class(other) == class(apply) && other.priority < apply.priority {
                    let (high, low) = self.rivals.entry((*name, *rival)).or_default();
                    (*high, *low) = (*high + count(*name), *low + count(*rival));
                }
            }
        }
    }

    fn check(&self, round: &Round<'_>, apps: &[(u32, Apply)]) -> Result<(), Shortfall> {
        let shortfall = |name, list: Option<&List>, because| {
            let calls = apps.iter().map(|(_, apply)| apply.invoked).chain(list.map(|list| list.read.invoked));
            Err(Shortfall { name, calls: calls.collect(), because })
        };
        let rounds = self.rounds;
        if !self.has_finished_task {
            return shortfall("stuck", None, "no new task has finished".to_owned());
        }
        for list @ List { tenant, share, .. } in round.lists {
            let (had, least) = self.tenants[tenant];
            if had * 100 < least {
                let because = format!(
                    "tenant {tenant} has had {}% of the resources in use over {rounds} rounds, although it is \
                     promised {}% and has tasks waiting",
                    had * 100 / self.total,
                    share.unwrap_or(0)
                );
                return shortfall("unfair", Some(list), because);
            }
        }
        for ((app, rival), (high, low)) in &self.rivals {
            if high * 100 < (high + low) * TOLERANCE {
                let because = format!(
                    "app {app} has tasks waiting, but app {rival} of the same tenant has a lower priority and has \
                     had {}% of the room of both over {rounds} rounds",
                    low * 100 / (high + low)
                );
                return shortfall("inverted", None, because);
            }
        }
        Ok(())
    }
}
