//! Decides from one *round* of reads, of all lists and workers, whether the cluster has reached the goal of
//! the current step in the closing phase.
//!
//! The result only decides when the workload goes on. The verdict comes from the checker, which examines the
//! same replies independently.

use rashomon_core::Value;

use super::replies::is_among;
use super::{App, TENANTS, URGENT_TASKS, WAITING_TASKS, rows};

/// The fewest rounds over which usage is measured.
const USAGE_ROUNDS: u64 = 10;
/// The percentage of its promised share that a tenant or an app must get.
const TOLERANCE: u128 = 75;

/// CPUs and gigabytes.
type Size = [u64; 2];

fn amount(object: &Value, field: &str) -> u64 {
    object[field].as_u64().unwrap_or_default()
}

fn size(object: &Value) -> Size {
    [amount(object, "cpu"), amount(object, "mem")]
}

fn sum(sizes: impl IntoIterator<Item = Size>) -> Size {
    sizes.into_iter().fold([0, 0], |[cpus, memory], [cpu, mem]| [cpus + cpu, memory + mem])
}

fn running(worker: &Value) -> impl Iterator<Item = &Value> + Clone {
    rows(worker, "runs").filter(|run| run["state"] == "running")
}

/// The resources that are freed by stopping replicas, smallest first, until `needed` fits on the worker.
/// `None` if stopping all that `may_stop` allows is not enough.
fn to_free(worker: &Value, needed: Size, may_stop: impl Fn(&Value) -> bool) -> Option<Size> {
    let victims = running(worker).filter(|run| run["kind"] != "master" && may_stop(run));
    let mut sizes: Vec<Size> = victims.map(size).collect();
    sizes.sort_unstable();
    let (wanted, capacity) = (sum(running(worker).map(size).chain([needed])), size(&worker["capacity"]));
    let mut freed = (0..=sizes.len()).map(|count| sum(sizes[..count].iter().copied()));
    freed.find(|freed| (0..2).all(|resource| wanted[resource] <= capacity[resource] + freed[resource]))
}

pub(super) struct Round<'a> {
    apps: &'a [App],
    /// The reply to `list` for each tenant.
    lists: &'a [Value],
    workers: &'a [Value],
}

impl<'a> Round<'a> {
    /// Splits `replies`, which has the `list` reply of each tenant and then the `inspect` reply of each
    /// worker.
    pub(super) fn new(apps: &'a [App], replies: &'a [Value]) -> Round<'a> {
        let (lists, workers) = replies.split_at(replies.len().min(TENANTS as usize));
        Round { apps, lists, workers }
    }

    pub(super) fn capacity(&self) -> Size {
        sum(self.workers.iter().map(|worker| size(&worker["capacity"])))
    }

    pub(super) fn has_shares(&self) -> bool {
        self.lists.iter().any(|list| amount(list, "share") > 0)
    }

    pub(super) fn preempts(&self) -> bool {
        self.lists.iter().all(|list| list["preempts"] != false)
    }

    fn runs(&self) -> impl Iterator<Item = &Value> + Clone {
        self.workers.iter().flat_map(running)
    }

    fn replicas(&self) -> impl Iterator<Item = &Value> + Clone {
        self.runs().filter(|run| run["kind"] != "master")
    }

    fn app(&self, run: &Value) -> Option<&App> {
        self.apps.get(amount(run, "app") as usize)
    }

    fn belongs(&self, run: &Value, tenant: u64) -> bool {
        self.app(run).is_some_and(|app| app.tenant == tenant)
    }

    fn used(&self, tenant: u64) -> Size {
        sum(self.runs().filter(|run| self.belongs(run, tenant)).map(size))
    }

    /// The dominant share of these resources: the larger of their fractions of the cluster's CPUs and memory.
    /// It is multiplied by both capacities, so that it is an integer.
    fn load(&self, [cpu, mem]: Size) -> u128 {
        let [cpus, memory] = self.capacity().map(u128::from);
        (u128::from(cpu) * memory).max(u128::from(mem) * cpus)
    }

    fn share(&self, tenant: u64) -> u128 {
        amount(&self.lists[tenant as usize], "share").into()
    }

    fn has_room(&self, app: &App, may_stop: impl Fn(&Value) -> bool) -> bool {
        self.workers.iter().any(|worker| to_free(worker, app.size, &may_stop).is_some())
    }

    /// Whether the scheduler must stop other replicas to make room for one more replica of this app.
    fn has_claim(&self, app: &App) -> bool {
        if !self.has_shares() {
            return self
                .has_room(app, |run| self.app(run).is_some_and(|other| other.priority < app.priority));
        }
        let promised = |tenant| self.load(self.capacity()) * self.share(tenant);
        let other = TENANTS - 1 - app.tenant;
        let [cpu, mem] = self.used(other);
        let is_borrowed = |freed: Size| self.load([cpu - freed[0], mem - freed[1]]) * 100 >= promised(other);
        let to_free = |worker| to_free(worker, app.size, |run| self.belongs(run, other));
        self.load(sum([self.used(app.tenant), app.size])) * 100 <= promised(app.tenant)
            && self.workers.iter().filter_map(to_free).any(is_borrowed)
    }

    /// How many replicas of an app must still start or stop.
    pub(super) fn distance(&self, number: usize) -> u64 {
        let (app, own) = (&self.apps[number], self.replicas().filter(|run| run["app"] == number));
        let current = own.clone().filter(|run| run["version"] == app.version).count() as u64;
        current.abs_diff(app.replicas) + (own.count() as u64 - current)
    }

    fn listed(&self) -> impl Iterator<Item = &Value> + Clone {
        self.lists.iter().flat_map(|list| rows(list, "instances"))
    }

    /// Whether an app runs the requested number of replicas in the requested version, as far as the workers
    /// have room.
    fn is_complete(&self, number: usize, app: &App) -> bool {
        let counts = |run: &&Value| run["app"] == number && (run["kind"] != "master" || app.replicas == 0);
        let count = self.runs().filter(counts).count() as u64;
        let is_current = self.runs().filter(counts).all(|run| run["version"] == app.version);
        let has_room = self.has_room(app, |_| false);
        let masters = self.runs().filter(|run| run["app"] == number && run["kind"] == "master").count();
        let pending =
            self.listed().filter(|row| row["app"] == number && row["state"] == "pending").count() as u64;
        let may_surge = app.kind == "service" && !is_current;
        if masters > 1 || pending + if may_surge { 0 } else { count } > app.replicas {
            false
        } else if count == app.replicas {
            is_current || !has_room && app.kind != "stateful"
        } else {
            count < app.replicas && !has_room && !(self.preempts() && self.has_claim(app))
        }
    }

    /// Whether the control plane's lists agree with the workers, and each app has its requested replicas.
    pub(super) fn is_settled(&self) -> bool {
        let mut placed =
            self.listed().filter(|row| is_among(&row["state"], &["running", "terminating", "unreachable"]));
        self.apps.iter().enumerate().all(|(number, app)| self.is_complete(number, app))
            && placed.clone().count() == self.replicas().count()
            && placed
                .all(|row| row["state"] == "running" && self.replicas().any(|run| run["id"] == row["id"]))
    }
}

/// How short tasks have divided the cluster, summed over rounds.
#[derive(Debug, Default)]
pub(super) struct Usage {
    rounds: u64,
    has_finished_task: bool,
    /// For each tenant, its total usage, and 100 times the minimum that it was entitled to.
    tenants: [(u128, u128); TENANTS as usize],
    /// The number of high-priority tasks, and of lower-priority tasks that should have waited for them.
    rivals: (u128, u128),
}

impl Usage {
    /// Counts a round. Returns whether tasks finish, and shares and priorities were followed so far.
    pub(super) fn add(&mut self, round: &Round<'_>) -> bool {
        self.rounds += 1;
        let mut runs = round.workers.iter().flat_map(|worker| rows(worker, "runs"));
        self.has_finished_task |=
            runs.any(|run| run["state"] == "finished" && round.app(run).is_some_and(|app| app.replicas > 0));
        let (total, urgent) = (round.load(sum(round.runs().map(size))), &round.apps[URGENT_TASKS]);
        let task = round.load(urgent.size).max(1);
        for (tenant, (had, least)) in (0..).zip(&mut self.tenants) {
            let due = total * round.share(tenant) / 100;
            *had += round.load(round.used(tenant));
            *least += (due * TOLERANCE).min((due - due % task) * 100);
        }
        let count = |app: usize| round.replicas().filter(|run| run["app"] == app).count() as u128;
        let (high, low) = &mut self.rivals;
        if 2 * count(URGENT_TASKS) <= urgent.replicas.into() {
            (*high, *low) = (*high + count(URGENT_TASKS), *low + count(WAITING_TASKS));
        }
        self.rounds >= USAGE_ROUNDS
            && self.has_finished_task
            && self.tenants.iter().all(|(had, least)| had * 100 >= *least)
            && *high * 100 >= (*high + *low) * TOLERANCE
    }
}
