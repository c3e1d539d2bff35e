//! Parses a fault as it is typed in a shell: its name, its target, and its other fields as `name=value`.

use rashomon_core::{Fault, FaultKind, Map, MessagePoint, Point, Shape, Target, Value};
use rashomon_plan::{Plan, plain};
use serde_json::json;

pub(super) const CHANGES: [&str; 3] = ["shrink", "grow", "replace"];

/// The keywords of targets. `source` is left out, since a typed fault waits for no probe.
pub(super) fn keywords() -> Vec<&'static str> {
    Target::KEYWORDS
        .into_iter()
        .filter(|(target, _)| *target != Target::Source)
        .map(|(_, word)| word)
        .collect()
}

/// The names of the shapes that are no targets.
pub(super) fn shapes() -> Vec<&'static str> {
    Shape::NAMED.into_iter().map(|(_, name)| name).filter(|name| !keywords().contains(name)).collect()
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
            let is_request = kind == FaultKind::Stall || plan.system.has_whole_messages();
            point.insert(if is_request { "request" } else { "reply-to" }.to_owned(), "*".into());
        }
        targets.clear();
    }
    let point = (!point.is_empty()).then(|| serde_json::from_value(point.into()).map(Point::Message));
    let point = point.transpose().map_err(|error| plain(&error.to_string()))?;
    if !targets.is_empty() {
        let text = targets.join(" ");
        let (field, value) = match kind {
            FaultKind::Partition => ("shape", text.into()),
            FaultKind::Membership => ("change", change(&text, plan)?),
            _ => ("target", text.into()),
        };
        fields.insert(field.to_owned(), value);
    }
    let fault: Fault = serde_json::from_value(fields.into()).map_err(|error| plain(&error.to_string()))?;
    let fault = fault.with_node_ids(&plan.roles());
    plan.check_fault(&fault, point.as_ref()).map(|()| (fault, point))
}

/// A change of the membership: its name, or the nodes of each step.
fn change(text: &str, plan: &Plan) -> Result<Value, String> {
    if CHANGES.contains(&text) {
        return Ok(text.into());
    }
    let names = plan.system.names();
    let step = |text: &str| text.split_whitespace().map(|word| names.parse(word)).collect();
    let steps: Result<Vec<Vec<_>>, _> = text.split('|').map(step).collect();
    steps.map(|steps| json!({ "members": steps })).map_err(|error| error.to_string())
}
