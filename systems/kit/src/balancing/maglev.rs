//! Consistent hashing and connection tracking, from sections 3.4 and 3.3 of Eisenbud et al., *Maglev* (2016).

use std::collections::VecDeque;

use rashomon_core::{Context, Protocol, Seed};

/// The size of the lookup table. It is prime, so that stepping through the table with any stride visits all
/// slots.
const SLOTS: usize = 1021;

/// The backend of each slot; empty if all weights are 0.
///
/// Each backend prefers the slots in an order of its own. They take turns to claim their next free slot, with
/// as many turns as their weight. So shares are almost exact, and most slots keep their backend when another
/// one leaves.
fn populate(weights: &[u32]) -> Vec<usize> {
    let hash = |name, backend: usize| (Seed(backend as u64).split(name).0 >> 32) as usize;
    let mut next: Vec<usize> = (0..weights.len()).map(|backend| hash("offset", backend) % SLOTS).collect();
    let rounds = 0..weights.iter().copied().max().unwrap_or(0);
    let turns = rounds.flat_map(|round| (0..weights.len()).filter(move |backend| weights[*backend] > round));
    let mut table = vec![None; SLOTS];
    for backend in turns.cycle().take(SLOTS) {
        let skip = hash("skip", backend) % (SLOTS - 1) + 1;
        while table[next[backend]].is_some() {
            next[backend] = (next[backend] + skip) % SLOTS;
        }
        table[next[backend]] = Some(backend);
    }
    table.into_iter().flatten().collect()
}

/// Maximum number of flows that a proxy tracks.
pub fn max_flows<P: Protocol>(cx: &Context<'_, P>) -> usize {
    cx.limit(1024, 4)
}

/// The lookup table, and the tracked flows.
#[derive(Debug, Default)]
pub struct Maglev {
    table: Vec<usize>,
    /// The backend of each flow, the latest first. A change of the table does not move these flows.
    tracked: VecDeque<(u64, usize)>,
}

impl Maglev {
    pub(super) fn rebuild(&mut self, weights: &[u32]) {
        self.table = populate(weights);
        self.tracked.retain(|(_, backend)| weights[*backend] > 0);
    }

    fn tracked(&self, flow: u64) -> Option<usize> {
        self.tracked.iter().find(|(other, _)| *other == flow).map(|(_, backend)| *backend)
    }

    /// The backend of a flow. At most `limit` flows are tracked.
    pub(super) fn choose(&mut self, flow: u64, limit: usize) -> usize {
        self.tracked(flow).unwrap_or_else(|| {
            let backend = self.table[(Seed(flow).split("flow").0 % SLOTS as u64) as usize];
            self.tracked.push_front((flow, backend));
            self.tracked.truncate(limit);
            backend
        })
    }
}

#[cfg(test)]
mod tests {
    use super::populate;

    #[test]
    fn maglev_shares_evenly_and_moves_little_when_a_backend_leaves() {
        let slots = |table: &[usize], backend| table.iter().filter(|other| **other == backend).count();
        let (before, after) = (populate(&[1; 10]), populate(&[1, 1, 1, 0, 1, 1, 1, 1, 1, 1]));
        assert!((0..10).all(|backend| (102..=103).contains(&slots(&before, backend))));
        let moved = before.iter().zip(&after).filter(|(old, new)| **old != 3 && old != new).count();
        assert!(slots(&after, 3) == 0 && moved < before.len() / 20, "{moved}");
        assert_eq!(slots(&populate(&[3, 1]), 1), 255);
    }
}
