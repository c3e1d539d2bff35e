//! All nodes of a run.

use std::net::Ipv4Addr;
use std::ops::{Index, IndexMut};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rashomon_core::{ActiveClock, NodeId, SmallMap, SmallSet, WorldError};
use rashomon_process::doing;
use rashomon_process::lifecycle::{Lifecycle, ProcessState};
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::{NodeAddresses, NodeContext};

use super::{Membership, Node, Orders, Startup, Syncs};
use crate::config::Config;

/// The nodes of a run. An unknown id as an index is a bug of the harness, and panics.
#[derive(Debug)]
pub struct Nodes {
    ids: Vec<NodeId>,
    by_id: SmallMap<NodeId, Node>,
    /// The threads that read the output of processes that have ended.
    readers: Vec<JoinHandle<()>>,
}

impl Nodes {
    /// Creates the folder of each node. No node has been started yet.
    pub fn create(
        config: &Arc<Config>,
        machines: SmallMap<NodeId, Machine>,
        addresses: NodeAddresses,
        clock: &ActiveClock,
    ) -> Result<Nodes, WorldError> {
        let addresses = Arc::new(addresses);
        let mut nodes = SmallMap::new();
        for (id, machine) in machines {
            let dir = config.dir.join("nodes").join(id.to_string());
            let data = dir.join("data");
            std::fs::create_dir_all(&data).map_err(doing(format!("creating {}", data.display())))?;
            let node = Node {
                id,
                dir,
                machine,
                lifecycle: Lifecycle::new(),
                startup: Startup::default(),
                membership: Membership::default(),
                orders: Orders::default(),
                syncs: Syncs::default(),
                slowdown: 1,
                watch: LogWatch::default(),
                has_lost_control: false,
                was_stuck_in_start: false,
                stopping: None,
                is_leaving: false,
                sources: None,
                traced: None,
                program: config.program.clone(),
                addresses: Arc::clone(&addresses),
                config: Arc::clone(config),
                clock: clock.clone(),
            };
            nodes.insert(id, node);
        }
        Ok(Nodes { ids: nodes.keys().copied().collect(), by_id: nodes, readers: Vec::new() })
    }

    /// The names of the nodes, in order.
    pub fn ids(&self) -> &[NodeId] {
        &self.ids
    }

    /// The names of the nodes for which `condition` holds, in order.
    pub fn ids_where(&self, condition: impl Fn(&Node) -> bool) -> Vec<NodeId> {
        self.iter().filter(|node| condition(node)).map(|node| node.id).collect()
    }

    /// A node, unless the id is that of the clients or unknown.
    pub fn get(&self, id: NodeId) -> Option<&Node> {
        self.by_id.get(&id)
    }

    /// The nodes, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Node> + Clone {
        self.by_id.values()
    }

    /// The nodes, in order.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        self.by_id.values_mut()
    }

    /// The [context](Node::context) of each node of a program.
    pub fn contexts(&self) -> impl Iterator<Item = NodeContext<'_>> {
        self.iter().filter_map(Node::context)
    }

    /// The nodes that must start before this node: those of the roles that it depends on, directly or
    /// indirectly.
    pub fn dependencies(&self, id: NodeId) -> Vec<NodeId> {
        let Some(own) = self[id].context() else { return Vec::new() };
        let mut earlier = SmallSet::new();
        let mut next = vec![own.position().0];
        while let Some(role) = next.pop().map(|position| &own.program.roles[position]) {
            next.extend(
                role.after.iter().chain(&role.after_start).filter(|position| earlier.insert(**position)),
            );
        }
        self.contexts()
            .filter(|other| earlier.contains(&other.position().0))
            .map(|other| other.node)
            .collect()
    }

    /// Changes the address of a node, as the placeholders of all nodes see it. Returns whether it is new.
    pub(crate) fn set_address(&mut self, id: NodeId, address: Ipv4Addr) -> bool {
        let mut addresses = NodeAddresses::clone(&self[id].addresses);
        let is_new = addresses.insert(id, address) != Some(address);
        let addresses = Arc::new(addresses);
        self.iter_mut().for_each(|node| node.addresses = Arc::clone(&addresses));
        is_new
    }

    /// Records the end of a node's process. `next` says why the node is down.
    pub fn end(&mut self, id: NodeId, next: ProcessState<NodeProcess>) {
        let node = &mut self[id];
        node.stopping = None;
        node.syncs.end_incarnation();
        let process = node.lifecycle.end(next);
        self.add_readers(process.into_iter().flat_map(NodeProcess::into_threads));
    }

    /// Keeps threads that read some output, so that the end of the run can wait for their last lines.
    pub fn add_readers(&mut self, readers: impl IntoIterator<Item = JoinHandle<()>>) {
        // A thread that has ended keeps its stack for as long as there is a handle to it.
        self.readers.retain(|thread| !thread.is_finished());
        self.readers.extend(readers);
    }

    /// Kills all processes, at the end of the run.
    pub fn kill_all(&mut self) {
        for mut process in self.by_id.values_mut().filter_map(|node| node.lifecycle.shut_down()) {
            // A process that cannot be killed ends with its machine.
            process.kill().or_log("killing a node");
            self.readers.extend(process.into_threads());
        }
    }

    /// Stops the machines, and waits at most for `timeout` until all output is read.
    pub fn stop_machines(&mut self, timeout: Duration) {
        self.iter_mut().for_each(|node| node.machine.stop());
        // Another process may have inherited a pipe and keep it open. Then the thread that reads it is left
        // running.
        let start = Instant::now();
        while self.readers.iter().any(|thread| !thread.is_finished()) && start.elapsed() < timeout {
            std::thread::sleep(Duration::from_millis(1));
        }
        for thread in self.readers.drain(..).filter(JoinHandle::is_finished) {
            // If the thread has panicked, only lines of a log are missing.
            thread.join().map_err(|_| "the thread panicked").or_log("reading the output of a node");
        }
    }
}

impl Index<NodeId> for Nodes {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.by_id[&id]
    }
}

impl IndexMut<NodeId> for Nodes {
    fn index_mut(&mut self, id: NodeId) -> &mut Node {
        self.by_id.get_mut(&id).expect("the node is part of the run")
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{N1, N2, N3, create, program};

    #[test]
    fn dependencies_include_indirect_ones_of_both_kinds() {
        let mut program = program("a.hosts = ['a']\nb.hosts = ['b']\nc = { hosts = ['c'], after = ['b'] }");
        program.roles[1].after_start.push(0);
        let (nodes, ..) = create(Some(program));
        assert_eq!([N1, N2, N3].map(|node| nodes.dependencies(node)), [vec![], vec![N1], vec![N1, N2]]);
    }
}
