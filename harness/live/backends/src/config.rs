//! The settings of a live run.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_core::client::Policy;
use rashomon_core::erased::ProbeParser;
use rashomon_core::rpc::Body;
use rashomon_core::{
    AnyProbe, AnySystem, DiskKind, FabricKind, FaultKind, Map, NodeId, Protocol, Roles, RunId, Seed, System,
    Time, Value, WorldError,
};
use rashomon_net::pipes;
use rashomon_process::trace::Tracer;
use rashomon_remote::pods::PodLease;
use rashomon_sandbox::messages::Traps;
use rashomon_system_file::{PlainPaths, Program};

/// The configuration of a live run.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent options")]
pub struct Config {
    /// The system's name, as a node process gets it on its command line.
    pub system: String,
    /// Parses the probes (trace events) that the nodes emit: [`AnyProbe::parse`] for the system's probe type.
    pub parse_probe: ProbeParser,
    /// The program that the nodes run, if it is an external one.
    pub program: Option<Arc<Program>>,
    /// The kind of disk that each program gets; `None` for a plain folder, whose power cannot fail.
    pub disk: Option<DiskKind>,
    /// The system calls of programs that the plan needs to intercept.
    pub traps: Traps,
    /// Whether kills and power failures may be timed to hit a particular file operation, called a crash
    /// point.
    pub crash_points: bool,
    /// The role of each node and of client programs, if faults need the `tun` network to track connections.
    pub tracked_roles: Option<Vec<(NodeId, String)>>,
    /// Whether the caller runs `setup` itself, with [`rashomon_core::Supervision::set_up`].
    pub defers_setup: bool,
    /// Whether the files on a node's disk are copied as evidence, after each crash and at the end. Copying
    /// can delay a restart.
    pub copies_data: bool,
    /// The kinds of fault that the run may inject. Pods and hosts get only the agents for these.
    pub kinds: Vec<FaultKind>,
    /// The Leases for the pods of the program, if it has any.
    pub lease: Option<Arc<PodLease>>,
    /// For how long faults are injected. No pod is replaced after that.
    pub time_limit: Duration,
    /// When the budget of the command ends the first start of a program.
    pub start_by: Option<Instant>,
    /// How many nodes; at most 100.
    pub nodes: u16,
    /// The seed for all random choices of the world.
    pub seed: Seed,
    /// Distinguishes the run from others on the network.
    pub run: RunId,
    /// The run's folder. The world writes `nodes/<id>/` there.
    pub dir: PathBuf,
    /// The paths that a program gets for that folder, and for the folder of its system file.
    pub plain_paths: PlainPaths,
    /// The seeded bugs to enable in the nodes.
    pub bugs: Vec<String>,
    /// The options of the system that the plan sets.
    pub options: Map<String, Value>,
    /// A request of the workload that only reads. It must not succeed before the nodes have started.
    pub first_read: Option<Body>,
    /// The time limits and retries of clients.
    pub policy: Policy,
    /// Whether a client may make more than one attempt for an operation.
    pub retries: bool,
    /// Set if the nodes are programs for Maelstrom.
    pub pipes: Option<pipes::Settings>,
    /// How the nodes are connected.
    pub fabric: FabricKind,
    /// Whether every packet is written to `packets.pcapng`, with a comment that says whether it was
    /// delivered. This needs the `tun` network.
    pub keep_packets: bool,
    /// The program that runs a node as `PROGRAM node SYSTEM --config FILE`, and each
    /// [`Subprocess`](rashomon_process::subprocess::Subprocess).
    pub executable: PathBuf,
    /// How long a node may take to start, or to acknowledge a control message of the harness.
    pub ready_timeout: Duration,
    /// Collects the trace. The time of the run counts from its creation.
    pub tracer: Tracer,
    /// The reference system, if the nodes run one.
    pub reference: Option<AnySystem>,
    /// The roles of the nodes, if the harness can read their messages, so that faults can wait for those.
    pub roles: Option<Roles>,
}

impl Config {
    /// A run of the system `S` in the folder `dir`, with defaults for the rest.
    pub fn new<S: System>(nodes: u16, seed: Seed, run: RunId, dir: PathBuf) -> Config {
        let parse_probe = AnyProbe::parse::<<S::Protocol as Protocol>::Probe>;
        Config::named(S::info().name, parse_probe, nodes, seed, run, dir)
    }

    /// Like [`Config::new`], for a system that is known by name and by the parser of its probes.
    pub fn named(
        system: impl Into<String>,
        parse_probe: ProbeParser,
        nodes: u16,
        seed: Seed,
        run: RunId,
        dir: PathBuf,
    ) -> Config {
        Config {
            system: system.into(),
            parse_probe,
            program: None,
            disk: None,
            traps: Traps::ALL,
            copies_data: false,
            kinds: Vec::new(),
            lease: None,
            time_limit: Duration::MAX,
            start_by: None,
            nodes,
            seed,
            run,
            dir,
            plain_paths: PlainPaths::default(),
            crash_points: false,
            tracked_roles: None,
            defers_setup: false,
            bugs: Vec::new(),
            options: Map::new(),
            first_read: None,
            policy: Policy::default(),
            retries: true,
            pipes: None,
            fabric: FabricKind::default(),
            keep_packets: false,
            // This path refers to the running executable, even if its file has been replaced since the start.
            executable: PathBuf::from("/proc/self/exe"),
            ready_timeout: Duration::from_secs(5),
            tracer: Tracer::off(),
            reference: None,
            roles: None,
        }
    }

    /// The nodes, in order.
    pub fn node_ids(&self) -> Vec<NodeId> {
        self.program
            .as_ref()
            .map_or_else(|| NodeId::first(self.nodes), |program| program.node_ids(self.nodes))
    }

    /// The time since the start of the run.
    pub fn now(&self) -> Time {
        self.tracer.clock().now()
    }

    /// Creates an error that a change of the system file can fix. If the user gave only a Compose file, the
    /// error also says how to get a system file.
    pub fn error_with_advice(&self, node: NodeId, mut reason: String) -> WorldError {
        if let Some(program) = &self.program {
            reason = program.with_advice(&reason);
        }
        WorldError::Node { node, reason }
    }
}
