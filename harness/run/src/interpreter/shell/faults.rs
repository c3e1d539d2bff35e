//! Injects, heals and shows the faults of a shell.

use rashomon_core::{Disruption, Downtime, Fault, FaultId, Map, NodeId, Point, SmallMap, Value};
use rashomon_results::terminal::{Align, Table};
use rashomon_verdict::Incident;

use super::{Shell, Stop, running_leader};
use crate::interpreter::{Interpreter, Step};

impl Shell {
    pub(super) fn inject(
        &mut self,
        run: &mut Interpreter<'_>,
        fault: &Fault,
        point: Option<&Point>,
    ) -> Result<(), Stop> {
        if fault.needs_leader() {
            self.await_leader(run)?;
        }
        let fault = &fault.clone().with_sides(run.nodes(), run.active_faults().values());
        if let Some(point) = point {
            if self.attempt.is_some() {
                return Err("another fault still waits for its message; `heal` cancels that"
                    .to_owned()
                    .into());
            }
            self.attempt = Some(run.attempt(fault.clone(), point));
            self.print(&format!("{} waits for {point}", fault.kind()));
            return Ok(self.follow_attempt(run)?);
        }
        let Some(disruption) = run.resolve(fault) else {
            return Err("the fault finds nothing to hit: its nodes are down, paused or spared, it names a \
                side and no partition is active, or it names the `source` and waits for no message"
                .to_owned()
                .into());
        };
        let id = run.inject(fault.clone(), disruption)?;
        self.target = target(run, id).or(self.target);
        if fault.kind().spec().downtime == Downtime::Restart {
            self.print(&run.describe_fault(id));
            return self.end_faults(run, &[id]);
        }
        self.print(&format!("fault {}: {}", id.0, run.describe_fault(id)));
        Ok(())
    }

    /// Injects the fault that waits for a message, if that message has arrived.
    pub(super) fn follow_attempt(&mut self, run: &mut Interpreter<'_>) -> Step {
        if run.watch(self.attempt.as_ref())? {
            if let Some(fault) = self.attempt.as_ref().map(|attempt| attempt.fault.clone())
                && let Some(disruption) = run.resolve(&fault)
            {
                let id = run.inject(fault, disruption)?;
                self.attempt = None;
                self.target = target(run, id);
                self.print(&format!("fault {}: {}", id.0, run.describe_fault(id)));
            }
            run.watch(None)?;
        }
        Ok(())
    }

    /// Ends the wait for a message.
    pub(super) fn cancel_attempt(&mut self, run: &mut Interpreter<'_>) -> Step {
        if let Some(attempt) = self.attempt.take() {
            let point = &attempt.breakpoint.points[0];
            let text = format!("{} never fired: {point} did not come", attempt.fault.kind());
            if self.console.is_interactive() {
                self.print(&text);
            } else {
                run.incident(Incident::ScriptFailed { error: text });
            }
        }
        run.watch(None).map(drop)
    }

    pub(super) fn heal(&mut self, run: &mut Interpreter<'_>, id: Option<FaultId>) -> Result<(), Stop> {
        let mut ids: Vec<FaultId> = run.active_faults().keys().copied().collect();
        if let Some(id) = id.filter(|id| !ids.contains(id)) {
            return Err(format!("fault {} is not active; see `status`", id.0).into());
        }
        if id.is_none() {
            self.cancel_attempt(run)?;
        }
        ids.retain(|active| id.is_none_or(|id| id == *active));
        let healed: Vec<String> =
            ids.iter().map(|id| format!("healed: {}", run.describe_fault(*id))).collect();
        self.end_faults(run, &ids)?;
        self.print(&if ids.is_empty() { "no fault is active".to_owned() } else { healed.join("\n") });
        Ok(())
    }

    /// Heals faults, and waits until their nodes have started again.
    fn end_faults(&mut self, run: &mut Interpreter<'_>, ids: &[FaultId]) -> Result<(), Stop> {
        for &id in ids {
            run.heal(id)?;
        }
        let timeout = run.baseline().recovery_timeout;
        let is_over = |run: &Interpreter<'_>| {
            let active = run.active_faults();
            let ready = run.world().ready().len();
            let expected = if active.is_empty() {
                run.nodes().len() - run.crashed().len()
            } else {
                run.world().running().len()
            };
            !ids.iter().any(|id| active.contains_key(id)) && ready >= expected
        };
        if self.wait(run, timeout, is_over)? {
            return Ok(());
        }
        Err(Stop::TimedOut(format!("the nodes were not back within {timeout:?}")))
    }
}

pub(super) fn status(
    run: &Interpreter<'_>,
    states: &SmallMap<NodeId, Map<String, Value>>,
    width: usize,
) -> String {
    let running = run.world().running();
    let ready = run.world().ready();
    let leader = running_leader(run);
    let active = run.active_faults();
    let pauses = |fault: &Disruption, node| fault.kind().pauses() && fault.nodes().contains(node);
    let columns = ["node", "role", "process", "state"].map(|name| (name, Align::Left));
    let mut table = Table::new(&columns[..columns.len() - usize::from(states.is_empty())]);
    for (role, nodes) in run.roles().iter() {
        for node in nodes {
            let process = match node {
                _ if run.crashed().contains(node) => "crashed",
                _ if leader == Some(*node) => "running, leader",
                _ if ready.contains(node) => "running",
                _ if running.contains(node) => "starting",
                _ if active.values().any(|fault| pauses(fault, node)) => "paused",
                _ => "down",
            };
            let mut row = vec![run.plan().system.names().of(*node), role.name.clone(), process.to_owned()];
            if !states.is_empty() {
                row.push(states.get(node).map_or_default(describe));
            }
            table.row(row);
        }
    }
    let faults = active.keys().map(|id| format!("fault {}: {}", id.0, run.describe_fault(*id)));
    let none = active.is_empty().then(|| "no fault is active".to_owned());
    [table.render(width)].into_iter().chain(faults).chain(none).collect::<Vec<_>>().join("\n")
}

/// The state of a node in one line: `role: leader; term: 3`.
fn describe(state: &Map<String, Value>) -> String {
    let field = |(name, value): (&String, &Value)| match value {
        Value::Null => format!("{name}: none"),
        _ => format!("{name}: {}", value.to_string().replace(['"', '\\'], "")),
    };
    state.iter().map(field).collect::<Vec<_>>().join("; ")
}

/// The node that `@target` means for an active fault: its first node, or the node with the most affected
/// links.
fn target(run: &Interpreter<'_>, id: FaultId) -> Option<NodeId> {
    let Disruption::Links { links, .. } = &run.active_faults()[&id] else {
        return run.active_faults()[&id].nodes().first().copied();
    };
    let count = |node: &NodeId| links.iter().filter(|link| [link.from, link.to].contains(node)).count();
    run.nodes().iter().rev().copied().max_by_key(count)
}
