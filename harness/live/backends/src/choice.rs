//! Chooses the backend of each node.

use std::sync::Arc;

use rashomon_core::{NodeId, SmallMap, SmallSet};
use rashomon_process::machine::Machine;
use rashomon_process::notice::Notices;
use rashomon_sandbox::command::Task;
use rashomon_sandbox::context::NodeCommands;
use rashomon_system_file::{CommandTemplate, Launch};

use crate::backend::NodeBackend;
use crate::config::Config;
use crate::node::{Node, Nodes};
use crate::programs::Programs;
use crate::reference::ReferenceNodes;
use crate::remote::{Hosts, Pods};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Reference,
    Program,
    Host,
    Pod,
}

impl Kind {
    /// Commands and containers share a backend, because an upgrade may turn one into the other.
    fn of(node: &Node) -> Kind {
        match node.context().map(|context| &context.role().launch) {
            None => Kind::Reference,
            Some(Launch::Command(_) | Launch::Image(..)) => Kind::Program,
            Some(Launch::Hosts(..)) => Kind::Host,
            Some(Launch::Pods(_)) => Kind::Pod,
        }
    }
}

/// The backends of a run. The roles of one program may have different backends.
#[derive(Debug)]
pub struct Backends {
    config: Arc<Config>,
    chosen: SmallMap<NodeId, Kind>,
    /// The backends that take part in the run.
    used: SmallSet<Kind>,
    reference: ReferenceNodes,
    /// Also has what only programs have, such as crash points. In a reference system it has no node.
    pub programs: Programs,
    hosts: Hosts,
    pods: Pods,
}

impl Backends {
    /// Chooses the backends, and starts nothing. `clients` is the machine of the clients.
    pub fn choose(
        config: &Arc<Config>,
        nodes: &Nodes,
        clients: &Arc<Machine>,
        notices: &Notices,
    ) -> Backends {
        let chosen: SmallMap<NodeId, Kind> = nodes.iter().map(|node| (node.id, Kind::of(node))).collect();
        let of_kind = |kind: Kind| nodes.iter().filter(move |node| Kind::of(node) == kind);
        // Even a program whose nodes all run elsewhere has files, commands and secrets on this machine.
        let local = if config.program.is_some() { Kind::Program } else { Kind::Reference };
        Backends {
            used: chosen.values().copied().chain([local]).collect(),
            chosen,
            reference: ReferenceNodes::new(config, notices),
            programs: Programs::new(config, clients, notices),
            hosts: Hosts::new(config, of_kind(Kind::Host)),
            pods: Pods::new(config, of_kind(Kind::Pod), notices),
            config: Arc::clone(config),
        }
    }

    /// The backend of a node.
    pub fn of(&self, node: NodeId) -> &dyn NodeBackend {
        match self.chosen[&node] {
            Kind::Reference => &self.reference,
            Kind::Program => &self.programs,
            Kind::Host => &self.hosts,
            Kind::Pod => &self.pods,
        }
    }

    /// The backend of a node.
    pub fn of_mut(&mut self, node: NodeId) -> &mut dyn NodeBackend {
        match self.chosen[&node] {
            Kind::Reference => &mut self.reference,
            Kind::Program => &mut self.programs,
            Kind::Host => &mut self.hosts,
            Kind::Pod => &mut self.pods,
        }
    }

    /// The backends that take part in the run, the local one first.
    pub fn iter(&self) -> impl Iterator<Item = &dyn NodeBackend> {
        let all: [(Kind, &dyn NodeBackend); 4] = [
            (Kind::Reference, &self.reference),
            (Kind::Program, &self.programs),
            (Kind::Host, &self.hosts),
            (Kind::Pod, &self.pods),
        ];
        all.into_iter().filter(|(kind, _)| self.used.contains(kind)).map(|(_, backend)| backend)
    }

    /// See [`Backends::iter`].
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut dyn NodeBackend> {
        let all: [(Kind, &mut dyn NodeBackend); 4] = [
            (Kind::Reference, &mut self.reference),
            (Kind::Program, &mut self.programs),
            (Kind::Host, &mut self.hosts),
            (Kind::Pod, &mut self.pods),
        ];
        all.into_iter().filter(|(kind, _)| self.used.contains(kind)).map(|(_, backend)| backend)
    }

    /// Prepares a command of the system file to run in the environment of a program's node.
    pub fn task(&self, node: &Node, command: &CommandTemplate) -> Task {
        let context = node.context().expect("only programs have commands");
        let mut task = Task::new(context.command(command), &command.place, &self.config.executable);
        self.of(node.id).execute_at(node, &mut task);
        task
    }
}

#[cfg(test)]
mod tests {
    use crate::StartRule::{AfterDependencies, AtOnce, ByItself};
    use crate::backend::NodeBackend;
    use crate::testing::{COMMAND, N1, N2, create, program};

    #[test]
    fn each_role_gets_its_own_backend_and_the_local_one_always_takes_part() {
        let cases = [
            (COMMAND, AfterDependencies, &[AfterDependencies, AtOnce][..]),
            ("pods = 'app=db'", ByItself, &[AfterDependencies, AtOnce, ByItself]),
        ];
        for (keys, rule, used) in cases {
            let (_, backends, ..) = create(Some(program(&format!("a.hosts = ['a']\nb = {{ {keys} }}"))));
            assert_eq!([N1, N2].map(|node| backends.of(node).start_rule()), [AtOnce, rule]);
            assert_eq!(backends.iter().map(NodeBackend::start_rule).collect::<Vec<_>>(), used);
        }
    }
}
