//! The rules that operators write, and the configuration that a sidecar builds from updates.

use std::fmt;

use rashomon_core::{NodeId, SmallMap, SmallSet};
use serde::{Deserialize, Serialize};

use super::protocol::Update;

/// The instances of one version of the backend.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cluster {
    /// The version that is in service.
    Stable,
    /// The version that is being tried.
    Canary,
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cluster::Stable => "stable",
            Cluster::Canary => "canary",
        })
    }
}

rashomon_kit::debug_as_display!(Cluster);

/// All rules of the mesh.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rules {
    /// Operators number the revisions, so a delayed request cannot bring old rules back.
    pub revision: u64,
    /// The instances of the stable version.
    pub stable: Vec<NodeId>,
    /// The instances of the canary version.
    pub canary: Vec<NodeId>,
    /// The canary's percentage of the calls.
    pub percent: u32,
    /// The frontends that may not call the backend.
    pub denied: Vec<NodeId>,
}

impl Rules {
    /// The rules of a new mesh. Half of the backends are canaries, which get no calls yet.
    pub(super) fn initial(backends: &[NodeId]) -> Rules {
        let (stable, canary) = backends.split_at(backends.len().div_ceil(2));
        Rules {
            revision: 0,
            stable: stable.to_vec(),
            canary: canary.to_vec(),
            percent: 0,
            denied: Vec::new(),
        }
    }

    /// Returns the reason if the mesh cannot follow these rules.
    pub(super) fn validate(&self, frontends: &[NodeId], backends: &[NodeId]) -> Result<(), String> {
        if self.percent > 100 {
            return Err(format!("`percent` is {}; it must be from 0 to 100", self.percent));
        }
        let mut seen = SmallSet::new();
        let instances = self.stable.iter().chain(&self.canary).map(|node| (node, backends, "backend"));
        let callers = self.denied.iter().map(|node| (node, frontends, "frontend"));
        for (node, known, role) in instances.chain(callers) {
            if !known.contains(node) {
                return Err(format!("{node} is not a {role}"));
            }
            if !seen.insert(node) {
                return Err(format!("{node} is listed twice"));
            }
        }
        match self.endpoints().iter().find(|(_, instances)| instances.is_empty()) {
            Some((cluster, _)) => Err(format!("`{cluster}` gets calls, but has no instance")),
            None => Ok(()),
        }
    }

    /// The percentage of each cluster that gets calls.
    pub(super) fn routes(&self) -> SmallMap<Cluster, u32> {
        let shares = [(Cluster::Stable, 100 - self.percent), (Cluster::Canary, self.percent)];
        shares.into_iter().filter(|(_, percent)| *percent > 0).collect()
    }

    /// The instances of each cluster that gets calls.
    pub(super) fn endpoints(&self) -> SmallMap<Cluster, Vec<NodeId>> {
        let instances = |cluster| match cluster {
            Cluster::Stable => self.stable.clone(),
            Cluster::Canary => self.canary.clone(),
        };
        self.routes().into_keys().map(|cluster| (cluster, instances(cluster))).collect()
    }
}

/// What a sidecar knows of the rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Each cluster with its endpoints.
    pub clusters: SmallMap<Cluster, Vec<NodeId>>,
    /// The percentage of the calls that each cluster gets.
    pub routes: SmallMap<Cluster, u32>,
    /// The callers that the sidecar refuses.
    pub denied: Vec<NodeId>,
}

impl Configuration {
    pub(super) fn update(&mut self, update: Update) {
        match update {
            Update::Clusters(clusters) => {
                for cluster in clusters {
                    self.clusters.entry(cluster).or_default();
                }
            }
            Update::Endpoints(endpoints) => {
                for (cluster, instances) in endpoints {
                    self.clusters.entry(cluster).and_modify(|old| *old = instances);
                }
            }
            Update::Routes(routes) => self.routes = routes,
            Update::RemoveClusters(unused) => self.clusters.retain(|cluster, _| !unused.contains(cluster)),
            Update::Authorization(denied) => self.denied = denied,
        }
    }

    /// The instances of a cluster; empty if the cluster is unknown.
    pub(super) fn endpoints(&self, cluster: Cluster) -> &[NodeId] {
        self.clusters.get(&cluster).map_or(&[], Vec::as_slice)
    }
}
