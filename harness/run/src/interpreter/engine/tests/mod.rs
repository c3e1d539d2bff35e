//! The interpreter against a fake world: each rule of the design on its own.

#[cfg(feature = "live")]
mod absence;
mod measurements;
#[cfg(feature = "live")]
mod mixes;
#[cfg(feature = "live")]
mod programs;
#[cfg(feature = "live")]
mod recovery;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::generator::Keys;
use rashomon_core::rpc::Body;
use rashomon_core::{
    ActiveClock, Call, Cause, Counter, Disruption, Event as WorldEvent, FaultId, Impact, Inspection,
    Instrumentation, Kind, Link, Op, Outcome, Problem, Reason, ReasonKind, SmallMap, Stall, StallSource,
    Stalls, TestCommand, TestFailure, Usage, UserTests, Value, WorldError,
};
use rashomon_plan::Request;
use rashomon_results::ScheduleEvent::{self, Healed, Injected, Intent};
use rashomon_results::measurement::{Metric, Reading};
use rashomon_results::{Ended, ScheduleEntry, StoreError};
use rashomon_systems::raft;
use rashomon_verdict::check::Limits;
use rashomon_verdict::starvation;
use rashomon_verdict::{CheckedRun, Facts, Record, judge};
use rashomon_workloads::Register;

use super::*;
use crate::interpreter::{Load, health};
use crate::progress::NoObserver;

const MS: Duration = Duration::from_millis(1);

thread_local! {
    /// The values that [`reply`] has stored in the current world.
    static REGISTERS: RefCell<BTreeMap<String, Value>> = RefCell::default();
}

/// Decides how a call ends: after how long, and how. `None`: never.
type Answer = Box<dyn FnMut(Time, &Call) -> Option<(Duration, Outcome)>>;

/// A world whose time is a number and whose answers are a function.
struct FakeWorld {
    nodes: Vec<NodeId>,
    now: Time,
    answer: Answer,
    events: Vec<(Time, WorldEvent)>,
    calls: Vec<(Time, Call)>,
    log: Vec<String>,
    /// The number of faults so far.
    injected: Rc<Cell<u32>>,
    /// The number of nodes that do not run.
    down: usize,
    healable: bool,
    /// Whether all faults take effect, and not only the first.
    has_effects: bool,
    /// n2 has an unanswered request until this time.
    answered_at: Time,
    clock: ActiveClock,
}

impl FakeWorld {
    fn new(answer: impl FnMut(Time, &Call) -> Option<(Duration, Outcome)> + 'static) -> FakeWorld {
        REGISTERS.take();
        FakeWorld {
            nodes: NodeId::first(5),
            now: Time::ZERO,
            answer: Box::new(answer),
            events: Vec::new(),
            calls: Vec::new(),
            log: Vec::new(),
            injected: Rc::default(),
            down: 0,
            healable: true,
            has_effects: false,
            answered_at: Time::ZERO,
            clock: ActiveClock::default(),
        }
    }
}

impl World for FakeWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn now(&self) -> Time {
        self.now
    }

    fn active_clock(&self) -> ActiveClock {
        self.clock.clone()
    }

    fn call(&mut self, call: Call) {
        if let Some((after, outcome)) = (self.answer)(self.now, &call) {
            let event = WorldEvent::Completion { process: call.process, outcome };
            self.events.push((self.now + after, event));
        }
        self.calls.push((self.now, call));
    }

    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        self.injected.update(|count| count + 1);
        self.log.push(format!("inject {} {disruption}", id.0));
        Ok(())
    }

    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        self.log.push(format!("heal {}", id.0));
        Ok(Impact {
            took_effect: id.0 == 0 || self.has_effects,
            ..Impact::new(rashomon_core::FaultKind::Partition, [(Counter::Messages, 3)])
        })
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.log.push("verify".into());
        if self.healable { Ok(()) } else { Err(WorldError::NotHealed("n2 does not run".into())) }
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Ok(())
    }

    fn running(&self) -> Vec<NodeId> {
        self.nodes[self.down..].to_vec()
    }

    fn poll(&mut self, until: Time) -> Option<WorldEvent> {
        let first =
            self.events.iter().enumerate().min_by_key(|(_, (at, _))| *at).map(|(i, (at, _))| (i, *at));
        match first {
            Some((position, at)) if at <= until.max(self.now) => {
                self.now = self.now.max(at);
                Some(self.events.remove(position).1)
            }
            _ => {
                self.now = self.now.max(until);
                None
            }
        }
    }

    fn instrumentation(&mut self) -> Result<&mut dyn Instrumentation, WorldError> {
        Ok(self)
    }

    fn inspection(&mut self) -> Result<&mut dyn Inspection, WorldError> {
        Ok(self)
    }

    fn user_tests(&mut self) -> Result<&mut dyn UserTests, WorldError> {
        Ok(self)
    }
}

/// Every command passes at once.
impl UserTests for FakeWorld {
    fn start_test(&mut self, _command: TestCommand) -> Result<(), WorldError> {
        Ok(())
    }

    fn interrupt_test(&mut self) {}

    fn test_result(&mut self) -> Option<Result<(), TestFailure>> {
        Some(Ok(()))
    }
}

impl Instrumentation for FakeWorld {
    fn sent(&mut self) -> Vec<(Link, u64)> {
        self.delivered()
    }

    fn delivered(&mut self) -> Vec<(Link, u64)> {
        Vec::new()
    }

    fn usage(&mut self) -> Usage {
        Usage::default()
    }

    fn report_events(&mut self) {}

    fn scale_timeouts(&mut self, _times: u32) {}
}

impl Inspection for FakeWorld {
    fn status(&self) -> SmallMap<NodeId, AnyProbe> {
        SmallMap::new()
    }

    fn oldest_unanswered(&self) -> Option<(Time, NodeId, String)> {
        (self.now < self.answered_at).then(|| (Time::ZERO, NodeId(2), "Read".to_owned()))
    }

    fn records_written(&self) -> u64 {
        0
    }

    fn report_syncs(&mut self) {}
}

#[derive(Default)]
pub(super) struct Memory {
    pub(super) ops: Vec<Op>,
    schedule: Vec<ScheduleEntry>,
}

impl Sink for Memory {
    fn op(&mut self, op: &Op) -> Result<(), StoreError> {
        self.ops.push(op.clone());
        Ok(())
    }
    fn schedule(&mut self, entry: &ScheduleEntry) -> Result<(), StoreError> {
        self.schedule.push(entry.clone());
        Ok(())
    }
    fn flush(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

pub(super) fn plan(text: &str) -> Plan {
    crate::register_systems();
    let file = rashomon_plan::parse("test", text).unwrap();
    Request::new(file).resolve_or(1).unwrap()
}

const CALM: &str = r#"{"version":1,"system":"raft","time-limit":"2s","rate":200,"nemesis":{"kinds":[]}}"#;

/// Approximates the reply of a correct register, well enough for the workload to continue.
fn reply(call: &Call) -> Outcome {
    let kind = call.body["type"].as_str().unwrap();
    let mut body = Body::new();
    body.insert("type".into(), format!("{kind}_ok").into());
    let key = call.body.get("key").map_or_default(Value::to_string);
    REGISTERS.with_borrow_mut(|registers| match kind {
        "read" => body.insert("value".into(), registers.get(&key).cloned().unwrap_or_default()),
        "write" => registers.insert(key, call.body["value"].clone()),
        "delete" => registers.remove(&key),
        _ => None,
    });
    Outcome::Ok(call.nodes[0], body)
}

fn interpret(plan: &Plan, world: &mut FakeWorld, invariants: Vec<Invariant<AnyProbe>>) -> (Record, Memory) {
    interpret_with(plan, world, &mut Register::new(), Options { invariants, ..Options::default() })
}

fn interpret_with(
    plan: &Plan,
    world: &mut dyn World,
    workload: &mut dyn Workload,
    options: Options<'_>,
) -> (Record, Memory) {
    let mut memory = Memory::default();
    let never = AtomicBool::new(false);
    // The stand-in must have the same lifetime as the other arguments.
    let Options { invariants, stand_in, .. } = options;
    let options = Options { invariants, stand_in: stand_in.map(|world| world as _), ..Options::default() };
    let (record, failure) =
        Interpreter::new(world, workload, plan, &mut memory, &mut NoObserver, &never, options).run(None);
    assert!(failure.is_none(), "{failure:?}");
    (record, memory)
}

/// The clock of a machine that loses this percentage of its time.
fn busy(percent: u32) -> ActiveClock {
    #[derive(Debug)]
    struct Known(Stalls);
    impl StallSource for Known {
        fn stalls(&self) -> Stalls {
            self.0.clone()
        }
    }
    let length = Duration::from_mins(10);
    ActiveClock::new(Arc::new(Known(
        vec![Stall::new(Time::ZERO..length.into(), length * percent / 100)].into(),
    )))
}

pub(super) fn verdict(record: &Record) -> rashomon_results::RunVerdict {
    let mut facts = Facts { record: record.clone(), ..Facts::default() };
    facts.rules.guarantees.is_black_box = true;
    judge(&CheckedRun::in_memory(facts, rashomon_core::History::default(), &[], Limits::default()), None)
}

/// The names of the violations that the interpreter has found itself.
fn anomalies(record: &Record) -> Vec<String> {
    verdict(record)
        .checkers
        .into_iter()
        .flat_map(|check| check.anomalies)
        .map(|anomaly| anomaly.name)
        .collect()
}

#[test]
fn clients_go_on_as_before_after_a_health_check() {
    let plan = plan(CALM);
    let interrupted = AtomicBool::new(false);
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    let mut workload = Register::new();
    let sink = &mut Memory::default();
    let observer = &mut NoObserver;
    let mut run =
        Interpreter::new(&mut world, &mut workload, &plan, sink, observer, &interrupted, Options::default());
    run.clients.use_planned_rate();
    for _ in 0..2 {
        let before = run.successes();
        assert!(run.run_clients(MS * 1000, &mut ()).is_ok() && run.drain(&mut ()).is_ok());
        assert!((150..250).contains(&(run.successes() - before)));
        let reads = health::final_reads(&mut run, &[]);
        let summary = health::check(&mut run, reads, Some(&Load::default()), |_| Ok(())).ok();
        assert!(summary.unwrap().ends_with("and a new write"));
    }
    let recorded = run.successes();
    drop(run);
    assert_eq!(recorded, world.calls.len() as u64, "every request is in the history");
}

#[test]
fn a_request_may_be_answered_late_but_not_never() {
    let problems = |answered_at| {
        let mut world = FakeWorld { answered_at, ..FakeWorld::new(|_, call| Some((MS, reply(call)))) };
        anomalies(&interpret(&plan(CALM), &mut world, vec![]).0).join(" ")
    };
    assert_eq!(problems(Time::ZERO + MS * 10_000), "");
    assert_eq!(problems(Time::MAX), "unanswered-request");
}

#[test]
fn indices_are_dense_and_times_never_go_back() {
    let mut world = FakeWorld::new(|_, call| Some((MS * 3, reply(call))));
    let (record, memory) = interpret(&plan(CALM), &mut world, vec![]);
    assert!(memory.ops.len() > 500, "{}", memory.ops.len());
    assert!(memory.ops.iter().enumerate().all(|(i, op)| op.index == i as u64));
    assert!(memory.ops.is_sorted_by_key(|op| op.time));
    rashomon_core::History::new(memory.ops).expect("every completion follows its invocation");
    assert_eq!(record.totals.ops, record.totals.ok);
    assert_eq!(record.ended, Ended::TimeLimit);
}

#[test]
fn an_invocation_is_recorded_before_the_request_leaves_and_a_completion_after_the_reply() {
    let mut world = FakeWorld::new(|_, call| Some((MS * 7, reply(call))));
    let (_, memory) = interpret(&plan(CALM), &mut world, vec![]);
    let invokes: Vec<Time> =
        memory.ops.iter().filter(|op| op.kind == Kind::Invoke).map(|op| op.time).collect();
    let calls: Vec<Time> = world.calls.iter().map(|(at, _)| *at).collect();
    // The write at the end is not in the history.
    assert_eq!(invokes, calls[..invokes.len()]);
    let history = rashomon_core::History::new(memory.ops).unwrap();
    assert!(history.pairs().all(|pair| pair.completion.unwrap().time >= pair.invoke.time + MS * 7));
}

#[test]
fn a_process_sends_back_the_last_context_that_it_got_for_a_key() {
    let mut last = BTreeMap::new();
    let mut world = FakeWorld::new(move |_, call| {
        let before = last.insert((call.process, call.body["key"].to_string()), Value::from(call.sequence));
        assert_eq!(call.body.get("context"), before.as_ref());
        let mut outcome = if call.sequence == 20 { Outcome::Info("timed out".into()) } else { reply(call) };
        if let Outcome::Ok(_, body) = &mut outcome {
            body.insert("context".into(), call.sequence.into());
        }
        Some((MS, outcome))
    });
    interpret(&plan(CALM), &mut world, vec![]);
    assert!(world.calls.iter().any(|(_, call)| call.body.contains_key("context")));
}

#[test]
fn recorded_faults_count_from_the_moment_at_which_clients_begin() {
    let plan = plan(r#"{"version":1,"system":"raft","time-limit":"5s","rate":20}"#);
    let faults = |plan: &Plan, start: Duration| {
        let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
        world.now = Time::ZERO + start;
        rashomon_plan::replay::recorded(&interpret(plan, &mut world, vec![]).1.schedule)
    };
    let first = faults(&plan, Duration::ZERO);
    let plan = plan.changed(|plan| plan.nemesis = rashomon_plan::Nemesis::Recorded(first.clone())).unwrap();
    assert_eq!(faults(&plan, MS * 3000)[0].at, first[0].at + MS * 3000);
}

#[test]
fn a_process_is_retired_by_info_and_by_nothing_else() {
    let mut count = 0;
    let mut world = FakeWorld::new(move |_, call| {
        count += 1;
        let outcome = match count % 10 {
            0 => Outcome::Info("timed out".into()),
            1 => Outcome::Fail("refused".into()),
            _ => reply(call),
        };
        Some((MS, outcome))
    });
    let (record, memory) = interpret(&plan(CALM), &mut world, vec![]);
    assert!(record.totals.info > 10 && record.totals.fail > 10);
    let mut retired = BTreeSet::new();
    for op in &memory.ops {
        assert!(!retired.contains(&op.process), "process {} acts after its info", op.process);
        if op.kind == Kind::Info {
            retired.insert(op.process);
        }
    }
    // The sequence of a process counts its ops from 1: this is what session tables are keyed by.
    let mut last = BTreeMap::new();
    for (_, call) in &world.calls {
        let before = last.insert(call.process, call.sequence).unwrap_or(0);
        assert_eq!(call.sequence, before + 1);
    }
}

#[test]
fn open_infos_of_a_key_are_capped() {
    let mut world = FakeWorld::new(|_, call| {
        Some((MS, if call.read_only { reply(call) } else { Outcome::Info("timed out".into()) }))
    });
    let (_, memory) = interpret(&plan(CALM), &mut world, vec![]);
    let mut infos = BTreeMap::new();
    for op in memory.ops.iter().filter(|op| op.kind == Kind::Info) {
        *infos.entry(op.key.clone()).or_insert(0) += 1;
    }
    // Ops already under way when a key retires may still add to it: at most one for each thread.
    assert!(infos.values().all(|infos| *infos < Keys::MAX_INFOS + 10), "{infos:?}");
}

#[test]
fn a_read_that_loses_its_client_program_fails_and_ends_its_process() {
    let mut world = FakeWorld::new(|now, call| {
        let is_lost = call.read_only && now < Time::ZERO + MS * 500;
        Some((MS, if is_lost { Outcome::Info("the client exited".into()) } else { reply(call) }))
    });
    let (_, Memory { ops, .. }) = interpret(&plan(CALM), &mut world, vec![]);
    let lost: Vec<&Op> = ops.iter().filter(|op| op.error.as_deref() == Some("the client exited")).collect();
    assert!(lost.len() > 5);
    for read in lost {
        assert_eq!(read.kind, Kind::Fail);
        assert!(ops.iter().all(|op| op.process != read.process || op.index <= read.index));
    }
}

#[test]
fn at_the_end_open_ops_have_one_deadline_and_the_rest_becomes_info() {
    let mut world = FakeWorld::new(|_, call| (call.process % 2 == 0).then(|| (MS * 900, reply(call))));
    let (_, memory) = interpret(&plan(CALM), &mut world, vec![]);
    let last_invoke =
        memory.ops.iter().filter(|op| op.kind == Kind::Invoke && op.time < Time::ZERO + MS * 2001);
    assert!(last_invoke.clone().count() > 5);
    let late: Vec<&Op> = memory
        .ops
        .iter()
        .filter(|op| op.error.as_deref() == Some("still open at the end of the run"))
        .collect();
    assert!(late.iter().any(|op| op.time <= Time::ZERO + MS * 3200), "within one deadline of the limit");
    let oks = memory.ops.iter().filter(|op| op.kind == Kind::Ok && op.time > Time::ZERO + MS * 2000).count();
    assert!(oks > 0, "what ends within the deadline is not lost");
    let history = rashomon_core::History::new(memory.ops.clone()).unwrap();
    assert!(history.pairs().all(|pair| pair.completion.is_some()), "nothing stays open in the record");
}

#[test]
fn faults_are_healed_and_verified_before_the_final_reads() {
    let text = r#"{"version":1,"system":"raft","time-limit":"2s","rate":100,
        "nemesis":{"script":[{"at":"1s","do":{"fault":"partition","shape":"halves"}},
                             {"at":"1500ms","do":{"fault":"kill","target":"one"},"for":"200ms"}]}}"#;
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    let (record, memory) = interpret(&plan(text), &mut world, vec![]);
    assert_eq!(world.log.len(), 5, "{:?}", world.log);
    assert_eq!(world.log[2], "heal 1");
    assert_eq!(world.log[3..], ["heal 0", "verify"]);
    let healed = memory.ops.iter().rposition(|op| op.f == "stop-partition").unwrap();
    let last_read = memory.ops.iter().rposition(|op| op.kind == Kind::Ok).unwrap();
    assert!(last_read > healed, "final reads come after the healing");
    // The intent is recorded before the action, and the effect after.
    let events: Vec<ScheduleEvent> = memory.schedule.iter().map(|entry| entry.event).collect();
    assert_eq!(events, [Intent, Injected, Intent, Injected, Healed, Healed]);
    let partition = &record.coverage[&rashomon_core::FaultKind::Partition];
    assert_eq!(
        (partition.injected, partition.took_effect, partition.counts.get(Counter::Messages)),
        (1, 1, 3)
    );
    let kill = &record.coverage[&rashomon_core::FaultKind::Kill];
    assert_eq!((kill.injected, kill.took_effect), (1, 0), "the kill had no effect, and the record says so");
}

#[test]
fn final_reads_see_every_key_through_every_node_by_fresh_processes() {
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    let (record, memory) = interpret(&plan(CALM), &mut world, vec![]);
    let before: BTreeSet<u64> = world
        .calls
        .iter()
        .filter(|(at, _)| *at < Time::ZERO + MS * 2000)
        .map(|(_, call)| call.process)
        .collect();
    let last: Vec<&Call> =
        world.calls.iter().map(|(_, call)| call).filter(|c| !before.contains(&c.process)).collect();
    let keys: BTreeSet<Option<String>> = memory.ops.iter().map(|op| op.key.clone()).collect();
    let pairs: BTreeSet<(NodeId, String)> =
        last.iter().map(|call| (call.nodes[0], call.body["key"].to_string())).collect();
    assert_eq!(pairs.len(), keys.len() * 5);
    assert!(verdict(&record).checkers[0].summary.contains(&format!(" {} final reads", keys.len() * 5)));
    assert!(record.incidents.is_empty());
}

#[test]
fn a_system_that_never_answers_again_has_not_recovered_unless_the_machine_is_starved() {
    let world = || {
        FakeWorld::new(|now, call| {
            let outcome =
                if now < Time::ZERO + MS * 1500 { reply(call) } else { Outcome::Fail("refused".into()) };
            Some((MS * 50, outcome))
        })
    };
    let with_stalls = |percent| {
        let plan = plan(CALM);
        let mut world = FakeWorld { clock: busy(percent), ..world() };
        let (record, _) = interpret(&plan, &mut world, Vec::new());
        assert!(world.clock.active(Time::ZERO..world.now) > MS * 10_000, "it was retried for ten seconds");
        record
    };
    assert_eq!(anomalies(&with_stalls(30)), ["unreadable"]);
    let starved = with_stalls(60);
    assert_eq!((anomalies(&starved).len(), verdict(&starved).problems[0].cause), (0, Cause::Starved));
}

const ONE_PAUSE: &str = r#"{"version":1,"system":"raft","black-box":true,"time-limit":"20s","rate":20,
    "nemesis":{"script":[{"at":"10s","for":"1s","do":{"fault":"pause","target":"one"}}]}}"#;

/// Runs a queue that adds elements to a set, on a machine that loses this percentage. The queue never
/// finishes its first `skipped` jobs, and refuses jobs from the time `full`.
fn run_queue(plan_text: &str, percent: u32, skipped: usize, full: Time) -> Record {
    let plan = plan(plan_text);
    let mut added = Vec::new();
    let mut world = FakeWorld::new(move |now, call| {
        let element = call.body.get("element");
        if element.is_some() && now >= full {
            return Some((MS, Outcome::Fail("refused".into())));
        }
        added.extend(element.cloned());
        let Outcome::Ok(node, mut body) = reply(call) else { unreachable!() };
        body.insert("value".into(), added.iter().skip(skipped).cloned().collect());
        let latency = MS * (1 + added.len() as u32 % 20);
        Some((latency, Outcome::Ok(node, body)))
    });
    let mut workload = (rashomon_workloads::Set::INFO.make)();
    workload.track_backlog();
    world.clock = busy(percent);
    interpret_with(&plan, &mut world, workload.as_mut(), Options::default()).0
}

/// Asserts that the final reads were done, and that the judge will not call the work lost which they lack.
fn assert_starved_with_final_reads(record: &Record) {
    assert!(!record.final_reads.is_empty());
    assert!(starvation::is_starved(&record.stalls, record.settling.clone().unwrap()));
    assert_eq!((anomalies(record).len(), verdict(record).problems[0].cause), (0, Cause::Starved));
}

#[test]
fn clients_add_no_work_between_the_last_wait_for_a_backlog_and_the_final_reads() {
    // The rate changes the latency of the last reads, and so the moment at which the wait ends.
    for rate in 100..110 {
        let record = run_queue(&CALM.replace("200", &rate.to_string()), 0, 5, Time::MAX);
        assert!(!record.final_reads.is_empty(), "{rate}");
    }
}

#[test]
fn a_queue_with_missing_work_gets_final_reads() {
    let quiet = run_queue(ONE_PAUSE, 10, 5, Time::MAX);
    assert!(!quiet.final_reads.is_empty() && anomalies(&quiet).is_empty());
    assert_starved_with_final_reads(&run_queue(ONE_PAUSE, 60, 5, Time::MAX));
}

#[test]
fn a_queue_that_has_not_recovered_gets_final_reads() {
    let full = Time::ZERO + MS * 10_500;
    let quiet = run_queue(ONE_PAUSE, 10, 0, full);
    assert!(!quiet.final_reads.is_empty());
    assert_eq!(anomalies(&quiet), ["slow-recovery"]);
    assert_starved_with_final_reads(&run_queue(ONE_PAUSE, 60, 0, full));
}

#[test]
fn a_failed_recovery_is_inconclusive_after_clocks_were_set_back() {
    let after = |kind: &str| {
        let plan = plan(&format!(
            r#"{{"version":1,"system":"raft","black-box":true,"time-limit":"20s","rate":20,"nemesis":{{"kinds":["{kind}"]}}}}"#
        ));
        let mut world = FakeWorld::new(|now, call| {
            let works = now < Time::ZERO + MS * 19_000;
            Some((MS * 50, if works { reply(call) } else { Outcome::Fail("refused".into()) }))
        });
        world.has_effects = true;
        interpret(&plan, &mut world, vec![]).0
    };
    assert_eq!(anomalies(&after("pause"))[0], "slow-recovery");
    let record = after("clock");
    assert_eq!((anomalies(&record).len(), verdict(&record).problems[0].cause), (0, Cause::Inconclusive));
}

#[test]
fn a_system_need_not_recover_after_the_harness_has_ended_a_node() {
    let ended = Time::ZERO + MS * 500;
    let after = |event: Option<WorldEvent>| {
        let mut world = FakeWorld::new(move |now, call| {
            Some((MS * 50, if now < ended { reply(call) } else { Outcome::Fail("refused".into()) }))
        });
        world.events.extend(event.map(|event| (ended, event)));
        interpret(&plan(CALM), &mut world, vec![]).0
    };
    assert_eq!(anomalies(&after(None)), ["unreadable"]);
    let record = after(Some(WorldEvent::LostControl { node: NodeId(1) }));
    assert_eq!((anomalies(&record).len(), verdict(&record).problems[0].cause), (0, Cause::Harness));
}

#[test]
fn a_rejected_final_read_is_a_violation_only_if_such_reads_have_worked() {
    let rejecting_from = |time: Time| {
        let mut world = FakeWorld::new(move |now, call| {
            let rejection = Reason { kind: ReasonKind::Rejected, text: "the key is too long".to_owned() };
            Some((MS * 50, if now < time { reply(call) } else { Outcome::Fail(rejection) }))
        });
        interpret(&plan(CALM), &mut world, vec![]).0
    };
    let record = rejecting_from(Time::ZERO);
    assert_eq!((anomalies(&record).len(), verdict(&record).problems[0].cause), (0, Cause::Rejected));
    assert_eq!(anomalies(&rejecting_from(Time::ZERO + MS * 500)), ["unreadable"]);
}

#[test]
fn a_cluster_that_is_not_healed_is_a_problem() {
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    world.healable = false;
    let (record, _) = interpret(&plan(CALM), &mut world, vec![]);
    assert_eq!(verdict(&record).problems[0], Problem::new(Cause::Harness, "not healed: n2 does not run"));
}

#[test]
fn an_interruption_ends_the_run_in_order() {
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    let mut memory = Memory::default();
    let interrupted = AtomicBool::new(true);
    let plan = plan(CALM);
    let mut workload = Register::new();
    let mut observer = NoObserver;
    let interpreter = Interpreter::new(
        &mut world,
        &mut workload,
        &plan,
        &mut memory,
        &mut observer,
        &interrupted,
        Options::default(),
    );
    let (record, failure) = interpreter.run(None);
    assert!(failure.is_none(), "{failure:?}");
    assert_eq!(record.ended, Ended::Interrupted);
    assert_eq!(world.log, ["verify"], "healed and verified all the same");
}

#[test]
fn an_invalid_reply_is_info_or_fail_for_a_read() {
    let mut world = FakeWorld::new(|_, call| {
        let mut body = Body::new();
        body.insert("type".into(), "nonsense".into());
        Some((MS, Outcome::Ok(call.nodes[0], body)))
    });
    let (_, memory) = interpret(&plan(CALM), &mut world, vec![]);
    let ended = |f: &str| -> BTreeSet<String> {
        memory
            .ops
            .iter()
            .filter(|op| op.f == f && op.kind != Kind::Invoke)
            .map(|op| op.kind.to_string())
            .collect()
    };
    assert_eq!(ended("read"), BTreeSet::from(["fail".to_owned()]));
    assert_eq!(ended("write"), BTreeSet::from(["info".to_owned()]));
}

#[test]
fn crashes_invalid_output_and_violations_are_kept() {
    let never = Invariant::new("never", "no node reports a boot", |_, node, probe: &AnyProbe| {
        if probe.record().probe == "boot" { Err(format!("{node} booted")) } else { Ok(()) }
    });
    let mut world = FakeWorld::new(|_, call| Some((MS, reply(call))));
    let at = Time::ZERO + MS * 100;
    let leader = |node, term| {
        let probe = raft::Probe::Leader {
            term: raft::Term(term),
            last: raft::Position::default(),
            voters: [].into(),
        };
        WorldEvent::Probe { at, node, probe: AnyProbe::new(probe) }
    };
    let boot = raft::Probe::Boot {
        term: raft::Term(0),
        vote: None,
        snapshot: raft::Index(0),
        last: raft::Position::default(),
    };
    world.events = vec![
        (at, WorldEvent::Crash { node: NodeId(2), report: "exit status 101".into() }),
        (at, WorldEvent::InvalidOutput { node: NodeId(3), line: "hello".into() }),
        (at, WorldEvent::Probe { at, node: NodeId(4), probe: AnyProbe::new(boot) }),
        (at, leader(NodeId(1), 1)),
        (at, leader(NodeId(2), 2)),
        (at, leader(NodeId(2), 2)),
    ];
    let (record, _) = interpret(&plan(CALM), &mut world, vec![never]);
    assert_eq!(anomalies(&record), ["crash", "invalid-output"]);
    assert_eq!(record.violations[0].1.because, "n4 booted");
    assert_eq!(record.totals.leader_changes, Some(1));
}

#[test]
fn a_slow_recovery_is_a_violation_even_if_the_system_is_healthy_at_the_end() {
    let text = r#"{"version":1,"system":"raft","black-box":true,"time-limit":"50s","rate":100,
        "nemesis":{"script":[{"at":"1s","do":{"fault":"kill"},"for":"1s"}]}}"#;
    let down_until = |end: u32| {
        let mut world = FakeWorld::new(move |now, call| {
            let is_down = (MS * 2500..MS * end).contains(&now.since(Time::ZERO));
            Some((MS, if is_down { Outcome::Fail("refused".into()) } else { reply(call) }))
        });
        anomalies(&interpret(&plan(text), &mut world, vec![]).0).join(" ")
    };
    assert_eq!([down_until(32_000), down_until(35_000)], ["", "slow-recovery"]);
}

#[test]
fn a_slow_first_start_lengthens_only_a_default_recovery_timeout() {
    let text = r#"{"version":1,"system":"raft","black-box":true,"time-limit":"2s","rate":10,"nemesis":{"kinds":[]}}"#;
    let fails = |is_adaptive| {
        let plan = plan(text)
            .forged_for_test(|plan| Arc::make_mut(&mut plan.system).recovery.is_adaptive = is_adaptive);
        let mut world = FakeWorld::new(|now, call| {
            let is_down = (MS * 41_000..MS * 100_000).contains(&now.since(Time::ZERO));
            Some((MS, if is_down { Outcome::Fail("refused".into()) } else { reply(call) }))
        });
        world.now = Time::ZERO + MS * 40_000;
        interpret(&plan, &mut world, vec![]).0.has_failed
    };
    assert_eq!([fails(true), fails(false)], [false, true]);
}

#[test]
fn each_step_that_never_fires_is_a_problem() {
    let text = r#"{"version":1,"system":"raft","time-limit":"2s","rate":10,"nemesis":{"script":[
        {"at":"1s","do":{"fault":"kill"}}, {"at":"60s","do":{"fault":"kill"}},
        {"on":{"probe":"leader"},"do":{"fault":"kill"}}]}}"#;
    let (record, _) = interpret(&plan(text), &mut FakeWorld::new(|_, call| Some((MS, reply(call)))), vec![]);
    let texts: Vec<String> = record.incidents.iter().map(|(_, incident)| incident.to_string()).collect();
    assert_eq!(
        texts,
        [
            "too little tested: step 2 of the script never fired: the run ended first",
            "too little tested: step 3 of the script never fired: it waits for a matching event `leader`, which never came"
        ]
    );
}

#[test]
fn a_lasting_clock_fault_does_not_make_a_slow_recovery_valid() {
    let text = r#"{"version":1,"system":"raft","black-box":true,"time-limit":"50s","rate":100,"nemesis":{"script":[
        {"at":"500ms","do":{"fault":"clock"}}, {"at":"1s","do":{"fault":"kill"},"for":"1s"}]}}"#;
    let mut world = FakeWorld::new(|now, call| {
        let is_down = (MS * 2500..MS * 35_000).contains(&now.since(Time::ZERO));
        Some((MS, if is_down { Outcome::Fail("refused".into()) } else { reply(call) }))
    });
    assert_eq!(verdict(&interpret(&plan(text), &mut world, vec![]).0).problems[0].cause, Cause::Inconclusive);
}

/// A run in which requests fail from the first fault until the second, if `is_broken` selects their number.
fn run_until_repaired(plan: &str, is_broken: fn(u64, &Call) -> bool) -> Record {
    let mut world = FakeWorld::new(|_, _| None);
    let injected = Rc::clone(&world.injected);
    let mut count = 0;
    world.answer = Box::new(move |_, call| {
        count += 1;
        let hangs = injected.get() == 1 && is_broken(count, call);
        Some(if hangs { (MS * 1000, Outcome::Fail("timed out".into())) } else { (MS, reply(call)) })
    });
    let plan = self::plan(&format!(r#"{{"version":1,"system":"raft","black-box":true,"rate":100,{plan}}}"#));
    interpret(&plan, &mut world, vec![]).0
}

#[test]
fn a_time_limit_drops_trials_and_never_a_check() {
    let flaws: [fn(u64, &Call) -> bool; 3] =
        [|_, _| true, |count, _| count % 8 == 0, |_, call| call.nodes[0] == NodeId(3) && !call.read_only];
    for flaw in flaws {
        for seconds in [2, 6, 20] {
            let plan = format!(r#""time-limit":"{seconds}s","nemesis":{{"kinds":["kill","pause"]}}"#);
            let record = run_until_repaired(&plan, flaw);
            assert_eq!(anomalies(&record), ["slow-recovery"], "{seconds} s");
            assert_eq!(record.faults.len(), 1, "the next fault would repair the system");
        }
    }
}

#[test]
fn requests_that_fail_during_a_fault_do_not_make_a_run_vacuous() {
    let plan = r#""time-limit":"400s","nemesis":{"script":[
        {"at":"10ms","do":{"fault":"kill"}}, {"at":"399900ms","do":{"fault":"kill"}}]}"#;
    assert_eq!(verdict(&run_until_repaired(plan, |_, _| true)).problems, []);
}

#[test]
fn the_measurement_and_the_table_of_services_both_count_a_relapse() {
    let plan = plan(
        r#"{"version":1,"system":"raft","black-box":true,"time-limit":"15s","rate":100,"measure":{},
        "nemesis":{"script":[{"at":"1s","do":{"fault":"kill"},"for":"1s"}]}}"#,
    );
    let mut world = FakeWorld::new(|now, call| {
        let is_down = (MS * 5000..MS * 9000).contains(&now.since(Time::ZERO));
        Some((MS, if is_down { Outcome::Fail("refused".into()) } else { reply(call) }))
    });
    let (record, _) = interpret(&plan, &mut world, vec![]);
    let roles = Roles::assign(&plan.system.roles, &world.nodes).unwrap();
    let table = rashomon_verdict::services::table(&record, &Rules::of(&plan, &[], &[]), &roles, &[]);
    let length = table.cells[0].recovery.unwrap().since(Time::ZERO);
    assert_eq!(record.measurement.unwrap().readings[&Metric::Recovery], Reading::time(length));
    assert!((MS * 5500..MS * 7000).contains(&length), "{length:?}");
}
