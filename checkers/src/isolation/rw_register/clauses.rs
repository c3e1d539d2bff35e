//! The clauses that the search for a serial order has learned.

use rustc_hash::FxHashMap;

/// A literal: the first transaction comes before the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Before(pub(super) u32, pub(super) u32);

/// A learned clause: at least one of these literals is false. They are sorted, without duplicates.
pub(super) type Clause = Vec<Before>;

/// All learned clauses.
#[derive(Debug, Default)]
pub(super) struct Clauses {
    list: Vec<Clause>,
    /// The clauses with a literal in which this transaction comes first.
    by_first: FxHashMap<u32, Vec<u32>>,
}

impl Clauses {
    /// Adds a clause with at least one literal, unless it is known already.
    pub(super) fn learn(&mut self, clause: Clause) {
        let is_known = |number: &u32| self.list[*number as usize] == clause;
        let candidates = clause.first().and_then(|literal| self.by_first.get(&literal.0));
        if candidates.is_some_and(|candidates| candidates.iter().any(is_known)) {
            return;
        }
        let number = self.list.len() as u32;
        for Before(first, _) in &clause {
            let clauses = self.by_first.entry(*first).or_default();
            if clauses.last() != Some(&number) {
                clauses.push(number);
            }
        }
        self.list.push(clause);
    }

    pub(super) fn literals(&self, clause: u32) -> &[Before] {
        &self.list[clause as usize]
    }

    /// Finds a clause that would be violated if `transaction` ran next; `is_true` evaluates literals for that
    /// case. Returns a transaction that would satisfy the clause by running first, and the clause. Prefers
    /// the clause with the fewest such transactions.
    pub(super) fn find_violated(
        &self,
        transaction: u32,
        is_true: impl Fn(Before) -> bool,
    ) -> Option<(u32, u32)> {
        let candidates = self.by_first.get(&transaction)?.iter().copied();
        let own = |clause: u32| self.literals(clause).iter().filter(|literal| literal.0 == transaction);
        let violated =
            candidates.filter(|clause| self.literals(*clause).iter().all(|literal| is_true(*literal)));
        let clause = violated.min_by_key(|clause| own(*clause).count())?;
        Some((own(clause).next()?.1, clause))
    }
}
