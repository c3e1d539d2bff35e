//! What reference nodes and programs share: each is a child process of the harness.

use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{Link, NodeId, WorldError};
use rashomon_disk::Control;
use rashomon_linux::tree;
use rashomon_net::Network;
use rashomon_process::config::{NodeConfig, Peer, VERSION};
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Isolation;
use rashomon_process::notice::Notices;
use rashomon_sandbox::command::{Processes, Task};
use rashomon_sandbox::messages::SupervisedProgram;
use rashomon_sandbox::node_process::{NodeProcess, StartRequest};

use crate::backend::Kill;
use crate::config::Config;
use crate::node::Node;
use crate::node::Nodes;

/// A program for a supervisor, with the controls of its FUSE disks.
pub(crate) struct Supervised<'a> {
    pub(crate) program: SupervisedProgram,
    pub(crate) disk: Option<&'a Control>,
    pub(crate) shared: Option<&'a Control>,
}

/// Starts the process of a node: a supervisor for `supervised`, or else a node of the reference system.
pub(crate) fn spawn(
    config: &Config,
    notices: &Notices,
    node: &mut Node,
    network: &Network,
    mut supervised: Option<Supervised<'_>>,
    timeout: Duration,
) -> Result<(), WorldError> {
    let clock = config.tracer.clock();
    let now = clock.now();
    node.startup.next_incarnation();
    // The configuration includes the disk and clock settings of all earlier orders.
    node.orders.configure();
    node.traced = config.tracer.stretch();
    let path = node.dir.join("config.json");
    serde_json::to_vec_pretty(&node_config(config, node, network))
        .map_err(std::io::Error::from)
        .and_then(|text| std::fs::write(&path, text))
        .map_err(doing(format!("writing {}", path.display())))?;
    let streams = network.fabric.pipes().map(|pipes| pipes.connect(node.id, node.startup.incarnation()));
    let streams = streams.transpose().map_err(doing(format!("connecting {}", node.id)))?;
    if let Some(supervised) = &mut supervised {
        supervised.program.pipes = streams.as_ref().map(|streams| streams.each_ref().map(AsRawFd::as_raw_fd));
    }
    let supervised = supervised.as_ref();
    let request = StartRequest {
        executable: &config.executable,
        system: &config.system,
        node: node.id,
        incarnation: node.startup.incarnation(),
        dir: &node.dir,
        program: supervised.map(|supervised| &supervised.program),
        disk: supervised.and_then(|supervised| supervised.disk),
        shared: supervised.and_then(|supervised| supervised.shared),
        watch: &node.watch,
        prints_log: config.pipes.is_some_and(|pipes| pipes.shown.stderr),
        tracer: &config.tracer,
        clock,
    };
    let process =
        NodeProcess::launch(&node.machine, &request, streams.map_or_default(Vec::from), notices.clone())
            .map_err(doing(format!("spawning {}", node.id)))?;
    node.lifecycle.start(process, node.deadline(timeout));
    node.startup.begin(now);
    Ok(())
}

fn node_config(config: &Config, node: &Node, network: &Network) -> NodeConfig {
    let addresses = network.fabric.addresses();
    let nodes = config.node_ids();
    let peers = nodes.iter().filter(|peer| **peer != node.id).map(|&peer| Peer {
        node: peer,
        address: addresses.send_address(Link { from: node.id, to: peer }),
        listen: addresses.receive_address(Link { from: peer, to: node.id }),
    });
    NodeConfig {
        version: VERSION,
        run: config.run,
        me: node.id,
        peers: peers.collect(),
        nodes,
        incarnation: node.startup.incarnation(),
        parent: node.machine.harness_pid(),
        clock: config.tracer.clock(),
        seed: config.seed,
        clients: addresses.client_address(node.id),
        bugs: config.bugs.clone(),
        options: config.options.clone(),
        log: node.dir.join("wal"),
        disk_delay: node.syncs.delay(),
        slowdown: node.slowdown,
        wall: node.orders.wall_clock(),
        syncs_fail: node.syncs.are_failing(),
        traces: node.traced.is_some(),
    }
}

/// The commands of a role with an image enter their container themselves.
pub(crate) fn execute_at(node: &Node, task: &mut Task) {
    task.processes = match (node.lifecycle.process(), node.machine.isolation) {
        (_, Isolation::None) => Processes::Harness,
        (Some(process), Isolation::PidNamespace) => Processes::Node(Arc::clone(&process.pidfd)),
        (None, Isolation::PidNamespace) => Processes::Isolated,
    };
}

/// Stops those of the targets that have a process on this machine.
pub(crate) fn freeze(nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
    let roots: Vec<i32> = targets.iter().filter_map(|node| nodes[*node].pid()).collect();
    tree::freeze(&roots).map_err(doing("stopping the nodes that crash"))?;
    for node in targets {
        if let Some(process) = nodes[*node].lifecycle.process_mut() {
            // A failed disk is reported at the end of the run.
            process.stop_disk().or_log("interrupting a request to a disk");
        }
    }
    Ok(())
}

pub(crate) fn kill(node: &mut Node, network: &mut Network) -> Result<Kill, WorldError> {
    let Some(process) = node.lifecycle.process_mut() else { return Ok(Kill::NoProcess) };
    network.presence(node.id).set_absent(true);
    network.fabric.read_drops().map_err(doing("reading the counters of the kernel"))?;
    let status = process.kill().map_err(doing(format!("killing {}", node.id)))?;
    Ok(status.map_or(Kill::Killed, Kill::Exited))
}

pub(crate) fn pause(node: &Node) -> Result<bool, WorldError> {
    let paused = node.lifecycle.process().map(NodeProcess::stop).transpose();
    Ok(paused.map_err(doing(format!("pausing {}", node.id)))?.is_some())
}

pub(crate) fn resume(node: &Node) -> Result<(), WorldError> {
    let resumed = node.lifecycle.process().map_or(Ok(()), NodeProcess::resume);
    resumed.map_err(doing(format!("resuming {}", node.id)))
}
