//! How calls go on while the world is busy.

use std::collections::VecDeque;

use rashomon_core::{ActiveClock, Event, FabricKind, Map, Seed, Time};
use rashomon_net::{Network, fabric};
use rashomon_process::trace::Tracer;

use super::*;
use crate::{Clients, Settings};

const NODE: NodeId = NodeId(1);

/// The clients of one node, and the listener of that node. The network reserves its address.
fn create() -> (Clients, Receiver<Notice>, TcpListener, Network) {
    let (tracer, (sender, notices)) = (Tracer::off(), channel(8));
    let settings = fabric::Settings {
        addresses: Seed(std::process::id().into()),
        decisions: Seed(1),
        clock: tracer.clock(),
        tracer: tracer.clone(),
        pipes: None,
        trap: None,
        packets: None,
        tracker: None,
        notices: sender.clone(),
        tcp_retries: None,
    };
    let (network, machines) = Network::start(FabricKind::Loopback, &[NODE], settings).unwrap();
    let listener = TcpListener::bind(network.fabric.addresses().client_address(NODE)).unwrap();
    let timeout = Duration::from_mins(1);
    let settings = Settings {
        retries: true,
        pipes: None,
        policy: Policy { deadline: timeout, attempt: timeout, ..Policy::default() },
        machine: machines.clients,
        executable: "/".into(),
        tracer,
        active_clock: ActiveClock::default(),
        notices: sender,
    };
    (Clients::new(settings, &network, [(NODE, None)].into_iter()).unwrap(), notices, listener, network)
}

/// Answers one request.
fn answer(listener: &TcpListener) {
    let (mut stream, _) = listener.accept().unwrap();
    let id = request(&mut BufReader::new(stream.try_clone().unwrap()))["msg_id"].clone();
    send(&mut stream, &json!({"type": "ok", "in_reply_to": id}));
}

fn call(process: u64) -> Call {
    Call::new(process, vec![NODE], Map::from_iter([("type".to_owned(), "write".into())]))
}

#[test]
fn an_open_call_completes_while_the_caller_is_blocked() {
    let (clients, mut notices, listener, _network) = create();
    clients.pool.call(call(1));
    let _thread = clients.run_in_thread().unwrap();
    answer(&listener);
    assert!(matches!(notices.blocking_recv(), Some(Notice::Completion(1, Outcome::Ok(..), _))));
}

#[test]
fn the_stand_in_gets_earlier_results_first_and_the_world_keeps_its_other_events() {
    let (clients, mut notices, listener, _network) = create();
    let earlier = Event::Completion { process: 1, outcome: Outcome::Ok(NODE, Map::new()) };
    let mut events = VecDeque::from([Event::LostControl { node: NODE }, earlier]);
    clients.divert(&mut events, vec![NODE]);
    assert!(matches!(events.make_contiguous(), [Event::LostControl { .. }]));
    let mut stand_in = clients.stand_in(&[NODE]);
    stand_in.call(call(2));
    let server = std::thread::spawn(move || answer(&listener));
    for expected in [1, 2] {
        let event = stand_in.poll(Time::ZERO + Duration::from_mins(1));
        assert!(matches!(event, Some(Event::Completion { process, .. }) if process == expected), "{event:?}");
    }
    server.join().unwrap();
    assert!(clients.end_diversion().is_empty() && notices.try_recv().is_err(), "each result arrives once");
}
