//! A cycle of transactions: its name, the levels that it violates, and its explanation.

use rustc_hash::FxHashMap;

use super::findings::Finding;
use super::graph::{EdgeKinds, Graph};
use super::level::{Isolation, Levels, Order};
use super::shortest_cycle::Step;
use super::transactions::{Transaction, Transactions};
use crate::cycle::{self, Edge, Node};

/// A simple cycle of transactions. Each step has a transaction and the kind of its outgoing edge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cycle(pub(crate) Vec<Step>);

impl Cycle {
    /// Replaces each vertex by the transaction at that index.
    pub(crate) fn with_transactions(mut self, transactions: &[u32]) -> Cycle {
        for step in &mut self.0 {
            step.0 = transactions[step.0 as usize];
        }
        self
    }

    /// Splits a closed path that may visit a vertex twice into simple cycles. Auxiliary vertices are left
    /// out: the edge that leads to them continues to the next transaction.
    pub(crate) fn simple_cycles(graph: &Graph, path: &[Step]) -> Vec<Cycle> {
        let mut cycles = Vec::new();
        let mut open: Vec<Step> = Vec::new();
        let transactions = || path.iter().filter(|(vertex, _)| graph.is_transaction(*vertex));
        for step in transactions().chain(transactions().next()) {
            if let Some(index) = open.iter().position(|(vertex, _)| *vertex == step.0) {
                cycles.push(Cycle(open.split_off(index)).shortened());
            }
            open.push(*step);
        }
        cycles
    }

    /// Joins neighbouring edges of session order, and of real time, as both relations are transitive.
    fn shortened(mut self) -> Cycle {
        let previous = |steps: &[Step], index: usize| steps[(index + steps.len() - 1) % steps.len()].1;
        let mut index = 0;
        while index < self.0.len() {
            let kind = self.0[index].1;
            let is_transitive = [EdgeKinds::PROCESS, EdgeKinds::REALTIME].contains(&kind);
            if is_transitive && previous(&self.0, index) == kind && self.0.len() > 2 {
                self.0.remove(index);
            } else {
                index += 1;
            }
        }
        self
    }

    fn count(&self, kind: EdgeKinds) -> usize {
        self.0.iter().filter(|(_, other)| *other == kind).count()
    }

    /// Whether no anti-dependency (rw) edge of the cycle directly follows an edge of one of these kinds.
    fn has_no_rw_after(&self, kinds: EdgeKinds) -> bool {
        let previous = self.0.iter().cycle().skip(self.0.len() - 1);
        self.0
            .iter()
            .zip(previous)
            .all(|((_, kind), (_, previous))| *kind != EdgeKinds::RW || !kinds.contains(*previous))
    }

    /// Which order the cycle needs besides the dependencies of reads and writes: real time, session order, or
    /// none.
    pub(crate) fn order(&self) -> Order {
        if self.count(EdgeKinds::REALTIME) > 0 {
            Order::RealTime
        } else if self.count(EdgeKinds::PROCESS) > 0 {
            Order::Session
        } else {
            Order::Plain
        }
    }

    /// The standard name of this anomaly, such as `G1c`, as in Adya's thesis and Jepsen's checker Elle.
    pub(crate) fn name(&self) -> String {
        let name = match self.count(EdgeKinds::RW) {
            0 if self.count(EdgeKinds::WR) == 0 => "G0",
            0 => "G1c",
            1 => "G-single",
            _ if self.has_no_rw_after(EdgeKinds::RW) => "G-nonadjacent",
            _ => "G2-item",
        };
        match self.order() {
            Order::Plain => name.to_owned(),
            Order::Session => format!("{name}-process"),
            Order::RealTime => format!("{name}-realtime"),
        }
    }

    /// The isolation levels that forbid this cycle.
    ///
    /// The levels of Cerone, Bernardi and Gotsman forbid exactly the cycles that contradict their axioms.
    /// Visibility (VIS) contains at least wr, session order and real time. Where concurrent writers are
    /// forbidden, it also contains ww.
    ///
    /// - Read atomic forbids one rw after one edge of VIS.
    /// - Causal consistency forbids one rw after any number of such edges.
    /// - Consistent view and parallel snapshot isolation forbid one rw after any number of edges without rw.
    /// - Prefix consistency and snapshot isolation give each transaction a snapshot point and a later commit
    ///   point. An rw edge leads from a snapshot to a commit, and a wr edge from a commit to a snapshot. A ww
    ///   edge leads from a commit to a commit (prefix) or to a snapshot (snapshot isolation). The points form
    ///   a cycle exactly if no rw follows an edge that leads to a commit.
    pub(crate) fn violates(&self) -> Levels {
        let [rw, wr, ww] = [EdgeKinds::RW, EdgeKinds::WR, EdgeKinds::WW].map(|kind| self.count(kind));
        let others = self.0.len() - rw;
        let mut weakest = vec![Isolation::RepeatableRead, Isolation::Serializable];
        if rw == 0 {
            weakest.push(if wr == 0 { Isolation::ReadUncommitted } else { Isolation::ReadCommitted });
        }
        if rw == 1 {
            weakest.push(Isolation::ConsistentView);
            if ww == 0 {
                weakest.push(Isolation::Causal);
                if wr == 0 || others == 1 {
                    weakest.push(Isolation::ReadAtomic);
                }
            }
        }
        if self.has_no_rw_after(EdgeKinds::RW) {
            weakest.push(Isolation::Snapshot);
        }
        if self.has_no_rw_after(EdgeKinds::RW.with(EdgeKinds::WW)) {
            weakest.push(Isolation::Prefix);
        }
        Levels::implying(&weakest, self.order())
    }

    /// Explains the cycle. `reason` explains a ww, wr or rw edge between two transactions.
    pub(crate) fn explain(
        &self,
        transactions: &Transactions,
        reason: impl Fn(u32, EdgeKinds, u32, &mut Names<'_>) -> Option<Reason>,
    ) -> Finding {
        let mut names = Names::new(transactions, self.0.iter().map(|(transaction, _)| *transaction));
        let (mut members, mut sentences) = (Vec::new(), Vec::new());
        let (mut nodes, mut edges) = (Vec::new(), Vec::new());
        for (index, (from, kind)) in self.0.iter().enumerate() {
            let to = self.0[(index + 1) % self.0.len()].0;
            let (first, second) = (names.get(*from), names.get(to));
            let [one, two] = [*from, to].map(|transaction| transactions.get(transaction));
            let Reason { key, because, read } = match *kind {
                EdgeKinds::PROCESS => {
                    Reason::without_key(format!("process {} ran {first} before {second}", one.process))
                }
                EdgeKinds::REALTIME => {
                    let (end, start) = (one.completion.unwrap_or(one.invoke), two.invoke);
                    Reason::without_key(format!(
                        "{first} ended at event {end}, before {second} began at event {start}"
                    ))
                }
                kind => reason(*from, kind, to, &mut names).expect("every edge has a reason in the history"),
            };
            members.push(format!("{first} ({})", one.events()));
            sentences.push(format!("{first} must come before {second}: {because}"));
            nodes.push(node(&one));
            let edge = Edge::new(kind.name(), key, because);
            edges.push(match read {
                Some(read) => edge.shown_by(names.name(read), node(&transactions.get(read))),
                None => edge,
            });
        }
        let last = members.pop().unwrap_or_default();
        Finding {
            name: self.name(),
            key: None,
            // The members, and the reads that show the order of writes.
            transactions: names.list,
            because: format!("{} and {last} form a cycle. {}", members.join(", "), sentences.join("; ")),
            violates: self.violates(),
            details: cycle::details(&nodes, &edges),
            marks: Vec::new(),
        }
    }
}

fn node(transaction: &Transaction) -> Node {
    let Transaction { process, invoke, completion } = *transaction;
    Node { process: process.to_string(), invoke, completion }
}

/// Why one transaction comes before another.
#[derive(Debug)]
pub(crate) struct Reason {
    pub(crate) key: Option<String>,
    pub(crate) because: String,
    /// The transaction whose read shows the order of two writes.
    pub(crate) read: Option<u32>,
}

impl Reason {
    pub(crate) fn new(key: String, because: String) -> Reason {
        Reason { key: Some(key), because, read: None }
    }

    fn without_key(because: String) -> Reason {
        Reason { key: None, because, read: None }
    }

    /// Attaches the transaction whose read shows the order.
    pub(crate) fn shown_by(self, read: u32) -> Reason {
        Reason { read: Some(read), ..self }
    }
}

/// Names for the transactions in the explanation of a cycle. Its members are T1, T2, and so on. Higher
/// numbers are for other transactions, whose reads show the order of writes.
#[derive(Debug)]
pub(crate) struct Names<'a> {
    transactions: &'a Transactions,
    list: Vec<u32>,
    indices: FxHashMap<u32, usize>,
    /// The number of transactions on the cycle.
    members: usize,
}

impl<'a> Names<'a> {
    fn new(transactions: &'a Transactions, members: impl Iterator<Item = u32>) -> Names<'a> {
        let list: Vec<u32> = members.collect();
        let indices = list.iter().copied().zip(0..).collect();
        Names { transactions, members: list.len(), list, indices }
    }

    fn index(&mut self, transaction: u32) -> usize {
        *self.indices.entry(transaction).or_insert_with(|| {
            self.list.push(transaction);
            self.list.len() - 1
        })
    }

    fn name(&mut self, transaction: u32) -> String {
        cycle::name(self.index(transaction))
    }

    /// The name of a transaction in an explanation. A transaction outside the cycle also gets its event
    /// indices.
    pub(crate) fn get(&mut self, transaction: u32) -> String {
        let name = self.name(transaction);
        if self.index(transaction) < self.members {
            name
        } else {
            format!("{name} ({})", self.transactions.get(transaction).events())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::level::{Isolation, Level};
    use super::{Cycle, EdgeKinds, Graph};

    const WW: EdgeKinds = EdgeKinds::WW;
    const WR: EdgeKinds = EdgeKinds::WR;
    const RW: EdgeKinds = EdgeKinds::RW;
    const PROCESS: EdgeKinds = EdgeKinds::PROCESS;
    const REALTIME: EdgeKinds = EdgeKinds::REALTIME;

    fn cycle(kinds: &[EdgeKinds]) -> Cycle {
        Cycle((0..).zip(kinds.iter().copied()).collect())
    }

    #[test]
    fn a_cycle_is_named_for_its_edges() {
        for (kinds, name) in [
            (&[WW, WW][..], "G0"),
            (&[WW, PROCESS], "G0-process"),
            (&[WW, WR], "G1c"),
            (&[WR, REALTIME, PROCESS], "G1c-realtime"),
            (&[RW, WR, WW], "G-single"),
            (&[RW, PROCESS], "G-single-process"),
            (&[RW, WW, RW, WR], "G-nonadjacent"),
            (&[RW, WW, RW, REALTIME], "G-nonadjacent-realtime"),
            (&[RW, RW], "G2-item"),
            (&[RW, WW, RW], "G2-item"),
            (&[RW, RW, PROCESS], "G2-item-process"),
        ] {
            assert_eq!(cycle(kinds).name(), name);
        }
    }

    #[test]
    fn a_cycle_violates_its_levels_and_no_weaker_ones() {
        use Isolation as I;
        for (kinds, weakest) in [
            (&[WW, WW][..], &[I::ReadUncommitted][..]),
            (&[WW, WR], &[I::ReadCommitted]),
            (&[RW, WR], &[I::ReadAtomic]),
            (&[RW, WR, WR], &[I::Causal, I::RepeatableRead]),
            (&[RW, WW], &[I::ParallelSnapshot, I::RepeatableRead]),
            (&[RW, WW, WR], &[I::Prefix, I::ParallelSnapshot, I::RepeatableRead]),
            (&[RW, WR, RW, WR], &[I::Prefix, I::RepeatableRead]),
            (&[RW, WW, RW, WR], &[I::Snapshot, I::RepeatableRead]),
            (&[RW, RW], &[I::RepeatableRead]),
            (&[RW, RW, WR], &[I::RepeatableRead]),
        ] {
            let violated = cycle(kinds).violates();
            for level in Level::all() {
                let expected = weakest.iter().any(|one| level.isolation.implies(*one));
                assert_eq!(violated.contains(level), expected, "{kinds:?}, {level}");
            }
        }
    }

    #[test]
    fn neighbouring_edges_of_one_order_are_joined() {
        let shortened = |kinds: &[EdgeKinds]| cycle(kinds).shortened().0;
        assert_eq!(shortened(&[RW, PROCESS, PROCESS, PROCESS]), [(0, RW), (1, PROCESS)]);
        assert_eq!(shortened(&[PROCESS, RW, PROCESS, PROCESS]), [(1, RW), (2, PROCESS)]);
        assert_eq!(shortened(&[REALTIME, REALTIME, RW, WR, WR]), [(0, REALTIME), (2, RW), (3, WR), (4, WR)]);
        assert_eq!(shortened(&[RW, PROCESS, REALTIME]), [(0, RW), (1, PROCESS), (2, REALTIME)]);
    }

    #[test]
    fn a_path_that_crosses_itself_is_two_cycles() {
        let graph = Graph::build(3, |graph| graph.edge(0, 1, RW)).unwrap();
        let cycles = Cycle::simple_cycles(&graph, &[(0, RW), (1, WR), (2, WW), (1, WR)]);
        assert_eq!(cycles, [Cycle(vec![(1, WR), (2, WW)]), Cycle(vec![(0, RW), (1, WR)])]);
        let cycles = Cycle::simple_cycles(&graph, &[(0, RW), (1, PROCESS), (2, PROCESS)]);
        assert_eq!(cycles, [Cycle(vec![(0, RW), (1, PROCESS)])], "each is shortened");
    }
}
