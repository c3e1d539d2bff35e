//! Random choices without repetition.

use rand::seq::SliceRandom;
use rashomon_core::Rng;

/// A shuffled bag: every item is drawn once before any item is drawn again.
#[derive(Debug)]
pub(super) struct Bag<T> {
    all: Vec<T>,
    left: Vec<T>,
    /// Number of times the bag was filled.
    rounds: u64,
}

impl<T: Clone> Bag<T> {
    pub(super) fn new(all: Vec<T>) -> Bag<T> {
        Bag { all, left: Vec::new(), rounds: 0 }
    }

    /// Whether `item` belongs to the bag, even if it has been drawn already.
    pub(super) fn contains(&self, item: &T) -> bool
    where
        T: PartialEq,
    {
        self.all.contains(item)
    }

    /// Returns `item` to the bag, to be drawn as soon as every item has been drawn once.
    pub(super) fn put_back(&mut self, item: T) {
        self.left.insert(if self.rounds > 1 { self.left.len() } else { 0 }, item);
    }

    /// The next item; `None` if the bag has no items.
    pub(super) fn draw(&mut self, rng: &mut Rng) -> Option<T> {
        if self.left.is_empty() {
            self.left.clone_from(&self.all);
            self.left.shuffle(rng);
            self.rounds += 1;
        }
        self.left.pop()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_that_is_put_back_waits_only_for_the_first_round() {
        let mut bag = Bag::new((0..5).collect());
        let rng = &mut rashomon_core::Seed(1).rng();
        for others in [4, 0] {
            let item = bag.draw(rng).unwrap();
            bag.put_back(item);
            assert_eq!(std::iter::from_fn(|| bag.draw(rng)).position(|other| other == item), Some(others));
        }
    }
}
