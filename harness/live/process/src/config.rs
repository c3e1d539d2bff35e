//! The configuration file of a node process.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

use rashomon_core::{DurationRange, Map, NodeId, RunId, Seed, Value, WallClock};
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::subprocess::SubprocessError;

/// The version of the file format. A node refuses any other.
pub const VERSION: u32 = 1;

/// The configuration of one incarnation of one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// See [`VERSION`].
    pub version: u32,
    /// Distinguishes the run from others on the network.
    pub run: RunId,
    /// The node itself.
    pub me: NodeId,
    /// Every node, this one included.
    pub nodes: Vec<NodeId>,
    /// How often the node has been started.
    pub incarnation: u32,
    /// The process id of the harness; 0 if the node cannot see the harness because it has a PID namespace of
    /// its own.
    pub parent: i32,
    /// The run's clock.
    pub clock: Clock,
    /// The run's seed.
    pub seed: Seed,
    /// The address for clients.
    pub clients: SocketAddrV4,
    /// The other nodes.
    pub peers: Vec<Peer>,
    /// The seeded bugs to enable.
    pub bugs: Vec<String>,
    /// The options that the plan sets.
    pub options: Map<String, Value>,
    /// The folder of the log.
    pub log: PathBuf,
    /// The initial delay of each sync.
    pub disk_delay: Option<DurationRange>,
    /// The slowdown factor; 1 is normal speed.
    pub slowdown: u8,
    /// The wall clock of the node.
    pub wall: WallClock,
    /// Whether the syncs of a program fail from the start.
    #[serde(default)]
    pub syncs_fail: bool,
    /// Whether the node sends events for the trace from the start.
    #[serde(default)]
    pub traces: bool,
}

/// Another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Peer {
    /// The node.
    pub node: NodeId,
    /// The address to send to.
    pub address: SocketAddrV4,
    /// The address at which its messages arrive.
    pub listen: SocketAddrV4,
}

impl NodeConfig {
    /// Reads and checks the file.
    pub fn read(path: &Path) -> Result<NodeConfig, SubprocessError> {
        let invalid = |reason: String| SubprocessError::Config(format!("{}: {reason}", path.display()));
        let text = std::fs::read(path).map_err(|error| invalid(error.to_string()))?;
        // Another version may have other fields, so the version is checked first.
        let value: Value = serde_json::from_slice(&text).map_err(|error| invalid(error.to_string()))?;
        match value.get("version").and_then(Value::as_u64) {
            Some(version) if version == u64::from(VERSION) => {}
            Some(version) => return Err(invalid(format!("version {version} is unknown; this is {VERSION}"))),
            None => return Err(invalid("no `version`".to_owned())),
        }
        let config: NodeConfig = serde_json::from_slice(&text).map_err(|error| invalid(error.to_string()))?;
        if !config.nodes.contains(&config.me) {
            return Err(invalid(format!("{} is not among the nodes", config.me)));
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_version_and_unknown_fields_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.json");
        let error = |text: &str| {
            std::fs::write(&path, text).unwrap();
            NodeConfig::read(&path).unwrap_err().to_string()
        };
        assert!(error("{}").contains("no `version`"));
        assert!(error(r#"{"version": 2}"#).contains("version 2 is unknown"));
        assert!(error(r#"{"version": 1, "bags": []}"#).contains("unknown field `bags`"));
        assert!(error("{\n\"version").contains("line 2"));
        assert!(NodeConfig::read(&dir.path().join("none")).is_err());
    }
}
