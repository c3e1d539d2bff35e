//! How the interpreter gathers a baseline, and what it does around a recovery check.

use rashomon_core::generator::Invocation;
use rashomon_core::{Class, ProcessExit, ReasonKind};
use rashomon_results::Status as RunStatus;
use rashomon_verdict::recovery::{Outcome as RecoveryOutcome, Signal};
use rashomon_verdict::{Failure, Rules, Symptom};
use serde_json::json;

use super::programs::{assert_verdict, reply};
use super::*;
use crate::interpreter::fixtures::{
    KILLS, NO_FAULTS, TIMEOUTS, at, failed_start, frozen, program, program_with_roles, read, workload, write,
};
use crate::interpreter::recovery::{Pausing, Requests, Status, Verify};
use crate::interpreter::{Completed, Halt};
use crate::progress::Event;

/// An interpreter whose inputs are never dropped. It goes on after the anomalies that are `known`.
fn observed_run(
    plan: Plan,
    mut world: FakeWorld,
    observer: impl Observer + 'static,
    known: &[&str],
) -> Interpreter<'static> {
    fn leak<T>(value: T) -> &'static mut T {
        Box::leak(Box::new(value))
    }
    world.nodes.truncate(usize::from(plan.nodes));
    let rules = leak(Rules::default());
    let entry =
        |name| serde_json::from_value(json!({"anomalies": [name], "log": null, "reason": "", "place": ""}));
    rules.known = known.iter().map(|name| entry(name).unwrap()).collect();
    let workload = workload(&plan);
    if plan.workload == "g-set" {
        workload.track_backlog();
    }
    let options = Options { rules: Some(rules), ..Options::default() };
    let (sink, interrupted) = (leak(Memory::default()), leak(AtomicBool::new(false)));
    Interpreter::new(leak(world), workload, leak(plan), sink, leak(observer), interrupted, options)
}

fn new_run(plan: Plan, world: FakeWorld) -> Interpreter<'static> {
    observed_run(plan, world, NoObserver, &[])
}

/// A server that answers after this time. Its sets stay empty.
fn server(latency: Duration) -> FakeWorld {
    FakeWorld::new(move |_, call| Some((latency, reply(call, "value", json!([])))))
}

fn broken_server() -> FakeWorld {
    FakeWorld::new(|_, _| Some((MS, Outcome::Fail("status 503".into()))))
}

/// Begins the main phase, and a recovery from a fault that has just been healed.
fn after_fault(mut run: Interpreter<'static>) -> Interpreter<'static> {
    run.recovery.start(Time::ZERO);
    run.faults.start(Time::ZERO);
    run.clients.use_planned_rate();
    run.begin_recovery(FaultId(0)).unwrap();
    run.faults.disturb(Time::ZERO);
    run
}

#[test]
fn a_slow_program_gets_between_five_and_fifteen_seconds_for_its_baseline() {
    for (time_limit, seconds) in [("4s", 5), ("6s", 6), ("14s", 14), ("16s", 15)] {
        let fields = format!(r#""concurrency":1,{}"#, KILLS.replace("60s", time_limit));
        let mut run = new_run(program("set", TIMEOUTS, &fields), server(MS * 300));
        assert!(run.gather_baseline().is_ok());
        assert_eq!(run.elapsed(Time::ZERO).as_secs(), seconds);
    }
}

#[test]
fn errors_count_from_the_first_success_and_only_under_the_usual_mix() {
    let error = || read(0).failing(ReasonKind::Unavailable);
    let samples = |run: &mut Interpreter<'_>, request: &Completed| {
        let before = run.baseline.signals().of(&Signal::Requests).total;
        run.sample_request(request);
        (run.baseline.signals().of(&Signal::Requests).total - before, run.recovery.status())
    };
    let mut run = new_run(program("set", TIMEOUTS, NO_FAULTS), server(MS));
    assert!(run.gather_baseline().is_ok());
    assert_eq!(samples(&mut run, &error()), (0, Status::Recovered));
    assert!(run.run_clients(MS * 5, &mut ()).is_ok());
    assert_eq!(samples(&mut run, &error()), (1, Status::Unchecked));
    let mut varied = error();
    varied.open.is_varied = true;
    assert_eq!(samples(&mut run, &varied).0, 0);
}

const LATE_KILL: &str =
    r#""time-limit":"60s","rate":50,"nemesis":{"script":[{"at":"20s","for":"1s","do":{"fault":"kill"}}]}"#;

#[test]
fn a_relapse_since_the_last_check_is_checked_just_before_the_next_fault() {
    let mut run = after_fault(new_run(program("set", TIMEOUTS, LATE_KILL), server(MS)));
    run.world.poll(at(15_000));
    run.sample_nodes();
    run.recovery.begin_check(run.now(), Verify::Due, Pausing::Allowed);
    run.recovery.end_check(true);
    for (millis, is_due) in [(19_899, false), (19_900, true)] {
        run.world.poll(at(millis));
        assert_eq!(run.is_check_due(), is_due);
    }
}

#[test]
fn a_note_says_if_a_timed_fault_interrupts_a_recovery() {
    let mut run = after_fault(new_run(program("set", TIMEOUTS, LATE_KILL), broken_server()));
    assert!(run.run_clients(MS * 500, &mut ()).is_ok());
    run.begin_recovery(FaultId(1)).unwrap();
    let notes = format!("{:?}", verdict(&run.finish(None)).notes);
    assert!(notes.contains("a fault began before the system had recovered (requests)"), "{notes}");
}

#[test]
fn the_next_fault_waits_briefly_for_three_jobs() {
    let plan = || program("g-set", TIMEOUTS, &format!(r#""concurrency":1,{KILLS}"#));
    let mut run = new_run(plan(), server(MS * 25));
    assert!(run.resume_work().is_ok());
    assert_eq!(run.clients.backlog().unwrap().len(), 3);

    let mut run = new_run(plan(), FakeWorld::new(|_, _| None));
    assert!(run.resume_work().is_ok());
    assert_eq!(run.now(), at(600));
}

#[test]
fn verify_runs_after_each_trial_but_not_before_the_first() {
    let plan = || program("set", &format!("{TIMEOUTS}\ntests.verify = 'true'"), KILLS);
    for (has_fault, count) in [(false, "0 times"), (true, "1 time")] {
        let mut run = new_run(plan(), server(MS));
        if has_fault {
            run = after_fault(run);
        } else {
            run.recovery.start(Time::ZERO);
        }
        run.faults.stop();
        assert!(run.check_trial().is_ok());
        let summary = run.tests.as_ref().unwrap().verify_results().summary();
        assert!(summary.contains(count), "{summary}");
        run.close_timeline().unwrap();
        assert!(run.recovery.log.failed.is_empty());
    }
}

/// Reports a write as lost until this time.
struct Loss {
    until: Time,
    now: Time,
}

impl Observer for Loss {
    fn event(&mut self, event: &Event<'_>) {
        if let Event::Op(op) = event {
            self.now = op.time;
        }
    }

    fn provisional_anomalies(&self) -> Vec<Op> {
        Vec::from_iter((self.now < self.until).then(|| write(0).op))
    }
}

#[test]
fn missing_data_gets_settle_and_the_timeout_to_reappear_after_a_trial() {
    for (millis, is_cleared) in [(20_900, true), (22_100, false)] {
        let loss = Loss { until: at(millis), now: Time::ZERO };
        let mut run = after_fault(observed_run(program("set", TIMEOUTS, KILLS), server(MS), loss, &[]));
        run.faults.stop();
        assert_eq!(
            health::read_back(&mut run, &[], health::Waits { for_writes: true, for_anomalies: true }).ok(),
            Some(is_cleared)
        );
        assert_eq!(run.has_waited_for_data(), !is_cleared);
        run.recovery.observe_injection(FaultId(1));
        assert!(!run.has_waited_for_data(), "the next fault gets a wait of its own");
    }
}

#[test]
fn a_loss_is_followed_up_after_a_check_that_has_passed_unless_it_may_be_known() {
    for (world, known, is_followed_up) in
        [(server(MS), &[][..], true), (server(MS), &["lost-element"], false), (broken_server(), &[], false)]
    {
        let loss = Loss { until: Time::MAX, now: Time::ZERO };
        let plan = program("set", "recovery-timeout = '2s'", KILLS);
        let mut run = after_fault(observed_run(plan, world, loss, known));
        assert!(run.check_trial().is_ok());
        assert_eq!(run.has_waited_for_data(), is_followed_up);
    }
}

#[test]
fn work_that_stays_missing_ends_the_trials_unless_its_loss_may_be_known() {
    for (known, has_trials_left) in [(&[][..], false), (&["lost-element"], true)] {
        let mut elements = Vec::new();
        let world = FakeWorld::new(move |_, call| {
            elements.extend(call.body.get("element").cloned());
            Some((MS, reply(call, "value", json!(elements.get(1..).unwrap_or_default()))))
        });
        let plan = program("g-set", "recovery-timeout = '2s'", KILLS);
        let mut run = after_fault(observed_run(plan, world, NoObserver, known));
        assert!(run.check_trial().is_ok());
        assert!(run.has_waited_for_data());
        assert_eq!(run.faults.scheduler.end_trials(), has_trials_left);
    }
}

#[test]
fn a_failed_recovery_drops_trials_if_there_are_other_faults_or_roles() {
    let role = |name| format!("roles.{name} = {{ command = 'true', ready = {{ log = 'ready' }} }}");
    let timeout = "recovery-timeout = '2s'";
    for (plan, has_dropped_trials) in [
        (program("set", timeout, KILLS), false),
        (program("set", timeout, &KILLS.replace(r#""kill""#, r#""kill","pause""#)), true),
        (program_with_roles("set", &[timeout, &role("a"), &role("b")].join("\n"), KILLS), true),
    ] {
        let mut run = after_fault(new_run(plan, broken_server()));
        assert!(run.check_trial().is_ok());
        assert_eq!(run.recovery.status(), Status::Failed { was_starved: false });
        assert_eq!(run.faults.has_dropped_trials, has_dropped_trials);
    }
}

#[test]
fn a_recovery_that_fails_after_a_crash_is_only_its_consequence() {
    let plan = program("set", "recovery-timeout = '2s'", &format!(r#""nodes":2,{LATE_KILL}"#));
    let mut run = after_fault(new_run(plan, broken_server()));
    run.reporter.add_crashed(NodeId(2));
    assert!(run.run_clients(MS * 3000, &mut ()).is_ok());
    assert!(matches!(run.recovery.log.failed[0].outcome(false), RecoveryOutcome::Consequence));
}

#[test]
fn the_time_of_a_failed_recovery_is_kept_if_a_standstill_may_have_delayed_it() {
    for (clock, is_starved) in [(frozen(500..2_000), true), (ActiveClock::default(), false)] {
        let plan = program("set", "recovery-timeout = '2s'", LATE_KILL);
        let mut run = after_fault(new_run(plan, FakeWorld { clock, ..broken_server() }));
        assert!(run.check_trial().is_ok());
        assert_eq!(run.starved_recovery().map(|span| span.end), is_starved.then_some(run.now()));
    }
}

#[test]
fn the_timeout_begins_when_the_kubelet_has_started_all_nodes_that_have_not_crashed() {
    for (awaits_kubelet, down, crashed, healed) in
        [(true, 0, 0, 0), (true, 1, 0, 5_000), (true, 1, 1, 0), (true, 2, 1, 5_000), (false, 1, 0, 0)]
    {
        let plan = program("set", TIMEOUTS, &format!(r#""nodes":3,{LATE_KILL}"#));
        let mut run = new_run(plan, FakeWorld { down, ..server(MS) });
        run.policy.awaits_kubelet = awaits_kubelet;
        (1..=crashed).for_each(|node| run.reporter.add_crashed(NodeId(node)));
        // This timeline has no fault, like that of the check at the end of a run.
        run.open_timeline(Requests::Window).unwrap();
        run.world.poll(at(5_000));
        run.sample_nodes();
        assert_eq!(run.recovery.timeline().unwrap().healed, at(healed));
    }
}

#[test]
fn a_node_stays_down_after_three_failed_starts_in_a_row() {
    let mut run = observed_run(program("set", TIMEOUTS, KILLS), server(MS), NoObserver, &["crash"]);
    let goes_on = [false, false, true, false, false, false].map(|has_served| {
        let exit = Symptom::Exit(ProcessExit { has_served, ..failed_start() });
        let (reporter, so_far) = run.reporter_and_run();
        reporter.observe(&so_far, "nodes", exit, Failure::new(Class::Crash, "crash", "n1 exited").anomaly)
    });
    assert_eq!(goes_on, [true, true, true, true, true, false]);
}

#[test]
fn a_late_final_read_may_fail_for_half_the_timeout() {
    for (outage, is_readable) in [(9_500, true), (11_000, false)] {
        let world = FakeWorld::new(move |now, call| {
            let is_down = (at(30_000)..at(30_000 + outage)).contains(&now);
            let outcome =
                if is_down { Outcome::Fail("no leader".into()) } else { reply(call, "value", json!([])) };
            Some((MS * 250, outcome))
        });
        let mut run = new_run(program("set", TIMEOUTS, &format!(r#""concurrency":1,{NO_FAULTS}"#)), world);
        let result = health::read_all(&mut run, vec![read(0).open.invocation; 130], 1, &[]);
        assert_eq!(matches!(result, Err(Halt::Failed(_))), !is_readable);
    }
}

#[test]
fn the_final_reads_end_after_ten_timeouts_without_a_finished_key() {
    for (empty_at, is_complete) in [(199_000, true), (201_000, false)] {
        let world = FakeWorld::new(move |now, call| {
            let value = if now < at(empty_at) { json!(1) } else { Value::Null };
            Some((MS * 400, reply(call, "value", value)))
        });
        let mut run = new_run(program("queue", TIMEOUTS, NO_FAULTS), world);
        let drain = Invocation::new("dequeue", "0", Value::Null);
        assert_eq!(health::read_all(&mut run, vec![drain], 1, &[]).is_ok(), is_complete);
    }
}

#[test]
fn a_worker_may_wait_until_no_new_work_comes() {
    let fields = LATE_KILL.replace("20s", "1s").replace("60s", "9s");
    let plan = program("g-set", "recovery-timeout = '3s'\nsettle = '2s'", &fields);
    let (mut queued, mut done, mut last_write) = (Vec::new(), Vec::new(), Time::ZERO);
    let world = FakeWorld::new(move |now, call| {
        if now.since(last_write) >= MS * 1000 {
            done.append(&mut queued);
        }
        if let Some(element) = call.body.get("element") {
            queued.push(element.clone());
            last_write = now;
        }
        Some((MS, reply(call, "value", json!(done))))
    });
    assert_verdict(&verdict(&new_run(plan, world).run(None).0), RunStatus::Valid, "a new write");
}
