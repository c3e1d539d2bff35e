//! The figures of a comparison: how soon lost replicas run again, and how the tenants share the cluster.

use std::time::Duration;

use rashomon_core::figure::{Better, Figure, Period, Statistic, Unit};
use rashomon_core::{Lanes, NodeId, StateView, Time};
use rashomon_kit::worker::{Instance, Kind, Resources, Run, State};

use super::api::TENANTS;
use super::protocol::Chapter;

/// The time from the death of a worker until each service has started as many replicas as it lost there.
const REPLACED: Figure =
    Figure::new("placed again after", Unit::Milliseconds, Statistic::Max).over(Period::SinceFault);
/// For each tenant, the largest part that it uses of any resource of the cluster.
const SHARES: [Figure; TENANTS] = [share("dominant share of tenant 0"), share("dominant share of tenant 1")];
/// The time between two samples of the share. Regular samples make its mean a mean over time.
const SAMPLE_EVERY: Duration = Duration::from_millis(50);

const fn share(name: &'static str) -> Figure {
    Figure::new(name, Unit::Percent, Statistic::Mean).better(Better::Neither)
}

#[derive(Default)]
struct Placements {
    running: Vec<(NodeId, Instance)>,
    /// The replicas of services that have died with their worker, and have no successor yet.
    lost: Vec<Instance>,
    next_sample: Time,
}

/// `total` has the resources of all workers.
pub(super) fn view<C: Chapter>(total: Resources) -> StateView<C::Probe> {
    let mut placements = Placements::default();
    StateView::of_figures(move |node, probe, lanes| {
        placements.sample_shares(total, lanes);
        placements.remove_dead(lanes);
        if let Some(run) = C::run(probe) {
            placements.record(node, run, lanes);
        }
    })
}

impl Placements {
    fn sample_shares(&mut self, total: Resources, lanes: &mut Lanes) {
        let percent = |tenant: usize| {
            let own = self.running.iter().filter(|(_, instance)| instance.tenant == tenant);
            let used = own.fold(Resources::default(), |sum, (_, instance)| sum + instance.resources);
            used.dominant_share(total) as f64 / 1e4
        };
        let percents: [f64; TENANTS] = std::array::from_fn(percent);
        let now = lanes.now();
        let Some(figures) = lanes.figures() else { return };
        while self.next_sample < now {
            for (figure, percent) in SHARES.iter().zip(percents) {
                figures.add(figure, self.next_sample, percent);
            }
            self.next_sample = self.next_sample + SAMPLE_EVERY;
        }
    }

    fn remove_dead(&mut self, lanes: &mut Lanes) {
        self.running.retain(|(worker, instance)| {
            let Some(died) = lanes.down().get(worker).copied() else { return true };
            if instance.kind == Kind::Service {
                self.lost.push(*instance);
                lanes.time_since(&REPLACED, instance.id, died);
            }
            false
        });
    }

    fn record(&mut self, worker: NodeId, &Run { instance, state, .. }: &Run, lanes: &mut Lanes) {
        self.running.retain(|other| *other != (worker, instance));
        if state != State::Running {
            return;
        }
        self.running.push((worker, instance));
        let is_replaced = |lost: &Instance| (lost.app, lost.kind) == (instance.app, instance.kind);
        if let Some(position) = self.lost.iter().position(is_replaced) {
            lanes.time(&REPLACED, self.lost.remove(position).id, false);
        }
    }
}
