//! The clients of a live run: their runtime, their machine, and the way to each node.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rashomon_adapters::transcript::Transcript;
use rashomon_adapters::{ClientProtocol, SharedState};
use rashomon_core::client::Policy;
use rashomon_core::rpc::Body;
use rashomon_core::{
    ActiveClock, Call, Disruption, Event, Exchange, FaultId, Impact, NodeId, Time, World, WorldError,
};
use rashomon_net::Network;
use rashomon_net::pipes::Pipes;
use rashomon_process::clock::Clock;
use rashomon_process::doing;
use rashomon_process::logging::{self, OrLog};
use rashomon_process::machine::Machine;
use rashomon_process::notice::Notices;
use rashomon_process::trace::Tracer;
use rashomon_system_file::NodeContext;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::command::ClientEnvironment;
use crate::pool::{AnyServer, ClientPool};

/// What the clients need to know about their run.
#[derive(Debug)]
pub struct Settings {
    /// The time limits and retries of calls.
    pub policy: Policy,
    /// Whether a call may have more than one attempt.
    pub retries: bool,
    /// The machine on which client programs run.
    pub machine: Arc<Machine>,
    /// The harness executable, which supervises each client program.
    pub executable: PathBuf,
    /// Records the calls, and has the clock of the run.
    pub tracer: Tracer,
    /// Timeouts count the active time of this clock.
    pub active_clock: ActiveClock,
    /// Receives the result of each call.
    pub notices: Notices,
    /// The way to the nodes, if they are programs for Maelstrom.
    pub pipes: Option<Pipes>,
}

/// The clients of a run. They run in the thread that calls [`Clients::run_until`].
#[derive(Debug)]
pub struct Clients {
    runtime: Arc<Runtime>,
    /// Makes the calls.
    pub pool: ClientPool,
    /// What the clients of all nodes have learned, such as the tokens of logins.
    pub shared: SharedState,
    settings: Settings,
}

impl Clients {
    /// Prepares clients for these nodes. Each node of a program comes with its context.
    pub fn new<'a>(
        settings: Settings,
        network: &Network,
        nodes: impl Iterator<Item = (NodeId, Option<NodeContext<'a>>)>,
    ) -> Result<Clients, WorldError> {
        let shared = SharedState::default();
        let server = |(node, context): (NodeId, Option<NodeContext<'_>>)| {
            let server = match context.filter(|context| context.role().clients) {
                None => Ok(AnyServer::reference(network.fabric.addresses().client_address(node))),
                Some(context) => program_server(context, &settings, &shared),
            };
            Ok((node, server.map_err(|reason| WorldError::Node { node, reason })?))
        };
        let servers = nodes.map(server).collect::<Result<_, WorldError>>()?;
        let runtime = Builder::new_current_thread().enable_io().enable_time().build();
        let runtime = runtime.map_err(doing("preparing the clients"))?;
        let pool = ClientPool::new(
            runtime.handle(),
            settings.policy,
            settings.tracer.clock(),
            servers,
            network.fabric.connector().clone(),
            Arc::clone(network.presences()),
            settings.notices.clone(),
        )
        .with_retries(settings.retries)
        .with_tracer(settings.tracer.clone())
        .with_clock(settings.active_clock.clone());
        Ok(Clients { runtime: Arc::new(runtime), pool, shared, settings })
    }

    /// The machine on which client programs, `setup` and the user's tests run.
    pub fn machine(&self) -> &Arc<Machine> {
        &self.settings.machine
    }

    /// Multiplies the timeouts of the settings, for calls that begin from now on.
    pub fn scale_timeouts(&mut self, times: u32) {
        self.pool.policy = self.settings.policy.times(times);
    }

    /// Directs the clients to the new address of the node `moved`, which the `nodes` already have.
    pub fn follow_move<'a>(&self, moved: NodeId, nodes: impl Iterator<Item = NodeContext<'a>>) {
        for context in nodes.filter(|context| context.role().clients) {
            if context.node == moved || context.program.names_other_nodes() {
                program_server(context, &self.settings, &self.shared)
                    .map(|server| self.pool.replace_server(context.node, server))
                    .or_log("directing the clients to a pod");
            }
        }
    }

    /// Directs the clients to the port on which a node answers HTTP.
    pub fn set_http_port(&self, context: NodeContext<'_>, port: u16) -> Result<(), WorldError> {
        let ClientProtocol::Adapter(adapter) = &context.program.client else { return Ok(()) };
        let server = AnyServer::of_adapter(adapter, context, &self.shared, Some(port));
        let server = server.map_err(|reason| WorldError::Node { node: context.node, reason })?;
        self.pool.replace_server(context.node, server);
        Ok(())
    }

    /// Sends a request to a separate copy of the client program of each of these nodes, and returns a success
    /// if there is one. No call is affected.
    pub fn probe<'a>(
        &self,
        nodes: impl Iterator<Item = NodeContext<'a>>,
        mut request: Body,
    ) -> Option<(NodeId, Exchange)> {
        request.extend(
            [("session", 0), ("sequence", 1), ("msg_id", 1)]
                .map(|(name, number)| (name.to_owned(), number.into())),
        );
        let mut probes = JoinSet::new();
        for context in nodes {
            if let Ok(AnyServer::Command(client)) = program_server(context, &self.settings, &self.shared) {
                let (node, request) = (context.node, request.clone());
                let probe = async move {
                    let (is_served, transcript) = Transcript::record(client.probe(&request)).await;
                    Some((node, transcript.exchange().filter(|_| is_served)?))
                };
                probes.spawn_on(probe, self.runtime.handle());
            }
        }
        self.run_until(probes.join_all()).into_iter().flatten().min_by_key(|(node, _)| *node)
    }

    /// Runs the open calls until `end` is complete, and returns its result.
    pub fn run_until<T>(&self, end: impl Future<Output = T>) -> T {
        self.runtime.block_on(end)
    }

    /// Runs the open calls in a temporary thread, until the result is dropped. This is for a time in which
    /// the caller blocks.
    ///
    /// The completions of those calls wait in the channel, in order, and get their timestamps when the
    /// interpreter takes them. So the recorded interval of an operation always contains its real interval.
    pub fn run_in_thread(&self) -> Result<ClientThread, WorldError> {
        let runtime = Arc::clone(&self.runtime);
        let (sender, ended) = oneshot::channel::<()>();
        let run = logging::inherit(move || drop(runtime.block_on(ended)));
        let thread = std::thread::Builder::new().name("clients".to_owned()).spawn(run);
        Ok(ClientThread(Some((sender, thread.map_err(doing("starting the thread of the clients"))?))))
    }

    /// Sends the results of calls to the [stand-in](Self::stand_in) instead of the channel of notices. It
    /// also gets the results among `events`, and says that the nodes `ready` run.
    pub fn divert(&self, events: &mut VecDeque<Event>, ready: Vec<NodeId>) {
        let is_result = |event: &Event| matches!(event, Event::Completion { .. } | Event::Retried { .. });
        let (results, others) = events.drain(..).partition(is_result);
        *events = others;
        self.pool.diversion().open(results, ready);
    }

    /// Ends [`Clients::divert`], and returns the results that the stand-in has not taken.
    pub fn end_diversion(&self) -> VecDeque<Event> {
        self.pool.diversion().close()
    }

    /// A world that can only make calls, for the time in which the real one is busy in another thread.
    pub fn stand_in(&self, nodes: &[NodeId]) -> Box<dyn World> {
        Box::new(StandIn {
            nodes: nodes.to_vec(),
            clock: self.settings.tracer.clock(),
            active_clock: self.settings.active_clock.clone(),
            clients: self.pool.clone(),
            runtime: Arc::clone(&self.runtime),
        })
    }
}

fn program_server(
    context: NodeContext<'_>,
    settings: &Settings,
    shared: &SharedState,
) -> Result<AnyServer, String> {
    let environment = ClientEnvironment {
        machine: &settings.machine,
        executable: &settings.executable,
        dir: &context.folder(),
        shared,
        clock: settings.tracer.clock(),
        pipes: settings.pipes.as_ref(),
    };
    AnyServer::of_program(context, environment)
}

/// See [`Clients::run_in_thread`].
#[derive(Debug)]
pub struct ClientThread(Option<(oneshot::Sender<()>, std::thread::JoinHandle<()>)>);

impl Drop for ClientThread {
    fn drop(&mut self) {
        let Some((sender, thread)) = self.0.take() else { return };
        // The thread ends when the sender is dropped.
        drop(sender);
        if let Err(panic) = thread.join()
            && !std::thread::panicking()
        {
            std::panic::resume_unwind(panic);
        }
    }
}

/// The clients of a world, without its nodes and its network.
struct StandIn {
    nodes: Vec<NodeId>,
    clock: Clock,
    active_clock: ActiveClock,
    clients: ClientPool,
    runtime: Arc<Runtime>,
}

const BUSY: WorldError = WorldError::Unsupported("act on its nodes while it injects or heals a fault");

impl World for StandIn {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn active_clock(&self) -> ActiveClock {
        self.active_clock.clone()
    }

    fn call(&mut self, call: Call) {
        self.clients.call(call);
    }

    fn end_process(&mut self, process: u64) {
        self.clients.end_session(process);
    }

    fn last_client_start(&self) -> Time {
        self.clients.last_start()
    }

    fn call_limit(&self) -> Duration {
        self.clients.policy.deadline
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        let remaining = until.since(self.clock.now());
        self.runtime.block_on(async { timeout(remaining, self.clients.diversion().next()).await.ok() })
    }

    fn running(&self) -> Vec<NodeId> {
        self.clients.diversion().ready()
    }

    fn inject(&mut self, _id: FaultId, _disruption: &Disruption) -> Result<(), WorldError> {
        Err(BUSY)
    }

    fn heal(&mut self, _id: FaultId) -> Result<Impact, WorldError> {
        Err(BUSY)
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        Err(BUSY)
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Err(BUSY)
    }
}
