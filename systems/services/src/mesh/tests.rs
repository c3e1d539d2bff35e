//! Tests of rollouts, restarts, retries and malformed rules. n1 is the control plane, n2 and n3 are the
//! frontends, n4 is the stable backend and n5 the canary.

use std::cell::Cell;

use rashomon_core::NodeId;
use rashomon_kit::testing::{Scenario, not_recovered, violated};
use serde_json::json;

use super::{Configuration, Mesh, Message, Probe, Rules, Timer, Update, Version, invariants};

const CALL: &str = r#"{"type":"call","id":1,"steps":[["any",1]]}"#;
const ALL_TO_CANARY: &str =
    r#"{"type":"apply","revision":1,"stable":["n4"],"canary":["n5"],"percent":100,"denied":["n3"]}"#;

fn ready(bugs: &[&str]) -> Scenario<Mesh> {
    let mut mesh = Scenario::new(5, bugs, &[]);
    (2..=5).for_each(|sidecar| mesh.fire(sidecar, Timer::Ping));
    mesh.deliver_all();
    mesh
}

/// The last digit of the backend of each attempt, or `-` if there was no route.
fn routed(transcript: &str) -> String {
    let backends = transcript.split("Route { id").skip(1).filter_map(|rest| rest.split_once("backend: "));
    backends.map(|(_, rest)| rest.strip_prefix("Some(n").map_or("-", |rest| &rest[..1])).collect()
}

#[test]
fn a_call_has_a_route_after_each_update_only_if_clusters_come_first() {
    for (bugs, expected, broken) in
        [(&[][..], "4455", &[][..]), (&["route-before-cluster"], "--55", &["make-before-break"])]
    {
        let mut mesh = ready(bugs);
        mesh.request(1, ALL_TO_CANARY);
        while mesh.deliver_one(|from, to, _| (from, to) == (1, 2)) {
            mesh.request(2, CALL);
            mesh.deliver(|_, to, _| to == 1);
        }
        assert_eq!(routed(&mesh.transcript(broken)), expected);
    }
}

#[test]
fn a_revision_is_applied_only_after_a_ping_has_repaired_a_lost_update() {
    let mut mesh = ready(&[]);
    mesh.request(1, ALL_TO_CANARY);
    mesh.deliver_among(&[1, 2, 3, 4]);
    assert_eq!(mesh.state(1)["applied"], 0);
    mesh.fire(5, Timer::Ping);
    mesh.deliver_all();
    assert_eq!((&mesh.state(1)["applied"], &mesh.state(5)["denied"]), (&json!(1), &json!(["n3"])));
}

#[test]
fn a_sidecar_keeps_its_configuration_until_a_new_stream_replaces_it() {
    let mut mesh = ready(&[]);
    mesh.restart(1);
    mesh.request(1, ALL_TO_CANARY);
    for _ in 0..4 {
        mesh.fire(2, Timer::Ping);
        mesh.request(2, CALL);
        mesh.deliver_all();
    }
    mesh.request(2, CALL);
    assert_eq!(routed(&mesh.transcript(&[])), "44445");
}

#[test]
fn a_restarted_sidecar_ignores_the_updates_of_its_former_stream() {
    let mut mesh = ready(&[]);
    mesh.request(1, ALL_TO_CANARY);
    mesh.delay(|_, _, message| matches!(message, Message::Push { update: Update::Authorization(_), .. }));
    mesh.restart(5);
    mesh.release();
    mesh.deliver(|_, to, _| to == 5);
    assert_eq!(mesh.state(5)["ready"], false);
    mesh.deliver_all();
    assert_eq!(mesh.state(5)["ready"], true);
}

#[test]
fn a_call_that_was_sent_is_retried_only_if_it_is_idempotent_and_is_never_refused() {
    for (idempotent, expected) in [(false, "4"), (true, "444")] {
        let mut mesh = ready(&[]);
        mesh.request(2, &CALL.replacen('{', &format!(r#"{{"idempotent":{idempotent},"#), 1));
        // Only the first attempt completes its handshake.
        for hops in [2, 0, 0] {
            let attempt = Cell::new(None);
            mesh.drop_messages(|_, _, message| {
                if let Message::Connect { attempt: id } = message {
                    attempt.set(Some(*id));
                }
                hops == 0
            });
            (0..hops).for_each(|_| assert!(mesh.deliver_one(|_, _, _| true)));
            attempt.get().into_iter().for_each(|id| mesh.fire(2, Timer::Attempt(id)));
        }
        let transcript = mesh.transcript(&[]);
        assert!(
            routed(&transcript) == expected && transcript.contains("no response from n4 (0)"),
            "{transcript}"
        );
    }
    let probes = [(0, 2, Probe::Unanswered { id: 1, backend: NodeId(4) }), (1, 2, Probe::Refuse { id: 1 })];
    assert_eq!(violated(invariants::all(), &probes), ["honest-refusals"]);
}

#[test]
fn bad_rules_are_refused_and_old_rules_change_nothing() {
    for (from, to, answer) in [
        ("100", "101", "it must be from 0 to 100"),
        (r#"["n5"]"#, "[]", "`canary` gets calls, but has no instance"),
        ("n5", "n4", "n4 is listed twice"),
        ("n5", "n2", "n2 is not a backend"),
        ("n3", "n1", "n1 is not a frontend"),
        (r#""revision":1"#, r#""revision":0"#, "apply_ok"),
    ] {
        let mut mesh = ready(&[]);
        mesh.request(1, &ALL_TO_CANARY.replace(from, to));
        assert_eq!(mesh.state(1)["percent"], 0);
        let transcript = mesh.transcript(&[]);
        assert!(transcript.contains(answer), "{transcript}");
    }
}

#[test]
fn the_invariants_report_old_rules() {
    let configured = |revision| Probe::Configured {
        version: Version { revision, step: 0 },
        configuration: Configuration::default(),
        ready: true,
    };
    let probes = [(0, 4, configured(2)), (1, 5, configured(1)), (2, 4, configured(1))];
    assert_eq!(violated(invariants::all(), &probes), ["revisions-grow"]);

    let rules = Rules { denied: vec![NodeId(2)], ..Rules::initial(&[NodeId(4)]) };
    let with = |denied: Option<Vec<NodeId>>| {
        let configuration = denied.map(|denied| Configuration { denied, ..Configuration::default() });
        let status = [Probe::Rules { rules: rules.clone() }, Probe::Backend { configuration }];
        not_recovered(invariants::all(), &status)
    };
    assert!(with(Some(vec![NodeId(2)])).is_empty());
    assert_eq!([with(Some(Vec::new())), with(None)], [["converged"]; 2]);
}
