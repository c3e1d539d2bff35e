//! The views that the HTML report shows of the mesh, and the figure of a comparison.

use rashomon_core::StateView;
use rashomon_core::figure::{Figure, Statistic, Unit};
use rashomon_kit::names;

use super::protocol::Probe;
use super::rules::{Cluster, Configuration};

/// The share of the attempts for which a sidecar knows no instance.
const UNROUTED: Figure = Figure::new("calls without a route", Unit::Percent, Statistic::Mean);

pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![revisions(), configurations(), unrouted()]
}

fn revisions() -> StateView<Probe> {
    let summary = "The revision that the control plane has stored, and how far each sidecar has followed.";
    StateView::new("Revisions", summary, |node, probe, lanes| {
        let state = match probe {
            Probe::Rules { rules } => format!("rolling out {}", rules.revision),
            Probe::Applied { revision } => format!("applied {revision}"),
            Probe::Subscribe => "subscribing".to_owned(),
            Probe::Configured { version, .. } => format!("revision {}", version.revision),
            _ => return,
        };
        lanes.set(node.to_string(), state);
    })
}

fn configurations() -> StateView<Probe> {
    let summary = "Where each frontend sends its calls, and which callers each backend denies.";
    StateView::new("Configurations", summary, |node, probe, lanes| {
        if let Probe::Configured { configuration, ready: true, .. } = probe {
            lanes.set(node.to_string(), describe(configuration));
        }
    })
}

fn describe(configuration: &Configuration) -> String {
    let route = |(cluster, percent): (&Cluster, &u32)| match configuration.endpoints(*cluster) {
        [] => format!("{percent}% to no instance"),
        instances => format!("{percent}% to {}", names(instances)),
    };
    if !configuration.routes.is_empty() {
        configuration.routes.iter().map(route).collect::<Vec<_>>().join(", ")
    } else if configuration.denied.is_empty() {
        "allows all".to_owned()
    } else {
        format!("denies {}", names(&configuration.denied))
    }
}

fn unrouted() -> StateView<Probe> {
    StateView::of_figures(|_, probe, lanes| {
        if let Probe::Route { backend, .. } = probe {
            lanes.sample(&UNROUTED, if backend.is_none() { 100.0 } else { 0.0 });
        }
    })
}
