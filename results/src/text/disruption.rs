//! Formats disruptions as text.

use rashomon_core::{Disruption, Link, NodeId, OrderBy, Skew, SmallSet};

use crate::text::describe;

/// The nodes or links of a disruption in one line: `n1 n2 | n3 n4 n5`, `n4`, `20% lost on every link`.
///
/// `nodes` are all nodes of the cluster, which are needed to recognise a partition into groups.
pub fn resolved(disruption: &Disruption, nodes: &SmallSet<NodeId>) -> String {
    match disruption {
        Disruption::Links { links, rule, .. } => {
            let mut parts = Vec::new();
            if rule.cut {
                parts.push(cut(links, nodes));
            }
            let mut changes = Vec::new();
            if !rule.delay.is_zero() {
                changes.push(format!("+{}", describe::span(rule.delay)));
            }
            if !rule.jitter.is_zero() {
                changes.push(format!("+0 to {}", describe::span(rule.jitter)));
            }
            for (percent, what) in [
                (rule.loss, "lost"),
                (rule.duplicate, "duplicated"),
                (rule.reorder, "reordered"),
                (rule.corrupt, "corrupted"),
            ] {
                if percent > 0 {
                    changes.push(format!("{percent}% {what}"));
                }
            }
            if rule.bandwidth > 0 {
                changes.push(format!("at most {} bytes per second", describe::count(rule.bandwidth.into())));
            }
            if !changes.is_empty() {
                let only = rule.message.map_or_default(|name| format!(" for {:?}", name.as_str()));
                parts.push(format!("{}{only} on {}", changes.join(", "), describe_links(links, nodes)));
            }
            parts.join("; ")
        }
        Disruption::SlowDisk { nodes, at_least, at_most } => format!(
            "{}: fsync {} to {} slower",
            names(nodes),
            describe::span(*at_least),
            describe::span(*at_most)
        ),
        Disruption::SlowNode { nodes, factor } => format!("{}: {factor} times slower", names(nodes)),
        Disruption::Preempt { nodes, calls } if !calls.is_empty() => {
            format!("{}: before {}", names(nodes), calls.join(", "))
        }
        Disruption::Clock { nodes, skew } => format!("{}: {}", names(nodes), clock(*skew)),
        Disruption::Membership { steps } => {
            let steps: Vec<String> = steps.iter().map(names).collect();
            format!("members {}", steps.join(", then "))
        }
        Disruption::Kill { nodes }
        | Disruption::PowerOff { nodes }
        | Disruption::Pause { nodes }
        | Disruption::Restart { nodes }
        | Disruption::Wipe { nodes }
        | Disruption::Preempt { nodes, .. }
        | Disruption::Operational { nodes, .. }
        | Disruption::FullDisk { nodes } => names(nodes),
    }
}

/// Describes a clock skew.
fn clock(skew: Skew) -> String {
    match skew {
        Skew::Ahead(by) => format!("clock {} ahead", describe::span(by)),
        Skew::Behind(by) => format!("clock {} behind", describe::span(by)),
        Skew::Strobe { by, every } => {
            format!("clock jumps {} ahead and back every {}", describe::span(by), describe::span(every))
        }
        Skew::Fast(percent) => format!("clock runs {percent}% fast"),
        Skew::Slow(percent) => format!("clock runs {percent}% slow"),
    }
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

fn describe_links(links: &[Link], nodes: &SmallSet<NodeId>) -> String {
    let nodes = endpoints(links, nodes);
    let common = common_nodes(links);
    if links.len() == nodes.len() * nodes.len().saturating_sub(1) {
        "every link".to_owned()
    } else if common.is_empty() {
        format!("{} links", links.len())
    } else {
        format!("the links of {}", names(&common))
    }
}

/// The nodes, and the clients if these links name them.
fn endpoints(links: &[Link], nodes: &SmallSet<NodeId>) -> SmallSet<NodeId> {
    let clients = links.iter().any(|link| link.is_of_clients()).then_some(NodeId::CLIENTS);
    nodes.iter().copied().chain(clients).collect()
}

/// Describes a cut by its groups if it separates groups completely (`n1 n2 | n3 n4 n5`), otherwise link by
/// link.
fn cut(links: &[Link], nodes: &SmallSet<NodeId>) -> String {
    let nodes = endpoints(links, nodes);
    let cut: SmallSet<Link> = links.iter().copied().collect();
    let severed = |a: NodeId, b: NodeId| {
        cut.contains(&Link { from: a, to: b }) || cut.contains(&Link { from: b, to: a })
    };
    let mut left: SmallSet<NodeId> = nodes.clone();
    let mut groups: Vec<SmallSet<NodeId>> = Vec::new();
    while let Some(seed) = left.pop_first() {
        let mut group = SmallSet::from([seed]);
        let mut pending = vec![seed];
        while let Some(node) = pending.pop() {
            let joined: Vec<NodeId> = left.iter().copied().filter(|other| !severed(node, *other)).collect();
            for other in joined {
                left.remove(&other);
                group.insert(other);
                pending.push(other);
            }
        }
        groups.push(group);
    }
    let inside =
        |link: &Link| groups.iter().any(|group| group.contains(&link.from) && group.contains(&link.to));
    let between: usize = groups.iter().map(|group| group.len() * (nodes.len() - group.len())).sum();
    if groups.len() > 1 && cut.len() == between && !cut.iter().any(inside) {
        groups.order_by_key(SmallSet::len);
        return groups.iter().map(names).collect::<Vec<_>>().join(" | ");
    }
    link_by_link(&cut)
}

fn link_by_link(cut: &SmallSet<Link>) -> String {
    const MANY: usize = 8;
    let mut parts: Vec<String> = Vec::new();
    for link in cut {
        let back = cut.contains(&Link { from: link.to, to: link.from });
        if !back {
            parts.push(format!("{}->{}", link.from, link.to));
        } else if link.from < link.to {
            parts.push(format!("{}-{}", link.from, link.to));
        }
    }
    if parts.len() > MANY {
        let more = parts.len() - MANY;
        parts.truncate(MANY);
        parts.push(format!("and {more} more"));
    }
    format!("cut: {}", parts.join(", "))
}

/// The nodes that all of the links have in common.
pub(crate) fn common_nodes(links: &[Link]) -> Vec<NodeId> {
    let Some(first) = links.first() else { return Vec::new() };
    let touches = |node: &NodeId| links.iter().all(|link| link.from == *node || link.to == *node);
    [first.from, first.to].into_iter().filter(touches).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rashomon_core::FaultKind;
    use rashomon_core::switch::LinkRule;

    use super::*;

    fn nodes() -> SmallSet<NodeId> {
        NodeId::first(5).into_iter().collect()
    }

    /// The links between two groups of nodes; 0 means the clients.
    fn links(groups: [&[u16]; 2], both: bool) -> Vec<Link> {
        let mut links = Vec::new();
        let endpoint = |number: u16| if number == 0 { NodeId::CLIENTS } else { NodeId(number) };
        for from in groups[0] {
            for to in groups[1] {
                let (from, to) = (endpoint(*from), endpoint(*to));
                links.push(Link { from, to });
                if both {
                    links.push(Link { from: to, to: from });
                }
            }
        }
        links
    }

    #[test]
    fn a_complete_cut_is_described_by_its_groups() {
        assert_eq!(cut(&links([&[2, 4], &[1, 3, 5]], true), &nodes()), "n2 n4 | n1 n3 n5");
        assert_eq!(cut(&links([&[3], &[1, 2, 4, 5]], true), &nodes()), "n3 | n1 n2 n4 n5");
    }

    #[test]
    fn any_other_cut_is_described_by_its_links() {
        assert_eq!(
            cut(&links([&[3], &[1, 2, 4, 5]], false), &nodes()),
            "cut: n3->n1, n3->n2, n3->n4, n3->n5"
        );
        // A bridge: n3 joins both sides.
        assert_eq!(cut(&links([&[1, 2], &[4, 5]], true), &nodes()), "cut: n1-n4, n1-n5, n2-n4, n2-n5");
    }

    #[test]
    fn clients_are_mentioned_only_where_their_links_are_affected() {
        assert_eq!(cut(&links([&[2], &[0, 1, 3, 4, 5]], true), &nodes()), "n2 | n1 n3 n4 n5 clients");
        let silent = cut(&links([&[2], &[0, 1]], false), &nodes());
        assert_eq!(silent, "cut: n2->n1, n2->clients");
        let rule = LinkRule { bandwidth: 20_000, ..LinkRule::default() };
        let links = links([&[0], &[1, 2, 3, 4, 5]], true);
        let slow = Disruption::Links { kind: FaultKind::Bandwidth, links, rule };
        assert_eq!(resolved(&slow, &nodes()), "at most 20,000 bytes per second on the links of clients");
    }

    #[test]
    fn link_rules_are_described_with_their_links() {
        let every: Vec<Link> = Link::all(&NodeId::first(5)).collect();
        let rule = LinkRule { delay: Duration::from_millis(50), loss: 20, ..LinkRule::default() };
        let disruption = Disruption::Links { kind: FaultKind::Delay, links: every, rule };
        assert_eq!(resolved(&disruption, &nodes()), "+50 ms, 20% lost on every link");
    }

    #[test]
    fn a_change_of_membership_is_described_step_by_step() {
        let steps = vec![NodeId::first(2), vec![NodeId(1), NodeId(5)]];
        let text = resolved(&Disruption::Membership { steps }, &nodes());
        assert_eq!(text, "members n1 n2, then n1 n5");
    }

    #[test]
    fn a_wrong_clock_is_described_with_its_error() {
        let text = |skew| resolved(&Disruption::Clock { nodes: vec![NodeId(3), NodeId(4)], skew }, &nodes());
        assert_eq!(text(Skew::Ahead(Duration::from_secs(2))), "n3 n4: clock 2.00 s ahead");
        assert_eq!(text(Skew::Slow(5)), "n3 n4: clock runs 5% slow");
        let (by, every) = (Duration::from_millis(200), Duration::from_millis(20));
        assert_eq!(text(Skew::Strobe { by, every }), "n3 n4: clock jumps 200 ms ahead and back every 20 ms");
    }
}
