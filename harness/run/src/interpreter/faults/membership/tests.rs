use rashomon_core::{Disruption, Event, FaultKind, Impact, Map, MembershipChange, Value, WorldError};

use super::*;

/// A world that records its calls.
#[derive(Default)]
struct Office {
    nodes: Vec<NodeId>,
    now: Time,
    calls: Vec<Call>,
}

impl World for Office {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }
    fn now(&self) -> Time {
        self.now
    }
    fn call(&mut self, call: Call) {
        self.calls.push(call);
    }
    fn inject(&mut self, _id: FaultId, _disruption: &Disruption) -> Result<(), WorldError> {
        Ok(())
    }
    fn heal(&mut self, _id: FaultId) -> Result<Impact, WorldError> {
        Ok(Impact::default())
    }
    fn verify_healed(&mut self) -> Result<(), WorldError> {
        Ok(())
    }
    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Ok(())
    }

    fn running(&self) -> Vec<NodeId> {
        self.nodes.clone()
    }
    fn poll(&mut self, _until: Time) -> Option<Event> {
        None
    }
}

const FAULT: FaultId = FaultId(0);

fn members(numbers: &[u16]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

struct Desk {
    membership: Membership,
    world: Office,
}

impl Desk {
    fn new() -> Desk {
        let nodes = NodeId::first(4);
        let world = Office { nodes: nodes.clone(), ..Office::default() };
        Desk { membership: Membership::new(nodes), world }
    }

    /// Returns the next requested change, and completes it with `outcome`.
    fn asked(&mut self, outcome: &Outcome) -> Option<MembershipChange> {
        let before = self.world.calls.len();
        self.world.now = self.membership.next_due()?.max(self.world.now);
        self.membership.act(&mut self.world);
        let call = self.world.calls.get(before)?.clone();
        assert_eq!(self.world.calls.len(), before + 1);
        assert!(!self.membership.is_settled());
        assert!(!self.membership.completed(self.world.now, 3, outcome), "a client's");
        assert!(self.membership.completed(self.world.now, call.process, outcome));
        MembershipChange::parse(&call.body).map(Result::unwrap)
    }

    fn done(&mut self) -> Option<MembershipChange> {
        let body = Map::from_iter([("type".to_owned(), Value::from("membership_ok"))]);
        self.asked(&Outcome::Ok(NodeId(1), body))
    }
}

use MembershipChange::{Add, Remove};

#[test]
fn nodes_leave_one_by_one_and_come_back_when_healed() {
    let mut desk = Desk::new();
    assert!(desk.membership.is_settled() && desk.done().is_none());
    desk.membership.inject(FAULT, &[members(&[1, 3])]);
    assert_eq!(
        [desk.done(), desk.done(), desk.done()],
        [Some(Remove(NodeId(2))), Some(Remove(NodeId(4))), None]
    );
    assert!(desk.membership.is_settled());
    assert_eq!(desk.membership.heal(FAULT), 2);
    assert_eq!([desk.done(), desk.done(), desk.done()], [Some(Add(NodeId(2))), Some(Add(NodeId(4))), None]);
    let homes: Vec<u16> = desk.world.calls.iter().map(|call| call.nodes[0].0).collect();
    assert_eq!(homes, [1, 2, 3, 4], "every node is asked in its turn");
}

#[test]
fn two_changes_are_requested_at_the_same_time() {
    let mut desk = Desk::new();
    desk.membership.inject(FAULT, &[members(&[1])]);
    desk.membership.act(&mut desk.world);
    desk.membership.act(&mut desk.world);
    let requested = desk.world.calls.iter().map(|call| MembershipChange::parse(&call.body).unwrap().unwrap());
    assert_eq!(requested.collect::<Vec<_>>(), [Remove(NodeId(2)), Remove(NodeId(3))]);
    assert_eq!(desk.membership.next_due(), None, "and no more");
}

#[test]
fn the_next_step_follows_when_one_is_reached() {
    let mut desk = Desk::new();
    desk.membership.inject(FAULT, &[members(&[1, 2, 3]), members(&[1, 2, 4])]);
    let asked: Vec<_> = std::iter::from_fn(|| desk.done()).collect();
    assert_eq!(asked, [Remove(NodeId(4)), Add(NodeId(4)), Remove(NodeId(3))]);
    assert_eq!(desk.membership.heal(FAULT), 3);
}

#[test]
fn a_refused_or_unanswered_change_is_requested_again() {
    let mut desk = Desk::new();
    desk.membership.inject(FAULT, &[members(&[1, 2, 3])]);
    let leave = Some(Remove(NodeId(4)));
    assert_eq!(desk.asked(&Outcome::Fail("not the leader".into())), leave);
    assert!(desk.membership.next_due() > Some(desk.world.now), "after a pause");
    assert_eq!(desk.asked(&Outcome::Info("no answer".into())), leave);
    // The node may have left. Its membership is unknown until the system confirms that it has rejoined.
    assert_eq!(desk.membership.heal(FAULT), 0);
    assert!(!desk.membership.is_settled());
    assert_eq!(desk.done(), Some(Add(NodeId(4))));
    assert!(desk.membership.is_settled());
}

#[test]
fn the_latest_fault_wins() {
    let mut desk = Desk::new();
    desk.membership.inject(FAULT, &[members(&[1, 2, 3])]);
    desk.membership.inject(FaultId(1), &[members(&[2, 3, 4])]);
    assert_eq!([desk.done(), desk.done()], [Some(Remove(NodeId(1))), None]);
    assert_eq!((desk.membership.heal(FaultId(1)), desk.membership.heal(FaultId(1))), (1, 0));
    assert_eq!(
        [desk.done(), desk.done(), desk.done()],
        [Some(Add(NodeId(1))), Some(Remove(NodeId(4))), None]
    );
}

fn verdict(plan: &str) -> rashomon_results::RunVerdict {
    crate::register_systems();
    let file = rashomon_plan::parse("plan", plan).unwrap();
    let plan = rashomon_plan::Request::new(file).resolve_or(1).unwrap();
    let never = std::sync::atomic::AtomicBool::new(false);
    crate::in_memory(&plan, rashomon_verdict::check::Limits::default(), &never).unwrap()
}

#[test]
fn a_node_that_a_late_request_removes_is_added_again() {
    // The second fault's request to leave arrives after 5 s: during the run, or after its time limit.
    for time_limit in ["8s", "4s"] {
        let text = r#"{
            "version": 1, "system": "raft", "nodes": 3, "rate": 50, "time-limit": "LIMIT", "seed": 1, "scenarios": ["failover"],
            "nemesis": { "script": [
                { "at": "1s", "do": { "fault": "membership" }, "for": "200ms" },
                { "at": "2s", "do": { "fault": "delay", "target": "clients", "by": "3s" }, "for": "1200ms" },
                { "at": "2001ms", "do": { "fault": "membership" }, "for": "200ms" }
            ] }
        }"#;
        let verdict = verdict(&text.replace("LIMIT", time_limit));
        assert_eq!(verdict.valid, rashomon_core::Validity::Valid, "{time_limit}: {:?}", verdict.problems);
    }
}

#[test]
fn a_late_step_does_not_delay_the_restoration() {
    // The second step is due when the membership is restored, and will never be injected.
    let text = r#"{
        "version": 1, "system": "raft", "nodes": 3, "rate": 50, "time-limit": "2s", "seed": 1,
        "nemesis": { "script": [
            { "at": "500ms", "do": { "fault": "membership" } },
            { "at": "2001ms", "do": { "fault": "kill" } }
        ] }
    }"#;
    let verdict = verdict(text);
    let problems = verdict.summary.clone();
    assert!(verdict.class.is_none(), "{problems}");
    assert!(
        verdict.coverage.iter().any(|kind| kind.kind == FaultKind::Membership && kind.took_effect == 1),
        "{problems}"
    );
}
