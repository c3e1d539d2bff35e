//! The guarantee of the paper, the circuit breaker, and bad requests.

use std::cell::Cell;
use std::collections::BTreeSet;

use rashomon_kit::testing::Scenario;

use super::{Message, Probe, Record, Saga, State, Timer};

fn order(cluster: &mut Scenario<Saga>, id: u64, stock: i32, money: i32) {
    let steps = format!(r#"[["n3",1],["n4",{stock}],["n5",{money}],["n3",1]]"#);
    cluster.request(6, &format!(r#"{{"type":"call","id":{id},"steps":{steps}}}"#));
}

fn records(cluster: &Scenario<Saga>) -> Vec<Record> {
    cluster.disks().flat_map(|(_, records)| records.to_vec()).collect()
}

/// Delivers a message, and lets a service finish the work that it causes. Without messages, a tick passes.
fn step(cluster: &mut Scenario<Saga>) {
    let work = Cell::new(None);
    let is_delivered = cluster.deliver_one(|_, to, message| {
        work.set(if let Message::Command(command) = message { Some((to, *command)) } else { None });
        true
    });
    if let Some((service, command)) = work.get() {
        let is_handled =
            |record: &&Record| matches!(record, Record::Handled { command: other, .. } if *other == command);
        if cluster.times_set(service, &Timer::Work(command))
            > records(cluster).iter().filter(is_handled).count()
        {
            cluster.fire(service, Timer::Work(command));
        }
    } else if !is_delivered {
        (2..=6).for_each(|node| cluster.quietly_fire(node, Timer::Tick));
    }
}

/// The ledger entries and the outcome of a saga, if `node` crashes once the cluster has written `written`
/// records.
fn trace(stock: i32, money: i32, node: u16, written: usize) -> String {
    let is_entry = |probe: &Probe| matches!(probe, Probe::Applied { .. });
    let mut cluster = Scenario::<Saga>::new(6, &[], &[]).with_messages(|_| false).with_probes(is_entry);
    order(&mut cluster, 1, stock, money);
    let mut crash = Some(node);
    for _ in 0..50 {
        step(&mut cluster);
        if let Some(node) = crash.take_if(|_| records(&cluster).len() >= written) {
            cluster.restart(node);
        }
    }
    let state = |record| if let Record::State { state, .. } = record { Some(state) } else { None };
    let end = records(&cluster).into_iter().rev().find_map(state).map_or("unknown", State::name);
    let transcript = cluster.transcript(&[]);
    let entries =
        transcript.lines().filter_map(|line| line.split_once("Applied { entry: Entry { id: 1, step: "));
    entries
        .flat_map(|(_, rest)| [if rest.contains("Undo") { "C" } else { "T" }, &rest[..1], " "])
        .chain([end])
        .collect()
}

/// Section 1 of the paper, with steps numbered from 0.
#[test]
fn with_a_crash_at_each_record_a_saga_is_complete_or_compensated_in_reverse() {
    let mut traces = BTreeSet::new();
    for (stock, money) in [(1, 1), (99, 1), (1, 99)] {
        traces
            .extend((2..=5).flat_map(|node| (1..=16).map(move |written| trace(stock, money, node, written))));
    }
    let legal = ["compensated", "T0 C0 compensated", "T0 T1 C1 C0 compensated", "T0 T1 T2 T3 committed"];
    assert_eq!(traces, legal.map(String::from).into());
}

#[test]
fn an_open_breaker_or_a_missing_lease_ends_a_new_saga_at_once() {
    for (sagas, renewals, is_refused) in [(2, 3, false), (3, 0, true), (0, 4, true)] {
        let mut cluster = Scenario::<Saga>::new(6, &[], &[]);
        (0..sagas).for_each(|id| order(&mut cluster, id, 1, 1));
        cluster.deliver_among(&[2, 6]);
        (0..5).for_each(|_| cluster.fire(2, Timer::Tick));
        (0..renewals).for_each(|_| cluster.fire(1, Timer::Lease));
        cluster.fire(2, Timer::Lease);
        cluster.deliver_among(&[1, 2]);
        order(&mut cluster, 9, 1, 1);
        cluster.deliver_among(&[2, 6]);
        assert_eq!(cluster.transcript(&[]).contains("id: 9, state: Compensated"), is_refused);
    }
}

#[test]
fn bad_calls_are_refused_and_change_nothing() {
    for (steps, answer) in [
        ("[]", "0 steps; a call has 1 to 16"),
        (r#"[["n3",1],["mail",1]]"#, "unknown service `mail`; expected n3 or n4 or n5"),
        (r#"[["n5",1],["n4",1]]"#, "a payment cannot be undone, so only steps of n3 may follow it"),
    ] {
        let mut cluster = Scenario::<Saga>::new(6, &[], &[]);
        cluster.request(6, &format!(r#"{{"type":"call","id":1,"steps":{steps}}}"#));
        cluster.deliver_all();
        assert!(records(&cluster).is_empty());
        assert!(cluster.transcript(&[]).contains(answer));
    }
}

#[test]
fn an_id_belongs_to_its_first_saga() {
    let mut cluster = Scenario::<Saga>::new(6, &[], &[]).with_messages(|_| false);
    order(&mut cluster, 1, 1, 1);
    cluster.deliver_among(&[2, 6]);
    // While the saga runs, after its end, and after a restart of the orchestrator.
    for round in 1..=3 {
        order(&mut cluster, 1, 1, 2);
        order(&mut cluster, 1, 1, 1);
        (0..50).for_each(|_| step(&mut cluster));
        if round == 2 {
            cluster.restart(2);
        }
    }
    let begun = records(&cluster).into_iter().filter(|record| matches!(record, Record::Begin { .. }));
    assert_eq!(begun.count(), 1);
    let transcript = cluster.transcript(&[]);
    let answers = ["call_ok", "saga 1 exists with other steps"].map(|text| transcript.matches(text).count());
    assert_eq!(answers, [4, 3], "{transcript}");
}
