//! Parses a fault as it is typed in a shell: its name, its target, and its other fields as `name=value`.

use rashomon_core::{Fault, FaultKind, Map, MessagePoint, NodeId, Point, Shape, Value, unknown};
use rashomon_plan::{Plan, plain};
use serde_json::json;

/// The names of targets, besides nodes and roles.
pub(super) const TARGETS: [&str; 7] = ["leader", "follower", "one", "minority", "majority", "all", "clients"];
pub(super) const CHANGES: [&str; 3] = ["shrink", "grow", "replace"];

/// The names of partitions, besides nodes and roles.
pub(super) fn shapes() -> Vec<&'static str> {
    Shape::NAMED.iter().map(|(_, name)| *name).chain(["follower"]).collect()
}

/// The default values of the fields of a fault of this kind.
pub(super) fn defaults(kind: FaultKind) -> Map<String, Value> {
    let fault = match kind {
        FaultKind::Custom(name) => json!({"fault": "custom", "name": name}),
        builtin => json!({"fault": builtin.name()}),
    };
    let fault: Fault = serde_json::from_value(fault).expect("every field of a fault has a default");
    json!(fault).as_object().cloned().unwrap_or_default()
}

/// Parses the words after the name of a fault, and checks the fault as that of a plan.
pub(super) fn parse(kind: FaultKind, words: &[&str], plan: &Plan) -> Result<(Fault, Option<Point>), String> {
    let mut fields = defaults(kind);
    let mut point = Map::new();
    let (options, mut targets): (Vec<&str>, Vec<&str>) = words.iter().partition(|word| word.contains('='));
    for (name, text) in options.iter().filter_map(|option| option.split_once('=')) {
        let value = |text: &str| text.parse::<Value>().unwrap_or_else(|_| text.into());
        if matches!(name, "skip" | "during") || MessagePoint::KEYS.contains(&name) {
            point.insert(
                name.to_owned(),
                if matches!(name, "skip" | "port") { value(text) } else { text.into() },
            );
            continue;
        }
        let value = match text.split_once(':') {
            Some((variant, content)) if !text.starts_with('{') => json!({variant: value(content)}),
            _ => value(text),
        };
        fields.insert(name.to_owned(), value);
    }
    if let [from, "->", to] = targets[..] {
        point.extend([("from".to_owned(), from.into()), ("to".to_owned(), to.into())]);
        if ["request", "reply-to", "after-reply-to", "push"].iter().all(|key| !point.contains_key(*key)) {
            let is_request = kind == FaultKind::Stall || !plan.system.kind.is_program();
            point.insert(if is_request { "request" } else { "reply-to" }.to_owned(), "*".into());
        }
        targets.clear();
    }
    let point = (!point.is_empty()).then(|| serde_json::from_value(point.into()).map(Point::Message));
    let point = point.transpose().map_err(|error| plain(&error.to_string()))?;
    if !targets.is_empty() {
        let (field, target) = target(kind, &targets.join(" "), plan)?;
        fields.insert(field.to_owned(), target);
    }
    let fault: Fault = serde_json::from_value(fields.into()).map_err(|error| plain(&error.to_string()))?;
    plan.check_fault(&fault, point.as_ref()).map(|()| (fault, point))
}

/// The field that says where a fault acts, and its value.
fn target(kind: FaultKind, text: &str, plan: &Plan) -> Result<(&'static str, Value), String> {
    let (field, names) = match kind {
        FaultKind::Partition => ("shape", shapes()),
        FaultKind::Membership => ("change", CHANGES.to_vec()),
        _ => ("target", TARGETS.to_vec()),
    };
    let is_role =
        |word: &str| kind != FaultKind::Membership && plan.system.roles.iter().any(|role| role.name == word);
    if names.contains(&text) {
        return Ok((field, text.into()));
    }
    if is_role(text) {
        return Ok((field, json!({"role": text})));
    }
    let of_nodes = plan.system.names();
    let members = |word: &str| {
        let roles = plan.system.setup(plan.nodes, &plan.options).map(|setup| setup.roles);
        let nodes = roles.as_ref().map(|roles| roles.nodes(word).to_vec()).filter(|nodes| !nodes.is_empty());
        // Only nodes and roles can be part of a list.
        let alone = if word == text { &names[..] } else { &[] };
        let known = alone
            .iter()
            .copied()
            .chain(plan.system.roles.iter().map(|role| role.name.as_str()))
            .chain(of_nodes.iter().map(|(_, name)| name));
        nodes
            .or_else(|| Some(vec![of_nodes.parse(word).ok()?]))
            .ok_or_else(|| unknown("target", word, known.collect::<std::collections::BTreeSet<_>>()))
    };
    let group =
        |group: &str| Ok(group.split_whitespace().map(members).collect::<Result<Vec<_>, String>>()?.concat());
    let mut groups: Vec<Vec<NodeId>> = text.split('|').map(group).collect::<Result<_, String>>()?;
    let value = match kind {
        FaultKind::Partition => {
            let listed = groups.concat();
            let others: Vec<NodeId> =
                NodeId::first(plan.nodes).into_iter().filter(|node| !listed.contains(node)).collect();
            // Cutting two services off from each other leaves their other connections alone.
            if groups.len() > 1 && text.replace('|', " ").split_whitespace().all(is_role) {
                for group in &mut groups {
                    group.extend(&others);
                }
            } else {
                groups.push(others);
            }
            groups.retain(|group| !group.is_empty());
            json!({"groups": groups})
        }
        FaultKind::Membership => json!({"members": groups}),
        _ if groups.len() > 1 => return Err("only a partition has groups".to_owned()),
        _ => json!({"nodes": groups[0]}),
    };
    Ok((field, value))
}
