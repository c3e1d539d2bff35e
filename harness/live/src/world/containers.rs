//! The host names of a program's nodes, and the files of the nodes that run in containers.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;

use rashomon_core::{FabricKind, NodeId, WorldError};
use rashomon_linux::mount::mount_private;
use rashomon_net::names::{self, Names};
use rashomon_process::doing;
use rashomon_sandbox::container::command::{contents_of, owner_of};
use rashomon_sandbox::container::root::Place;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::disk::damage;
use rashomon_system_file::{Container, Mount, MountUser, NodeContext, Restart};

use super::LiveWorld;
use super::suite::HOST_NAME;

impl LiveWorld {
    pub(super) fn contexts(&self) -> impl Iterator<Item = NodeContext<'_>> {
        self.nodes.iter().filter_map(|node| self.context(*node))
    }

    fn names(&self) -> Names {
        let mut names = Names::default();
        self.contexts().for_each(|context| names.add(self.ips[&context.node], context.names()));
        names
    }

    /// Lets the machines of a program and of its clients resolve the names of all nodes.
    pub(super) fn install_names(&mut self) -> io::Result<()> {
        if self.config.program.is_none() || self.config.fabric != FabricKind::Tun {
            return Ok(());
        }
        let nodes =
            self.contexts().map(|context| (&self.states[&context.node].machine, Some(context.host_name())));
        let mut sockets = Vec::new();
        for (machine, host_name) in nodes.chain([(&*self.clients_machine, None)]) {
            let names = self.names();
            let scratch = self.config.dir.join("nodes");
            let has_ipv6 = !self.localhosts.has_shared_ports();
            sockets.push(machine.run(move || names.install(host_name.as_deref(), has_ipv6, &scratch))?);
        }
        self.name_server = Some(names::Server::start(self.names(), sockets)?);
        Ok(())
    }

    /// Mounts the container of a node that is about to start. Its disk must accept requests.
    pub(super) fn mount_container(&mut self, node: NodeId) -> io::Result<()> {
        let Some((context, container)) =
            self.context(node).and_then(|context| Some((context, context.container()?.clone())))
        else {
            return Ok(());
        };
        let etc = self.etc(&container, self.ips[&node], &context.host_name());
        let state = self.state_mut(node);
        let is_replaced = state
            .storage
            .image
            .replace(container.image.id.clone())
            .is_some_and(|id| id != container.image.id);
        if is_replaced {
            state.unmount_container()?;
            self.on_stage(node, Place::remove_layer)?;
        }
        let sources = container.options.mounts.iter().map(|mount| self.source(node, &container, mount));
        let sources = sources.collect::<io::Result<_>>()?;
        self.on_stage(node, move |place| place.mount_root(&container, sources, &etc))?;
        self.mount_shared_in_container(node)?;
        let state = self.state_mut(node);
        if state.storage.has_disk() && (is_replaced || !state.storage.is_prepared()) {
            // A power failure must not lose the contents that new volumes got from the image.
            state.with_disk(|disk| disk.sync())?;
        }
        Ok(())
    }

    /// The name and the text of the files that a container with this address and name has in `/etc`.
    fn etc(&self, container: &Container, address: Ipv4Addr, name: &str) -> [(&'static str, String); 3] {
        let own = if address.is_loopback() { format!("{address} {name}\n") } else { String::new() };
        [
            ("hosts", self.names().hosts_of_container(address) + &container.options.hosts + &own),
            ("hostname", format!("{name}\n")),
            ("resolv.conf", names::RESOLV_CONF.to_owned()),
        ]
    }

    /// The folders for the container in which the user's tests run. They are in memory, in the mount
    /// namespace of the clients.
    pub(super) fn test_place(&self) -> Place {
        let stage = self.config.dir.join(format!("nodes/{}/container", NodeId::CLIENTS));
        Place { disk: stage.join("disk"), stage }
    }

    /// Mounts a container with this node's image for the user's tests. The container gets its own copies of
    /// the volumes that are on a node's disk, because a power failure must be able to unmount that disk.
    pub(super) fn mount_test_container(&mut self, node: NodeId) -> io::Result<()> {
        let container =
            self.context(node).and_then(NodeContext::container).expect("`in` has an image").clone();
        let place = self.test_place();
        let etc = self.etc(&container, Ipv4Addr::LOCALHOST, HOST_NAME);
        let mut sources = Vec::new();
        for mount in &container.options.mounts {
            let is_shared = self.home(node, mount).is_none();
            sources.push(if is_shared { self.source(node, &container, mount)? } else { None });
        }
        self.clients_machine.run(move || {
            rashomon_linux::namespace::set_host_name(HOST_NAME)?;
            place.mount_stage()?;
            for (mount, source) in container.options.mounts.iter().zip(&mut sources) {
                if source.is_none() {
                    *source = place.source(
                        mount,
                        contents_of(&container, mount),
                        owner_of(&container, mount),
                        true,
                    )?;
                }
            }
            place.mount_root(&container, sources, &etc)
        })
    }

    /// Mounts an in-memory file system for each container, in a run whose nodes have no disks. In the run's
    /// folder, a setuid program or a secret would outlive the run.
    pub(super) fn mount_memory(&self) -> io::Result<()> {
        let containers = self.contexts().filter(|context| context.container().is_some());
        containers
            .map(|context| (&self.states[&context.node], context.place().disk))
            .try_for_each(|(state, disk)| state.machine.run(move || mount_private(&disk)))
    }

    /// Runs an action on the container folders of a node, in the node's mount namespace. The in-memory stage
    /// is mounted first, and a full-disk fault is lifted for the duration.
    fn on_stage<T: Send + 'static>(
        &mut self,
        node: NodeId,
        act: impl FnOnce(&Place) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let place = self.context(node).expect("only programs have containers").place();
        let state = self.state_mut(node);
        state.storage.stage = Some(place.clone());
        let act = move || place.mount_stage().and_then(|()| act(&place));
        if state.storage.has_disk() {
            state.with_disk(|disk| disk.with_space(act))
        } else {
            state.machine.run(act)
        }
    }

    /// The files that a node sees at `mount`, as a mount that is not attached anywhere yet; `None` for a
    /// tmpfs.
    fn source(&mut self, node: NodeId, container: &Container, mount: &Mount) -> io::Result<Option<OwnedFd>> {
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
            return self.on_stage(home, source);
        }
        let stage = self.config.dir.join("nodes/shared");
        let place = Place { disk: stage.join("disk"), stage };
        self.clients_machine.run(move || place.mount_stage().and_then(|()| source(&place)))
    }

    fn users(&self, mount: &Mount) -> Vec<MountUser<'_>> {
        self.config
            .program
            .as_deref()
            .map(|program| program.users_of(mount, self.config.nodes))
            .unwrap_or_default()
    }

    /// The node whose disk stores the files that `node` sees at `mount`. `None` if no single node owns the
    /// files. They are then kept in memory, where no fault affects them.
    pub(super) fn home(&self, node: NodeId, mount: &Mount) -> Option<NodeId> {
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

    /// Handles a container that has exited with status 0. That is a success for a one-off job, but a crash
    /// for a server. If the container could be either, [`Self::check_jobs`] asks the user to say which it is.
    pub(super) fn ask_if_job(&mut self, node: NodeId) {
        let Some(context) = self.context(node) else { return };
        let state = &self.states[&node];
        let has_served =
            context.role().clients && (state.startup.incarnation() > 1 || state.startup.has_served());
        if context.container().is_some_and(|container| container.options.may_be_job)
            && context.process().is_some_and(|process| process.restart != Restart::Always)
            && state.stopping.is_none()
            && !state.membership.has_left()
            && !state.startup.has_lost_child()
            && !has_served
        {
            self.possible_job = Some((node, context.role().name.clone()));
        }
    }

    /// Returns an error if the system file must say whether a service is a job.
    pub fn check_jobs(&self) -> Result<(), WorldError> {
        let Some((node, role)) = &self.possible_job else { return Ok(()) };
        let reason = format!(
            "the service {role} exited with status 0. If it is a job, set `roles.{role}.once = true`. If it must keep \
             running, set `once = false`, and the exit counts as a crash"
        );
        Err(self.with_advice(*node, reason))
    }

    /// Creates an error that a change of the system file can fix. If the user gave only a Compose file, the
    /// error also says how to get a system file.
    pub(super) fn with_advice(&self, node: NodeId, mut reason: String) -> WorldError {
        if let Some(program) = &self.config.program {
            reason = program.with_advice(&reason);
        }
        WorldError::Node { node, reason }
    }

    /// Deletes the data of a node that is down.
    pub(super) fn empty_folder(&mut self, node: NodeId) -> Result<(), WorldError> {
        let state = self.state_mut(node);
        let data = state.dir.join("data");
        let emptied = state.unmount_container().and_then(|()| {
            if state.storage.has_disk() {
                state.with_disk(move |disk| damage::wipe(&data).and_then(|()| disk.sync()))
            } else {
                state.machine.run(move || damage::wipe(&data))
            }
        });
        emptied.map_err(doing(format!("emptying the folder of {node}")))
    }

    /// Removes the empty mount points that containers have left in the run's folder.
    pub(super) fn remove_stages(&self) {
        for stage in self
            .contexts()
            .map(|context| context.place().stage)
            .chain([self.config.dir.join("nodes/shared"), self.test_place().stage])
        {
            // The folder does not exist for a node without a container.
            let _ = std::fs::remove_dir(stage);
        }
    }
}
