//! Changes the members of a program's cluster with the `join` and `leave` commands of its system file.

use std::collections::VecDeque;

use rashomon_backends::{Backends, Node, Nodes};
use rashomon_core::{Call, Event, Map, MembershipChange, NodeId, Outcome};
use rashomon_process::clock::Clock;
use rashomon_process::job::Job;
use rashomon_sandbox::command::{Processes, Task};

use super::log::log;

/// The changes that clients have requested. They run one at a time.
#[derive(Debug, Default)]
pub(crate) struct MembershipChanges {
    /// Each change with the client process that waits for its result.
    requested: VecDeque<(u64, MembershipChange)>,
    /// The command of the first change.
    running: Option<Job>,
    /// The client process whose change has ended last.
    last_process: Option<u64>,
}

/// A change that has ended.
#[derive(Debug)]
pub(crate) struct Changed {
    /// The node that has joined, and may start again.
    pub(crate) joined: Option<NodeId>,
    /// The result for the client.
    pub(crate) completion: Event,
}

impl MembershipChanges {
    /// Takes over a call that asks a program to change its members. Returns false for any other call. A
    /// reference system handles such requests itself.
    pub(crate) fn accept(&mut self, call: &Call, nodes: &Nodes) -> bool {
        let Some(Ok(change)) = MembershipChange::parse(&call.body) else { return false };
        let is_of_program = nodes.get(change.node()).and_then(Node::context).is_some();
        if is_of_program {
            self.requested.push_back((call.process, change));
        }
        is_of_program
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.requested.is_empty()
    }

    /// Whether a change is under way, or its result is still among these events.
    pub(crate) fn is_pending(&self, events: &VecDeque<Event>) -> bool {
        let is_result = |event: &Event| match event {
            Event::Completion { process, .. } => Some(*process) == self.last_process,
            _ => false,
        };
        self.is_busy() || events.iter().any(is_result)
    }

    /// Starts the command of the next change, or returns its result. A node that was asked to leave may exit,
    /// and then stays down until `join` has succeeded.
    pub(crate) fn advance(
        &mut self,
        nodes: &mut Nodes,
        backends: &Backends,
        clock: Clock,
    ) -> Option<Changed> {
        let (process, change) = self.requested.front().copied()?;
        let node = &mut nodes[change.node()];
        let joins = matches!(change, MembershipChange::Add(_));
        let Some(job) = &mut self.running else {
            if !joins {
                node.membership.leave();
            }
            self.running = Some(start(node, backends, joins));
            return None;
        };
        let result = job.result()?;
        self.running = None;
        self.last_process = Some(process);
        self.requested.pop_front();
        log(node, clock, if joins { "join" } else { "leave" }, &result);
        let joined = (joins && result.is_ok()).then_some(node.id);
        if joined.is_some() {
            node.membership.join(clock.now());
        }
        let outcome =
            result.map_or_else(|error| Outcome::Info(error.into()), |_| Outcome::Ok(node.id, Map::new()));
        Some(Changed { joined, completion: Event::Completion { process, outcome } })
    }
}

fn start(node: &Node, backends: &Backends, joins: bool) -> Job {
    let context = node.context().expect("only programs have commands");
    let timeout = context.role().timeout;
    let command =
        context.process().and_then(|process| if joins { &process.join } else { &process.leave }.as_ref());
    let mut task = command.map(|command| backends.task(node, command));
    if let Some(Task { processes: processes @ Processes::Node(_), .. }) = &mut task {
        // Run the command outside the node's PID namespace, so that it survives if the node exits.
        *processes = Processes::Isolated;
    }
    Job::start(&node.machine, move |cancelled| {
        task.ok_or("its role has no `join` and `leave`")?
            .run(timeout, cancelled)
            .map_err(|error| error.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, N2, create, program};

    #[test]
    fn only_a_change_of_a_node_of_a_program_is_taken_over() {
        let accepts = |program, node| {
            let call = Call::new(1, vec![N1], MembershipChange::Remove(node).body());
            let mut changes = MembershipChanges::default();
            (changes.accept(&call, &create(program).0), changes.is_busy())
        };
        assert_eq!(accepts(Some(program(&[""])), N1), (true, true));
        assert_eq!(accepts(Some(program(&[""])), N2), (false, false));
        assert_eq!(accepts(None, N1), (false, false));
    }
}
