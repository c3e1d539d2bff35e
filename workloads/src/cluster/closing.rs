//! The closing phase, which tests the scheduler after all faults are healed. Each step applies some apps. It
//! then repeatedly reads the whole cluster (one *round*), until the cluster reaches the step's goal or time
//! is up.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use rashomon_core::generator::{GeneratorContext, Invocation, Next};
use rashomon_core::{Kind, Op, SmallMap, Stalls, Time, Value};
use serde_json::json;

use super::round::{Round, Usage};
use super::{FILLER, Knowledge, LARGE, Subject, WAITING_TASKS};

/// The pause between two rounds, and before a retry.
const PAUSE: Duration = Duration::from_millis(130);
/// Maximum number of replicas of the app that is meant to fill the cluster.
const MAX_REPLICAS: u64 = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// The tasks end, and each other app has two replicas.
    #[default]
    Settle,
    /// The remaining apps get a new version, which the scheduler must roll out.
    Roll,
    /// All apps are removed, and a new one fills the cluster with small replicas.
    Fill,
    /// The other tenant wants one large replica, with a higher priority.
    Claim,
    /// Each tenant wants the whole cluster for short tasks.
    Share,
    Done,
}

#[derive(Debug, Default)]
pub(super) struct Closing {
    timeout: Duration,
    step: Step,
    deadline: Option<Time>,
    /// The stalls up to the latest request. The deadline is in active time.
    stalls: Stalls,
    /// Whether this round began, or had to retry, after the deadline.
    is_overdue: bool,
    /// The number of the next operation.
    number: u64,
    /// When to send the next operation; `None` while an operation is in progress.
    due: Option<Time>,
    /// The operations that remain to be sent in this round.
    queue: VecDeque<Subject>,
    /// The replies of the round: the lists, and then the inspections.
    replies: Vec<Value>,
    usage: Usage,
    /// Whether the first step is the only one.
    is_short: bool,
    /// For each app, the fewest replicas that still had to start or stop in any round so far: see
    /// [`Round::distance`].
    closest: SmallMap<usize, u64>,
}

impl Closing {
    pub(super) fn new(timeout: Duration, knowledge: &mut Knowledge) -> Closing {
        let mut closing = Closing { timeout, due: Some(Time::ZERO), ..Closing::default() };
        closing.begin(Step::Settle, knowledge);
        closing
    }

    /// The short closing phase for `rashomon shell`. It only waits until the cluster runs the apps that the
    /// user has applied, and their tasks have ended.
    pub(super) fn of_typed(timeout: Duration, knowledge: &mut Knowledge, apps: &BTreeSet<usize>) -> Closing {
        knowledge.generation += 1;
        knowledge.apps.iter_mut().filter(|app| app.kind == "task").for_each(|app| app.replicas = 0);
        let queue = apps.iter().copied().map(Subject::App).chain(knowledge.reads()).collect();
        Closing { timeout, due: Some(Time::ZERO), queue, is_short: true, ..Closing::default() }
    }

    fn begin(&mut self, step: Step, knowledge: &mut Knowledge) {
        let round = Round::new(&knowledge.apps, &self.replies);
        let ([cpus, _], has_shares, preempts) = (round.capacity(), round.has_shares(), round.preempts());
        (self.step, self.deadline, self.is_overdue) = (step, None, false);
        knowledge.generation += 1;
        for (number, app) in knowledge.apps.iter_mut().enumerate() {
            let is_rolled = app.most > 0 && app.kind != "task";
            let replicas = match (step, number) {
                (Step::Settle | Step::Roll, _) if is_rolled => 2,
                (Step::Fill | Step::Claim, FILLER) => cpus.min(MAX_REPLICAS),
                (Step::Claim, LARGE) => 1,
                // If the scheduler preempts by priority, the previous step has already tested priorities.
                (Step::Share, WAITING_TASKS) if preempts && !has_shares => 0,
                (Step::Share, _) if app.most == 0 && app.kind == "task" => {
                    // An app must have demand even while the end of its last tasks is still being reported.
                    (if preempts && !has_shares { cpus } else { 2 * cpus }).min(MAX_REPLICAS)
                }
                _ => 0,
            };
            let is_updated = step == Step::Roll && is_rolled;
            app.version += u64::from(is_updated);
            // The outcome of an `apply` before this phase may be unknown.
            if replicas != app.replicas || is_updated || step == Step::Settle && app.most > 0 {
                app.replicas = replicas;
                self.queue.push_back(Subject::App(number));
            }
        }
        self.queue.extend(knowledge.reads());
    }

    pub(super) fn next(&mut self, knowledge: &Knowledge, context: &GeneratorContext<'_>) -> Next<Invocation> {
        let step = match self.step {
            Step::Settle => "settle",
            Step::Roll => "roll",
            Step::Fill => "fill",
            Step::Claim => "claim",
            Step::Share => "share",
            Step::Done => return Next::Done,
        };
        if self.due.take_if(|due| *due <= context.now).is_none() {
            return Next::Wait(self.due);
        }
        self.stalls.clone_from(context.stalls);
        self.deadline.get_or_insert(context.active_now() + self.timeout);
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
        let round = Round::new(&knowledge.apps, &self.replies);
        let is_reached = if self.step == Step::Share { self.usage.add(&round) } else { round.is_settled() };
        // A user of the shell may apply many replicas, which are updated one by one. So any progress renews
        // the deadline.
        for number in (0..knowledge.apps.len()).filter(|_| self.is_short) {
            let (distance, closest) =
                (round.distance(number), self.closest.entry(number).or_insert(u64::MAX));
            if distance < *closest {
                (*closest, self.deadline) = (distance, Some(self.stalls.to_active(op.time) + self.timeout));
            }
        }
        match self.step {
            _ if !is_reached => {
                self.queue.extend(knowledge.reads());
                self.retry(op.time);
            }
            Step::Settle if self.is_short => self.step = Step::Done,
            Step::Settle => self.begin(Step::Roll, knowledge),
            Step::Roll => self.begin(Step::Fill, knowledge),
            Step::Fill => self.begin(Step::Claim, knowledge),
            Step::Claim => self.begin(Step::Share, knowledge),
            Step::Share | Step::Done => self.step = Step::Done,
        }
        self.replies.clear();
    }

    /// Schedules another attempt after a pause. If the previous attempt was already past the deadline, ends
    /// the phase.
    fn retry(&mut self, now: Time) {
        if self.is_overdue {
            self.step = Step::Done;
        }
        self.due = Some(now + PAUSE);
        self.is_overdue = Some(self.stalls.to_active(now)) > self.deadline;
    }
}
