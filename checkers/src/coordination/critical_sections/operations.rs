//! The operations on each lock.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Value};

use crate::Budget;
use crate::anomalies::{Anomalies, anomaly, by_key, completed, wrong};
use crate::describe::returned;
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// The maximum number of effects that an anomaly quotes.
const MAX_QUOTED: usize = 12;

/// A read or write that the protected resource accepted: one entry of its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Effect {
    pub(super) work: u64,
    pub(super) token: Option<u64>,
    /// True for a write, false for a read.
    pub(super) is_write: bool,
    pub(super) value: u64,
}

impl Effect {
    /// Describes the effect, such as `wrote 3`.
    pub(super) fn action(self) -> String {
        format!("{} {}", if self.is_write { "wrote" } else { "read" }, self.value)
    }
}

/// The result that a client received for a successful critical section.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer<'h> {
    pub(super) pair: Pair<'h>,
    pub(super) work: u64,
    pub(super) token: Option<u64>,
    pub(super) read: u64,
    pub(super) wrote: u64,
}

/// A read of the journal.
#[derive(Clone, Copy, Debug)]
pub(super) struct JournalRead<'h> {
    pub(super) pair: Pair<'h>,
    /// The number of effects that it returned.
    pub(super) length: usize,
}

/// One lock, and the resource that it protects.
#[derive(Debug, Default)]
pub(super) struct Lock<'h> {
    /// The sections that were requested, by their numbers.
    pub(super) works: BTreeMap<u64, Pair<'h>>,
    pub(super) answers: Vec<Answer<'h>>,
    /// The reads of the journal, in the order of their invocations.
    pub(super) reads: Vec<JournalRead<'h>>,
    /// The longest journal that was read.
    pub(super) journal: Vec<Effect>,
    /// The index in `reads` of the read that returned `journal`.
    longest: Option<usize>,
}

impl<'h> Lock<'h> {
    /// The locks of a history. The error says what is wrong with an operation, or which budget ran out.
    pub(super) fn of(history: &'h History, budget: &Budget<'_>) -> Result<Vec<Lock<'h>>, Undecided> {
        let mut locks = by_key(history, budget, |lock: &mut Lock<'_>, pair| match pair.invoke.f.as_str() {
            "work" => lock.add_work(pair),
            "read" => lock.add_read(pair),
            other => Err(wrong(&pair, format!("a lock has no operation `{other}`"))),
        })?;
        let mut effects = 0;
        for lock in &mut locks {
            if let Some(longest) = lock.longest {
                lock.journal = lock.reads[longest].effects().collect::<Result<_, _>>()?;
            }
            // Parse the other journals now, to report malformed ones. They are compared with the longest
            // later.
            for read in &lock.reads {
                read.effects().try_for_each(|effect| effect.map(drop))?;
            }
            effects += lock.journal.len();
            budget.check(0, effects.saturating_mul(size_of::<Effect>()))?;
        }
        Ok(locks)
    }

    fn add_work(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        let value = &pair.invoke.value;
        let work = value.as_u64().ok_or_else(|| wrong(&pair, format!("work has a number, not {value}")))?;
        if self.works.insert(work, pair).is_some() {
            return Err(wrong(&pair, format!("work {work} is requested a second time")));
        }
        if let Some(answer) = returned(&pair) {
            let number = |field: &str| answer.get(field).and_then(Value::as_u64);
            let has_token = answer.get("token").is_none_or(|token| token.is_null() || token.is_u64());
            let (Some(read), Some(wrote), true) = (number("read"), number("wrote"), has_token) else {
                let index = completed(&pair);
                return Err(format!("op {index}: work returns token, read and wrote, not {answer}"));
            };
            self.answers.push(Answer { pair, work, token: number("token"), read, wrote });
        }
        Ok(0)
    }

    fn add_read(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        let Some(result) = returned(&pair) else { return Ok(0) };
        let Value::Array(list) = result else {
            return Err(format!("op {}: a read returns a journal, not {result}", completed(&pair)));
        };
        if self.longest.is_none_or(|longest| list.len() > self.reads[longest].length) {
            self.longest = Some(self.reads.len());
        }
        self.reads.push(JournalRead { pair, length: list.len() });
        Ok(0)
    }

    /// The read that returned the longest journal.
    pub(super) fn longest(&self) -> Option<Pair<'h>> {
        self.longest.map(|longest| self.reads[longest].pair)
    }

    /// The operation that requested a section.
    pub(super) fn work(&self, work: u64) -> Option<Pair<'h>> {
        self.works.get(&work).copied()
    }

    /// The name of a section, with its operation.
    pub(super) fn name(&self, work: u64) -> String {
        match self.works.get(&work) {
            Some(pair) => format!("work {work} (op {})", pair.invoke.index),
            None => format!("work {work}"),
        }
    }
}

impl<'h> JournalRead<'h> {
    /// Parses the entries of the journal that this read returned.
    pub(super) fn effects(&self) -> impl Iterator<Item = Result<Effect, String>> + use<'h> {
        let completion = self.pair.completion;
        let list = completion.and_then(|op| op.value.as_array()).map_or(&[][..], Vec::as_slice);
        let index = completion.map_or(0, |op| op.index);
        list.iter().map(move |value| {
            parse(value).ok_or_else(|| format!("op {index}: {value} is not an effect of a journal"))
        })
    }

    pub(super) fn invoked(&self) -> u64 {
        self.pair.invoke.index
    }

    pub(super) fn completed(&self) -> u64 {
        completed(&self.pair)
    }
}

fn parse(value: &Value) -> Option<Effect> {
    let [work, token, f, value] = value.as_array()?.as_slice() else { return None };
    let is_write = match f.as_str()? {
        "read" => false,
        "write" => true,
        _ => return None,
    };
    let token = if token.is_null() { None } else { Some(token.as_u64()?) };
    Some(Effect { work: work.as_u64()?, token, is_write, value: value.as_u64()? })
}

/// Pairs each item with the highest-ranked item that ended before it began, if any, as `(earlier, item)`.
/// `items` must be sorted by start; `times` returns an item's start and end.
pub(super) fn greatest_before<T, R: PartialOrd>(
    items: &[T],
    times: impl Fn(&T) -> (u64, u64),
    rank: impl Fn(&T) -> R,
) -> Vec<(&T, &T)> {
    let mut by_end: Vec<&T> = items.iter().collect();
    by_end.order_by(|item| times(item).1);
    let mut ended = by_end.into_iter().peekable();
    let mut greatest: Option<&T> = None;
    let mut found = Vec::new();
    for item in items {
        while let Some(before) = ended.next_if(|before| times(before).1 < times(item).0) {
            greatest = greatest.filter(|most| rank(most) >= rank(before)).or(Some(before));
        }
        found.extend(greatest.map(|before| (before, item)));
    }
    found
}

/// Adds an anomaly with the operations and the effects of the longest journal that show it.
pub(super) fn report(
    anomalies: &mut Anomalies,
    name: &'static str,
    ops: &[Option<Pair<'_>>],
    effects: &[Effect],
    because: String,
) {
    anomalies.add(name, || {
        let evidence = if effects.is_empty() { Vec::new() } else { vec![quote(effects)] };
        Anomaly { evidence, ..anomaly(name, because, ops.iter().copied().flatten().collect(), []) }
    });
}

/// Formats effects as text. Omits the middle of a long list.
fn quote(effects: &[Effect]) -> String {
    let mut quoted: Vec<String> = effects
        .iter()
        .map(|effect| {
            format!("work {} with token {} {}", effect.work, show_token(effect.token), effect.action())
        })
        .collect();
    let more = quoted.len().saturating_sub(MAX_QUOTED);
    if more > 0 {
        quoted.splice(MAX_QUOTED / 2..MAX_QUOTED / 2 + more, [format!("{more} more")]);
    }
    format!("the journal: {}", quoted.join("; "))
}

pub(super) fn show_token(token: Option<u64>) -> String {
    token.map_or_else(|| "none".to_owned(), |token| token.to_string())
}
