//! The operations that a run needs in addition to those of [`World`].

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::mpsc::Receiver;

use rashomon_core::{NodeId, SmallMap, Time, World, WorldError};
use rashomon_nemesis::FaultCommand;
use rashomon_results::{Network, NodeReport};
use rashomon_sim::SimWorld;
use rashomon_verdict::Record;

/// The statistics of a world after its nodes have stopped.
pub struct Finished {
    /// The counters of the network.
    pub network: Network,
    /// The messages to and from Maelstrom's services, if the nodes can use those.
    pub service_messages: Option<u64>,
}

/// A world in which a run can take place.
pub trait RunWorld: World {
    /// Takes the log of each node, with the time of each line. Empty if the world writes the logs itself.
    fn take_node_logs(&mut self) -> SmallMap<NodeId, Vec<(Time, String)>> {
        SmallMap::new()
    }

    /// The nodes that may not have completed their first start when the run began.
    fn unconfirmed_starts(&self) -> &[NodeId] {
        &[]
    }

    /// Takes the channel on which a test in Rust records its own faults. Each must end [`World::poll`].
    fn take_recorded_faults(&mut self) -> Option<Receiver<FaultCommand>> {
        None
    }

    /// Records what the world has found apart from its events, after the nodes have stopped.
    fn add_facts(&self, _record: &mut Record) {}

    /// Adds to the `reason` why the system has served no request what the world knows about that.
    fn explain_no_service(&mut self, reason: String) -> String {
        reason
    }

    /// Returns an error if the world itself may have caused a failure of the system.
    fn check(&self) -> Result<(), WorldError> {
        Ok(())
    }

    /// The path of a volume that a container shares with other nodes. No power failure affects it.
    fn shared_volume(&self, _node: NodeId) -> Option<String> {
        None
    }

    /// The files that a program on this machine has open for writing, and the paths of its sockets.
    fn written_paths(&self, _node: NodeId) -> BTreeSet<PathBuf> {
        BTreeSet::new()
    }

    /// Stops the nodes.
    fn finish(&mut self) -> Result<Finished, WorldError>;
}

impl std::fmt::Debug for dyn RunWorld {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("RunWorld").field(&self.nodes()).finish()
    }
}

impl RunWorld for SimWorld {
    fn take_node_logs(&mut self) -> SmallMap<NodeId, Vec<(Time, String)>> {
        SimWorld::take_node_logs(self)
    }

    fn finish(&mut self) -> Result<Finished, WorldError> {
        let counts = self.network();
        let nodes = counts
            .nodes
            .into_iter()
            .map(|(node, counters)| NodeReport {
                bad_checksum: counters.damaged,
                foreign: counters.stale,
                ..NodeReport::new(node)
            })
            .collect();
        let service_messages = cfg_select! {
            feature = "live" => super::processes::simulated::service_messages(self),
            _ => None,
        };
        Ok(Finished { network: Network::new(counts.links, nodes), service_messages })
    }

    #[cfg(feature = "live")]
    fn add_facts(&self, record: &mut Record) {
        super::processes::simulated::add_facts(self, record);
    }
}
