//! Faults that are commands of the system file: those in `[faults]`, and `join` and `leave`.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use rashomon_core::{Counter, Event, FaultId, FaultKind, Map, MembershipChange, NodeId, Outcome, WorldError};
use rashomon_process::doing;
use rashomon_process::job::{Job, JobResult, log_result};
use rashomon_process::logging::OrLog;
use rashomon_sandbox::command::{Processes, Task, ledger};
use rashomon_sandbox::context::NodeCommands;
use rashomon_system_file::{CommandTemplate, CustomFault};

use super::{LiveWorld, POLL};

/// The custom faults and membership changes that are running or waiting to run.
#[derive(Debug, Default)]
pub(super) struct Commands {
    faults: Vec<ActiveCommand>,
    /// Why faults could not be healed.
    pub(super) failures: Vec<String>,
    /// The requested membership changes, each with the client process that waits for its result. They run one
    /// at a time.
    pub(super) changes: VecDeque<(u64, MembershipChange)>,
    change: Option<Job>,
    /// The client process whose membership change has ended last.
    last_change: Option<u64>,
    /// For each custom fault, whether its `start` command has ever succeeded. A fault has no entry until its
    /// `start` has succeeded, or has failed without interference from another fault.
    has_succeeded: BTreeMap<FaultKind, bool>,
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

impl Commands {
    pub(super) fn is_busy(&self) -> bool {
        !self.faults.is_empty() || !self.changes.is_empty()
    }

    pub(super) fn is_healing(&self) -> bool {
        self.faults.iter().any(|command| command.is_ending)
    }

    /// Lets the `heal` of a fault run as soon as its `start` has ended. Returns whether both commands have
    /// finished.
    pub(super) fn end(&mut self, id: FaultId) -> bool {
        self.faults.iter_mut().for_each(|command| command.is_ending |= command.id == id);
        self.faults.iter().all(|command| command.id != id)
    }
}

impl LiveWorld {
    fn fault_task(&self, fault: &CustomFault, command: &CommandTemplate, node: NodeId) -> Task {
        let context = self.context(node).expect("only programs have custom faults");
        let mut task = self.task(context, command);
        task.line = context.command_as(command, fault.user.as_ref());
        task
    }

    pub(super) fn start_command(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        node: NodeId,
    ) -> Result<(), WorldError> {
        let fault = self
            .config
            .program
            .as_deref()
            .and_then(|program| program.faults.iter().find(|fault| fault.kind == kind));
        let fault =
            fault.ok_or_else(|| WorldError::Node { node, reason: format!("it has no fault `{kind}`") })?;
        let entry = match &fault.heal {
            Some(heal) if self.backend(node).capabilities().exclusive => {
                let name = format!("{:06}-{kind}-{node}", id.0);
                let task = self.fault_task(fault, heal, node);
                let recorded = ledger::record(&self.config.dir, &name, &task, fault.timeout);
                Some(recorded.map_err(doing("recording an active fault"))?)
            }
            _ => None,
        };
        let task = self.fault_task(fault, &fault.start, node);
        let confirm = fault.confirm.as_ref().map(|confirm| self.fault_task(fault, confirm, node));
        let timeout = fault.timeout;
        let stage = Stage::Starting(Job::start(&self.states[&node].machine, move |cancelled| {
            let output = task.run(timeout, cancelled).map_err(|error| error.to_string())?;
            if let Some(confirm) = confirm {
                confirm.repeat(timeout, cancelled).map_err(|error| error.to_string())?;
            }
            Ok(output)
        }));
        self.commands.faults.push(ActiveCommand {
            id,
            node,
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
    pub(super) fn interrupt_commands(&mut self, by: FaultKind) {
        if by.is_outage() || by.ends_process() || by.is_connection() {
            for command in &mut self.commands.faults {
                command.is_interrupted |= matches!(&command.stage, Stage::Starting(job) if job.is_running());
            }
        }
    }

    /// Begins to heal a custom fault, and waits until its `start` commands have ended. Its `heal` commands
    /// run in the background, because they may not succeed until other faults end.
    pub(super) fn finish_start_commands(&mut self, id: FaultId) {
        self.commands.end(id);
        while self
            .commands
            .faults
            .iter()
            .any(|command| command.id == id && matches!(command.stage, Stage::Starting(_)))
        {
            self.pump(self.clock.now() + POLL);
        }
    }

    /// Heals the faults that are still active on other machines, after a failure of the harness.
    pub(super) fn heal_external(&mut self) {
        self.commands.changes.clear();
        self.commands.faults.retain(|command| command.entry.is_some());
        self.commands.faults.iter_mut().for_each(|command| command.is_ending = true);
        while self.commands.is_healing() {
            self.advance_commands();
            std::thread::sleep(POLL);
        }
    }

    pub(super) fn advance_commands(&mut self) {
        let mut faults = std::mem::take(&mut self.commands.faults);
        faults.retain_mut(|command| self.advance_fault(command));
        self.commands.faults = faults;
        self.advance_membership();
    }

    /// Moves a custom fault to its next stage if the current stage has ended. Returns false when the fault is
    /// over.
    fn advance_fault(&mut self, command: &mut ActiveCommand) -> bool {
        let ActiveCommand { id, node, has_started, is_interrupted, .. } = *command;
        let fault = Arc::clone(&command.fault);
        match &mut command.stage {
            Stage::Starting(job) => {
                let Some(result) = job.result() else { return true };
                self.log_command(node, &format!("start of {}", fault.kind), &result);
                command.stage = Stage::Active;
                command.has_started = result.is_ok();
                if result.is_ok() || !is_interrupted {
                    *self.commands.has_succeeded.entry(fault.kind).or_default() |= result.is_ok();
                }
                // Another fault does not explain the failure of a command that also fails alone.
                let can_succeed = self.commands.has_succeeded.get(&fault.kind) != Some(&false);
                self.count(id, |impact| match result {
                    Ok(_) => impact.counts.add(Counter::Commands, 1),
                    Err(reason) if is_interrupted && can_succeed => {
                        impact.counts.add(Counter::Commands, 1);
                        impact.details.push(format!("{node}, interrupted by another fault: {reason}"));
                    }
                    Err(reason) => impact.details.push(format!("{node}: {reason}")),
                });
            }
            Stage::Active if command.is_ending => {
                let Some(heal) = &fault.heal else { return false };
                let task = self.fault_task(&fault, heal, node);
                // After a `start` that failed by itself, `heal` runs once in case `start` did part of its
                // work. It is not retried, because there may be nothing to undo.
                let run = if has_started || is_interrupted { Task::repeat } else { Task::run };
                command.stage = Stage::Healing(Job::start(&self.states[&node].machine, move |cancelled| {
                    run(&task, fault.timeout, cancelled).map_err(|error| error.to_string())
                }));
            }
            Stage::Active => {}
            Stage::Healing(job) => {
                let Some(result) = job.result() else { return true };
                self.log_command(node, &format!("heal of {}", fault.kind), &result);
                if let Err(reason) = &result
                    && (has_started || is_interrupted)
                {
                    self.count(id, |impact| {
                        impact.counts.add(Counter::FailedHeals, 1);
                        impact.details.push(format!("{node}: {reason}"));
                    });
                }
                match (result, &command.entry) {
                    (Ok(_), Some(entry)) => std::fs::remove_file(entry).or_log(entry.display()),
                    (Err(reason), Some(_)) => self.commands.failures.push(format!(
                        "{node}: {reason}\n`rashomon heal {}` tries again",
                        rashomon_adapters::quoted(&self.config.dir.to_string_lossy())
                    )),
                    (Err(reason), None) if has_started => {
                        self.commands.failures.push(format!("{node}: {reason}"));
                    }
                    (_, None) => {}
                }
                return false;
            }
        }
        true
    }

    fn log_command(&self, node: NodeId, what: &str, result: &JobResult) {
        log_result(
            &self.states[&node].dir.join("commands.log"),
            self.clock,
            &format!("{what} at {node}"),
            result,
        );
    }

    /// Whether a change of the membership is under way, or the interpreter has yet to take its result.
    pub(super) fn is_changing_members(&self) -> bool {
        let is_result = |event: &Event| match event {
            Event::Completion { process, .. } => Some(*process) == self.commands.last_change,
            _ => false,
        };
        !self.commands.changes.is_empty() || self.events.iter().any(is_result)
    }

    /// Starts the `join` or `leave` command of the next membership change, or reports its result. A node that
    /// was asked to leave may exit, and then stays down until `join` has succeeded.
    fn advance_membership(&mut self) {
        let Some((process, change)) = self.commands.changes.front().copied() else { return };
        let node = change.node();
        let joins = matches!(change, MembershipChange::Add(_));
        let Some(job) = &mut self.commands.change else {
            let context = self.context(node).expect("only programs have commands");
            let timeout = context.role().timeout;
            let command = context
                .process()
                .and_then(|process| if joins { &process.join } else { &process.leave }.as_ref());
            let mut task = command.map(|command| self.task(context, command));
            if let Some(Task { processes: processes @ Processes::Node(_), .. }) = &mut task {
                // Run the command outside the node's PID namespace, so that it survives if the node exits.
                *processes = Processes::Isolated;
            }
            if !joins {
                self.state_mut(node).membership.leave();
            }
            self.commands.change = Some(Job::start(&self.states[&node].machine, move |cancelled| {
                task.ok_or("its role has no `join` and `leave`")?
                    .run(timeout, cancelled)
                    .map_err(|error| error.to_string())
            }));
            return;
        };
        let Some(result) = job.result() else { return };
        self.commands.change = None;
        self.commands.last_change = Some(process);
        self.commands.changes.pop_front();
        self.log_command(node, if joins { "join" } else { "leave" }, &result);
        if joins && result.is_ok() {
            let now = self.clock.now();
            let deadline = self.deadline(self.restart_timeout);
            let state = self.state_mut(node);
            state.membership.join(now);
            state.lifecycle.set_deadline(deadline);
            // The final reads report a node that stays down.
            self.start_unless_down(node).or_log("starting a node after `join`");
        }
        let outcome =
            result.map_or_else(|error| Outcome::Info(error.into()), |_| Outcome::Ok(node, Map::new()));
        self.events.push_back(Event::Completion { process, outcome });
    }
}
