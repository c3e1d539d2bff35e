//! The views that the HTML report shows of a cluster: what runs where, and for which tenant.

use rashomon_core::{Lanes, NodeId, Setup, StateView};
use rashomon_kit::names;
use rashomon_kit::worker::{Instance, Kind, State};

use super::config::total_capacity;
use super::figures;
use super::protocol::Chapter;

/// Updates the rows of a view after an instance has started or ended on a node. It also gets all instances
/// that are running now.
type Draw = fn(NodeId, Instance, &[(NodeId, Instance)], &mut Lanes);

/// All views of a cluster. `per_worker` is the title of the first view, in the words of the system.
pub(crate) fn all<C: Chapter>(setup: &Setup, per_worker: &'static str) -> Vec<StateView<C::Probe>> {
    vec![
        view::<C>(
            per_worker,
            "The app of each one that runs on a worker. Those of a dead worker stay until it restarts.",
            |node, _, running, lanes| {
                let own = running.iter().filter(|(host, _)| *host == node);
                match own.map(|(_, instance)| instance.app.to_string()).collect::<Vec<_>>().join(" ") {
                    apps if apps.is_empty() => lanes.end(format!("worker {node}")),
                    apps => lanes.set(format!("worker {node}"), format!("apps {apps}")),
                }
            },
        ),
        view::<C>(
            "Shares",
            "The CPUs that each tenant uses.",
            |_, Instance { tenant, .. }, running, lanes| {
                let own = running.iter().filter(|(_, other)| other.tenant == tenant);
                lanes.set(
                    format!("tenant {tenant}"),
                    own.map(|(_, other)| u64::from(other.resources.cpu)).sum::<u64>(),
                );
            },
        ),
        view::<C>("Singletons", "The workers of each instance that should exist only once.", singleton),
        figures::view::<C>(total_capacity(setup)),
    ]
}

fn singleton(
    _: NodeId,
    Instance { app, kind, ordinal, .. }: Instance,
    running: &[(NodeId, Instance)],
    lanes: &mut Lanes,
) {
    let subject = match kind {
        Kind::Stateful => format!("replica {ordinal} of app {app}"),
        Kind::Master => format!("master of app {app}"),
        Kind::Service | Kind::Task => return,
    };
    let same =
        running.iter().filter(|(_, other)| (other.app, other.kind, other.ordinal) == (app, kind, ordinal));
    match names(same.map(|(node, _)| node)) {
        nodes if nodes.is_empty() => lanes.end(subject),
        nodes => lanes.set(subject, nodes),
    }
}

fn view<C: Chapter>(title: &'static str, summary: &'static str, draw: Draw) -> StateView<C::Probe> {
    let mut running = Vec::new();
    StateView::new(title, summary, move |node, probe, lanes| {
        let Some(run) = C::run(probe) else { return };
        running.retain(|other| *other != (node, run.instance));
        running.extend((run.state == State::Running).then_some((node, run.instance)));
        draw(node, run.instance, &running, lanes);
    })
}
