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
    /// The next number.
    pub(crate) fn draw(&mut self, rng: &mut Rng) -> i64 {
        self.take(if self.has_mixed_lengths { rng.random_range(0..MAX_DIGITS) } else { 0 })
    }

    /// The number that replaces `old`. With mixed lengths it is usually one digit shorter, until no shorter
    /// number is left. Then it has the full length again.
    pub(crate) fn draw_after(&mut self, old: Option<i64>, rng: &mut Rng) -> i64 {
        if !self.has_mixed_lengths || rng.random_ratio(1, 5) {
            return self.draw(rng);
        }
        let shorter = old.and_then(|old| (old.checked_ilog10()? as usize).checked_sub(1));
        self.take(shorter.filter(|zeros| self.has_room(*zeros)).unwrap_or(MAX_DIGITS - 1))
    }

    /// Takes the smallest unused number that is at least 10 to the power of `zeros`.
    fn take(&mut self, zeros: usize) -> i64 {
        let zeros = (zeros..MAX_DIGITS).find(|zeros| self.has_room(*zeros)).unwrap_or(MAX_DIGITS - 1);
        self.used[zeros] += 1;
        10_i64.pow(zeros as u32) + self.used[zeros] - 1
    }

    fn has_room(&self, zeros: usize) -> bool {
        self.used.get(zeros).is_some_and(|used| *used < 9 * 10_i64.pow(zeros as u32))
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
        assert!((1..2000).all(|expected| numbers.draw_after(Some(50), &mut rng) == expected));
        assert_eq!(rng, Seed(1).rng());
    }

    #[test]
    fn mixed_numbers_are_unique_fit_32_bits_and_often_get_shorter() {
        let (mut numbers, mut rng) =
            (Numbers { has_mixed_lengths: true, ..Numbers::default() }, Seed(1).rng());
        let all = std::iter::successors(Some(0), |old| Some(numbers.draw_after(Some(*old), &mut rng)));
        let drawn: Vec<i32> = all.take(30_000).map(|number| number.try_into().unwrap()).collect();
        assert_eq!(drawn.iter().collect::<BTreeSet<_>>().len(), drawn.len());
        assert!(drawn[29_000..].windows(2).filter(|pair| pair[1].ilog10() < pair[0].ilog10()).count() > 600);
    }
}
