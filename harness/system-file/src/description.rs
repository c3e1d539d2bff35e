//! What plans need to know about a program.

use std::path::Path;

use rashomon_core::{FaultKind, NodeId, Serves, Wipes};
use rashomon_user_text::secrets;

use super::context::{NodeAddresses, NodeContext};
use super::file::launch::Launch;
use super::file::roles::Role;
use super::image::container::MountUser;
use super::image::mount::Mount;
use super::plain_paths::PlainPaths;
use super::{BackendCapabilities, Program};

impl Program {
    /// The first node. Programs for Maelstrom may rely on the name `n0`.
    pub fn first_node(&self) -> NodeId {
        NodeId(self.client.maelstrom().is_none().into())
    }

    /// The nodes of a cluster of this size, in order.
    pub fn node_ids(&self, count: u16) -> Vec<NodeId> {
        self.first_node().and_following(count)
    }

    /// The program's roles. The node count can vary only if there is a single role and the harness starts its
    /// nodes.
    pub fn role_infos(&self) -> Vec<rashomon_core::Role> {
        let info = |(position, role): (usize, &Role)| {
            let is_started = role.launch.capabilities().supervised;
            let (at_least, at_most) =
                if is_started && self.roles.len() == 1 { (1, u16::MAX) } else { (role.count, role.count) };
            let builtin = FaultKind::builtin()
                .filter(|kind| kind.is_operational())
                .filter(|kind| !kind.is_connection() || self.client.maelstrom().is_none())
                .filter(|kind| is_started && (*kind != FaultKind::RollingUpgrade || self.upgrade.is_some()))
                .chain(role.launch.remote_faults().iter().copied());
            let custom = self
                .faults
                .iter()
                .filter(|fault| fault.role.map_or(role.faults, |role| role == position))
                .map(|fault| fault.kind);
            let target = role.launch.process().filter(|_| role.faults);
            let membership =
                target.is_some_and(|process| process.join.is_some()).then_some(FaultKind::Membership);
            rashomon_core::Role {
                name: role.name.clone(),
                summary: if role.clients { "serves clients" } else { "gets no requests of clients" },
                at_least,
                at_most,
                serves: match &role.serves {
                    Some(types) => Serves::Only(types.clone()),
                    None if role.clients => Serves::Everything,
                    None => Serves::Nothing,
                },
                faults: role.gets_faults(),
                survives_wipes: target.map_or(Wipes::UpTo(0), |process| process.survives_wipes),
                operational_faults: builtin.chain(custom).chain(membership).collect(),
            }
        };
        self.roles.iter().enumerate().map(info).collect()
    }

    /// The name of this request type in the program's own protocol, such as `GET /items/{key}`, if it has
    /// one.
    pub fn describe(&self, kind: &str) -> Option<String> {
        let rashomon_adapters::ClientProtocol::Adapter(adapter) = &self.client else { return None };
        adapter.describe(kind)
    }

    /// Whether the file says how to get the result of this request type.
    pub fn has_selectors(&self, kind: &str) -> bool {
        matches!(&self.client, rashomon_adapters::ClientProtocol::Adapter(adapter) if adapter.has_selectors(kind))
    }

    /// Whether a request starts a job that finishes later.
    pub fn has_jobs(&self) -> bool {
        matches!(&self.client, rashomon_adapters::ClientProtocol::Adapter(adapter) if adapter.has_jobs())
    }

    /// Like [`Program::describe`], with the full URL at `host`. `port` is the value of `{http-port}`, unless
    /// the request has its own. Returns `kind` if the protocol has no name for the request.
    pub fn describe_at(&self, kind: &str, host: &str, port: &str) -> String {
        let rashomon_adapters::ClientProtocol::Adapter(adapter) = &self.client else {
            return kind.to_owned();
        };
        let port =
            adapter.ports().get(kind).copied().flatten().map_or(port.to_owned(), |own| own.to_string());
        let value = |name: &str| if name == rashomon_adapters::HTTP_PORT { port.as_str() } else { host };
        let base = adapter.base().map_or_default(|base| base.expand(value));
        adapter.describe(kind).map_or(kind.to_owned(), |text| {
            text.replacen(' ', &format!(" {}", base.trim_end_matches('/')), 1)
        })
    }

    /// Whether this type of request is a guess that a port speaks HTTP. Its name then ends with its `port`.
    pub fn is_guess(&self, kind: &str) -> bool {
        let rashomon_adapters::ClientProtocol::Adapter(adapter) = &self.client else { return false };
        adapter.ports().get(kind).copied().flatten().is_some_and(|port| kind.ends_with(&format!("-{port}")))
    }

    /// The faults that its file defines.
    pub fn custom_faults(&self) -> Vec<FaultKind> {
        self.faults.iter().map(|fault| fault.kind).collect()
    }

    /// The combined capabilities of the backends of all roles.
    pub fn capabilities(&self) -> BackendCapabilities {
        let roles = || self.roles.iter().map(|role| role.launch.capabilities());
        BackendCapabilities {
            supervised: roles().all(|role| role.supervised),
            exclusive: roles().any(|role| role.exclusive),
            tun: roles().all(|role| role.tun),
            loopback: roles().all(|role| role.loopback),
        }
    }

    /// Whether the file names `{shared}`, if only for clients and tests.
    pub fn has_shared_folder(&self) -> bool {
        self.roles.iter().any(|role| role.uses_shared) || super::sources::names_shared(&self.strings)
    }

    /// Whether a role has the key `pods`.
    pub fn has_pods(&self) -> bool {
        self.roles.iter().any(|role| role.launch.pods().is_some())
    }

    /// Whether agents inject the built-in faults.
    pub fn has_agents(&self) -> bool {
        self.roles.iter().any(|role| role.launch.has_agent())
    }

    /// Why a fault cannot be injected into the pods or hosts that have agents.
    pub fn refusal(&self, kind: FaultKind) -> Option<&str> {
        let mut targets = self.roles.iter().filter(|role| role.faults && role.launch.has_agent());
        targets.find_map(|role| match kind {
            FaultKind::Custom(_) => None,
            _ if role.launch.remote_faults().contains(&kind) => {
                role.launch.pods()?.permissions.refusals.get(&kind).map(String::as_str)
            }
            _ if role.launch.pods().is_some() => Some("pods do not support it"),
            _ => Some("hosts do not support it"),
        })
    }

    /// Whether a placeholder for one node may contain the address of another.
    pub fn names_other_nodes(&self) -> bool {
        let mut names = self.strings.iter().flat_map(rashomon_user_text::Template::placeholders);
        names.any(|name| name.contains('.') || ["all", "peers", "first"].contains(&name))
    }

    /// Whether a role has the key `after`.
    pub fn has_start_order(&self) -> bool {
        self.roles.iter().any(|role| !role.after.is_empty() || !role.after_start.is_empty())
    }

    /// The role, image name and image id of each role with an image. If the upgrade variant has a different
    /// image, it is listed under `ROLE, upgraded`.
    pub fn images(&self) -> Vec<(String, String, String)> {
        let of_role = |role: &Role| {
            let image = &role.launch.container()?.image;
            Some((role.name.clone(), secrets::redact(&image.name), image.id.clone()))
        };
        let own: Vec<_> = self.roles.iter().filter_map(of_role).collect();
        let upgraded =
            self.upgrade.iter().flat_map(|next| next.images()).filter(|image| !own.contains(image));
        own.iter().cloned().chain(upgraded.map(|(role, name, id)| (role + ", upgraded", name, id))).collect()
    }

    /// The nodes that mount the same named volume or host path as `mount`, before or after an upgrade, in the
    /// order of the nodes. `nodes` is the size of the cluster.
    pub fn users_of(&self, mount: &Mount, nodes: u16) -> Vec<MountUser<'_>> {
        let (addresses, mut users) = (NodeAddresses::new(), Vec::new());
        for node in self.node_ids(nodes).into_iter().filter(|_| mount.origin().is_some()) {
            for program in std::iter::once(self).chain(self.upgrade.as_deref()) {
                let role = &program.roles[NodeContext {
                    program,
                    addresses: &addresses,
                    run: Path::new("/"),
                    plain: PlainPaths::NONE,
                    node,
                }
                .position()
                .0];
                let Launch::Image(process, container) = &role.launch else { continue };
                let same = container.options.mounts.iter().filter(|other| other.origin() == mount.origin());
                users.extend(same.map(|mount| MountUser {
                    node,
                    stays: !process.runs_once,
                    container,
                    mount,
                }));
            }
        }
        users
    }

    /// Whether several nodes have the files of this mount, and one of them can change them.
    fn shares(&self, mount: &Mount, nodes: u16) -> bool {
        let users = self.users_of(mount, nodes);
        users.iter().any(|user| !user.mount.is_read_only)
            && users.iter().any(|user| user.node != users[0].node)
    }

    /// The reason why crashes must not be injected during the first start, if there is one: even a correct
    /// program might not survive them with this system file.
    pub fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str> {
        if !self.roles.iter().any(|role| role.first_start_faults) {
            return Some("no role has `first-start-faults = true`, which is not the default with an image");
        }
        self.roles.iter().find_map(|role| match role.launch.process() {
            None => Some("the first start of hosts and pods cannot be repeated"),
            Some(process) if process.first_command.is_some() || process.restart_command.is_some() => Some(
                "with `first-command` or `restart-command`, no command is known to continue a first start",
            ),
            Some(process) if nodes > 1 && !process.init.is_empty() => {
                Some("in a cluster, `init` may need the node that crashes")
            }
            Some(process) if process.runs_once => {
                Some("a role that runs `once` may need the node that crashes")
            }
            Some(_) if role.mounts().iter().any(|mount| self.shares(mount, nodes)) => {
                Some("a volume that nodes share cannot be emptied for another first start")
            }
            Some(_) if role.uses_shared && (self.has_start_order() || !role.first_start_faults) => {
                Some("a power failure of `{shared}` would also hit nodes that may not crash yet")
            }
            Some(_) => None,
        })
    }

    /// Whether a role or a fault has the key `user`.
    pub fn has_user(&self) -> bool {
        self.roles.iter().any(|role| role.user().is_some())
            || self.faults.iter().any(|fault| fault.local_user(&self.roles).is_some())
    }

    /// Whether its file says how to find the leader.
    pub fn has_leader(&self) -> bool {
        self.roles.iter().any(|role| role.leader.is_some())
    }
}
