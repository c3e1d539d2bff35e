//! Checks that the nodes of a distributed hash table eventually agree on the correct owner of each key.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Phase, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, wrong};
use crate::undecided::Undecided;

/// Checks lookups in a ring of nodes, such as Chord.
///
/// Operation: `lookup`. Keys and nodes have positions on a circle, and a key belongs to the first node at or
/// after its position. The `ok` value has the `position` of the key, its `owner`, and `asked`, the node that
/// answered. Each node is a pair of name and position. It may have `hops`, which are counted.
///
/// A *final* lookup is invoked with [`Phase::Final`]: after all faults, and when the ring has had time to
/// settle. Other lookups may name any node, since the ring may be changing.
///
/// - *wrong owner*: a final lookup skips a node that is closer to the key and that answers final lookups;
/// - *divergent lookups*: two final lookups of a key name different nodes;
/// - *unknown owner*: a final lookup names a node to which no client sends final lookups;
/// - *moved position*: two lookups give different positions for the same key or node.
///
/// Each is *invalid*. *Unknown* when no final lookup succeeded.
#[derive(Clone, Copy, Debug, Default)]
pub struct LookupAgreement;

/// The anomalies, the worst first.
const ORDER: [&str; 4] = ["wrong-owner", "divergent-lookups", "unknown-owner", "moved-position"];

/// A node with its position.
type Place<'h> = (&'h str, u64);

/// The result of a lookup.
struct Answer<'h> {
    pair: Pair<'h>,
    /// The position of the key.
    position: u64,
    owner: Place<'h>,
    asked: Place<'h>,
    hops: Option<u64>,
}

impl<'h> Answer<'h> {
    /// Parses the result of a lookup. Returns `None` if the lookup did not succeed, and an error if it is
    /// malformed.
    fn new(pair: Pair<'h>) -> Result<Option<Answer<'h>>, String> {
        if pair.invoke.f != "lookup" {
            return Err(wrong(&pair, format!("a ring of nodes has no operation `{}`", pair.invoke.f)));
        }
        let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) else { return Ok(None) };
        let value = &completion.value;
        let place = |name: &str| {
            let [node, position] = value.get(name)?.as_array()?.as_slice() else { return None };
            Some((node.as_str()?, position.as_u64()?))
        };
        let position = value.get("position").and_then(Value::as_u64);
        match (position, place("owner"), place("asked")) {
            (Some(position), Some(owner), Some(asked)) => {
                let hops = value.get("hops").and_then(Value::as_u64);
                Ok(Some(Answer { pair, position, owner, asked, hops }))
            }
            _ => Err(format!("op {}: a lookup does not return {value}", completion.index)),
        }
    }

    fn is_final(&self) -> bool {
        self.pair.invoke.phase() == Phase::Final
    }

    fn key(&self) -> &'h str {
        self.pair.invoke.key.as_deref().unwrap_or_default()
    }

    /// Whether `position` lies at or after the key, and before the reported owner.
    fn skips(&self, position: u64) -> bool {
        let (key, owner) = (self.position, self.owner.1);
        if key <= owner { (key..owner).contains(&position) } else { position >= key || position < owner }
    }

    /// The answer in words.
    fn show(&self) -> String {
        let (asked, owner, op) = (self.asked.0, self.owner.0, self.pair.invoke.index);
        format!("{asked} named {owner} as the owner of key {} (op {op})", self.key())
    }
}

impl Decide for LookupAgreement {
    fn name(&self) -> &'static str {
        "lookup-agreement"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut answers: Vec<Answer<'_>> = Vec::new();
        for pair in history.pairs() {
            answers.extend(Answer::new(pair)?);
            budget.check(pair.invoke.index, answers.len() * size_of::<Answer<'_>>())?;
        }
        let mut anomalies = Anomalies::within(budget);
        check_positions(&answers, &mut anomalies);
        let finals: Vec<&Answer<'_>> = answers.iter().filter(|answer| answer.is_final()).collect();
        let asked: BTreeSet<&str> = history
            .pairs()
            .filter(|pair| pair.invoke.phase() == Phase::Final)
            .filter_map(|pair| pair.invoke.node.as_deref())
            .collect();
        let members: BTreeMap<&str, &Answer<'_>> =
            finals.iter().map(|answer| (answer.asked.0, *answer)).collect();
        let mut first: BTreeMap<&str, &Answer<'_>> = BTreeMap::new();
        for answer in &finals {
            if let Some(other) = members.values().find(|other| answer.skips(other.asked.1)) {
                let (member, owner) = (other.asked.0, answer.owner.0);
                anomalies.report("wrong-owner", [other.pair, answer.pair], || {
                    format!("{}, but {member} lies between the key and {owner}", answer.show())
                });
            }
            let first = *first.entry(answer.key()).or_insert(answer);
            if first.owner.0 != answer.owner.0 {
                anomalies.report("divergent-lookups", [first.pair, answer.pair], || {
                    format!("{}, but {}", first.show(), answer.show())
                });
            }
            if !asked.is_empty() && !asked.contains(answer.owner.0) {
                anomalies.report("unknown-owner", [answer.pair], || {
                    format!("{}, which is none of the nodes", answer.show())
                });
            }
        }
        let facts = format!(
            "{} lookups, {} of them final, through {} nodes",
            answers.len(),
            finals.len(),
            members.len()
        );
        let tested = if finals.is_empty() {
            Err("no final lookup succeeded")
        } else {
            Ok(": each named the right owner")
        };
        let counts = [("lookups", answers.len()), ("final_lookups", finals.len()), ("nodes", members.len())];
        let verdict = anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts);
        let hops: Vec<u64> = finals.iter().filter_map(|answer| answer.hops).collect();
        let Some(most) = hops.iter().max() else { return Ok(verdict) };
        let mean = hops.iter().sum::<u64>() as f64 / hops.len() as f64;
        Ok(verdict.with_stat("mean_hops", (mean * 100.0).round() / 100.0).with_stat("most_hops", *most))
    }
}

/// Finds keys and nodes that have two positions.
fn check_positions(answers: &[Answer<'_>], anomalies: &mut Anomalies) {
    let mut places: BTreeMap<(&str, &str), (u64, Pair<'_>)> = BTreeMap::new();
    for answer in answers {
        let key = ("key", answer.key(), answer.position);
        let nodes = [answer.owner, answer.asked].map(|(node, position)| ("node", node, position));
        for (kind, name, position) in [key].into_iter().chain(nodes) {
            let (before, pair) = *places.entry((kind, name)).or_insert((position, answer.pair));
            if before != position {
                anomalies.report("moved-position", [pair, answer.pair], || {
                    let (one, other) = (pair.invoke.index, answer.pair.invoke.index);
                    format!("{kind} {name} is at {before} (op {one}) and at {position} (op {other})")
                });
            }
        }
    }
}
