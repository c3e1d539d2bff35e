//! Records the state of the system over time, as its views show it.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{AnyProbe, NodeId, RecordedView, StateView, Time};

/// How long a probe is buffered for reordering. Real processes write their probes to separate pipes.
const WAIT: Duration = Duration::from_millis(500);

/// Passes the probes of a run to the views of the system, in the order of their times.
#[derive(Debug, Default)]
pub struct StateRecorder {
    views: Vec<StateView<AnyProbe>>,
    /// Buffered probes, keyed by time and sequence number.
    waiting: BTreeMap<(Time, u64), (NodeId, AnyProbe)>,
    received: u64,
}

impl StateRecorder {
    /// A recorder for these views.
    pub fn new(views: Vec<StateView<AnyProbe>>) -> StateRecorder {
        StateRecorder { views, ..StateRecorder::default() }
    }

    pub(crate) fn observe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        if self.views.is_empty() {
            return;
        }
        self.received += 1;
        self.waiting.insert((at, self.received), (node, probe.clone()));
        self.pass_on(at - WAIT);
    }

    /// Passes the probes from before `end` to the views.
    fn pass_on(&mut self, end: Time) {
        while let Some(first) = self.waiting.first_entry().filter(|first| first.key().0 < end) {
            let ((at, _), (node, probe)) = first.remove_entry();
            self.views.iter_mut().for_each(|view| view.observe(at, node, &probe));
        }
    }

    /// The views that have something to show.
    pub fn finish(mut self) -> Vec<RecordedView> {
        self.pass_on(Time::MAX);
        let views = self.views.into_iter().map(StateView::finish);
        views.filter(|view| !view.lanes.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probes_that_arrive_late_are_passed_on_in_order() {
        let view = StateView::new("Leader", "", |node, leads: &bool, lanes| {
            if *leads {
                lanes.set("leader", node.to_string());
            }
        });
        let mut recorder = StateRecorder::new(vec![view.erased()]);
        let millis = |millis| Time::from(Duration::from_millis(millis));
        for (at, node) in [(100, 1), (900, 3), (700, 2), (2000, 4)] {
            recorder.observe(millis(at), NodeId(node), &AnyProbe::new(true));
        }
        assert_eq!(recorder.waiting.len(), 1, "the others were passed on");
        let views = recorder.finish();
        let leaders: Vec<_> =
            views[0].lanes[0].changes.iter().map(|(at, state)| (*at, state.clone())).collect();
        let leader = |at, name: &str| (millis(at), Some(name.into()));
        assert_eq!(leaders, [leader(100, "n1"), leader(700, "n2"), leader(900, "n3"), leader(2000, "n4")]);
    }

    #[test]
    fn a_system_without_views_has_nothing_to_show() {
        let mut recorder = StateRecorder::default();
        recorder.observe(Time(1), NodeId(1), &AnyProbe::new(true));
        assert!(recorder.waiting.is_empty());
        assert_eq!(recorder.finish(), []);
    }
}
