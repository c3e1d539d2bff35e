//! The events of a black-box system, such as matching log lines. They can trigger faults, as the probes of a
//! reference system do.

use std::collections::BTreeSet;

use rashomon_core::{AnyProbe, ProbeRecord, SmallMap, StateView};
use rashomon_plan::ProbeMatch;

/// Maximum number of field names kept per event.
const MAX_FIELDS: usize = 256;
/// Maximum length of an event's fields in the timeline, in characters.
const MAX_SHOWN: usize = 80;

/// The names of the events that could have triggered a fault, each with the names of its fields.
#[derive(Default)]
pub(crate) struct SeenEvents(SmallMap<String, BTreeSet<String>>);

impl SeenEvents {
    pub(crate) fn add(&mut self, event: &ProbeRecord) {
        let fields = self.0.entry(event.probe.clone()).or_default();
        fields.extend(event.fields.keys().take(MAX_FIELDS - fields.len()).cloned());
    }

    /// Describes the events that occurred instead of `on`, for the end of a message.
    pub(crate) fn describe(&self, on: &ProbeMatch) -> String {
        let (what, names): (_, Vec<String>) = match self.0.get(&on.probe) {
            Some(fields) => (
                "it came with other values or at other nodes, and has the fields",
                fields.iter().cloned().collect(),
            ),
            None => ("seen", self.0.keys().cloned().collect()),
        };
        if names.is_empty() { String::new() } else { format!(" ({what}: {:.500})", names.join(", ")) }
    }
}

/// The view of events in the report, with one lane for each node and event name.
pub(crate) fn event_view() -> StateView<AnyProbe> {
    let summary = "What the harness saw each node do, and the events of its log and its SDK.";
    StateView::new("Events", summary, |node, probe: &AnyProbe, lanes| {
        let Some(event) = probe.as_event() else { return };
        let fields: Vec<String> =
            event.fields.iter().map(|(name, value)| format!("{name} {value}")).collect();
        lanes.mark(format!("{node} {}", event.probe), format!("{:.MAX_SHOWN$}", fields.join(", ")));
    })
}

#[cfg(test)]
mod tests {
    use rashomon_core::{LaneState, NodeId, ProbeKind, Time};

    use super::*;

    #[test]
    fn events_are_alike_by_name_and_only_the_harness_names_the_leader() {
        let event = |name| AnyProbe::event(ProbeRecord::new(name).with("term", 9));
        assert!(event("leader").is_like(&AnyProbe::leader(1)) && !event("leader").is_like(&event("vote")));
        assert_eq!((event("leader").leader_term(), AnyProbe::leader(1).leader_term()), (None, Some(1)));
    }

    #[test]
    fn a_lane_of_many_events_keeps_their_count_and_their_pauses() {
        let mut view = event_view();
        let millis = |millis: u64| Time(millis * 1_000_000);
        for at in (0..5_000).chain(6_000..9_000) {
            view.observe(millis(at), NodeId(1), &AnyProbe::event(ProbeKind::SYNC.record()));
        }
        let burst = |from, count| {
            (
                millis(from),
                Some(LaneState::Events { count, until: millis(from + count - 1), fields: String::new() }),
            )
        };
        assert_eq!(view.finish().lanes[0].changes, [burst(0, 5_000), burst(6_000, 3_000)]);
    }
}
