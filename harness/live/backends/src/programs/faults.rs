//! The faults that need the processes or the files of a program.

use std::path::{Path, PathBuf};

use rand::RngExt;
use rashomon_core::{Counter, FaultId, FaultKind, NodeId, Seed, WorldError};
use rashomon_linux::tree;
use rashomon_process::control::Preemption;
use rashomon_process::doing;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::disk::damage::Damage;

use super::Programs;
use crate::impacts::Impacts;
use crate::node::Node;

impl Programs {
    /// The seed for the choices of one fault at one node.
    fn seed(&self, purpose: &str, fault: FaultId, node: NodeId) -> Seed {
        self.config.seed.split(purpose).split_number(fault.0.into()).split_number(node.0.into())
    }

    /// Kills a random process of a node; processes that use more memory are more likely. The main process is
    /// chosen only if it is the only process.
    pub fn kill_child(
        &self,
        node: &mut Node,
        fault: FaultId,
        impacts: &mut Impacts,
    ) -> Result<(), WorldError> {
        let Some(supervisor) = node.pid() else { return Ok(()) };
        let mut rng = self.seed("child", fault, node.id).rng();
        let killed = tree::kill_one(supervisor, |total| rng.random_range(0..total));
        if let Some(name) = killed.map_err(doing(format!("killing a process of {}", node.id)))? {
            node.startup.record_lost_child();
            impacts.count(fault, Counter::Children);
            impacts.describe(fault, format!("{} lost a process `{name}`", node.id));
        }
        Ok(())
    }

    /// Damages a random data file of a node that is down, in the way that `kind` says.
    pub fn damage(
        &mut self,
        node: &Node,
        fault: FaultId,
        kind: FaultKind,
        impacts: &mut Impacts,
    ) -> Result<(), WorldError> {
        let Some(context) = node.context() else { return Ok(()) };
        let dir = context.place().disk;
        let pattern = context
            .process()
            .and_then(|process| process.data_files.as_ref())
            .map(|pattern| context.regex(pattern));
        let own = context.dir().strip_prefix(&dir).map_or_default(Path::to_owned);
        let rendered: Vec<PathBuf> =
            context.role().files().iter().map(|file| own.join(context.expand(&file.path))).collect();
        let is_data = move |path: &Path| match &pattern {
            Some(pattern) => pattern.is_match(&path.to_string_lossy()),
            None => rendered.iter().all(|other| other != path),
        };
        let mut rng = self.seed("damage", fault, node.id).rng();
        let damage = node.machine.run(move || Damage::inflict(kind, &dir, &is_data, &mut rng));
        let Some(damage) = damage.map_err(doing(format!("damaging a file of {}", node.id)))? else {
            impacts.describe(fault, format!("{}: no data file has any content", node.id));
            return Ok(());
        };
        impacts.count(fault, Counter::DamagedFiles);
        impacts.describe(fault, format!("{}: {}", node.id, damage.description));
        self.state(node.id).damage.push(damage);
        Ok(())
    }

    /// Lets the node's supervisor hold threads before these system calls, also after a restart.
    pub fn begin_preemption(&mut self, node: &mut Node, fault: FaultId, calls: &[String]) {
        let seed = self.seed("preempt", fault, node.id);
        let preemption = Preemption { fault, node: node.id, seed, calls: calls.to_vec() };
        self.state(node.id).add_preemption(node, preemption);
    }

    /// Ends what [`Programs::begin_preemption`] has begun.
    pub fn end_preemption(&mut self, node: &mut Node, fault: FaultId) {
        self.state(node.id).remove_preemption(node, fault);
    }
}
