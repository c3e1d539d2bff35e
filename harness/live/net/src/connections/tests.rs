use proptest::prelude::*;
use rashomon_core::FaultKind::{Blackhole, Kill, Reset, Stall};
use rashomon_core::Point;
use serde_json::json;

use super::*;

const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];
const FAULT: FaultId = FaultId(7);
/// The sequence numbers soon wrap around.
const INITIAL: u32 = u32::MAX - 20;

/// One connection from `app` to `bank`, and all that the tracker has let through.
struct Pair {
    tracker: Tracker,
    nodes: [NodeId; 2],
    now: Time,
    caller: SocketAddrV4,
    next: [u32; 2],
    arrived: [Vec<Vec<u8>>; 2],
}

impl Pair {
    fn new() -> Pair {
        let tracker = Tracker::new(NODES.into_iter().zip(["app", "bank"].map(str::to_owned)));
        let caller = SocketAddrV4::new(1.into(), 1);
        let mut pair = Pair {
            tracker,
            nodes: NODES,
            now: Time::ZERO,
            caller,
            next: [0; 2],
            arrived: Default::default(),
        };
        pair.connect(1);
        pair
    }

    fn connect(&mut self, number: u32) {
        self.caller = SocketAddrV4::new(number.into(), 1);
        self.next = [INITIAL; 2];
        self.send(CALLER, Control::Syn, b"");
        self.send(LISTENER, Control::Syn, b"");
        self.arrived = Default::default();
    }

    fn send(&mut self, side: usize, control: Control, data: &[u8]) -> Option<Route> {
        let ends = [self.caller, SocketAddrV4::new(0.into(), 7000)];
        let has_ack = control != Control::Reset && (side, control) != (CALLER, Control::Syn);
        let sequence = self.next[side];
        let ack = has_ack.then_some(self.next[1 - side]);
        let segment =
            Segment { from: ends[side], to: ends[1 - side], control, sequence, ack, window: 99, data };
        self.next[side] = segment.end();
        self.now = self.now + Duration::from_millis(300);
        let link = Link { from: self.nodes[side], to: self.nodes[1 - side] };
        let packet = segment.to_packet();
        let route = self.tracker.route(self.now, link, &packet);
        self.tracker.outbox.extend(route.map(|route| Outgoing { link, packet, route }));
        self.flush();
        route
    }

    fn flush(&mut self) {
        for sent in self.tracker.outbox.drain(..).filter(|sent| sent.route != Route::Drop) {
            self.arrived[usize::from(sent.link.to == NODES[1])].push(sent.packet);
        }
    }

    fn call(&mut self, request: &str) {
        self.send(CALLER, Control::Push, request.as_bytes());
        self.send(LISTENER, Control::Push, b"ok\n");
    }

    fn segments(&self, side: usize) -> Vec<Segment<'_>> {
        self.arrived[side].iter().map(|packet| Segment::of(packet).unwrap()).collect()
    }

    fn names(&self) -> Vec<String> {
        let points = self.tracker.points().into_keys();
        points.filter(|point| point.role != MessageRole::AfterReply).map(|point| point.label()).collect()
    }

    fn arm(&mut self, point: serde_json::Value) {
        let points = vec![serde_json::from_value(point).unwrap()];
        self.tracker.set_breakpoints(self.now, &[Breakpoint::new(NODES.into(), points)]);
    }

    /// Whether the last packet that each end has received is a reset.
    fn resets(&mut self) -> [bool; 2] {
        self.flush();
        [CALLER, LISTENER]
            .map(|side| self.segments(side).last().is_some_and(|last| last.control == Control::Reset))
    }
}

#[test]
fn a_breakpoint_holds_its_message_and_a_crash_resets_both_ends_in_its_place() {
    let mut pair = Pair::new();
    let points = vec![serde_json::from_value(json!({"to": "bank", "reply-to": "cha*", "skip": 1})).unwrap()];
    pair.tracker.set_breakpoints(pair.now, &[Breakpoint::new(NODES.into(), points)]);
    pair.call("charge 1\n");
    pair.call("refund 1\n");
    assert_eq!(pair.tracker.reached, None);
    let dropped = pair.next[LISTENER];
    pair.call("charge 2\n");
    let (node, point) = pair.tracker.reached.take().unwrap();
    assert_eq!(
        (node, &*Point::Message(point).place(Reset, "")),
        (NODES[0], "app -> bank at the reply to `charge`")
    );
    pair.tracker.claim(FAULT);
    pair.tracker.inject(pair.now, FAULT, Kill, &[node]);
    pair.flush();
    let last = |side| pair.segments(side).last().map(|last| (last.control, last.sequence)).unwrap();
    assert_eq!(
        [CALLER, LISTENER].map(last),
        [(Control::Reset, dropped), (Control::Reset, pair.next[CALLER])]
    );
    assert!(matches!(
        pair.tracker.events[..],
        [TraceEvent::Intercepted { fault: FAULT, reply: true, event: CallEvent::Hit, .. }]
    ));
}

#[test]
fn a_reset_after_a_reply_follows_its_last_byte() {
    let replies: [&[&[u8]]; 4] = [
        &[b"ok\n"],
        &[&[1; 8950], &[2; 8950], b"end"],
        &[b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", b"ok"],
        &[b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"],
    ];
    for parts in replies {
        let mut pair = Pair::new();
        pair.arm(json!({"after-reply-to": "watch"}));
        pair.send(CALLER, Control::Push, b"watch\n");
        pair.send(LISTENER, Control::Push, parts[0]);
        pair.tracker.claim(FAULT);
        pair.tracker.inject(pair.now, FAULT, Reset, &NODES);
        for part in &parts[1..] {
            assert_eq!(pair.resets(), [false; 2]);
            pair.send(LISTENER, Control::Push, part);
        }
        assert_eq!(pair.resets(), [true; 2]);
        let mut arrived = pair.segments(CALLER);
        assert_eq!(arrived.pop().unwrap().sequence, pair.next[LISTENER]);
        assert_eq!(arrived.iter().map(|segment| segment.data).collect::<Vec<_>>(), parts);
    }
}

#[test]
fn the_moment_after_a_reply_is_listed_only_if_a_request_follows() {
    let mut pair = Pair::new();
    pair.call("begin\n");
    pair.call("commit\n");
    let after = pair.tracker.points().into_keys().filter(|point| point.role == MessageRole::AfterReply);
    assert_eq!(after.map(|point| point.name).collect::<Vec<_>>(), ["begin"]);
}

#[test]
fn a_phase_is_that_of_the_caller() {
    for (during, expected) in
        [(None, [true; 2]), (Some("recovery"), [true, false]), (Some("serving"), [false, true])]
    {
        let reached = NODES.map(|restarting| {
            let mut pair = Pair::new();
            pair.arm(json!({"reply-to": "list", "during": during}));
            pair.tracker.set_recovering(restarting, true);
            pair.call("list\n");
            pair.tracker.reached.is_some()
        });
        assert_eq!(reached, expected, "{during:?}");
    }
}

#[test]
fn faults_hit_only_clients_that_are_programs_and_leave_none_hanging() {
    for is_program in [false, true] {
        let nodes = [NodeId::CLIENTS, NODES[LISTENER]];
        let roles = nodes.into_iter().filter(|node| is_program || *node != NodeId::CLIENTS);
        let tracker = Tracker::new(roles.map(|node| (node, node.to_string())));
        let mut pair = Pair { tracker, nodes, ..Pair::new() };
        pair.connect(2);
        pair.tracker.inject(pair.now, FAULT, Blackhole, &NODES);
        pair.call("lock\n");
        assert_eq!(pair.resets(), [false, is_program]);
        assert_eq!(pair.tracker.heal(pair.now, FAULT), is_program);
        assert_eq!(pair.resets(), [is_program; 2]);
        assert_eq!(pair.names().is_empty(), !is_program);
    }
}

#[test]
fn a_blackhole_leaves_nothing_unacknowledged_and_answers_no_probe() {
    let mut pair = Pair::new();
    pair.tracker.inject(pair.now, FAULT, Blackhole, &NODES);
    pair.call("take\n");
    assert!(pair.tracker.heal(pair.now, FAULT));
    assert_eq!([CALLER, LISTENER].map(|side| pair.segments(side).last().unwrap().ack.unwrap()), pair.next);
    let before = pair.arrived.clone();
    pair.send(CALLER, Control::None, b"");
    pair.send(LISTENER, Control::Push, b"ping\n");
    pair.send(LISTENER, Control::Fin, b"");
    assert_eq!(pair.arrived, before);
    assert!(pair.tracker.silent(|_, _| true)[0].is_awaited && pair.tracker.silent(|_, _| false).is_empty());
    pair.connect(2);
    assert_eq!(pair.send(CALLER, Control::Push, b"take\n"), Some(Route::Forward));
}

#[test]
fn a_machine_without_power_sends_no_fin_but_answers_with_a_reset() {
    let mut pair = Pair::new();
    pair.tracker.power_off(pair.now, NODES[LISTENER]);
    assert_eq!(pair.send(LISTENER, Control::Fin, b""), Some(Route::Drop));
    assert_eq!((pair.segments(CALLER).len(), pair.segments(LISTENER)[0].control), (0, Control::Reset));
    assert_eq!(pair.send(CALLER, Control::Push, b"ping\n"), Some(Route::Forward));
    assert_eq!(pair.send(LISTENER, Control::Reset, b""), Some(Route::Forward));
}

#[test]
fn continuations_retransmissions_secrets_and_answers_to_prompts_make_no_name() {
    rashomon_user_text::secrets::hide("WORD", "abracadabra");
    let mut pair = Pair::new();
    pair.send(CALLER, Control::None, b"open abracadabra ");
    pair.send(CALLER, Control::Push, b"rest\n");
    pair.next[CALLER] = pair.next[CALLER].wrapping_sub(5);
    pair.send(CALLER, Control::Push, b"rest\n");
    pair.send(LISTENER, Control::Push, b"Enter password\n");
    pair.send(CALLER, Control::Push, b"me ");
    pair.send(CALLER, Control::Push, b"sesame\n");
    assert_eq!(pair.names(), ["the request `open`", "the reply to `open`", "the request `part of a login`"]);
}

#[test]
fn a_prepared_statement_keeps_its_name() {
    let mut pair = Pair::new();
    pair.call("P\0\0\0\x20s1\0DELETE FROM jobs\0\0\0");
    pair.call("B\0\0\0\x10\0s1\0\0\0");
    assert_eq!(pair.names(), ["the request `DELETE FROM jobs`", "the reply to `DELETE FROM jobs`"]);
}

#[test]
fn memory_is_bounded_with_many_connections_and_names_and_a_stalled_transfer() {
    let mut pair = Pair::new();
    pair.tracker.inject(pair.now, FAULT, Stall, &NODES);
    let held = (0..1000).filter(|_| pair.send(CALLER, Control::None, &[1; 8000]).is_none()).count();
    assert!((1..=MAX_QUEUE / 8000).contains(&held), "{held}");
    for number in 2..=100_000 {
        pair.connect(number);
        if number < 2000 {
            pair.call(&number.to_string().bytes().map(|digit| char::from(digit + 50)).collect::<String>());
        }
    }
    assert!(pair.tracker.connections.len() <= MAX_CONNECTIONS);
    assert!(pair.names().len() <= 2 * classes::MAX_NAMES + 2);
    pair.tracker.heal(pair.now, FAULT);
    pair.flush();
    assert_eq!(pair.arrived[LISTENER].len(), held);
}

proptest! {
    #[test]
    fn what_arrives_is_a_prefix_of_what_was_sent(
        steps in prop::collection::vec((0..24_u32, 0..2_usize, prop::collection::vec(any::<u8>(), 1..30)), 0..40),
    ) {
        let mut pair = Pair::new();
        let mut sent = [Vec::new(), Vec::new()];
        let mut is_broken = false;
        let points = ["request", "reply-to"].map(|key| serde_json::from_value(json!({key: "*"})).unwrap());
        for (id, (action, side, data)) in (0..).map(FaultId).zip(steps) {
            is_broken |= matches!(action, 0..3 | 6);
            match action {
                0..6 => {
                    pair.tracker.claim(id);
                    pair.tracker.inject(pair.now, id, [Reset, Blackhole, Kill, Stall][action.min(3) as usize], &NODES);
                }
                6 => pair.tracker.power_off(pair.now, NODES[side]),
                7..10 => _ = pair.tracker.heal(pair.now, FaultId(data.len() as u32 % (id.0 + 1))),
                10..12 => pair.tracker.set_breakpoints(pair.now, &[Breakpoint::new(NODES.into(), points.to_vec())]),
                _ => {
                    pair.send(side, Control::Push, &data);
                    sent[1 - side].extend(data);
                }
            }
        }
        pair.tracker.set_breakpoints(pair.now, &[]);
        (0..40).for_each(|id| _ = pair.tracker.heal(pair.now, FaultId(id)));
        pair.flush();
        let ends = &pair.tracker.connections.values().next().unwrap().ends;
        // A machine that has lost power has no socket that could receive.
        for side in [CALLER, LISTENER].into_iter().filter(|side| !ends[*side].has_lost_power) {
            let arrived: Vec<u8> = pair.segments(side).iter().flat_map(|segment| segment.data).copied().collect();
            prop_assert!(sent[side].starts_with(&arrived) && (is_broken || arrived == sent[side]));
        }
    }
}
