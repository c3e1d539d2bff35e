//! Runs the calls of all clients, each as a task.

use std::net::SocketAddrV4;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Waker};

use rashomon_adapters::{
    Adapter, ClientProtocol, Endpoint, HTTP_HOST, HTTP_PORT, SharedState, TimeLeft, json_lines,
};
use rashomon_core::client::{Attempt, Attempts, Outcome, Policy, Step};
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{
    ActiveClock, Call, ClientConnection, Exchange, NodeId, Reason, SmallMap, SmallSet, Time,
};
use rashomon_net::fabric::Connector;
use rashomon_net::pipes::Pipes;
use rashomon_net::presence::Presence;
use rashomon_process::clock::Clock;
use rashomon_process::notice::{Notice, Notices};
use rashomon_process::trace::Tracer;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::messages::stdio_address;
use rashomon_system_file::NodeContext;
use rashomon_user_text::{Template, secrets};
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::attempt::{Tried, unsent};
use crate::command::{ClientEnvironment, CommandClient};
use crate::diversion::Diversion;
use crate::exchanges::Exchanges;
use crate::ports::Ports;
use crate::trace::TracedAttempt;

/// A node, with the protocol that its clients speak.
#[derive(Debug)]
pub(crate) enum AnyServer {
    /// A node that is reached over TCP. Holds its endpoints, and its values for the placeholders in requests.
    /// The first endpoint has the [pooled](ClientConnection::Pooled) connections, and the last all others.
    Tcp(Vec<Box<dyn Endpoint>>, Body),
    /// A node that is reached through a client program.
    Command(CommandClient),
    /// The supervisor of a node that reads requests on standard input.
    Stdio(Box<dyn Endpoint>),
    /// A program for Maelstrom, whose requests go through the network of its nodes.
    Piped(Pipes, NodeId),
}

impl AnyServer {
    /// A node of a reference system.
    pub(crate) fn reference(address: SocketAddrV4) -> AnyServer {
        AnyServer::Tcp(vec![json_lines::endpoint(address)], Body::new())
    }

    /// A node of a program. An error says why it cannot have clients.
    pub(crate) fn of_program(
        context: NodeContext<'_>,
        environment: ClientEnvironment<'_>,
    ) -> Result<AnyServer, String> {
        Ok(match &context.program.client {
            // The endpoints are added when the port is known.
            ClientProtocol::Adapter(_) if context.program.client.needs_http_port() => {
                AnyServer::Tcp(Vec::new(), Body::new())
            }
            ClientProtocol::Adapter(adapter) => {
                AnyServer::of_adapter(adapter, context, environment.shared, None)?
            }
            ClientProtocol::None => AnyServer::Tcp(Vec::new(), Body::new()),
            ClientProtocol::Stdio => AnyServer::Stdio(json_lines::endpoint(stdio_address(context))),
            ClientProtocol::Maelstrom(_) => {
                AnyServer::Piped(environment.pipes.expect("such nodes have pipes").clone(), context.node)
            }
            ClientProtocol::Command(command) => {
                let client = CommandClient::supervised(context.client_command(command), environment);
                AnyServer::Command(client.map_err(|error| format!("preparing its clients: {error}"))?)
            }
        })
    }

    /// A node whose protocol has a built-in adapter. `http_port` is the port on which the node was found to
    /// answer HTTP, if the system file does not name the port.
    pub(crate) fn of_adapter(
        adapter: &Arc<dyn Adapter>,
        context: NodeContext<'_>,
        shared: &SharedState,
        http_port: Option<u16>,
    ) -> Result<AnyServer, String> {
        let endpoint = |port: Option<u16>| {
            let value = |name: &str| match (name, port) {
                (HTTP_PORT, Some(port)) => port.to_string(),
                (HTTP_HOST, Some(port)) => context.published_host(port),
                _ => context.value(name),
            };
            let endpoint = Arc::clone(adapter).endpoint(&|text: &Template| text.expand(value), shared);
            endpoint.map_err(|reason| secrets::redact(&reason.to_string()))
        };
        let all_ports = || -> Result<Box<dyn Endpoint>, String> {
            let own_ports = adapter.ports().into_iter().filter(|(_, port)| port.is_some());
            let own = own_ports.map(|(kind, port)| Ok((kind.to_owned(), endpoint(port)?)));
            let by_request = own.collect::<Result<_, String>>()?;
            Ok(Box::new(Ports { by_request, default: endpoint(http_port)? }))
        };
        for (&node, &ip) in context.addresses {
            let other = NodeContext { node, ..context };
            shared.add_host(ip, other.names(), &other.published_ports());
        }
        let endpoints = vec![all_ports()?, all_ports()?];
        let values =
            context.program.in_requests.iter().map(|name| (name.clone(), context.value(name).into()));
        Ok(AnyServer::Tcp(endpoints, values.collect()))
    }

    /// Makes one attempt.
    pub(crate) async fn request(
        &self,
        connector: &Connector,
        request: &Body,
        connection: ClientConnection,
        time_left: TimeLeft<'_>,
    ) -> Tried {
        let error = OnceLock::new();
        let socket = &|| connector.socket().inspect_err(|new| drop(error.set(format!("no socket: {new}"))));
        let attempt = match self {
            AnyServer::Tcp(servers, values) => {
                let server = match connection {
                    ClientConnection::Pooled => servers.first(),
                    ClientConnection::Reserved => servers.last(),
                    ClientConnection::New => servers.last().inspect(|server| server.close_connections()),
                };
                let Some(server) = server else { return Attempt::Refused.into() };
                let filled =
                    (!values.is_empty()).then(|| values.clone().into_iter().chain(request.clone()).collect());
                server.request(socket, filled.as_ref().unwrap_or(request), time_left).await
            }
            AnyServer::Stdio(server) => {
                server.request(socket, request, time_left).await.or_missing_key(request)
            }
            AnyServer::Piped(pipes, node) => {
                // Maelstrom's requests have no such fields. The name of the sender says which process it is.
                let mut request = request.clone();
                request.remove("sequence");
                let process = request.remove("session").and_then(|session| session.as_u64());
                pipes.call(process.unwrap_or_default(), *node, request).result(time_left).await
            }
            AnyServer::Command(client) => return client.request(request, time_left).await,
        };
        match error.get() {
            Some(error) if attempt == Attempt::Refused => unsent(error).into(),
            _ => attempt.into(),
        }
    }

    fn end_session(&self, session: u64) {
        match self {
            AnyServer::Tcp(servers, _) => servers.iter().for_each(|server| server.end_session(session)),
            AnyServer::Stdio(server) => server.end_session(session),
            AnyServer::Command(client) => client.end_session(session),
            AnyServer::Piped(..) => {}
        }
    }

    fn process_ended(&self) {
        match self {
            AnyServer::Tcp(servers, _) => servers.iter().for_each(|server| server.close_connections()),
            AnyServer::Stdio(server) => server.close_connections(),
            // Client programs manage their own connections.
            AnyServer::Command(_) | AnyServer::Piped(..) => {}
        }
    }
}

/// Runs the calls of all clients.
#[derive(Clone, Debug)]
pub struct ClientPool {
    runtime: Handle,
    /// The timeouts and retry rules for calls that begin from now on.
    pub policy: Policy,
    shared: Arc<Shared>,
}

/// State shared by all calls.
#[derive(Debug)]
struct Shared {
    diversion: Diversion,
    exchanges: Exchanges,
    clock: Clock,
    active_clock: ActiveClock,
    servers: SmallMap<NodeId, Mutex<Arc<AnyServer>>>,
    connector: Connector,
    presence: Arc<SmallMap<NodeId, Presence>>,
    requests: AtomicU64,
    /// Whether a call may have more than one attempt.
    retries: bool,
    tracer: Tracer,
    notices: Notices,
}

impl ClientPool {
    /// Clients of these nodes. Each call ends with a [`Notice::Completion`].
    pub(crate) fn new(
        runtime: &Handle,
        policy: Policy,
        clock: Clock,
        servers: SmallMap<NodeId, AnyServer>,
        connector: Connector,
        presence: Arc<SmallMap<NodeId, Presence>>,
        notices: Notices,
    ) -> ClientPool {
        let requests = AtomicU64::new(0);
        let shared = Shared {
            diversion: Diversion::default(),
            exchanges: Exchanges::new(),
            clock,
            active_clock: ActiveClock::default(),
            servers: servers.into_iter().map(|(node, server)| (node, Mutex::new(Arc::new(server)))).collect(),
            connector,
            presence,
            requests,
            retries: true,
            tracer: Tracer::off(),
            notices,
        };
        ClientPool { runtime: runtime.clone(), policy, shared: Arc::new(shared) }
    }

    /// Records the requests and answers of all calls.
    pub(crate) fn with_tracer(mut self, tracer: Tracer) -> ClientPool {
        Arc::get_mut(&mut self.shared).expect("no call is open").tracer = tracer;
        self
    }

    /// Lets the timeouts of all calls count the active time of this clock.
    pub(crate) fn with_clock(mut self, clock: ActiveClock) -> ClientPool {
        Arc::get_mut(&mut self.shared).expect("no call is open").active_clock = clock;
        self
    }

    /// Sets whether a call may have more than one attempt.
    pub(crate) fn with_retries(mut self, retries: bool) -> ClientPool {
        Arc::get_mut(&mut self.shared).expect("no call is open").retries = retries;
        self
    }

    /// Changes how a node is reached. Open attempts keep their connections.
    pub(crate) fn replace_server(&self, node: NodeId, server: AnyServer) {
        *self.shared.servers[&node].lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(server);
    }

    /// Begins a call and sends its first request.
    pub fn call(&self, call: Call) {
        let Call { process, sequence, nodes, read_only, mut body, fallback, connection } = call;
        self.shared.exchanges.begin_call(process, &body);
        body.insert("session".to_owned(), process.into());
        body.insert("sequence".to_owned(), sequence.into());
        let attempts =
            Attempts::new(self.policy, nodes, read_only, self.shared.active_now()).with_fallback(fallback);
        let mut task = Box::pin(Arc::clone(&self.shared).run(process, attempts, body, connection));
        let _context = self.runtime.enter();
        if task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            self.runtime.spawn(task);
        }
    }

    /// Frees the connections and client programs of a client that makes no further call.
    pub fn end_session(&self, session: u64) {
        self.shared.servers.keys().for_each(|node| self.shared.server(*node).end_session(session));
    }

    /// The last attempt that a process has sent in its last call. `None` after the warm-up.
    pub fn last_exchange(&self, process: u64) -> Option<Exchange> {
        self.shared.exchanges.last(process)
    }

    /// Stops keeping exchanges.
    pub fn end_warm_up(&self) {
        self.shared.exchanges.end_warm_up();
    }

    /// When a call last waited for a client program to start.
    pub fn last_start(&self) -> Time {
        let last_start = |node: &NodeId| match &*self.shared.server(*node) {
            AnyServer::Command(client) => Some(client.last_start()),
            AnyServer::Tcp(..) | AnyServer::Stdio(_) | AnyServer::Piped(..) => None,
        };
        self.shared.servers.keys().filter_map(last_start).max().unwrap_or_default()
    }

    /// Where the results of calls go while the world is busy.
    pub(crate) fn diversion(&self) -> &Diversion {
        &self.shared.diversion
    }

    /// The last lines of standard error of a node's latest client program.
    pub fn last_lines(&self, node: NodeId) -> Vec<String> {
        let AnyServer::Command(client) = &*self.shared.server(node) else { return Vec::new() };
        client.last_lines()
    }

    /// Ends the client programs. A program that serves an open call ends when the runtime is dropped.
    pub fn end_processes(&self) {
        for node in self.shared.servers.keys() {
            if let AnyServer::Command(client) = &*self.shared.server(*node) {
                client.end_processes();
            }
        }
    }

    /// Closes the idle connections to a node whose process has ended.
    pub fn process_ended(&self, node: NodeId) {
        self.shared.server(node).process_ended();
    }
}

impl Shared {
    fn server(&self, node: NodeId) -> Arc<AnyServer> {
        Arc::clone(&self.servers[&node].lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// The time for [`Attempts`], which leaves out stalls.
    fn active_now(&self) -> Time {
        let now = self.clock.now();
        self.active_clock.stalls().to_active(now)
    }

    /// Runs a call to its end.
    async fn run(
        self: Arc<Self>,
        process: u64,
        mut attempts: Attempts,
        mut body: Body,
        connection: ClientConnection,
    ) {
        let mut extended = SmallSet::new();
        let mut is_first = true;
        let mut hidden_error = None;
        let mut outcome = loop {
            match attempts.step(self.active_now()) {
                Step::Try(..) | Step::Pause(_) if !is_first && !self.retries => break attempts.conclude(),
                Step::Try(node, until) => {
                    let msg_id = self.requests.fetch_add(1, Ordering::Relaxed) + 1;
                    body.insert("msg_id".to_owned(), msg_id.into());
                    let presence = &self.presence[&node];
                    presence.request_begins();
                    let time_left = &|| until.since(self.active_now());
                    let server = self.server(node);
                    let has_content = self.tracer.has_content() || matches!(*server, AnyServer::Piped(..));
                    let traced =
                        TracedAttempt { tracer: &self.tracer, has_content, process, node, attempt: msg_id };
                    traced.request(self.clock.now(), &body);
                    let request = server.request(&self.connector, &body, connection, time_left);
                    let Tried { attempt, start_time, has_lost_copy } =
                        self.exchanges.record(process, request).await;
                    traced.answer(self.clock.now(), &attempt);
                    presence.record(&attempt);
                    let is_unsent = matches!(
                        attempt,
                        Attempt::Refused | Attempt::Error(RpcError { code: ErrorCode::NodeNotFound, .. })
                    );
                    if !is_first && is_unsent && self.active_now() >= attempts.deadline() {
                        // The deadline expired before this attempt was sent. Report the error of the previous
                        // attempt instead, which names the real cause, such as a wrong password.
                        presence.request_ends();
                        break attempts.conclude();
                    }
                    is_first = false;
                    let is_late = self.active_now() >= until + start_time;
                    attempts.ended(if is_late { attempt.timed_out() } else { attempt });
                    // Extend the deadline only once for each node, so that the operation ends even if a
                    // client keeps crashing.
                    if !start_time.is_zero() && extended.insert(node) {
                        attempts.extend(start_time);
                    }
                    presence.request_ends();
                    if has_lost_copy {
                        // Another copy lacks the state of this process, so not even a read is repeated.
                        break match attempts.conclude() {
                            Outcome::Fail(reason) => Outcome::Info(reason),
                            other => other,
                        };
                    }
                }
                Step::Pause(until) => sleep(until.since(self.active_now())).await,
                Step::Finish(outcome) => {
                    hidden_error = attempts.hidden_error();
                    break outcome;
                }
            }
        };
        if let Outcome::Fail(Reason { text, .. })
        | Outcome::Info(Reason { text, .. })
        | Outcome::Mismatch(_, text)
        | Outcome::Malformed(_, text) = &mut outcome
        {
            *text = secrets::redact(text);
        }
        if let Some(reason) = &mut hidden_error {
            reason.text = secrets::redact(&reason.text);
        }
        if self.diversion.offer(process, &outcome, hidden_error.as_ref()) {
            return;
        }
        // Sending fails only if the run has ended, and then the result is not needed.
        let _ = self.notices.send(Notice::Completion(process, outcome, hidden_error)).await;
    }
}
