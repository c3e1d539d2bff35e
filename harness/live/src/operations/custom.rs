//! Runs the `start`, `confirm` and `heal` commands of custom faults.

use std::path::PathBuf;
use std::sync::Arc;

use rashomon_backends::{Backends, Config, Impacts, Node, Nodes, POLL};
use rashomon_core::{Counter, FaultId, FaultKind, NodeId, SmallMap, WorldError};
use rashomon_process::doing;
use rashomon_process::job::{Job, JobResult};
use rashomon_process::logging::OrLog;
use rashomon_sandbox::command::{Task, ledger};
use rashomon_sandbox::context::NodeCommands;
use rashomon_system_file::{CommandTemplate, CustomFault};

use super::log::log;

/// The custom faults that are active.
#[derive(Debug)]
pub(crate) struct CustomFaults {
    config: Arc<Config>,
    active: Vec<ActiveCommand>,
    /// Why faults could not be healed.
    failures: Vec<String>,
    /// For each custom fault, whether its `start` command has ever succeeded. A fault has no entry until its
    /// `start` has succeeded, or has failed without interference from another fault.
    has_succeeded: SmallMap<FaultKind, bool>,
}

/// A custom fault at one node.
#[derive(Debug)]
struct ActiveCommand {
    id: FaultId,
    node: NodeId,
    fault: Arc<CustomFault>,
    stage: Stage,
    has_started: bool,
    /// Whether another fault began while `start` ran. That explains a failure of `start`.
    is_interrupted: bool,
    is_ending: bool,
    /// The file in the [`ledger`] that records how to heal this fault, if the node is on an external host.
    entry: Option<PathBuf>,
}

#[derive(Debug)]
enum Stage {
    Starting(Job),
    Active,
    Healing(Job),
}

impl CustomFaults {
    pub(crate) fn new(config: &Arc<Config>) -> CustomFaults {
        let config = Arc::clone(config);
        CustomFaults { config, active: Vec::new(), failures: Vec::new(), has_succeeded: SmallMap::new() }
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.active.is_empty()
    }

    pub(crate) fn is_healing(&self) -> bool {
        self.active.iter().any(|command| command.is_ending)
    }

    /// Whether a `start` command of this fault still runs.
    pub(crate) fn is_starting(&self, id: FaultId) -> bool {
        self.active.iter().any(|command| command.id == id && matches!(command.stage, Stage::Starting(_)))
    }

    /// Why a fault could not be healed, if that has happened.
    pub(crate) fn failure(&self) -> Option<&String> {
        self.failures.first()
    }

    /// Begins to run the `start` command of a fault at one node.
    pub(crate) fn start(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        node: &Node,
        backends: &Backends,
    ) -> Result<(), WorldError> {
        let mut faults = self.config.program.iter().flat_map(|program| &program.faults);
        let Some(fault) = faults.find(|fault| fault.kind == kind) else {
            return Err(WorldError::Node { node: node.id, reason: format!("it has no fault `{kind}`") });
        };
        let task = |command| task(fault, command, node, backends);
        let entry = match &fault.heal {
            Some(heal) if backends.of(node.id).capabilities().exclusive => {
                let name = format!("{:06}-{kind}-{}", id.0, node.id);
                let recorded = ledger::record(
                    &self.config.dir,
                    &self.config.plain_paths,
                    &name,
                    &task(heal),
                    fault.timeout,
                );
                Some(recorded.map_err(doing("recording an active fault"))?)
            }
            _ => None,
        };
        let (start, confirm, timeout) = (task(&fault.start), fault.confirm.as_ref().map(task), fault.timeout);
        let stage = Stage::Starting(Job::start(&node.machine, move |cancelled| {
            let output = start.run(timeout, cancelled).map_err(|error| error.to_string())?;
            if let Some(confirm) = confirm {
                confirm.repeat(timeout, cancelled).map_err(|error| error.to_string())?;
            }
            Ok(output)
        }));
        self.active.push(ActiveCommand {
            id,
            node: node.id,
            fault: Arc::clone(fault),
            stage,
            has_started: false,
            is_interrupted: false,
            is_ending: false,
            entry,
        });
        Ok(())
    }

    /// Marks all running `start` commands as interrupted, if the new fault `by` could make them fail. This
    /// applies to all nodes, because a command at one node may depend on any other node.
    pub(crate) fn interrupt(&mut self, by: FaultKind) {
        if by.is_outage() || by.ends_process() || by.is_connection() {
            for command in &mut self.active {
                command.is_interrupted |= matches!(&command.stage, Stage::Starting(job) if job.is_running());
            }
        }
    }

    /// Lets the `heal` of a fault run as soon as its `start` has ended. Returns whether both commands have
    /// finished.
    pub(crate) fn end(&mut self, id: FaultId) -> bool {
        self.active.iter_mut().for_each(|command| command.is_ending |= command.id == id);
        self.active.iter().all(|command| command.id != id)
    }

    /// Heals the faults that are still active on other machines, after a failure of the harness, and waits
    /// for that.
    pub(crate) fn heal_external(&mut self, nodes: &Nodes, backends: &Backends) {
        self.active.retain(|command| command.entry.is_some());
        self.active.iter_mut().for_each(|command| command.is_ending = true);
        while self.is_healing() {
            self.advance(nodes, backends, &mut Impacts::default());
            std::thread::sleep(POLL);
        }
    }

    /// Moves each fault to its next stage, if the current stage has ended.
    pub(crate) fn advance(&mut self, nodes: &Nodes, backends: &Backends, impacts: &mut Impacts) {
        for mut command in std::mem::take(&mut self.active) {
            let node = &nodes[command.node];
            match &mut command.stage {
                Stage::Starting(job) => {
                    if let Some(result) = job.result() {
                        self.record_start(&mut command, node, result, impacts);
                    }
                }
                Stage::Active if command.is_ending => {
                    let Some(heal) = &command.fault.heal else { continue };
                    let (task, timeout) = (task(&command.fault, heal, node, backends), command.fault.timeout);
                    // After a `start` that failed by itself, `heal` runs once in case `start` did part of its
                    // work. It is not retried, because there may be nothing to undo.
                    let run =
                        if command.has_started || command.is_interrupted { Task::repeat } else { Task::run };
                    command.stage = Stage::Healing(Job::start(&node.machine, move |cancelled| {
                        run(&task, timeout, cancelled).map_err(|error| error.to_string())
                    }));
                }
                Stage::Active => {}
                Stage::Healing(job) => {
                    if let Some(result) = job.result() {
                        self.record_heal(&command, node, result, impacts);
                        continue;
                    }
                }
            }
            self.active.push(command);
        }
    }

    fn record_start(
        &mut self,
        command: &mut ActiveCommand,
        node: &Node,
        result: JobResult,
        impacts: &mut Impacts,
    ) {
        let (id, kind) = (command.id, command.fault.kind);
        log(node, self.config.tracer.clock(), &format!("start of {kind}"), &result);
        command.stage = Stage::Active;
        command.has_started = result.is_ok();
        if result.is_ok() || !command.is_interrupted {
            *self.has_succeeded.entry(kind).or_default() |= result.is_ok();
        }
        // Another fault does not explain the failure of a command that also fails alone.
        let can_succeed = self.has_succeeded.get(&kind) != Some(&false);
        match result {
            Ok(_) => impacts.count(id, Counter::Commands),
            Err(reason) if command.is_interrupted && can_succeed => {
                impacts.count(id, Counter::Commands);
                impacts.describe(id, format!("{}, interrupted by another fault: {reason}", node.id));
            }
            Err(reason) => impacts.describe(id, format!("{}: {reason}", node.id)),
        }
    }

    fn record_heal(
        &mut self,
        command: &ActiveCommand,
        node: &Node,
        result: JobResult,
        impacts: &mut Impacts,
    ) {
        log(node, self.config.tracer.clock(), &format!("heal of {}", command.fault.kind), &result);
        let Err(reason) = result else {
            command.entry.iter().for_each(|entry| std::fs::remove_file(entry).or_log(entry.display()));
            return;
        };
        let failure = format!("{}: {reason}", node.id);
        if command.has_started || command.is_interrupted {
            impacts.count(command.id, Counter::FailedHeals);
            impacts.describe(command.id, failure.clone());
        }
        if command.entry.is_some() {
            let run = rashomon_core::shell::quoted(&self.config.dir.to_string_lossy());
            self.failures.push(format!("{failure}\n`rashomon heal {run}` tries again"));
        } else if command.has_started {
            self.failures.push(failure);
        }
    }
}

fn task(fault: &CustomFault, command: &CommandTemplate, node: &Node, backends: &Backends) -> Task {
    let context = node.context().expect("only programs have custom faults");
    let mut task = backends.task(node, command);
    task.line = context.command_as(command, fault.user.as_ref());
    task
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, create, program};

    #[test]
    fn another_fault_explains_a_failed_start_unless_the_command_has_only_failed_alone() {
        let (nodes, _, config, _dir) = create(Some(program(&["[faults.flush]\nstart = 'sh'"])));
        let mut faults = CustomFaults::new(&config);
        let counts = |(is_interrupted, succeeds)| {
            let (id, mut impacts) = (FaultId(1), Impacts::default());
            let mut command = ActiveCommand {
                id,
                node: N1,
                fault: Arc::clone(&config.program.as_ref().unwrap().faults[0]),
                stage: Stage::Active,
                has_started: false,
                is_interrupted,
                is_ending: false,
                entry: None,
            };
            let result = if succeeds { Ok(String::new()) } else { Err("failed".to_owned()) };
            impacts.begin(id);
            faults.record_start(&mut command, &nodes[N1], result, &mut impacts);
            impacts.end(id).counts.get(Counter::Commands)
        };
        let (interrupted, fails, succeeds) = ((true, false), (false, false), (false, true));
        assert_eq!([interrupted, fails, interrupted, succeeds, interrupted].map(counts), [1, 0, 0, 1, 1]);
    }
}
