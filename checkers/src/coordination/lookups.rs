//! Checks that the nodes of a distributed hash table eventually agree on the correct owner of each key.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Phase, Value, Verdict};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream, map_bytes};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "lookup-agreement";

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
type Place = (String, u64);

/// The result of a lookup.
struct Answer {
    /// The index of its invocation.
    op: u64,
    key: String,
    /// The position of the key.
    position: u64,
    owner: Place,
    asked: Place,
    hops: Option<u64>,
}

impl Answer {
    /// Parses the result of a lookup. Returns `None` if the lookup did not succeed, and an error if it is
    /// malformed.
    fn new(pair: &Pair<'_>) -> Result<Option<Answer>, String> {
        if pair.invoke.f != "lookup" {
            return Err(wrong(pair, format!("a ring of nodes has no operation `{}`", pair.invoke.f)));
        }
        let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) else { return Ok(None) };
        let value = &completion.value;
        let place = |name: &str| {
            let [node, position] = value.get(name)?.as_array()?.as_slice() else { return None };
            Some((node.as_str()?.to_owned(), position.as_u64()?))
        };
        let position = value.get("position").and_then(Value::as_u64);
        match (position, place("owner"), place("asked")) {
            (Some(position), Some(owner), Some(asked)) => {
                let (op, key) = (pair.invoke.index, pair.invoke.key.clone().unwrap_or_default());
                let hops = value.get("hops").and_then(Value::as_u64);
                Ok(Some(Answer { op, key, position, owner, asked, hops }))
            }
            _ => Err(format!("op {}: a lookup does not return {value}", completion.index)),
        }
    }

    /// Whether `position` lies at or after the key, and before the reported owner.
    fn skips(&self, position: u64) -> bool {
        let (key, owner) = (self.position, self.owner.1);
        if key <= owner { (key..owner).contains(&position) } else { position >= key || position < owner }
    }

    /// The answer in words.
    fn show(&self) -> String {
        format!("{} named {} as the owner of key {} (op {})", self.asked.0, self.owner.0, self.key, self.op)
    }
}

impl Checker for LookupAgreement {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(
            Box::new(Lookups { findings: Findings::within(budget), ..Lookups::default() }),
            history,
            budget,
        )
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Lookups>::default())))
    }
}

#[derive(Default)]
struct Lookups {
    answers: usize,
    /// The first position of each key and node, with the operation that has shown it.
    positions: BTreeMap<(&'static str, String), (u64, u64)>,
    finals: Vec<Answer>,
    /// The nodes to which clients have sent final lookups.
    asked: BTreeSet<String>,
    findings: Findings,
}

impl Lookups {
    /// Finds keys and nodes that have two positions.
    fn check_positions(&mut self, answer: &Answer) {
        let nodes = [&answer.owner, &answer.asked].map(|(node, position)| ("node", node, *position));
        for (kind, name, position) in [("key", &answer.key, answer.position)].into_iter().chain(nodes) {
            let (before, first) =
                *self.positions.entry((kind, name.clone())).or_insert((position, answer.op));
            if before != position {
                self.findings.report("moved-position", &[first, answer.op], || {
                    format!("{kind} {name} is at {before} (op {first}) and at {position} (op {})", answer.op)
                });
            }
        }
    }
}

impl Recorder for Lookups {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let is_final = pair.invoke.phase() == Phase::Final;
        self.asked.extend(pair.invoke.node.iter().filter(|_| is_final).cloned());
        let Some(answer) = Answer::new(pair)? else { return Ok(()) };
        self.answers += 1;
        self.check_positions(&answer);
        self.finals.extend(is_final.then_some(answer));
        Ok(())
    }

    fn bytes(&self) -> usize {
        map_bytes::<(&str, String, u64, u64)>(self.positions.len()) + size_of_val(self.finals.as_slice())
    }

    fn check(self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let Lookups { answers, mut finals, asked, mut findings, .. } = *self;
        finals.order_by(|answer| answer.op);
        let members: BTreeMap<&str, &Answer> =
            finals.iter().map(|answer| (&*answer.asked.0, answer)).collect();
        let mut first: BTreeMap<&str, &Answer> = BTreeMap::new();
        for answer in &finals {
            if let Some(other) = members.values().find(|other| answer.skips(other.asked.1)) {
                let (member, owner) = (&other.asked.0, &answer.owner.0);
                findings.report("wrong-owner", &[other.op, answer.op], || {
                    format!("{}, but {member} lies between the key and {owner}", answer.show())
                });
            }
            let first = *first.entry(&answer.key).or_insert(answer);
            if first.owner.0 != answer.owner.0 {
                findings.report("divergent-lookups", &[first.op, answer.op], || {
                    format!("{}, but {}", first.show(), answer.show())
                });
            }
            if !asked.is_empty() && !asked.contains(&answer.owner.0) {
                findings.report("unknown-owner", &[answer.op], || {
                    format!("{}, which is none of the nodes", answer.show())
                });
            }
        }
        let facts =
            format!("{answers} lookups, {} of them final, through {} nodes", finals.len(), members.len());
        let tested = if finals.is_empty() {
            Err("no final lookup succeeded")
        } else {
            Ok(": each named the right owner")
        };
        let counts = [("lookups", answers), ("final_lookups", finals.len()), ("nodes", members.len())];
        let verdict = findings.read_operations(archive)?.conclude(NAME, &ORDER, &facts, tested, &counts);
        let hops: Vec<u64> = finals.iter().filter_map(|answer| answer.hops).collect();
        let Some(most) = hops.iter().max() else { return Ok(verdict) };
        let mean = hops.iter().sum::<u64>() as f64 / hops.len() as f64;
        Ok(verdict.with_stat("mean_hops", (mean * 100.0).round() / 100.0).with_stat("most_hops", *most))
    }
}
