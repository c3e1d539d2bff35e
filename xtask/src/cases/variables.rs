//! Replaces `${name}` in the strings of a fixture.

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::format::Table;

/// The variables whose values are known only while a case runs.
pub(super) const BUILT_IN: [&str; 4] = ["repo", "work", "attempt", "pid"];
/// A value may use other variables. Deeper nesting than this is taken for a cycle.
const MAX_DEPTH: usize = 8;

/// Returns a copy of a part of a fixture, with the variables replaced in all of its strings.
pub(super) fn expand<T: Serialize + DeserializeOwned>(part: &T, variables: &Table) -> Result<T> {
    let mut value = serde_json::to_value(part)?;
    expand_value(&mut value, variables)?;
    Ok(serde_json::from_value(value)?)
}

fn expand_value(value: &mut Value, variables: &Table) -> Result<()> {
    match value {
        Value::String(text) => *text = expand_text(text, variables, 0)?,
        Value::Array(values) => values.iter_mut().try_for_each(|value| expand_value(value, variables))?,
        Value::Object(fields) => fields.values_mut().try_for_each(|value| expand_value(value, variables))?,
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
    Ok(())
}

fn expand_text(text: &str, variables: &Table, depth: usize) -> Result<String> {
    ensure!(depth <= MAX_DEPTH, "a variable in `{text}` refers to itself");
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, reference)) = rest.split_once("${") {
        let (name, after) = reference.split_once('}').context("`${` is not closed")?;
        expanded += before;
        if let Some(name) = name.strip_prefix("env.") {
            expanded += &std::env::var(name).unwrap_or_default();
        } else {
            let value = variables.get(name).with_context(|| format!("unknown variable `{name}`"))?;
            expanded += &expand_text(value, variables, depth + 1)?;
        }
        rest = after;
    }
    Ok(expanded + rest)
}
