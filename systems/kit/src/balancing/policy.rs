//! The ways to choose a backend. Backends are positions in the proxy's list of candidates.

use rand::RngExt;
use rashomon_core::{Context, Protocol};

use super::maglev::{Maglev, max_flows};
use crate::brief;

/// What a policy knows about one backend.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// Its share of the calls, or 0 if it is not available.
    pub weight: u32,
    /// The number of its calls in progress.
    pub load: usize,
}

/// A way to choose a backend, with its state.
#[derive(Debug)]
pub enum Policy {
    /// Smooth weighted round-robin, with the credit of each backend. For each call, every backend gains its
    /// weight in credit. The one with the most credit is chosen, and pays the sum of all weights.
    Smooth(Vec<i64>),
    /// Weighted round-robin.
    RoundRobin {
        /// The number of the next turn. Turns count through the backends, round after round.
        next: usize,
        /// For a seeded bug: after skipping an unavailable backend, advance by only one turn.
        advances_by_one: bool,
    },
    /// A random backend, in proportion to the weights.
    Random,
    /// Of two random backends, the one with the lower load.
    TwoChoices,
    /// Consistent hashing of flows.
    Maglev(Maglev),
}

/// Chooses an available backend randomly, in proportion to its weight. Backends in `except` are skipped.
pub fn draw<P: Protocol>(backends: &[Candidate], except: &[usize], cx: &mut Context<'_, P>) -> Option<usize> {
    let candidates = (0..backends.len()).filter(|backend| !except.contains(backend));
    let mut lots =
        candidates.flat_map(|backend| std::iter::repeat_n(backend, backends[backend].weight as usize));
    lots.nth(cx.rng().random_range(0..lots.clone().count().max(1)))
}

impl Policy {
    /// The policy of this name; `smooth` for any other name.
    pub fn named(name: &str) -> Policy {
        match name {
            "round-robin" => Policy::RoundRobin { next: 0, advances_by_one: false },
            "random" => Policy::Random,
            "two-choices" => Policy::TwoChoices,
            "maglev" => Policy::Maglev(Maglev::default()),
            _ => Policy::Smooth(Vec::new()),
        }
    }

    /// How closely this policy follows the weights, as reported to clients.
    pub fn sharing(&self) -> &'static str {
        match self {
            Policy::Smooth(_) | Policy::RoundRobin { .. } => "rotation",
            Policy::Random => "random",
            Policy::TwoChoices | Policy::Maglev(_) => "other",
        }
    }

    /// Resets the policy's state, after the weight or the health of a backend has changed.
    pub fn rebuild(&mut self, backends: &[Candidate]) {
        match self {
            Policy::Smooth(credits) => *credits = vec![0; backends.len()],
            Policy::RoundRobin { next, .. } => *next = 0,
            Policy::Random | Policy::TwoChoices => {}
            Policy::Maglev(maglev) => {
                maglev.rebuild(&backends.iter().map(|backend| backend.weight).collect::<Vec<_>>());
            }
        }
    }

    /// The backend for a new call; `None` if none is available.
    pub fn choose<P: Protocol>(
        &mut self,
        backends: &[Candidate],
        flow: u64,
        cx: &mut Context<'_, P>,
    ) -> Option<usize> {
        let (count, weight) = (backends.len(), |backend: usize| backends[backend].weight);
        let heaviest = (0..count).map(weight).max().filter(|weight| *weight > 0)?;
        match self {
            Policy::Smooth(credits) => {
                (0..count).for_each(|backend| credits[backend] += i64::from(weight(backend)));
                let best = (0..count)
                    .filter(|backend| weight(*backend) > 0)
                    .min_by_key(|backend| -credits[*backend])?;
                credits[best] -= i64::from((0..count).map(weight).sum::<u32>());
                Some(best)
            }
            Policy::RoundRobin { next, advances_by_one } => {
                let turns = count * heaviest as usize;
                let turn = (*next..*next + turns)
                    .find(|turn| weight(turn % count) as usize > turn % turns / count)?;
                let stays_behind = weight(*next % count) == 0 && *advances_by_one;
                *next = (if stays_behind { *next } else { turn } + 1) % turns;
                Some(turn % count)
            }
            Policy::Random => draw(backends, &[], cx),
            Policy::TwoChoices => {
                let first = draw(backends, &[], cx)?;
                let load = |one: usize, other| backends[one].load * weight(other) as usize;
                draw(backends, &[first], cx)
                    .filter(|second| load(*second, first) < load(first, *second))
                    .or(Some(first))
            }
            Policy::Maglev(maglev) => Some(maglev.choose(flow, max_flows(cx))),
        }
    }

    /// The name of the policy, and its position in the rotation if it has one.
    pub fn describe(&self) -> String {
        match self {
            Policy::Smooth(credits) => brief(format_args!("smooth, credits {credits:?}")),
            Policy::RoundRobin { next, .. } => format!("round-robin, next turn {next}"),
            Policy::Random => "random".to_owned(),
            Policy::TwoChoices => "two-choices".to_owned(),
            Policy::Maglev(_) => "maglev".to_owned(),
        }
    }
}
