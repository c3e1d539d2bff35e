//! Records the state of the system over time, as its views show it.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::figure::Figures;
use rashomon_core::{AnyProbe, NodeId, RecordedView, Setup, StateView, Time};
use rashomon_plan::{Plan, SystemKind};

use crate::interpreter::observation::events::event_view;

/// How long a probe is buffered for reordering. Real processes write their probes to separate pipes.
const WAIT: Duration = Duration::from_millis(500);

/// Passes the probes of a run to the views of the system, in the order of their times.
#[derive(Debug, Default)]
pub struct StateRecorder {
    views: Vec<StateView<AnyProbe>>,
    /// Buffered probes, keyed by time and sequence number.
    waiting: BTreeMap<(Time, u64), (NodeId, Input)>,
    received: u64,
}

#[derive(Debug)]
enum Input {
    Probe(AnyProbe),
    IsDown(bool),
    Wiped,
}

impl StateRecorder {
    /// A recorder for these views.
    pub fn new(views: Vec<StateView<AnyProbe>>) -> StateRecorder {
        StateRecorder { views, ..StateRecorder::default() }
    }

    /// A recorder for the views of a reference system, or else for the events of a black box.
    pub(crate) fn of(plan: &Plan, nodes: &[NodeId]) -> StateRecorder {
        let SystemKind::Reference(system) = &plan.system.kind else {
            return StateRecorder::new(vec![event_view()]);
        };
        let setup = Setup::new(&system.info, nodes.to_vec(), plan.bugs.clone(), plan.options.clone());
        StateRecorder::new(setup.map_or_default(|setup| (system.state_views)(&setup)))
    }

    /// A recorder for figures. It has no view, and so costs nothing, unless the plan is measured.
    pub(crate) fn measuring(plan: &Plan, nodes: &[NodeId]) -> StateRecorder {
        let mut recorder = plan.measure.map_or_default(|_| StateRecorder::of(plan, nodes));
        recorder.views.iter_mut().for_each(StateView::measure);
        recorder
    }

    /// The figures of each view, for a run that ends `now`.
    pub(crate) fn figures(mut self, now: Time) -> Vec<Figures> {
        self.pass_on(Time::MAX);
        self.views.iter_mut().map(|view| view.take_figures(now)).collect()
    }

    pub(crate) fn observe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        self.add(at, node, || Input::Probe(probe.clone()));
    }

    /// Records whether a fault keeps a node down from now on.
    pub(crate) fn set_down(&mut self, at: Time, node: NodeId, is_down: bool) {
        self.add(at, node, || Input::IsDown(is_down));
    }

    /// Records that a fault has wiped the disk of a node.
    pub(crate) fn set_wiped(&mut self, at: Time, node: NodeId) {
        self.add(at, node, || Input::Wiped);
    }

    fn add(&mut self, at: Time, node: NodeId, input: impl FnOnce() -> Input) {
        if self.views.is_empty() {
            return;
        }
        self.received += 1;
        self.waiting.insert((at, self.received), (node, input()));
        self.pass_on(at - WAIT);
    }

    /// Passes the probes from before `end` to the views.
    fn pass_on(&mut self, end: Time) {
        while let Some(first) = self.waiting.first_entry().filter(|first| first.key().0 < end) {
            let ((at, _), (node, input)) = first.remove_entry();
            self.views.iter_mut().for_each(|view| match &input {
                Input::Probe(probe) => view.observe(at, node, probe),
                Input::IsDown(is_down) => view.set_down(at, node, *is_down),
                Input::Wiped => view.set_wiped(node),
            });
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
