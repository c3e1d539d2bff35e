//! Finds when the faults of a history may have ended the process of each node.

use std::collections::BTreeMap;

use rashomon_core::{FaultKind, History, NodeId, Op};

use crate::nemesis::actions;

/// A span of events in which a fault may have ended processes.
struct Crash {
    /// The targets of the fault; `None` if it may end any node.
    nodes: Option<Vec<NodeId>>,
    first: u64,
    last: u64,
}

/// The faults of a history that may have ended processes, in the order in which they began.
pub(super) struct Crashes(Vec<Crash>);

impl Crashes {
    /// Reads the events of the nemesis. The error names a fault without targets.
    pub(super) fn new(history: &History) -> Result<Crashes, String> {
        let mut crashes: Vec<Crash> = Vec::new();
        // The positions of the crashes that last until their fault is healed, by its name and value.
        let mut active = BTreeMap::<_, Vec<usize>>::new();
        for (op, end) in actions(history) {
            let Some((verb, name)) = op.f.split_once('-') else { continue };
            // A fault that is not built in runs a command of the user, which may do anything.
            let kind = name.parse::<FaultKind>().ok();
            if kind.is_some_and(|kind| !kind.ends_process() && kind != FaultKind::Membership) {
                continue;
            }
            let active = active.entry((name, op.value.as_str())).or_default();
            if verb == "start" {
                let nodes = if kind == Some(FaultKind::Membership) { None } else { Some(targets(op)?) };
                let last = if kind.is_some_and(FaultKind::kills_node) {
                    end
                } else {
                    active.push(crashes.len());
                    u64::MAX
                };
                crashes.push(Crash { nodes, first: op.index, last });
            } else if verb == "stop"
                && let Some(position) = active.pop()
            {
                crashes[position].last = end;
            }
        }
        Ok(Crashes(crashes))
    }

    /// The event that began the first fault which may have ended `node` after the event `since`.
    pub(super) fn first(&self, node: NodeId, since: u64) -> Option<u64> {
        let hits = |crash: &&Crash| crash.nodes.as_ref().is_none_or(|nodes| nodes.contains(&node));
        self.0.iter().filter(|crash| crash.last > since).find(hits).map(|crash| crash.first)
    }
}

/// The targets of a fault. In the format of histories, the value of its events begins with their names.
fn targets(op: &Op) -> Result<Vec<NodeId>, String> {
    let words = op.value.as_str().unwrap_or_default().split(' ');
    let nodes: Vec<NodeId> = words.map_while(|word| word.parse().ok()).collect();
    if nodes.is_empty() {
        return Err(format!("op {}: the value of `{}` names no node", op.index, op.f));
    }
    Ok(nodes)
}
