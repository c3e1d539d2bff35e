//! Cycles of transactions: each polled a message of the one before, or came after it in its process or in
//! real time.

use rashomon_core::{Kind, Process};

use super::transactions::{Entry, NONE, Transaction, Transactions};
use crate::Budget;
use crate::findings::{Finding, Findings};
use crate::isolation::{self, EdgeKinds, Graph, MicroOps, Reason};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// Maximum number of passes in `have_instants`.
const MAX_PASSES: usize = 16;

/// A fast proof that there is no cycle: gives each transaction an instant between its call and its end, later
/// than the senders of the messages that it polled. Returns false if that fails or takes too many passes.
fn have_instants(transactions: &Transactions) -> bool {
    // An instant is an event index and a tie-breaking counter.
    let mut instants: Vec<(u32, u32)> =
        transactions.list.iter().map(|transaction| (transaction.call, 0)).collect();
    for _ in 0..MAX_PASSES {
        let mut is_final = true;
        for (number, transaction) in transactions.list.iter().enumerate() {
            let mut instant = instants[number];
            for polled in transactions.polls(number) {
                let sender = transactions.messages[polled.message as usize].sender;
                if sender != number as u32
                    && transactions.sender(polled.message).is_some_and(|sent| sent.outcome != Kind::Fail)
                {
                    let (event, count) = instants[sender as usize];
                    instant = instant.max((event, count + 1));
                }
            }
            if transaction.outcome == Kind::Ok && instant.0 >= transaction.end {
                return false;
            }
            is_final &= instant == instants[number] || transactions.sends(number).is_empty();
            instants[number] = instant;
        }
        if is_final {
            return true;
        }
    }
    false
}

/// The names of cycles that need only messages, also process order, or also real time.
const NAMES: [&str; 3] = ["G1c", "G1c-process", "G1c-realtime"];

/// Finds cycles of transactions.
pub(super) fn find_cycles(
    transactions: &Transactions,
    findings: &mut Findings,
    budget: &Budget<'_>,
) -> Result<(), Undecided> {
    if have_instants(transactions) {
        return Ok(());
    }
    let mut events = Vec::with_capacity(transactions.list.len() * 2);
    for (number, Transaction { call, end, outcome, .. }) in transactions.list.iter().enumerate() {
        events.push((*call, Kind::Invoke, number));
        events.extend((*end != NONE).then_some((*end, *outcome, number)));
    }
    events.order_by(|(event, ..)| *event);
    budget.check(0, transactions.bytes() + events.len() * 64)?;
    // A vertex is the place of a transaction in the order of calls.
    let mut ordered = isolation::Transactions::new(true);
    let mut vertices = vec![0; transactions.list.len()];
    for (event, kind, number) in events {
        if let Process::Client(process) = transactions.list[number].process {
            (vertices[number], _) = ordered.add(process, "", kind, event.into(), MicroOps::default())?;
        }
    }
    let sender = |polled: &Entry| {
        let sent = transactions.sender(polled.message).filter(|sent| sent.outcome != Kind::Fail);
        sent.map(|_| vertices[transactions.messages[polled.message as usize].sender as usize])
    };
    let graph = Graph::build(ordered.len() as u32, |graph| {
        ordered.add_order_edges(&ordered.numbers().collect::<Vec<_>>(), graph);
        for (number, reader) in vertices.iter().enumerate() {
            for sender in transactions.polls(number).iter().filter_map(sender) {
                graph.edge(sender, *reader, EdgeKinds::WR);
            }
        }
    })?;
    let found = isolation::find_cycles(&graph, budget);
    for mut cycle in found.list {
        let earliest = (0..cycle.0.len()).min_by_key(|index| cycle.0[*index].0).unwrap_or(0);
        cycle.0.rotate_left(earliest);
        findings.add(NAMES[cycle.order() as usize], || {
            let finding = cycle.explain(&ordered, |from, _, to, names| {
                let reader = vertices.iter().position(|vertex| *vertex == to)?;
                let polled = transactions.polls(reader).iter().find(|polled| sender(polled) == Some(from))?;
                let (log, message) =
                    (transactions.key_name(polled.key), transactions.message(polled.message));
                let (reader, sender) = (names.get(to), names.get(from));
                let because = format!("{reader} polled {message} from {log}, which {sender} sent");
                Some(Reason::new(log.to_owned(), because))
            });
            let calls = finding.transactions.iter().map(|one| ordered.invocation(*one)).collect();
            Finding { because: finding.because, calls, key: None, details: finding.details }
        });
    }
    if found.is_exhausted { Err(Undecided::out_of_time()) } else { Ok(()) }
}
