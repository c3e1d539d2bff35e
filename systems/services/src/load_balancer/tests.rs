//! Tests of the documented behaviour of nginx, of retries, and of malformed requests.

use rashomon_kit::testing::Scenario;

use super::{LoadBalancer, Message, Timer};

const CALL: &str = r#"{"type":"call","id":1,"steps":[["any",1]]}"#;

/// The last digit of each backend that a balancer has chosen.
fn chosen(transcript: &str) -> String {
    transcript.split("Choose { id: 1, backend: n").skip(1).map(|rest| &rest[..1]).collect()
}

#[test]
fn weights_5_1_1_give_the_order_of_nginx_also_after_a_restart() {
    let mut cluster = Scenario::<LoadBalancer>::new(5, &[], &[]);
    cluster.request(1, r#"{"type":"configure","backend":"n3","weight":5}"#);
    cluster.restart(1);
    (0..14).for_each(|_| cluster.request(1, CALL));
    assert_eq!(chosen(&cluster.transcript(&[])), "3343533".repeat(2));
}

#[test]
fn a_backend_falls_and_rises_after_enough_checks() {
    let mut cluster = Scenario::<LoadBalancer>::new(4, &[], &[("fall", 2), ("rise", 3)]);
    for reachable in [3, 3, 4, 4, 4] {
        cluster.deliver_among(&[1, 3, reachable]);
        cluster.fire(1, Timer::Check);
        (0..2).for_each(|_| cluster.request(1, CALL));
    }
    assert_eq!(chosen(&cluster.transcript(&[])), "3433333334");
}

#[test]
fn only_idempotent_calls_are_sent_again_and_only_within_the_budget() {
    for (idempotent, retries) in [(false, 0), (true, 10)] {
        let mut cluster = Scenario::<LoadBalancer>::new(4, &[], &[]);
        let call = CALL.replacen('{', &format!(r#"{{"idempotent":{idempotent},"#), 1);
        (0..40).for_each(|_| cluster.request(1, &call));
        cluster.deliver(|_, _, message| !matches!(message, Message::Request { .. }));
        cluster.delay(|_, _, _| true);
        cluster.restart(3);
        cluster.release();
        cluster.deliver_all();
        assert_eq!(chosen(&cluster.transcript(&[])).len(), 40 + retries);
    }
}

#[test]
fn bad_requests_are_refused_and_change_nothing() {
    for (request, answer) in [
        (r#"{"type":"configure","backend":"n3","weight":-1}"#, "the weight is -1; it must be from 0 to 100"),
        (r#"{"type":"configure","backend":"n2","weight":1}"#, "n2 is not a backend"),
        (r#"{"type":"call","id":1,"steps":[["mail",1]]}"#, "unknown service `mail`; expected any"),
        (r#"{"type":"call","id":1,"steps":[["any",1],["any",1]]}"#, "has one step"),
    ] {
        let mut cluster = Scenario::<LoadBalancer>::new(5, &[], &[]);
        cluster.request(1, request);
        (0..3).for_each(|_| cluster.request(1, CALL));
        let transcript = cluster.transcript(&[]);
        assert!(transcript.contains(answer) && chosen(&transcript) == "345", "{transcript}");
    }
}
