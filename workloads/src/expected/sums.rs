//! The sums that a counter may have in the end.

use std::collections::BTreeSet;

use rashomon_core::{Kind, Op};

/// Beyond this many sums, nearly every number between the least and the greatest is one of them.
const MAX_SUMS: usize = 1000;

/// A counter whose operations are `add` and `read`.
#[derive(Debug)]
pub(crate) struct Sums {
    acknowledged: i64,
    /// The sums of any of the adds with an unknown outcome. Once these are too many, only the bounds grow.
    unknown: BTreeSet<i64>,
    least: i64,
    greatest: i64,
}

impl Sums {
    pub(crate) fn new() -> Sums {
        Sums { acknowledged: 0, unknown: [0].into(), least: 0, greatest: 0 }
    }

    pub(crate) fn update(&mut self, op: &Op) {
        let Some(amount) = op.value.as_i64().filter(|_| op.f == "add") else { return };
        match op.kind {
            Kind::Ok => self.acknowledged = self.acknowledged.saturating_add(amount),
            Kind::Info => {
                self.least = self.least.saturating_add(amount.min(0));
                self.greatest = self.greatest.saturating_add(amount.max(0));
                if self.unknown.len() < MAX_SUMS {
                    let more: Vec<i64> = self.unknown.iter().map(|sum| sum.saturating_add(amount)).collect();
                    self.unknown.extend(more);
                }
            }
            Kind::Invoke | Kind::Fail => {}
        }
    }

    /// Whether a read has returned none of the possible sums.
    pub(crate) fn is_behind(&self, read: &Op) -> bool {
        let rest = read.value.as_i64().unwrap_or_default().saturating_sub(self.acknowledged);
        if self.unknown.len() < MAX_SUMS {
            !self.unknown.contains(&rest)
        } else {
            !(self.least..=self.greatest).contains(&rest)
        }
    }
}
