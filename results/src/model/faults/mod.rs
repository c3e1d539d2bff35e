//! The faults of a run, each from its injection until it is healed.

mod recorded;

use std::collections::BTreeMap;

use rashomon_core::{Disruption, Family, Fault, FaultId, FaultKind, Impact, NodeId, OrderBy, SmallSet, Time};
use serde_json::Value;

use crate::store::{ScheduleEntry, ScheduleEvent};
use crate::text::describe;
use crate::text::disruption::{self, common_nodes};

/// One fault, assembled from its entries in the schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultSpan {
    /// The id of the fault in the schedule.
    pub id: FaultId,
    /// The kind of fault, if it is known.
    pub kind: Option<FaultKind>,
    /// The name of the fault in a history that another tool recorded.
    pub named: Option<String>,
    /// The fault as the plan describes it.
    pub planned: String,
    /// The names of the affected nodes or links.
    pub resolved: String,
    /// The nodes that the fault targets, directly or through all their links.
    pub nodes: Vec<NodeId>,
    /// When the fault began.
    pub from: Time,
    /// When the fault was healed; `None` if the schedule ends first.
    pub to: Option<Time>,
    /// What the fault has affected, if that was recorded.
    pub impact: Option<Impact>,
    /// The last stage that the schedule records for the fault, such as injected or healed.
    pub state: ScheduleEvent,
    /// The notes that the schedule has about the fault.
    pub notes: Vec<String>,
}

impl FaultSpan {
    /// The name of the fault's kind, or `fault` if none was recorded.
    pub fn name(&self) -> &str {
        self.kind.as_ref().map(FaultKind::name).or(self.named.as_deref()).unwrap_or("fault")
    }

    /// The kind and the target: `pause n2`.
    pub fn title(&self) -> String {
        format!("{} {}", self.name(), describe::clean(&self.resolved, 80)).trim_end().to_owned()
    }

    /// Whether the fault was ever active.
    pub fn was_injected(&self) -> bool {
        match self.state {
            ScheduleEvent::Injected | ScheduleEvent::Healed => true,
            ScheduleEvent::Intent | ScheduleEvent::Skipped | ScheduleEvent::Failed => false,
        }
    }

    /// The family, which selects the colour: `link`, `process`, `disk` or `clock`.
    pub fn family(&self) -> &'static str {
        match self.kind.map(|kind| kind.spec().family) {
            Some(Family::Link) => "link",
            Some(Family::Process) => "process",
            Some(Family::Disk) => "disk",
            Some(Family::Clock) => "clock",
            None => self.named.as_deref().map_or("process", recorded::family),
        }
    }

    /// Describes the effect of the fault.
    pub fn effect(&self) -> String {
        match &self.impact {
            Some(impact) => impact
                .details
                .iter()
                .fold(describe::effect(&impact.counts, impact.took_effect), |text, detail| {
                    format!("{text}; {}", describe::clean(detail, 300))
                }),
            None => "not on record".to_owned(),
        }
    }
}

pub use recorded::recorded;

/// Combines the entries of a schedule into one span per fault, in order of time. `known` adds nodes of the
/// cluster that the schedule may not mention.
pub fn spans(entries: &[ScheduleEntry], known: impl IntoIterator<Item = NodeId>) -> Vec<FaultSpan> {
    let mentioned = all_nodes(entries);
    let nodes: SmallSet<NodeId> = mentioned.iter().copied().chain(known).collect();
    let mut spans: BTreeMap<FaultId, FaultSpan> = BTreeMap::new();
    for entry in entries {
        let span = spans.entry(entry.id).or_insert_with(|| FaultSpan {
            id: entry.id,
            kind: None,
            named: None,
            planned: String::new(),
            resolved: String::new(),
            nodes: Vec::new(),
            from: entry.time,
            to: None,
            impact: None,
            state: entry.event,
            notes: Vec::new(),
        });
        if let Some(fault) = &entry.fault {
            span.kind = Some(fault.kind());
            span.planned = planned(fault);
        }
        if let Some(disruption) = &entry.disruption {
            span.kind = Some(disruption.kind());
            span.resolved = disruption::resolved(disruption, &mentioned);
            span.nodes = targets(disruption, &nodes);
        }
        if let Some((point, kind)) = entry.point.as_ref().zip(span.kind) {
            span.resolved = point.place(kind, &span.resolved);
        }
        if let Some(impact) = &entry.impact {
            span.impact = Some(impact.clone());
        }
        span.notes.extend(entry.note.clone());
        match entry.event {
            ScheduleEvent::Intent => {}
            ScheduleEvent::Injected => {
                span.from = entry.time;
                span.state = entry.event;
            }
            ScheduleEvent::Healed => {
                // A foreign or damaged schedule may heal before it injects.
                span.to = Some(entry.time.max(span.from));
                span.state = entry.event;
            }
            // A failed heal leaves the fault active.
            ScheduleEvent::Failed if span.state == ScheduleEvent::Injected => {}
            ScheduleEvent::Skipped | ScheduleEvent::Failed => span.state = entry.event,
        }
    }
    let mut spans: Vec<FaultSpan> = spans.into_values().collect();
    spans.order_by_key(|span| (span.from, span.id));
    spans
}

/// Every node that the schedule mentions.
fn all_nodes(entries: &[ScheduleEntry]) -> SmallSet<NodeId> {
    let disruptions = entries.iter().filter_map(|entry| entry.disruption.as_ref());
    let mut nodes: SmallSet<NodeId> = disruptions.flat_map(Disruption::mentioned_nodes).collect();
    nodes.remove(&NodeId::CLIENTS);
    nodes
}

/// A fault as the plan describes it: `partition leader`, `loss all, percent 20`.
fn planned(fault: &Fault) -> String {
    let mut text = fault.kind().name().to_owned();
    let Ok(Value::Object(mut fields)) = serde_json::to_value(fault) else { return text };
    fields.remove("fault");
    for name in ["shape", "target", "change"] {
        if let Some(target) = fields.remove(name) {
            text = format!("{text} {}", describe::value(&target));
        }
    }
    for (name, field) in fields {
        text = format!("{text}, {} {}", name.replace('-', " "), describe::value(&field));
    }
    text
}

fn targets(disruption: &Disruption, nodes: &SmallSet<NodeId>) -> Vec<NodeId> {
    match disruption {
        Disruption::Links { links, .. } => common_nodes(links),
        // The nodes that leave the cluster, even for a while.
        Disruption::Membership { steps } => {
            let leaves = |node: &&NodeId| steps.iter().any(|members| !members.contains(node));
            nodes.iter().filter(leaves).copied().collect()
        }
        on_nodes => on_nodes.nodes().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Shape, Target};

    use super::*;

    #[test]
    fn a_fault_lasts_from_its_injection_until_it_is_healed() {
        let entry = |time, event| ScheduleEntry::new(Time(time), FaultId(1), event);
        let entries = [
            ScheduleEntry {
                fault: Some(Fault::Partition { shape: Shape::Leader }),
                ..entry(1, ScheduleEvent::Intent)
            },
            ScheduleEntry {
                disruption: Some(Disruption::Kill { nodes: vec![NodeId(3)] }),
                ..entry(2, ScheduleEvent::Injected)
            },
            entry(9, ScheduleEvent::Healed),
        ];
        let all = spans(&entries, []);
        assert_eq!((all[0].from, all[0].to, all[0].was_injected()), (Time(2), Some(Time(9)), true));
        assert_eq!(all[0].planned, "partition leader");
        let unhealed = &spans(&entries[..2], [])[0];
        assert_eq!((unhealed.to, unhealed.was_injected()), (None, true));
        assert!(!spans(&entries[..1], [])[0].was_injected(), "an intent alone is not a fault");
        assert_eq!(planned(&Fault::Loss { target: Target::All, percent: 20 }), "loss all, percent 20");
    }

    #[test]
    fn a_change_of_membership_targets_the_nodes_that_leave() {
        let steps = vec![vec![NodeId(1), NodeId(2), NodeId(3)], vec![NodeId(1), NodeId(2), NodeId(4)]];
        let entry = ScheduleEntry {
            disruption: Some(Disruption::Membership { steps }),
            ..ScheduleEntry::new(Time(1), FaultId(1), ScheduleEvent::Injected)
        };
        let nodes = |known: u16| spans(std::slice::from_ref(&entry), NodeId::first(known)).remove(0).nodes;
        assert_eq!(nodes(0), [NodeId(3), NodeId(4)]);
        assert_eq!(nodes(5), [NodeId(3), NodeId(4), NodeId(5)]);
    }
}
