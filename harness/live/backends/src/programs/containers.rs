//! The files of the nodes that run in containers, and of the container in which the user's tests run.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rashomon_core::{NodeId, SmallMap};
use rashomon_linux::mount::mount_private;
use rashomon_net::names::{self, Names};
use rashomon_process::machine::Machine;
use rashomon_sandbox::container::command::{command as container_command, contents_of, owner_of};
use rashomon_sandbox::container::root::Place;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::line::CommandLine;
use rashomon_system_file::{CommandTemplate, Container, Mount, MountUser, NodeContext};
use rashomon_user_text::secrets;

use super::disks::Disks;
use crate::config::Config;
use crate::node::{Node, Nodes};

/// The host name in the container of the tests.
const TESTS_HOST_NAME: &str = "tests";

/// The mounts of all containers. A container may have volumes on the disks of other nodes.
#[derive(Debug)]
pub(super) struct Containers {
    config: Arc<Config>,
    clients: Arc<Machine>,
    /// The id of the image that the writable layer of each node belongs to. A new image needs a new layer.
    images: SmallMap<NodeId, String>,
    /// Where the container of each node is mounted now.
    mounted: SmallMap<NodeId, Place>,
    has_mounted_tests: bool,
}

impl Containers {
    pub(super) fn new(config: &Arc<Config>, clients: &Arc<Machine>) -> Containers {
        Containers {
            config: Arc::clone(config),
            clients: Arc::clone(clients),
            images: SmallMap::new(),
            mounted: SmallMap::new(),
            has_mounted_tests: false,
        }
    }

    /// Mounts the container of a node that is about to start, if it has one. Its disk must accept requests.
    pub(super) fn mount(
        &mut self,
        nodes: &Nodes,
        id: NodeId,
        disks: &Disks,
        is_prepared: bool,
    ) -> io::Result<()> {
        let node = &nodes[id];
        let Some((context, container)) =
            node.context().and_then(|context| Some((context, context.container()?.clone())))
        else {
            return Ok(());
        };
        let etc = etc(nodes, &container, context.addresses[&id], &context.host_name());
        let is_replaced =
            self.images.insert(id, container.image.id.clone()).is_some_and(|id| id != container.image.id);
        if is_replaced {
            self.unmount(node)?;
            self.on_stage(node, disks, Place::remove_layer)?;
        }
        let sources =
            container.options.mounts.iter().map(|mount| self.source(nodes, id, disks, &container, mount));
        let sources = sources.collect::<io::Result<_>>()?;
        self.on_stage(node, disks, move |place| place.mount_root(&container, sources, &etc))?;
        disks.shared.mount_in_container(node)?;
        if disks.has_disk(id) && (is_replaced || !is_prepared) {
            // A power failure must not lose the contents that new volumes got from the image.
            disks.run(node, |disk| disk.sync())?;
        }
        Ok(())
    }

    /// Unmounts the container of a node that is down, if there is one.
    pub(super) fn unmount(&mut self, node: &Node) -> io::Result<()> {
        self.take_place(node.id).map_or(Ok(()), |place| node.machine.run(move || place.unmount()))
    }

    /// Where the container of a node is mounted. The caller must unmount it.
    pub(super) fn take_place(&mut self, node: NodeId) -> Option<Place> {
        self.mounted.remove(&node)
    }

    /// Folders in memory, in the mount namespace of the clients.
    fn place_at_clients(&self, stage: &str) -> Place {
        let stage = self.config.dir.join("nodes").join(stage);
        Place { disk: stage.join("disk"), stage }
    }

    /// The folders for the volumes that no single node owns.
    fn shared_place(&self) -> Place {
        self.place_at_clients("shared")
    }

    /// The folders for the container in which the user's tests run.
    fn test_place(&self) -> Place {
        self.place_at_clients(&format!("{}/container", NodeId::CLIENTS))
    }

    /// See [`Programs::test_command`](super::Programs::test_command).
    pub(super) fn test_command(
        &mut self,
        nodes: &Nodes,
        node: NodeId,
        disks: &Disks,
        command: &CommandTemplate,
    ) -> io::Result<CommandLine> {
        // A rolling upgrade of the nodes does not change the tests.
        let context = nodes[node].first_context().expect("only programs have tests");
        let container = context.container().expect("`in` has an image");
        if !self.has_mounted_tests {
            self.mount_tests(nodes, node, disks)?;
            self.has_mounted_tests = true;
        }
        let words = command.words.iter().map(|word| context.expand(word)).collect();
        let env = context.role().env.iter().map(|(name, value)| (name.clone(), context.expand(value)));
        Ok(container_command(container, words, env.collect(), TESTS_HOST_NAME, self.test_place().root()))
    }

    /// Mounts a container with this node's image for the user's tests. The container gets its own copies of
    /// the volumes that are on a node's disk, because a power failure must be able to unmount that disk.
    fn mount_tests(&mut self, nodes: &Nodes, node: NodeId, disks: &Disks) -> io::Result<()> {
        let container =
            nodes[node].context().and_then(NodeContext::container).expect("`in` has an image").clone();
        let place = self.test_place();
        let etc = etc(nodes, &container, Ipv4Addr::LOCALHOST, TESTS_HOST_NAME);
        let mut sources = Vec::new();
        for mount in &container.options.mounts {
            let is_shared = self.home(node, mount).is_none();
            sources.push(if is_shared { self.source(nodes, node, disks, &container, mount)? } else { None });
        }
        self.clients.run(move || {
            rashomon_linux::namespace::set_host_name(TESTS_HOST_NAME)?;
            place.mount_stage()?;
            for (mount, source) in container.options.mounts.iter().zip(&mut sources) {
                if source.is_none() {
                    let (contents, owner) = (contents_of(&container, mount), owner_of(&container, mount));
                    *source = place.source(mount, contents, owner, true)?;
                }
            }
            place.mount_root(&container, sources, &etc)
        })
    }

    /// Runs an action on the container folders of a node, in the node's mount namespace. The in-memory stage
    /// is mounted first, and a full-disk fault is lifted for the duration.
    fn on_stage<T: Send + 'static>(
        &mut self,
        node: &Node,
        disks: &Disks,
        act: impl FnOnce(&Place) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let place = node.context().expect("only programs have containers").place();
        self.mounted.insert(node.id, place.clone());
        let act = move || place.mount_stage().and_then(|()| act(&place));
        if disks.has_disk(node.id) {
            disks.run(node, |disk| disk.with_space(act))
        } else {
            node.machine.run(act)
        }
    }

    /// The files that a node sees at `mount`, as a mount that is not attached anywhere yet; `None` for a
    /// tmpfs.
    fn source(
        &mut self,
        nodes: &Nodes,
        node: NodeId,
        disks: &Disks,
        container: &Container,
        mount: &Mount,
    ) -> io::Result<Option<OwnedFd>> {
        let users = self.users(mount);
        // The initial contents of a shared volume may come from the image of any container that mounts the
        // volume.
        let contents = [(container, mount)]
            .into_iter()
            .chain(users.iter().map(|user| (user.container, user.mount)))
            .find_map(|(container, mount)| contents_of(container, mount));
        let is_written = users.iter().any(|user| !user.mount.is_read_only);
        let home = self.home(node, mount);
        let owner = owner_of(container, mount);
        let mount = mount.clone();
        let source = move |place: &Place| {
            place
                .source(&mount, contents, owner, is_written)
                .map_err(rashomon_linux::doing(format!("mounting {}", mount.target.display())))
        };
        if let Some(home) = home {
            return self.on_stage(&nodes[home], disks, source);
        }
        let place = self.shared_place();
        self.clients.run(move || place.mount_stage().and_then(|()| source(&place)))
    }

    fn users(&self, mount: &Mount) -> Vec<MountUser<'_>> {
        self.config.program.as_deref().map_or_default(|program| program.users_of(mount, self.config.nodes))
    }

    /// The node whose disk stores the files that `node` sees at `mount`. `None` if no single node owns the
    /// files. They are then kept in memory, where no fault affects them.
    fn home(&self, node: NodeId, mount: &Mount) -> Option<NodeId> {
        let users = self.users(mount);
        let mut staying: Vec<NodeId> = users.iter().filter(|user| user.stays).map(|user| user.node).collect();
        staying.dedup();
        match staying[..] {
            _ if users.iter().all(|user| user.mount.is_read_only) => Some(node),
            // One-off jobs do not count as owners, because they have ended before the first fault.
            [only] => Some(only),
            _ => None,
        }
    }

    /// Looks for a volume that a container can write, and that no power failure affects. All its other files
    /// are on its disk, or in memory that a restart loses.
    pub(super) fn shared_volume(&self, context: NodeContext<'_>) -> Option<String> {
        let node = context.node;
        let mut mounts = context.role().mounts().iter();
        let shared = mounts.find(|mount| !mount.is_read_only && self.home(node, mount).is_none())?;
        Some(secrets::redact(&shared.target.to_string_lossy()))
    }

    /// Removes the empty mount points that containers have left in the run's folder.
    pub(super) fn remove_stages(&self, nodes: &Nodes) {
        for place in nodes.contexts().map(NodeCommands::place).chain([self.shared_place(), self.test_place()])
        {
            // The folder does not exist for a node without a container.
            let _ = std::fs::remove_dir(place.stage);
        }
    }
}

/// Mounts an in-memory file system for each container, in a run whose nodes have no disks. In the run's
/// folder, a setuid program or a secret would outlive the run.
pub(super) fn mount_memory(nodes: &Nodes) -> io::Result<()> {
    for context in nodes.contexts().filter(|context| context.container().is_some()) {
        let disk = context.place().disk;
        nodes[context.node].machine.run(move || mount_private(&disk))?;
    }
    Ok(())
}

/// The name and the text of the files that a container with this address and name has in `/etc`.
fn etc(nodes: &Nodes, container: &Container, address: Ipv4Addr, name: &str) -> [(&'static str, String); 3] {
    let own = if address.is_loopback() { format!("{address} {name}\n") } else { String::new() };
    [
        ("hosts", Names::of(nodes.contexts()).hosts_of_container(address) + &container.options.hosts + &own),
        ("hostname", format!("{name}\n")),
        ("resolv.conf", names::RESOLV_CONF.to_owned()),
    ]
}
