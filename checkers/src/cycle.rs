//! Finds dependency cycles between operations, and describes them in anomalies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use petgraph::Graph;
use petgraph::algo::kosaraju_scc;
use petgraph::dot::Dot;
use petgraph::graph::{DiGraph, NodeIndex};
use rashomon_core::history::Pair;
use rashomon_core::{Map, Value};
use serde_json::json;

/// The strongly connected components of a graph that have more than one vertex.
pub(crate) fn components(graph: &DiGraph<(), ()>) -> impl Iterator<Item = BTreeSet<u32>> {
    let components = kosaraju_scc(graph).into_iter().filter(|component| component.len() > 1);
    components.map(|component| component.into_iter().map(|vertex| vertex.index() as u32).collect())
}

/// A shortest cycle through the first vertex of a strongly connected component.
pub(crate) fn shortest(graph: &DiGraph<(), ()>, component: &BTreeSet<u32>) -> Vec<u32> {
    shortest_of(graph, component, 1)
}

/// The shortest cycle through any of the first `starts` vertices of a strongly connected component.
pub(crate) fn shortest_of(graph: &DiGraph<(), ()>, component: &BTreeSet<u32>, starts: usize) -> Vec<u32> {
    let cycles = component.iter().take(starts).map(|start| through(*start, graph, component));
    cycles.min_by_key(Vec::len).unwrap_or_default()
}

/// A shortest cycle through a vertex of a strongly connected component.
fn through(start: u32, graph: &DiGraph<(), ()>, component: &BTreeSet<u32>) -> Vec<u32> {
    let mut predecessors: BTreeMap<u32, u32> = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(vertex) = queue.pop_front() {
        let next = graph.neighbors(NodeIndex::from(vertex)).map(|next| next.index() as u32);
        for next in next.filter(|next| component.contains(next)) {
            if next == start {
                let mut cycle = vec![vertex];
                while let Some(before) = cycle.last().and_then(|last| predecessors.get(last)) {
                    cycle.push(*before);
                }
                cycle.reverse();
                return cycle;
            }
            predecessors.entry(next).or_insert_with(|| {
                queue.push_back(next);
                vertex
            });
        }
    }
    unreachable!("every vertex of a strongly connected component is on a cycle")
}

/// One operation of a cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) process: String,
    pub(crate) invoke: u64,
    pub(crate) completion: Option<u64>,
}

impl Node {
    pub(crate) fn of(pair: &Pair<'_>) -> Node {
        Node {
            process: pair.invoke.process.to_string(),
            invoke: pair.invoke.index,
            completion: pair.completion.map(|op| op.index),
        }
    }

    fn to_json(&self, name: &str) -> Value {
        let Node { process, invoke, completion } = self;
        json!({"name": name, "process": process, "invoke": invoke, "completion": completion})
    }
}

/// Why one operation comes before the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Edge {
    /// `ww`, `wr`, `rw`, `process` or `realtime`.
    class: &'static str,
    key: Option<String>,
    /// A sentence that calls the operations by their names: see [`name`].
    because: String,
    /// The name and the operation of a read that shows the order of two writes.
    read: Option<(String, Node)>,
}

impl Edge {
    pub(crate) fn new(class: &'static str, key: Option<String>, because: String) -> Edge {
        Edge { class, key, because, read: None }
    }

    /// Attaches the read that shows the order of the edge's two writes.
    pub(crate) fn shown_by(self, name: String, read: Node) -> Edge {
        Edge { read: Some((name, read)), ..self }
    }
}

/// The name of an operation, by its index in the cycle: T1, T2, ...
pub(crate) fn name(index: usize) -> String {
    format!("T{}", index + 1)
}

/// The details of an anomaly that is a cycle: its `transactions`, the `edges` between them, and the cycle in
/// Graphviz's `dot`. Each edge leads from the node with its index to the next, and the last edge to the first
/// node.
pub(crate) fn details(nodes: &[Node], edges: &[Edge]) -> Map<String, Value> {
    assert_eq!(nodes.len(), edges.len(), "a cycle has as many edges as nodes");
    let mut graph = Graph::new();
    let mut transactions = Vec::new();
    let mut vertices = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let (name, Node { process, invoke, completion }) = (name(index), node);
        let events = completion.map_or_else(|| invoke.to_string(), |end| format!("{invoke}-{end}"));
        vertices.push(graph.add_node(format!("{name} (process {process}, events {events})")));
        transactions.push(node.to_json(&name));
    }
    let mut list = Vec::new();
    for (index, Edge { class, key, because, read }) in edges.iter().enumerate() {
        let next = (index + 1) % nodes.len();
        let label = key.as_ref().map_or_else(|| (*class).to_owned(), |key| format!("{class} {key}"));
        graph.add_edge(vertices[index], vertices[next], label);
        let mut edge = json!({
            "from": name(index), "to": name(next), "class": class, "key": key, "because": because,
        });
        if let Some((name, read)) = read {
            edge["read"] = read.to_json(name);
        }
        list.push(edge);
    }
    let mut details = Map::new();
    details.insert("transactions".to_owned(), transactions.into());
    details.insert("edges".to_owned(), list.into());
    details.insert("dot".to_owned(), Dot::new(&graph).to_string().into());
    details
}

#[cfg(test)]
mod tests {
    use petgraph::graph::DiGraph;
    use serde_json::{Value, json};

    use super::{Edge, Node, components, details, shortest};

    #[test]
    fn details_close_the_cycle_and_escape_names() {
        let node = |invoke, completion| Node { process: "3".to_owned(), invoke, completion };
        let nodes = [node(0, Some(4)), node(2, None)];
        let key = Some("a\"];\n\\".to_owned());
        let edges = [
            Edge::new("ww", key, "T3 read [1, 2]".to_owned()).shown_by("T3".to_owned(), node(5, Some(6))),
            Edge::new("realtime", None, "T2 ended before T1 began".to_owned()),
        ];
        let details = details(&nodes, &edges);
        assert_eq!(details["edges"][1]["from"], "T2");
        assert_eq!(details["edges"][1]["to"], "T1");
        let read = json!({"name": "T3", "process": "3", "invoke": 5, "completion": 6});
        assert_eq!((&details["edges"][0]["read"], details["edges"][1].get("read")), (&read, None));
        assert_eq!(details["transactions"][1]["completion"], Value::Null);
        let dot = details["dot"].as_str().unwrap();
        assert!(dot.contains(r#"0 [ label = "T1 (process 3, events 0-4)" ]"#), "{dot}");
        assert!(dot.contains(r#"0 -> 1 [ label = "ww a\"];\l\\" ]"#), "{dot}");
    }

    #[test]
    fn a_shortest_cycle_is_found_in_each_component() {
        let graph = DiGraph::from_edges([(0, 1), (1, 2), (2, 3), (3, 0), (2, 0), (3, 4), (5, 6), (6, 5)]);
        let mut cycles: Vec<Vec<u32>> =
            components(&graph).map(|component| shortest(&graph, &component)).collect();
        cycles.sort_unstable();
        assert_eq!(cycles, [vec![0, 1, 2], vec![5, 6]]);
    }
}
