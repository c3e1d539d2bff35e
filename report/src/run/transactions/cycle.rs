//! A cycle of transactions, as an anomaly describes it.

use std::collections::BTreeSet;

use maud::{Html, html};
use rashomon_core::Anomaly;
use rashomon_results::describe;
use serde_json::Value;

/// Maximum number of edges listed.
const LISTED: usize = 200;

/// A cycle of transactions. Edge `i` leads from member `i` to the next member, wrapping around at the end.
#[derive(Debug)]
pub(crate) struct Cycle {
    pub(crate) members: Vec<Member>,
    pub(crate) edges: Vec<Edge>,
}

/// One transaction.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) name: String,
    /// The index of its invocation.
    pub(crate) invoke: u64,
    pub(crate) process: String,
}

/// A dependency that orders one transaction before the next.
#[derive(Debug)]
pub(crate) struct Edge {
    pub(crate) class: Class,
    pub(crate) key: Option<String>,
    pub(crate) because: String,
    /// For two writes: the transaction whose read shows their order. It may be outside the cycle.
    pub(crate) reader: Option<Member>,
}

/// The kind of an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Ww,
    Wr,
    Rw,
    Process,
    RealTime,
}

impl Class {
    fn parse(text: &str) -> Option<Class> {
        let all = [Class::Ww, Class::Wr, Class::Rw, Class::Process, Class::RealTime];
        all.into_iter().find(|class| class.name() == text)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Class::Ww => "ww",
            Class::Wr => "wr",
            Class::Rw => "rw",
            Class::Process => "process",
            Class::RealTime => "realtime",
        }
    }

    /// Explains an edge of this class.
    fn meaning(self) -> &'static str {
        match self {
            Class::Ww => "wrote the version before the next one's",
            Class::Wr => "wrote the version that the next one read",
            Class::Rw => "read a version that the next one replaced",
            Class::Process => "ran earlier in the same process",
            Class::RealTime => "ended before the next one started",
        }
    }
}

impl Edge {
    /// A short label: `rw x`.
    pub(crate) fn label(&self, longest: usize) -> String {
        match &self.key {
            Some(key) => format!("{} {}", self.class.name(), describe::shortened(key, longest)),
            None => self.class.name().to_owned(),
        }
    }
}

impl Cycle {
    /// The cycle of an anomaly; `None` if the anomaly is not a cycle, or lacks details.
    pub(crate) fn of(anomaly: &Anomaly) -> Option<Cycle> {
        let list = |name: &str| anomaly.details.get(name).and_then(Value::as_array);
        let text = |value: &Value, name: &str| value.get(name).and_then(Value::as_str).map(str::to_owned);
        let member = |value: &Value| {
            Some(Member {
                name: describe::shortened(&text(value, "name")?, 12),
                invoke: value.get("invoke")?.as_u64()?,
                process: describe::shortened(&text(value, "process")?, 12),
            })
        };
        let edge = |value: &Value| {
            Some(Edge {
                class: Class::parse(value.get("class")?.as_str()?)?,
                key: text(value, "key"),
                because: text(value, "because")?,
                reader: value.get("read").and_then(member),
            })
        };
        let members: Vec<Member> = list("transactions")?.iter().map(member).collect::<Option<_>>()?;
        let edges: Vec<Edge> = list("edges")?.iter().map(edge).collect::<Option<_>>()?;
        (members.len() > 1 && members.len() == edges.len()).then_some(Cycle { members, edges })
    }

    pub(crate) fn after(&self, number: usize) -> &Member {
        &self.members[(number + 1) % self.members.len()]
    }

    /// The edges of a transaction: the incoming and the outgoing one.
    pub(crate) fn edges_of(&self, number: usize) -> [&Edge; 2] {
        [&self.edges[(number + self.edges.len() - 1) % self.edges.len()], &self.edges[number]]
    }

    /// The transactions outside the cycle whose reads show the order of its writes.
    pub(crate) fn readers(&self) -> impl Iterator<Item = &Member> {
        let mut known: BTreeSet<u64> = self.members.iter().map(|member| member.invoke).collect();
        let readers = self.edges.iter().take(LISTED).filter_map(|edge| edge.reader.as_ref());
        readers.filter(move |reader| known.insert(reader.invoke))
    }

    /// The name of the transaction with this invocation.
    pub(crate) fn name_of(&self, invoke: u64) -> Option<&str> {
        let mut all = self.members.iter().chain(self.readers());
        all.find(|member| member.invoke == invoke).map(|member| member.name.as_str())
    }

    /// Lists the explanations of the edges. The arrows of the drawing link to them by `id` and their number.
    pub(crate) fn list(&self, id: &str) -> Html {
        html! {
            ol.edges {
                @for (number, edge) in self.edges.iter().enumerate().take(LISTED) {
                    li id=(format!("{id}-{number}")) {
                        span.step { (self.members[number].name) " → " (self.after(number).name) }
                        span.edge.(edge.class.name()) { (edge.label(24)) }
                        span.why { (describe::clean(&edge.because, 600)) }
                    }
                }
                @if self.edges.len() > LISTED { li { span.why { "and " (self.edges.len() - LISTED) " more" } } }
            }
        }
    }

    /// Explains the classes of edges in this cycle.
    pub(crate) fn legend(&self) -> Html {
        let all = [Class::Ww, Class::Wr, Class::Rw, Class::Process, Class::RealTime];
        let is_used = |class: &Class| self.edges.iter().any(|edge| edge.class == *class);
        html! {
            p.hint {
                "An arrow leads from a transaction to one that must come after it. "
                @for class in all.into_iter().filter(is_used) {
                    span.edge.(class.name()) { (class.name()) } " " (class.meaning()) ". "
                }
                @if self.edges.iter().any(|edge| edge.reader.is_some()) {
                    "A dotted line comes from the transaction whose read shows the order of two writes."
                }
            }
        }
    }
}
