//! Unique numbers for writes that replace a value.

use rand::RngExt;
use rashomon_core::Rng;

/// Every number with this many digits fits a signed 32-bit integer.
const MAX_DIGITS: usize = 9;

/// A source of positive numbers that never repeats one.
#[derive(Debug, Default)]
pub(crate) struct Numbers {
    /// Whether each number has a random length, so that a shorter value often replaces a longer one.
    /// Otherwise the numbers are 1, 2, 3 and so on.
    pub(crate) has_mixed_lengths: bool,
    /// How many numbers of each length are used.
    used: [i64; MAX_DIGITS],
}

impl Numbers {
    /// The smallest unused number that has at least the drawn length.
    pub(crate) fn draw(&mut self, rng: &mut Rng) -> i64 {
        let first = |zeros: usize| 10_i64.pow(zeros as u32);
        let shortest = if self.has_mixed_lengths { rng.random_range(0..MAX_DIGITS) } else { 0 };
        let has_room = |zeros: &usize| self.used[*zeros] < 9 * first(*zeros);
        let zeros = (shortest..MAX_DIGITS).find(has_room).unwrap_or(MAX_DIGITS - 1);
        self.used[zeros] += 1;
        first(zeros) + self.used[zeros] - 1
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::Seed;

    use super::*;

    #[test]
    fn by_default_numbers_count_up_and_use_no_randomness() {
        let (mut numbers, mut rng) = (Numbers::default(), Seed(1).rng());
        assert!((1..2000).all(|expected| numbers.draw(&mut rng) == expected));
        assert_eq!(rng, Seed(1).rng());
    }

    #[test]
    fn mixed_numbers_are_unique_fit_32_bits_and_often_get_shorter() {
        let (mut numbers, mut rng) =
            (Numbers { has_mixed_lengths: true, ..Numbers::default() }, Seed(1).rng());
        let drawn: Vec<i32> = (0..30_000).map(|_| numbers.draw(&mut rng).try_into().unwrap()).collect();
        assert_eq!(drawn.iter().collect::<BTreeSet<_>>().len(), drawn.len());
        assert!(drawn[29_000..].windows(2).filter(|pair| pair[1].ilog10() < pair[0].ilog10()).count() > 250);
    }
}
