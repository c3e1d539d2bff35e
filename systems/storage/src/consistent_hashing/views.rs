//! The views that the HTML report shows of the ring.

use rashomon_core::{LaneState, Setup, StateView};
use rashomon_kit::{RING_PARTS, names};

use super::config::{Config, Promise};
use super::protocol::Probe;
use super::ring::{Epoch, Placement, SAMPLE};
use crate::figures::{KEYS_MOVED, PEAK_LOAD};

/// All views. Both systems place keys in the same way.
pub(super) fn all(setup: &Setup) -> Vec<StateView<Probe>> {
    Config::new(setup, Promise::Strict)
        .into_iter()
        .map(|config| ring(config.virtual_nodes, config.modulo))
        .chain([figures()])
        .collect()
}

fn figures() -> StateView<Probe> {
    StateView::of_figures(|_, probe, lanes| {
        if let Probe::Change { members, before, moved, most, .. } = *probe
            && members > before
        {
            lanes.sample(&KEYS_MOVED, 100.0 * moved as f64 / SAMPLE as f64);
            lanes.sample(&PEAK_LOAD, (most * members) as f64 / SAMPLE as f64);
        }
    })
}

fn ring(virtual_nodes: u64, modulo: bool) -> StateView<Probe> {
    let mut latest = Epoch(0);
    StateView::new(
        "Ring",
        "The members of each ring, and the first replica of the keys in each part of the circle. The other lanes show which ring \
         each node knows.",
        move |node, probe, lanes| {
            let Probe::Enter { epoch, members } = probe else { return };
            if *epoch > latest {
                latest = *epoch;
                let placement = Placement::new(members, virtual_nodes, modulo);
                let text = format!("ring {epoch}: {}", names(members));
                lanes.set("ring", LaneState::ring(text, placement.owners(RING_PARTS)));
            }
            let place = if members.contains(&node) { "" } else { "outside " };
            lanes.set(node.to_string(), format!("{place}ring {epoch}"));
        },
    )
}

#[cfg(test)]
mod tests {

    use rashomon_core::{NodeId, SmallSet};
    use rashomon_kit::testing::shown;

    use super::*;

    #[test]
    fn the_first_node_of_a_later_ring_shows_it() {
        let enter = |node, epoch, members: &[u16]| {
            let members = members.iter().copied().map(NodeId).collect();
            (node, Probe::Enter { epoch: Epoch(epoch), members })
        };
        let probes = [enter(1, 1, &[1, 2]), enter(2, 1, &[1, 2]), enter(1, 2, &[1]), enter(2, 2, &[1])];
        assert_eq!(
            shown(ring(64, false), &probes),
            [
                "n1: ring 1",
                "ring: ring 1: n1 n2",
                "n2: ring 1",
                "n1: ring 2",
                "ring: ring 2: n1",
                "n2: outside ring 2"
            ]
        );
    }

    /// When one of four nodes leaves, only its own parts of the ring move. With placement by modulo, nearly
    /// all move.
    #[test]
    fn parts_that_move() {
        let moved = |modulo| {
            let owners = |count| {
                let members: SmallSet<NodeId> = NodeId::first(count).into_iter().collect();
                Placement::new(&members, 64, modulo).owners(RING_PARTS).collect::<Vec<_>>()
            };
            owners(4).iter().zip(owners(3)).filter(|(one, other)| *one != other).count()
        };
        let (ring, formula) = (moved(false), moved(true));
        assert!(
            (30..60).contains(&ring) && (110..160).contains(&formula),
            "{ring} and {formula} of {RING_PARTS}"
        );
    }
}
