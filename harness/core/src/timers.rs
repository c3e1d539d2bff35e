//! The timers of one node.

use crate::Time;

/// Named instants of a node's monotonic clock. Setting a timer again reschedules it.
///
/// A node has few timers and reschedules them far more often than they fire. So they are kept in a vector
/// sorted by name: rescheduling is cheap, and a scan for the next timer is much faster than in a tree.
#[derive(Debug)]
pub struct Timers<T>(Vec<(T, Time)>);

impl<T> Default for Timers<T> {
    fn default() -> Timers<T> {
        Timers(Vec::new())
    }
}

impl<T: Ord> Timers<T> {
    fn position(&self, timer: &T) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(timer))
    }

    /// Sets or reschedules a timer.
    pub fn set(&mut self, timer: T, at: Time) {
        match self.position(&timer) {
            Ok(position) => self.0[position].1 = at,
            Err(position) => self.0.insert(position, (timer, at)),
        }
    }

    /// Cancels a timer, if it is set.
    pub fn cancel(&mut self, timer: &T) {
        if let Ok(position) = self.position(timer) {
            self.0.remove(position);
        }
    }

    /// When the next timer is due.
    pub fn next(&self) -> Option<Time> {
        self.0.iter().map(|(_, at)| *at).min()
    }

    /// Removes the earliest timer if it is due. Ties are broken by name.
    pub fn pop_due(&mut self, now: Time) -> Option<T> {
        let next = self.next().filter(|next| *next <= now)?;
        let position = self.0.iter().position(|(_, at)| *at == next)?;
        Some(self.0.remove(position).0)
    }

    /// How many timers are set.
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_in_order_and_can_be_moved_and_cancelled() {
        let mut timers = Timers::default();
        timers.set("a", Time(30));
        timers.set("b", Time(10));
        timers.set("c", Time(20));
        timers.set("d", Time(30));
        timers.set("b", Time(40));
        timers.cancel(&"c");
        timers.cancel(&"never set");
        assert_eq!(timers.next(), Some(Time(30)));
        assert_eq!(timers.pop_due(Time(29)), None);
        assert_eq!(timers.pop_due(Time(50)), Some("a"));
        assert_eq!(timers.pop_due(Time(50)), Some("d"));
        assert_eq!(timers.pop_due(Time(50)), Some("b"));
        assert_eq!((timers.pop_due(Time(50)), timers.count()), (None, 0));
    }
}
