//! Cluster schedulers: a good and a bad history for each anomaly.

use rashomon_checkers::jobs::cluster::Cluster;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Cause, Class, Validity, Value, Verdict};
use serde_json::json;

/// The name, the node, the request and the reply of an operation. Without a reply it fails.
pub(crate) type Call = (&'static str, u8, Value, Value);

/// A run of app 0 with one CPU.
pub(crate) fn run(run: u8, id: u8, kind: &str, state: &str) -> Value {
    json!({"run": run, "id": id, "app": 0, "kind": kind, "ordinal": 0, "cpu": 1, "mem": 1, "state": state})
}

pub(crate) fn with(mut object: Value, field: &str, value: impl Into<Value>) -> Value {
    object[field] = value.into();
    object
}

/// All runs of a worker with 2 CPUs.
pub(crate) fn inspect(node: u8, runs: &[Value]) -> Call {
    ("inspect", node, json!({"from": 0}), json!({"capacity": {"cpu": 2, "mem": 4}, "runs": runs}))
}

/// The instances of app 0, each with id, node and state.
pub(crate) fn list(instances: &[(u8, u8, &str)]) -> Call {
    let row = |(id, node, state): &(u8, u8, &str)| json!({"id": id, "app": 0, "ordinal": 0, "node": format!("n{node}"), "state": state});
    let instances: Value = instances.iter().map(row).collect();
    ("list", 9, json!({"tenant": 0}), json!({"share": 50, "instances": instances}))
}

/// An app of the tenant with the same number.
pub(crate) fn apply(app: u8, kind: &str, replicas: u8) -> Call {
    let request = json!({
        "app": app, "generation": 1, "tenant": app, "kind": kind, "replicas": replicas, "cpu": 1, "mem": 1,
        "priority": 0, "version": 1,
    });
    ("apply", 9, request, json!({}))
}

/// The same call with another field in its request.
pub(crate) fn asking(mut call: Call, field: &str, value: impl Into<Value>) -> Call {
    call.2[field] = value.into();
    call
}

fn answering(mut call: Call, field: &str, value: impl Into<Value>) -> Call {
    call.3[field] = value.into();
    call
}

/// These calls, after app 0 was applied with two replicas.
fn after(kind: &str, calls: &[Call]) -> Vec<Call> {
    [&[apply(0, kind, 2)], calls].concat()
}

/// The operations of one step after all faults are healed: `applies`, and then `rounds` repetitions of the
/// reads in `round`. The last repetition is marked as overdue.
pub(crate) fn step(name: &str, applies: &[Call], round: &[Call], rounds: usize) -> Vec<Call> {
    let mut calls: Vec<Call> =
        applies.iter().chain(round.iter().cycle().take(rounds * round.len())).cloned().collect();
    for (left, (number, call)) in calls.iter_mut().enumerate().rev().enumerate() {
        let ends_round = call.0 != "apply" && left % round.len() == 0;
        call.2["closing"] =
            json!({"step": name, "number": number, "ends_round": ends_round, "overdue": left < round.len()});
    }
    calls
}

/// The invocation and the completion.
pub(crate) fn events(process: usize, (f, node, request, reply): &Call) -> [String; 2] {
    let outcome = if reply.is_null() { "fail" } else { "ok" };
    [
        format!("{process} invoke {f} {request} node=n{node}\n"),
        format!("{process} {outcome} {f} {reply} node=n{node}\n"),
    ]
}

pub(crate) fn check(calls: &[Call]) -> Verdict {
    Cluster.check(
        &history(&calls.iter().flat_map(|call| events(0, call)).collect::<String>()),
        &Budget::unlimited(),
    )
}

#[track_caller]
fn good(calls: &[Call]) {
    let verdict = check(calls);
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
}

#[track_caller]
fn bad(calls: &[Call], name: &str, because: &str) {
    let verdict = check(calls);
    let [anomaly] = &verdict.anomalies[..] else { panic!("{}", verdict.summary) };
    assert!(anomaly.name == name && anomaly.because.contains(because), "{}", verdict.summary);
    let liveness = ["stuck", "leak", "outdated", "starved", "inverted", "unfair"];
    assert_eq!(verdict.class == Class::Liveness, liveness.contains(&name));
}

fn services(count: u8) -> Vec<Value> {
    (0..count).map(|id| run(id, id, "service", "running")).collect()
}

#[test]
fn an_instance_comes_from_an_apply() {
    let seen = |field, value: Value| inspect(1, &[with(run(0, 0, "stateful", "running"), field, value)]);
    good(&after("stateful", &[seen("version", json!(1))]));
    good(&after("stateful", &[seen("ordinal", json!(1))]));
    for (field, value, because) in [
        ("app", json!(9), "instance 0 of app 9 exists, but no `apply`"),
        ("kind", json!("task"), "has kind task"),
        ("cpu", json!(2), "with 2 CPUs"),
        ("mem", json!(2), "and 2 GB"),
        ("version", json!(2), "in version 2"),
        ("ordinal", json!(2), "is replica 2"),
    ] {
        bad(&after("stateful", &[seen(field, value)]), "phantom", because);
    }
    let (app, runs) = (|| apply(0, "service", 1), || inspect(1, &services(1)));
    let foreign = asking(list(&[(0, 1, "running")]), "tenant", 1);
    bad(&[app(), runs(), foreign], "phantom", "is listed for tenant 1");
    bad(&[runs(), app()], "phantom", "exists");
    bad(&[("apply", 9, app().2, Value::Null), runs()], "phantom", "exists");
    let removal = || asking(apply(0, "service", 0), "generation", 2);
    good(&[app(), removal(), runs()]);
    bad(&[removal(), app(), runs()], "phantom", "exists");
    let unanswered = [events(1, &app())[0].clone(), events(0, &runs()).concat()].concat();
    assert_eq!(Cluster.check(&history(&unanswered), &Budget::unlimited()).valid, Validity::Valid);
}

#[test]
fn stateful_runs_must_not_overlap() {
    let seen = |kind, nodes: &[u8]| {
        after(
            kind,
            &nodes.iter().map(|node| inspect(*node, &[run(0, *node, kind, "running")])).collect::<Vec<_>>(),
        )
    };
    good(&seen("stateful", &[1, 2]));
    good(&seen("stateful", &[1, 1, 2, 2]));
    good(&seen("service", &[1, 2, 1, 2]));
    bad(&seen("stateful", &[1, 2, 1, 2]), "overlap", "instance 1 (run 0 of n1) and instance 2 (run 0 of n2)");
    bad(&seen("stateful", &[1, 2, 1]), "overlap", "ran at the same time");
    let pair = |one, two| {
        after("stateful", &[inspect(1, &[run(0, 0, "stateful", one), run(1, 1, "stateful", two)])])
    };
    good(&pair("killed", "running"));
    bad(&pair("running", "running"), "overlap", "replica 0 of the stateful app 0");
    bad(&pair("running", "killed"), "overlap", "(run 1 of n1)");
    let (long, short) =
        (inspect(1, &[run(0, 1, "stateful", "running")]), inspect(2, &[run(0, 2, "stateful", "killed")]));
    good(&after("stateful", &[long.clone(), short.clone(), long.clone()]));
    bad(&after("stateful", &[long.clone(), inspect(2, &[]), short, long]), "overlap", "(run 0 of n2)");
    bad(&after("stateful", &[list(&[(0, 1, "running"), (1, 2, "running")])]), "overlap", "a list shows");
}

#[test]
fn a_worker_must_have_room() {
    let refused = |others, state| {
        after("service", &[inspect(1, &[services(others), vec![run(others, 7, "service", state)]].concat())])
    };
    good(&refused(2, "conflict"));
    bad(&refused(1, "conflict"), "misreported", "at most 1 CPU and 1 GB of its 2 CPUs and 4 GB were in use");
    bad(&refused(2, "rejected"), "overcommit", "n1 refused instance 7 of app 0");
    bad(&refused(2, "running"), "overcommit", "use 3 CPUs and 3 GB, but it has only 2 CPUs");
    let large = |state| {
        [asking(apply(0, "task", 1), "mem", 5), inspect(1, &[with(run(0, 0, "task", state), "mem", 5)])]
    };
    bad(&large("running"), "overcommit", "and 5 GB");
    bad(&large("conflict"), "overcommit", "the scheduler chose a worker that has only");
}

#[test]
fn an_id_names_one_instance_and_a_task_has_one_run() {
    let twice = |kind, end| after(kind, &[inspect(1, &[run(0, 7, kind, end), run(1, 7, kind, "running")])]);
    good(&twice("service", "failed"));
    bad(&twice("service", "running"), "reused", "while it still ran as run 0");
    bad(&twice("task", "failed"), "reused", "as runs 0 and 1");
    let runs = || inspect(1, &services(1));
    bad(&after("service", &[list(&[(0, 2, "pending")]), runs()]), "reused", "was on n2 and on n1");
    bad(&after("service", &[list(&[(0, 1, "pending"); 2])]), "reused", "twice");
    let then = |field| after("service", &[runs(), inspect(1, &[with(services(1).remove(0), field, 1)])]);
    bad(&then("ordinal"), "reused", "replica 0 of app 0, and replica 1");
    bad(&then("id"), "reused", "run 0 of n1 was instance 0 of app 0, and then instance 1");
}

#[test]
fn a_worker_shows_all_its_runs_and_they_end_once() {
    let then = |first, later: Call| after("task", &[inspect(1, &[run(0, 0, "task", first)]), later]);
    let shown = |state| inspect(1, &[run(0, 0, "task", state)]);
    let omitted = || asking(inspect(1, &[]), "from", 1);
    good(&then("running", shown("finished")));
    good(&then("running", omitted()));
    bad(&then("running", inspect(1, &[])), "missing", "left out run 0");
    bad(&after("task", &[inspect(1, &[run(1, 0, "task", "running")])]), "missing", "left out run 0");
    bad(&then("failed", shown("finished")), "changed", "was failed and then finished");
    bad(&then("running", shown("conflict")), "changed", "was running and then conflict");
    bad(&then("failed", shown("running")), "changed", "had ended and then was running");
    bad(&[then("running", omitted()), vec![shown("running")]].concat(), "changed", "had ended");
    let larger = answering(shown("running"), "capacity", json!({"cpu": 3, "mem": 4}));
    bad(&then("running", larger), "changed", "had a capacity of 2 CPUs");
}

#[test]
fn an_ended_instance_stays_ended() {
    let (listed, runs) = (|state| list(&[(0, 1, state)]), || inspect(1, &services(1)));
    good(&after("service", &[listed("unreachable"), runs(), listed("running"), listed("killed"), list(&[])]));
    bad(&after("service", &[listed("lost"), runs()]), "changed", "as lost, which is final, but it ran on n1");
    bad(&after("service", &[listed("lost"), listed("finished")]), "changed", "and as finished");
    bad(&after("service", &[listed("pending"), list(&[]), runs()]), "changed", "removed instance 0");
    bad(&after("service", &[listed("pending"), list(&[]), listed("pending")]), "changed", "a later list");
    let finished = || inspect(1, &[run(0, 0, "task", "finished")]);
    good(&after("task", &[listed("lost"), finished()]));
    bad(&after("task", &[listed("lost"), inspect(1, &[]), finished()]), "changed", "ran on n1 after that");
}

#[test]
fn a_list_is_true_to_the_runs() {
    let listed = |state| list(&[(0, 1, state)]);
    let ended =
        |run_state, state| after("task", &[inspect(1, &[run(0, 0, "task", run_state)]), listed(state)]);
    for (run_state, state) in [("killed", "failed"), ("finished", "lost"), ("finished", "running")] {
        good(&ended(run_state, state));
    }
    for (run_state, state) in [("failed", "finished"), ("finished", "failed"), ("finished", "killed")] {
        bad(&ended(run_state, state), "misreported", &format!("as {state}, but on n1 it was {run_state}"));
    }
    let (nothing, runs) = (|| inspect(1, &[]), || inspect(1, &services(1)));
    good(&after("service", &[nothing(), listed("running"), runs()]));
    bad(&after("service", &[listed("running"), nothing()]), "misreported", "never started");
    bad(&after("service", &[listed("running"), nothing(), runs()]), "misreported", "started only later");
    bad(&after("service", &[listed("finished"), nothing()]), "misreported", "has no run");
    good(&after(
        "service",
        &[listed("finished"), asking(inspect(1, &[run(1, 1, "service", "running")]), "from", 1)],
    ));
    bad(
        &[list(&[]), answering(list(&[]), "share", 60)],
        "changed",
        "promised 50% of the cluster, and then 60%",
    );
    bad(&[list(&[]), asking(answering(list(&[]), "share", 60), "tenant", 1)], "overcommit", "110%");
}

#[test]
fn views_agree_and_replicas_run_in_the_end() {
    let settle = |replicas, state, run_state| {
        let round = [list(&[(0, 1, state)]), inspect(1, &[run(0, 0, "service", run_state)])];
        after("service", &step("settle", &[apply(0, "service", replicas)], &round, 2))
    };
    good(&settle(1, "running", "running"));
    bad(&settle(1, "running", "failed"), "stuck", "still listed as running, but its worker does not run it");
    bad(&settle(1, "unreachable", "running"), "stuck", "still listed as unreachable");
    bad(&settle(1, "pending", "running"), "stuck", "is not listed as running");
    bad(&settle(0, "running", "running"), "stuck", "beyond the app's 0 replicas");
    bad(&settle(2, "running", "running"), "stuck", "has 1 of 2 replicas");
    let round = [list(&[(0, 1, "running")]), inspect(1, &services(1))];
    bad(&after("service", &step("settle", &[], &round, 1)), "stuck", "n1 has 1 CPU and 3 GB free");
    bad(&step("settle", &[], &[("list", 9, json!({}), Value::Null)], 2), "stuck", "does not succeed");
    for missing in 1..6 {
        let mut calls = settle(2, "running", "running");
        calls.remove(missing);
        assert_ne!(check(&calls).valid, Validity::Invalid, "a part of the closing phase proves nothing");
    }
}

#[test]
fn a_rollout_ends_unless_it_lacks_room() {
    let roll = |kind, replicas: u8, version: Value| {
        let ordinal =
            |id: u8| with(with(run(id, id, kind, "running"), "ordinal", id), "version", version.clone());
        let runs: Vec<Value> = (0..replicas).map(ordinal).collect();
        let listed: Vec<Value> = runs.iter().map(|run| with(run.clone(), "node", "n1")).collect();
        let round = [answering(list(&[]), "instances", listed), inspect(1, &runs)];
        let update = asking(apply(0, kind, replicas), "version", 2);
        let before = if version == 2 { Vec::new() } else { round.to_vec() };
        after(kind, &[before, step("roll", &[update], &round, 1)].concat())
    };
    good(&roll("service", 1, json!(2)));
    good(&roll("service", 2, json!(1)));
    bad(&roll("service", 1, json!(1)), "outdated", "in version 1: the rollout of version 2");
    bad(&roll("service", 1, Value::Null), "outdated", "in an earlier version");
    bad(&roll("stateful", 2, json!(1)), "outdated", "in version 1");
    let round = [list(&[(0, 1, "running")]), inspect(1, &services(1))];
    let larger = asking(apply(0, "service", 1), "mem", 2);
    bad(&after("service", &step("roll", &[larger], &round, 1)), "outdated", "but its app now has");
}

#[test]
fn the_last_app_fills_the_cluster() {
    let fill = |app: u8, state| {
        let runs = [run(0, 0, "service", "running"), with(run(1, 1, "master", state), "app", app)];
        let applies = [apply(1, "task", 0), apply(0, "service", 2)];
        [
            vec![apply(1, "task", 1)],
            step("fill", &applies, &[list(&[(0, 1, "running")]), inspect(1, &runs)], 1),
        ]
        .concat()
    };
    good(&fill(0, "running"));
    bad(&fill(0, "killed"), "leak", "n1 has 1 CPU and 3 GB free");
    bad(&fill(1, "running"), "leak", "instance 1 of app 1 runs on n1");
}

#[test]
fn preemption_makes_room_by_share_or_else_by_priority() {
    // Tenant 0 fills the 4 CPUs, and tenant 1 wants a larger replica.
    let claim = |cpu: u8, priority: u8, share: Value, preempts: bool| {
        let promising = |list| answering(answering(list, "share", share.clone()), "preempts", preempts);
        let round = [
            promising(list(&[0, 1, 2, 3].map(|id| (id, 1, "running")))),
            promising(asking(list(&[]), "tenant", 1)),
            answering(inspect(1, &services(4)), "capacity", json!({"cpu": 4, "mem": 8})),
        ];
        let large = asking(asking(apply(1, "service", 1), "cpu", cpu), "priority", priority);
        step("claim", &[apply(0, "service", 4), large], &round, 2)
    };
    bad(&claim(2, 0, json!(50), true), "starved", "tenant 0 has borrowed it: tenant 1 is promised 50%");
    bad(&claim(3, 1, Value::Null, true), "inverted", "whose priority is below its 1");
    // The list in the last round also lags, but that is not why the step failed.
    let mut livelock = claim(2, 0, json!(50), true);
    livelock[5].3["instances"][0]["state"] = json!("pending");
    bad(&livelock, "starved", "tenant 0 has borrowed it");
    good(&claim(3, 1, json!(50), true));
    good(&claim(2, 0, Value::Null, true));
    good(&claim(2, 0, json!(50), false));
    assert!(check(&claim(2, 1, Value::Null, false)).summary.ends_with("promises no preemption"));
}

/// Rounds in which one task has ended, and each entry of `apps` is a running task. `shares` belongs to
/// tenants 0 and 1.
fn share(applies: &[Call], shares: [u8; 2], apps: &[u8], end: &str, rounds: usize) -> Vec<Call> {
    let size = |app: u8, resource: &str| applies[usize::from(app)].2[resource].as_u64().unwrap();
    let task = |(id, app): (u8, &u8)| {
        let task = with(run(id, id, "task", if id == 0 { end } else { "running" }), "app", *app);
        with(with(task, "cpu", size(*app, "cpu")), "mem", size(*app, "mem"))
    };
    let runs: Vec<Value> = (0..).zip([0].iter().chain(apps)).map(task).collect();
    let cpus: u64 = apps.iter().map(|app| size(*app, "cpu")).sum();
    let promise = |tenant: usize| asking(answering(list(&[]), "share", shares[tenant]), "tenant", tenant);
    let worker = answering(inspect(1, &runs), "capacity", json!({"cpu": cpus, "mem": 2 * cpus}));
    step("share", applies, &[promise(0), promise(1), worker], rounds)
}

#[test]
fn tenants_get_their_shares() {
    let both = [apply(0, "task", 9), apply(1, "task", 9)];
    good(&share(&both, [50, 50], &[0, 1], "finished", 10));
    bad(&share(&both, [50, 50], &[1, 1], "finished", 10), "unfair", "tenant 0 has had 0%");
    bad(&share(&both, [50, 50], &[0, 1, 1, 1], "finished", 10), "unfair", "tenant 0 has had 25%");
    bad(&share(&both, [50, 50], &[0, 1], "failed", 10), "stuck", "no new task has finished");
    assert_eq!(check(&share(&both, [50, 50], &[1, 1], "finished", 9)).cause, Some(Cause::Vacuous));
    // Tasks cannot be divided.
    good(&share(&both, [90, 10], &[0, 0, 1], "finished", 10));
    bad(&share(&both, [90, 10], &[0, 1, 1], "finished", 10), "unfair", "is promised 90%");
    // A tenant needs no more than it asks for.
    good(&share(&[apply(0, "task", 1), apply(1, "task", 9)], [50, 50], &[0, 1, 1, 1], "finished", 10));
    // Ghodsi et al., section 4.1: each has two thirds of its dominant resource.
    let unequal = [asking(apply(0, "task", 9), "mem", 4), asking(apply(1, "task", 9), "cpu", 3)];
    good(&share(&unequal, [50, 50], &[0, 0, 0, 1, 1], "finished", 10));
}

#[test]
fn free_room_goes_to_the_higher_priority_of_a_tenant() {
    let rivals = |replicas| {
        [asking(apply(0, "task", replicas), "priority", 1), asking(apply(1, "task", 9), "tenant", 0)]
    };
    good(&share(&rivals(9), [50, 50], &[0, 0, 0, 1], "finished", 10));
    good(&share(&rivals(2), [50, 50], &[0, 0, 1, 1], "finished", 10));
    bad(&share(&rivals(9), [50, 50], &[0, 0, 1, 1], "finished", 10), "inverted", "has had 50% of the room");
}

#[test]
fn hostile_values_and_small_budgets_are_unknown() {
    for field in ["run", "id", "app", "kind", "ordinal", "cpu", "mem", "state"] {
        for garbage in [json!(-1), json!([]), json!(null), json!(1e-30)] {
            let verdict = check(&[inspect(1, &[with(run(0, 0, "task", "running"), field, garbage)])]);
            assert!(verdict.valid == Validity::Unknown && verdict.summary.contains(&format!("`{field}`")));
        }
    }
    let history = history(&events(0, &inspect(1, &services(1))).concat());
    for budget in [Budget::new(1, &|| false), Budget::new(usize::MAX, &|| true)] {
        assert_eq!(Cluster.check(&history, &budget).cause, Some(Cause::Budget));
    }
}
