//! The JSON Schema of system files. It is generated from the definitions of their keys, which also drive the
//! parser. There are no serde types from which it could be derived.

use rashomon_user_text::fields::{Key, Keys, Shape};
use serde_json::{Value, json};

use super::keys::FILE;

/// Every kind of table that a system file can have, the file itself first.
pub fn tables() -> Vec<&'static Keys> {
    let (mut tables, mut shapes) = (Vec::<&Keys>::new(), vec![const { &Shape::Table(&FILE) }]);
    while let Some(shape) = shapes.pop() {
        match shape {
            Shape::Table(keys) if tables.iter().all(|known| known.name != keys.name) => {
                tables.push(keys);
                shapes.extend(keys.all().into_iter().map(|key| &key.shape).chain(&keys.others));
            }
            Shape::List(inner) | Shape::Entries(inner) => shapes.push(inner),
            Shape::Either(all) => shapes.extend(*all),
            Shape::Table(_) | Shape::Any | Shape::Text | Shape::Flag | Shape::Number | Shape::Choice(_) => {}
        }
    }
    tables
}

/// The JSON Schema of system files. The caller provides the schema of `[defaults]`, whose keys are those of
/// plans.
pub fn schema(defaults: &Value) -> Value {
    let property = |key: &Key| {
        let mut schema = removable(&key.shape);
        schema["description"] = key.meaning.into();
        if let Some(default) = key.default {
            schema["default"] = default.parse().expect("a default is valid JSON");
        }
        (key.name, schema)
    };
    let table = |keys: &Keys| {
        let properties: Value = keys.all().into_iter().map(property).collect();
        let others = keys.others.as_ref().map_or(false.into(), removable);
        (keys.name, json!({"type": "object", "properties": properties, "additionalProperties": others}))
    };
    let mut definitions: Value = tables().into_iter().map(table).collect();
    definitions["FILE"]["properties"]["defaults"]["anyOf"][0] = defaults.clone();
    // Only `[[known]]` has required keys in the schema. Other tables may inherit theirs from a base.
    definitions["KNOWN"]["required"] = json!(["anomaly", "reason"]);
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A system file of Rashomon",
        "allOf": [of(&Shape::Table(&FILE))],
        "definitions": definitions,
    })
}

/// The schema of a field that may also be `false`, which removes the value of a base.
fn removable(shape: &Shape) -> Value {
    if let Shape::Number = shape { of(shape) } else { json!({"anyOf": [of(shape), {"const": false}]}) }
}

fn of(shape: &Shape) -> Value {
    match shape {
        Shape::Any => json!({}),
        Shape::Text => json!({"type": "string"}),
        Shape::Flag => json!({"type": ["boolean", "string"], "pattern": "^\\{"}),
        Shape::Number => json!({"type": ["number", "string"], "pattern": "^\\{"}),
        Shape::Choice(names) => json!({"anyOf": [{"enum": names()}, {"type": "string", "pattern": "\\{"}]}),
        Shape::List(element) => json!({"type": "array", "items": of(element)}),
        Shape::Entries(entry) => json!({"type": "object", "additionalProperties": removable(entry)}),
        Shape::Table(keys) => json!({"$ref": format!("#/definitions/{}", keys.name)}),
        Shape::Either(all) => json!({"anyOf": all.iter().map(of).collect::<Value>()}),
    }
}
