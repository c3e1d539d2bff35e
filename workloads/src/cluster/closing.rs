//! The closing phase: each step applies some apps, and reads the cluster in rounds until it shows the goal or
//! time is up.
//!
//! This decides only when to go on. The checker examines the same rounds by itself.

use std::collections::VecDeque;
use std::time::Duration;

use rashomon_core::generator::{GeneratorContext, Invocation, Next};
use rashomon_core::{Kind, Op, Time, Value};
use serde_json::json;

use super::replies::is_among;
use super::{App, Knowledge, Subject, TENANTS, rows};

/// The pause between two rounds, and before a retry.
const PAUSE: Duration = Duration::from_millis(130);
/// The fewest rounds over which shares are measured.
const SHARE_ROUNDS: u64 = 10;
/// The percentage of its share that a tenant must get.
const TOLERANCE: u128 = 75;
/// The most replicas of an app that should fill the cluster.
const MAX_REPLICAS: u64 = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// The tasks end, and each other app has two replicas.
    #[default]
    Settle,
    /// All apps are removed, and a new one fills the cluster.
    Fill,
    /// Each tenant wants the whole cluster for short tasks.
    Share,
    Done,
}

#[derive(Debug, Default)]
pub(super) struct Closing {
    timeout: Duration,
    step: Step,
    deadline: Option<Time>,
    /// Whether this round began, or had to retry, after the deadline.
    is_overdue: bool,
    /// The number of the next operation.
    number: u64,
    /// When it is due; `None` while one is open.
    due: Option<Time>,
    /// The rest of the round.
    queue: VecDeque<Subject>,
    /// The replies of the round: the lists, and then the inspections.
    replies: Vec<Value>,
    /// The rounds of the last step, and the sum of each tenant's CPUs in them.
    usage: (u64, [u128; TENANTS as usize]),
}

fn amount(object: &Value, field: &str) -> u64 {
    object[field].as_u64().unwrap_or_default()
}

fn running(inspection: &Value) -> impl Iterator<Item = &Value> + Clone {
    rows(inspection, "runs").filter(|run| run["state"] == "running")
}

impl Closing {
    pub(super) fn new(timeout: Duration, knowledge: &mut Knowledge) -> Closing {
        let mut closing = Closing { timeout, due: Some(Time::ZERO), ..Closing::default() };
        closing.begin(Step::Settle, knowledge);
        closing
    }

    fn begin(&mut self, step: Step, knowledge: &mut Knowledge) {
        let cpus: u64 = self.replies.iter().map(|reply| amount(&reply["capacity"], "cpu")).sum();
        let has_shares = self.replies.iter().any(|reply| amount(reply, "share") > 0);
        (self.step, self.deadline, self.is_overdue) = (step, None, false);
        knowledge.generation += 1;
        for (number, app) in knowledge.apps.iter_mut().enumerate() {
            let replicas = match (step, app.most, app.kind) {
                (Step::Settle, 1.., "service" | "stateful") => 2,
                // A tenant must have demand even while the end of its last tasks is still being reported.
                (Step::Share, 0, "task") if has_shares => (2 * cpus).min(MAX_REPLICAS),
                (Step::Fill, 0, "service") | (Step::Share, 0, "task") => cpus.min(MAX_REPLICAS),
                _ => 0,
            };
            // The outcome of an `apply` before this phase may be unknown.
            if replicas != app.replicas || step == Step::Settle && app.most > 0 {
                app.replicas = replicas;
                self.queue.push_back(Subject::App(number));
            }
        }
        self.queue.extend(knowledge.reads());
    }

    pub(super) fn next(&mut self, knowledge: &Knowledge, context: &GeneratorContext<'_>) -> Next<Invocation> {
        let step = match self.step {
            Step::Settle => "settle",
            Step::Fill => "fill",
            Step::Share => "share",
            Step::Done => return Next::Done,
        };
        if self.due.take_if(|due| *due <= context.now).is_none() {
            return Next::Wait(self.due);
        }
        self.deadline.get_or_insert(context.now + self.timeout);
        let mut invocation = knowledge.invocation(self.queue[0]);
        invocation.value["closing"] = json!({"step": step, "number": self.number, "ends_round": self.queue.len() == 1, "overdue": self.is_overdue});
        self.number += 1;
        Next::Do(context.free[0], invocation)
    }

    pub(super) fn update(&mut self, knowledge: &mut Knowledge, op: &Op) {
        if self.step == Step::Done {
            return;
        }
        self.due = Some(op.time);
        let Some(subject) = self.queue.pop_front_if(|_| op.kind == Kind::Ok) else {
            return self.retry(op.time);
        };
        // In the last step, inspections repeat runs, and so show how they have ended.
        if self.step != Step::Share {
            knowledge.learn(subject, op);
        }
        self.replies.extend((op.f != "apply").then(|| op.value.clone()));
        if !self.queue.is_empty() {
            return;
        }
        let is_reached =
            if self.step == Step::Share { self.is_fair(knowledge) } else { self.is_settled(knowledge) };
        match self.step {
            _ if !is_reached => {
                self.queue.extend(knowledge.reads());
                self.retry(op.time);
            }
            Step::Settle => self.begin(Step::Fill, knowledge),
            Step::Fill => self.begin(Step::Share, knowledge),
            Step::Share | Step::Done => self.step = Step::Done,
        }
        self.replies.clear();
    }

    /// Continues after a pause. The first try after the deadline is the last.
    fn retry(&mut self, now: Time) {
        if self.is_overdue {
            self.step = Step::Done;
        }
        (self.due, self.is_overdue) = (Some(now + PAUSE), Some(now) > self.deadline);
    }

    /// Whether lists and workers agree, and each app has its replicas as far as they fit.
    fn is_settled(&self, knowledge: &Knowledge) -> bool {
        let (lists, workers) = self.replies.split_at(TENANTS as usize);
        let runs = workers.iter().flat_map(running);
        let replicas = runs.clone().filter(|run| run["kind"] != "master");
        let listed = lists.iter().flat_map(|list| rows(list, "instances"));
        let mut placed =
            listed.filter(|row| is_among(&row["state"], &["running", "terminating", "unreachable"]));
        let has_room = |worker: &Value, (cpu, mem)| {
            let used = |resource| running(worker).map(|run| amount(run, resource)).sum::<u64>();
            [("cpu", cpu), ("mem", mem)].iter().all(|(resource, needed): &(_, u64)| {
                used(resource) + needed <= amount(&worker["capacity"], resource)
            })
        };
        let is_complete = |(number, app): (usize, &App)| {
            let count = runs
                .clone()
                .filter(|run| run["app"] == number && (run["kind"] != "master" || app.replicas == 0))
                .count() as u64;
            count == app.replicas
                || count < app.replicas && !workers.iter().any(|worker| has_room(worker, app.size))
        };
        knowledge.apps.iter().enumerate().all(is_complete)
            && placed.clone().count() == replicas.clone().count()
            && placed
                .all(|row| row["state"] == "running" && replicas.clone().any(|run| run["id"] == row["id"]))
    }

    /// Counts a round. Returns whether tasks finish, and each tenant has had its share so far.
    fn is_fair(&mut self, knowledge: &Knowledge) -> bool {
        let (rounds, usage) = &mut self.usage;
        let mut has_finished_task = false;
        *rounds += 1;
        for run in self.replies.iter().flat_map(|reply| rows(reply, "runs")) {
            let Some(app) = knowledge.apps.get(amount(run, "app") as usize).filter(|app| app.replicas > 0)
            else {
                continue;
            };
            has_finished_task |= run["state"] == "finished";
            if run["state"] == "running" {
                usage[app.tenant as usize] += u128::from(amount(run, "cpu"));
            }
        }
        let total: u128 = usage.iter().sum();
        let has_share = |(used, list): (&u128, &Value)| {
            used * 100 * 100 >= total * u128::from(amount(list, "share")) * TOLERANCE
        };
        *rounds >= SHARE_ROUNDS && has_finished_task && usage.iter().zip(&self.replies).all(has_share)
    }
}
