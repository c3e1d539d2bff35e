//! The outcome rules on real sockets, with servers that are scripted to misbehave.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use random_lines::lines;
use rashomon_adapters::{SharedState, json_lines};
use rashomon_core::client::{Attempt, Outcome, Policy};
use rashomon_core::rpc::RequestExample;
use rashomon_core::{Call, NodeId, ReasonKind, SmallMap};
use rashomon_net::fabric::Connector;
use rashomon_net::presence::Presence;
use rashomon_process::clock::Clock;
use rashomon_process::machine::{Isolation, Machine};
use rashomon_process::notice::Notice;
use rashomon_system_file::testing::parse_with_requests;
use rashomon_system_file::{NodeAddresses, NodeContext, PlainPaths, Program, ProgramError};
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc::{Receiver, channel};

use crate::command::ClientEnvironment;
use crate::pool::{AnyServer, ClientPool};

mod clients;
mod command;
mod http;
mod postgres;
mod redis;

/// Parses a system file that may also read sets and take locks.
fn parse(text: &str) -> Result<Program, ProgramError> {
    let requests = [
        (r#"{"type":"read_set"}"#, r#"{"type":"read_set_ok","value":[5]}"#),
        (r#"{"type":"acquire"}"#, r#"{"type":"acquire_ok"}"#),
        (r#"{"type":"release"}"#, r#"{"type":"release_ok"}"#),
    ];
    parse_with_requests(text, &requests.map(|(request, reply)| RequestExample { request, reply }))
}

/// What a server does with a connection.
type Script = fn(TcpStream, BufReader<TcpStream>, u64);

/// Starts a server that handles one connection per script, in order.
fn serve(scripts: Vec<Script>) -> (SocketAddrV4, JoinHandle<()>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let SocketAddr::V4(address) = listener.local_addr().unwrap() else { panic!("bound to v4") };
    let thread = std::thread::spawn(move || {
        for script in scripts {
            let (stream, _) = listener.accept().unwrap();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let msg_id = request(&mut reader)["msg_id"].as_u64().unwrap();
            script(stream, reader, msg_id);
        }
    });
    (address, thread)
}

fn request(reader: &mut BufReader<TcpStream>) -> Value {
    let mut line = String::new();
    reader.read_line(&mut line).unwrap();
    serde_json::from_str(&line).unwrap()
}

/// An address at which nothing listens.
fn unused_address() -> SocketAddrV4 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let SocketAddr::V4(address) = listener.local_addr().unwrap() else { panic!("bound to v4") };
    address
}

/// The first node of a program.
fn of_program(program: &Program, addresses: &NodeAddresses) -> Result<AnyServer, String> {
    of_program_with(program, addresses, &SharedState::default())
}

fn of_program_with(
    program: &Program,
    addresses: &NodeAddresses,
    shared: &SharedState,
) -> Result<AnyServer, String> {
    let machine = Arc::new(Machine::start("clients".to_owned(), Isolation::None).unwrap());
    let root = Path::new("/");
    let environment = ClientEnvironment {
        pipes: None,
        machine: &machine,
        executable: root,
        dir: root,
        shared,
        clock: Clock::starting_now(),
    };
    AnyServer::of_program(
        NodeContext { program, addresses, run: root, plain: PlainPaths::NONE, node: NodeId(1) },
        environment,
    )
}

/// Clients of some servers.
struct TestClients {
    clients: ClientPool,
    nodes: Vec<NodeId>,
    notices: Receiver<Notice>,
    runtime: Runtime,
}

impl TestClients {
    fn new(addresses: &[SocketAddrV4], sessions: bool) -> TestClients {
        let servers = addresses.iter().map(|address| AnyServer::reference(*address)).collect();
        let policy = Policy {
            deadline: Duration::from_millis(400),
            attempt: Duration::from_millis(100),
            sessions,
            ..Policy::default()
        };
        TestClients::of(servers, policy)
    }

    /// Clients with a long timeout and no sessions.
    fn patient(servers: Vec<AnyServer>) -> TestClients {
        let timeout = Duration::from_mins(1);
        let policy = Policy { deadline: timeout, attempt: timeout, sessions: false, ..Policy::default() };
        TestClients::of(servers, policy)
    }

    fn of(servers: Vec<AnyServer>, policy: Policy) -> TestClients {
        let servers: SmallMap<NodeId, AnyServer> = (1..).map(NodeId).zip(servers).collect();
        let nodes: Vec<NodeId> = servers.keys().copied().collect();
        let presence = Arc::new(nodes.iter().map(|node| (*node, Presence::default())).collect());
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let (sender, notices) = channel(8);
        let clients = ClientPool::new(
            runtime.handle(),
            policy,
            Clock::starting_now(),
            servers,
            Connector::direct(),
            presence,
            sender,
        );
        TestClients { clients, nodes, notices, runtime }
    }

    fn call(&mut self, process: u64) -> Outcome {
        self.request(process, &json!({"type": "write", "key": "a b", "value": 1}))
    }

    fn read(&mut self) -> Outcome {
        self.request(1, &json!({"type": "read", "key": "a b"}))
    }

    fn request(&mut self, process: u64, body: &Value) -> Outcome {
        let body = body.as_object().unwrap().clone();
        let nodes = self.nodes.clone();
        self.clients.call(Call::new(process, nodes, body));
        match self.runtime.block_on(self.notices.recv()).unwrap() {
            Notice::Completion(ended, outcome, _) if ended == process => outcome,
            other => panic!("{other:?}"),
        }
    }
}

fn outcome(script: Script) -> Outcome {
    let (address, thread) = serve(vec![script]);
    let outcome = TestClients::new(&[address], false).call(1);
    thread.join().unwrap();
    outcome
}

fn send(stream: &mut TcpStream, line: &Value) {
    writeln!(stream, "{line}").unwrap();
}

fn info(outcome: &Outcome, reason: &str) {
    assert!(
        matches!(outcome, Outcome::Info(found) if found.text.contains(reason)),
        "{outcome:?}, not {reason}"
    );
}

/// Asserts that the outcome ends the run in this way, and does not count against the program.
fn unusable(outcome: &Outcome, kind: ReasonKind, reason: &str) {
    info(outcome, reason);
    assert!(matches!(outcome, Outcome::Info(found) if found.kind == kind), "{outcome:?}");
}

/// JSON with more levels than the harness reads.
fn deep_json() -> String {
    "[".repeat(200) + &"]".repeat(200)
}

#[test]
fn a_deep_reply_is_beyond_the_limits() {
    let deep: Script = |mut stream, _, id| {
        writeln!(stream, r#"{{"type":"ok","in_reply_to":{id},"more":{}}}"#, deep_json()).unwrap();
    };
    let (address, _) = serve(vec![deep]);
    let outcome = TestClients::patient(vec![AnyServer::reference(address)]).call(1);
    unusable(&outcome, ReasonKind::BeyondLimit, "128 levels");
}

#[test]
fn refused_everywhere_is_fail() {
    let outcome = TestClients::new(&[unused_address(), unused_address()], false).call(1);
    assert!(matches!(&outcome, Outcome::Fail(found) if found.text.contains("refused")), "{outcome:?}");
}

#[test]
fn refused_and_then_served_is_ok() {
    let (address, thread) =
        serve(vec![|mut stream, _, id| send(&mut stream, &json!({"type": "ok", "in_reply_to": id}))]);
    let outcome = TestClients::new(&[unused_address(), address], false).call(1);
    assert!(matches!(outcome, Outcome::Ok(NodeId(2), _)), "{outcome:?}");
    thread.join().unwrap();
}

#[test]
fn the_last_exchange_is_that_of_the_attempt_that_got_furthest() {
    let (address, thread) = serve(vec![|mut stream, _, id| {
        send(&mut stream, &json!({"type": "error", "code": 11, "text": "later", "in_reply_to": id}));
    }]);
    let mut clients = TestClients::new(&[address, unused_address()], true);
    clients.call(1);
    thread.join().unwrap();
    let exchange = clients.clients.last_exchange(1).unwrap();
    assert!(exchange.request.contains(r#""key":"a b""#) && exchange.reply.is_some(), "{exchange:?}");

    clients.call(1);
    let exchange = clients.clients.last_exchange(1).unwrap();
    assert!(exchange.request.contains("no connection to 127.") && exchange.reply.is_none(), "{exchange:?}");
}

#[test]
fn an_end_of_stream_leaves_the_outcome_unknown() {
    info(&outcome(|stream, reader, _| drop((stream, reader))), "end of stream");
}

#[test]
fn a_reset_leaves_the_outcome_unknown() {
    let reset: Script = |stream, reader, _| {
        rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO)).unwrap();
        drop((stream, reader));
    };
    info(&outcome(reset), "connection lost");
}

#[test]
fn a_timeout_after_connecting_leaves_the_outcome_unknown() {
    info(&outcome(|_stream, mut reader, _| drop(reader.read_line(&mut String::new()))), "timed out");
}

#[test]
fn an_invalid_reply_leaves_the_outcome_unknown() {
    info(&outcome(|mut stream, _, _| stream.write_all(b"what?\n").unwrap()), "unparsable");
    info(&outcome(|mut stream, _, id| send(&mut stream, &json!({"in_reply_to": id}))), "unparsable");
    info(
        &outcome(|mut stream, _, id| send(&mut stream, &json!({"type": "ok", "in_reply_to": id + 1}))),
        "unparsable",
    );
}

#[test]
fn a_late_reply_is_skipped() {
    let (address, thread) = serve(vec![|mut stream, mut reader, id| {
        let reply = |id: u64| json!({"type": "ok", "in_reply_to": id, "for": id});
        send(&mut stream, &reply(id));
        // The next request uses the same connection, and the first is answered again before it.
        let next = request(&mut reader)["msg_id"].as_u64().unwrap();
        send(&mut stream, &reply(id));
        send(&mut stream, &reply(next));
    }]);
    let mut clients = TestClients::new(&[address], false);
    let Outcome::Ok(_, first) = clients.call(1) else { panic!("served") };
    let Outcome::Ok(_, second) = clients.call(2) else { panic!("served") };
    assert_ne!(first["for"], second["for"]);
    assert!(!second.contains_key("in_reply_to"), "only connections need it");
    thread.join().unwrap();
}

#[test]
fn attempts_carry_the_same_session_and_sequence() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let SocketAddr::V4(address) = listener.local_addr().unwrap() else { panic!("bound to v4") };
    let thread = std::thread::spawn(move || {
        // The first attempt gets no reply. The second decides the outcome because the system remembers
        // sessions.
        let first = request(&mut BufReader::new(listener.accept().unwrap().0));
        let (mut stream, _) = listener.accept().unwrap();
        let second = request(&mut BufReader::new(stream.try_clone().unwrap()));
        send(&mut stream, &json!({"type": "ok", "in_reply_to": second["msg_id"]}));
        (first, second)
    });
    let outcome = TestClients::new(&[address], true).call(9);
    assert!(matches!(outcome, Outcome::Ok(..)), "{outcome:?}");
    let (first, second) = thread.join().unwrap();
    assert_eq!((&first["session"], &first["sequence"]), (&json!(9), &json!(1)));
    assert_eq!((&second["session"], &second["sequence"]), (&json!(9), &json!(1)));
    assert_ne!(first["msg_id"], second["msg_id"]);
}

#[test]
fn a_request_that_was_never_sent_is_fail() {
    // The queue has room for one connection, so the kernel does not accept the next.
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    rustix::net::listen(&listener, 0).unwrap();
    let SocketAddr::V4(address) = listener.local_addr().unwrap() else { panic!("bound to v4") };
    let _taken = TcpStream::connect(address).unwrap();
    let outcome = TestClients::new(&[address], false).call(1);
    assert!(matches!(outcome, Outcome::Fail(_)), "{outcome:?}");
}

proptest::proptest! {
    #[test]
    fn no_line_panics_or_is_taken_for_another_reply(line in lines(&["type", "in_reply_to", "code", "text", "value"])) {
        let reply = json_lines::Input([&line[..], b"\n"].concat()).reply(7);
        let text = String::from_utf8_lossy(&line);
        proptest::prop_assert!(!matches!(reply, Ok(Some(_))) || text.contains("\"in_reply_to\":7"), "{text}");
    }
}
