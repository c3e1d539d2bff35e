//! The host names of a program's nodes, and the files of the nodes that run in containers.

use std::io;
use std::os::fd::OwnedFd;

use rashomon_core::{NodeId, WorldError};

use super::{LiveWorld, doing};
use crate::fabric::FabricKind;
use crate::names::{self, Names};
use crate::program::context::NodeContext;
use crate::program::damage;
use crate::program::image::mount::Mount;
use crate::program::image::root::{Place, mount_private};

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
            let (names, scratch) = (self.names(), self.config.dir.join("nodes"));
            sockets.push(machine.run(move || names.install(host_name.as_deref(), &scratch))?);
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
        let hosts = self.names().hosts_of_container(self.ips[&node]) + &container.options.hosts;
        let etc = [
            ("hosts", hosts),
            ("hostname", context.host_name() + "\n"),
            ("resolv.conf", names::RESOLV_CONF.to_owned()),
        ];
        let shared = container.options.mounts.iter().map(|mount| self.shared_source(context, mount));
        let (shared, place) = (shared.collect::<io::Result<_>>()?, context.place());

        let state = self.state_mut(node);
        let earlier = state.storage.image.replace(container.image.id.clone());
        let is_replaced = earlier.as_ref().is_some_and(|id| *id != container.image.id);
        if is_replaced {
            state.unmount_container()?;
        }
        let (has_stage, needs_memory) = (
            state.storage.stage.replace(place.clone()).is_some(),
            earlier.is_none() && !state.storage.has_disk(),
        );
        let is_new = is_replaced || !state.storage.is_prepared();
        let mount = move || {
            if needs_memory {
                // Files of a container, such as setuid programs, must not be left in the run's folder.
                mount_private(&place.disk)?;
            }
            if is_replaced {
                place.remove_layer()?;
            }
            if !has_stage {
                place.mount_stage()?;
            }
            place.mount_root(&container, shared, &etc)
        };
        if !state.storage.has_disk() {
            return state.machine.run(mount);
        }
        // A power failure must not lose the contents that new volumes got from the image.
        state.with_disk(move |disk| {
            disk.with_space(mount).and_then(|()| if is_new { disk.sync() } else { Ok(()) })
        })
    }

    /// The source of a mount that several nodes use and one of them can change. It is in the memory of the
    /// clients' machine, so no fault affects it.
    fn shared_source(&self, context: NodeContext<'_>, mount: &Mount) -> io::Result<Option<OwnedFd>> {
        let (Some(container), Some(name)) = (context.container(), context.shared_name(mount)) else {
            return Ok(None);
        };
        let stage = self.config.dir.join("nodes/shared");
        let (place, container, mount, name) =
            (Place { disk: stage.join("disk"), stage }, container.clone(), mount.clone(), name.to_owned());
        self.clients_machine.run(move || {
            if !place.root().exists() {
                place.mount_stage()?;
            }
            // The prefix keeps the volume `data` apart from the path `/data`.
            place.source(&container, &mount, Some(&format!("shared-{name}"))).map(Some)
        })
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

    /// Removes the empty folders on which stages were mounted.
    pub(super) fn remove_stages(&self) {
        for stage in
            self.contexts().map(|context| context.place().stage).chain([self.config.dir.join("nodes/shared")])
        {
            // Most nodes have none.
            let _ = std::fs::remove_dir(stage);
        }
    }
}
