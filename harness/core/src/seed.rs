//! All random numbers of a run descend from one seed, which is printed.

use std::fmt;

use rand::SeedableRng;
use serde::{Deserialize, Serialize};

/// The random number generator of Rashomon. It gives the same numbers on every machine.
pub type Rng = rand_chacha::ChaCha8Rng;

/// The number from which all random numbers of a run descend.
///
/// Each component has its own seed, which is derived from its name. So a component can use more random
/// numbers without changing those of any other component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed(pub u64);

impl Seed {
    /// The seed of a component of the run.
    pub fn split(self, component: &str) -> Seed {
        // FNV-1a over the name, then the finaliser of SplitMix64. Unlike the hasher of `std`, they never
        // change.
        let name = component.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        self.split_number(name)
    }

    /// The seed of part `number` of a component.
    pub fn split_number(self, number: u64) -> Seed {
        let mut z = self
            .0
            .wrapping_add(number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
            .wrapping_add(0x9e37_79b9_7f4a_7c15);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Seed(z ^ (z >> 31))
    }

    /// The random numbers of this seed.
    pub fn rng(self) -> Rng {
        Rng::seed_from_u64(self.0)
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use rand::seq::{IndexedRandom, SliceRandom};
    use rand::{Rng as _, RngExt};

    use super::*;

    #[test]
    fn a_seed_always_gives_the_same_numbers() {
        // If these numbers change, every seed that was ever recorded gives another run.
        let draws: Vec<u64> = {
            let mut rng = Seed(42).split("nemesis").rng();
            (0..3).map(|_| rng.next_u64()).collect()
        };
        assert_eq!(
            draws,
            [12_061_818_260_346_670_668, 15_042_072_191_599_082_101, 10_339_685_562_486_028_517]
        );
    }

    /// Guards against a new version of `rand` that generates the same raw numbers, but derives other ranges
    /// or shuffles from them.
    #[test]
    fn a_seed_always_gives_the_same_choices() {
        let (mut rng, mut items) = (Seed(42).rng(), [1_u64, 2, 3, 4, 5, 6, 7]);
        let mut choices: Vec<u64> = Vec::new();
        for _ in 0..100 {
            items.shuffle(&mut rng);
            choices.extend(items.sample(&mut rng, 3));
            choices.extend(items.choose(&mut rng));
            choices.extend(items.choose_weighted(&mut rng, |item| *item).ok());
            choices.extend([rng.random_range(3..1_000_u64), rng.random_range(0..=9_usize) as u64]);
            choices.extend([rng.random::<f64>(), rng.random_range(0.5..2.0)].map(f64::to_bits));
            choices.extend([rng.random_bool(0.3), rng.random_ratio(2, 7)].map(u64::from));
        }
        assert_eq!(choices.into_iter().fold(Seed(0), Seed::split_number), Seed(12_089_249_845_167_969_558));
    }

    #[test]
    fn each_component_has_its_own_numbers() {
        let seed = Seed(7);
        assert_ne!(seed.split("network"), seed.split("clients"));
        assert_ne!(seed.split_number(0), seed);
        assert_ne!(seed.split_number(1), seed.split_number(2));
    }
}
