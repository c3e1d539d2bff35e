//! Finds the line of a value in a plan file.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::parse::is_json;

/// The line of the value at the end of `path`, or else of the last value on the way that exists. `None` if
/// the first step fails.
///
/// In a table, a step is a key. In an array, it is an index, or else a string that the array contains.
pub(crate) fn line_of(text: &str, path: &[&str]) -> Option<usize> {
    let offset = if is_json(text) { json_offset(text, path) } else { toml_offset(text, path) }?;
    Some(line_at(text, offset))
}

/// The line of the byte at `offset`, from 1.
pub(crate) fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

/// Where a value begins in the `text` from which it was parsed.
pub(crate) fn offset_of(text: &str, value: &RawValue) -> usize {
    value.get().as_ptr().addr() - text.as_ptr().addr()
}

fn json_offset(text: &str, path: &[&str]) -> Option<usize> {
    let root: &RawValue = serde_json::from_str(text).ok()?;
    descend(root, path, json_child).map(|value| offset_of(text, value))
}

fn json_child<'a>(value: &'a RawValue, step: &str) -> Option<&'a RawValue> {
    if let Ok(mut table) = serde_json::from_str::<BTreeMap<String, &RawValue>>(value.get()) {
        return table.remove(step);
    }
    let array: Vec<&RawValue> = serde_json::from_str(value.get()).ok()?;
    let is_step = |item: &&RawValue| serde_json::from_str::<String>(item.get()).is_ok_and(|own| own == step);
    element(&array, step, is_step).copied()
}

fn toml_offset(text: &str, path: &[&str]) -> Option<usize> {
    let root = Spanned::new(0..text.len(), DeValue::Table(DeTable::parse(text).ok()?.into_inner()));
    descend(&root, path, toml_child).map(|value| value.span().start)
}

fn toml_child<'a, 'text>(
    value: &'a Spanned<DeValue<'text>>,
    step: &str,
) -> Option<&'a Spanned<DeValue<'text>>> {
    match value.get_ref() {
        DeValue::Table(table) => table.get(step),
        DeValue::Array(array) => element(array, step, |item| item.get_ref().as_str() == Some(step)),
        _ => None,
    }
}

fn element<'a, T>(array: &'a [T], step: &str, is_step: impl Fn(&T) -> bool) -> Option<&'a T> {
    match step.parse::<usize>() {
        Ok(index) => array.get(index),
        Err(_) => array.iter().find(|item| is_step(item)),
    }
}

/// Follows as much of the path as exists.
fn descend<T: Copy>(root: T, path: &[&str], child: impl Fn(T, &str) -> Option<T>) -> Option<T> {
    let Some((first, others)) = path.split_first() else { return Some(root) };
    let next = child(root, first)?;
    descend(next, others, child).or(Some(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOML: &str = r#"version = 1
workload = "nodes"
nodes = 3
bugs = [
    "first",
    "second",
]
[[nemesis.script]]
at = "1s"
[[nemesis.script]]
at = "2s"
"#;

    const JSON: &str = r#"{ "version": 1,
"workload": "nodes",
"nodes": 3,
"bugs": [
    "first",
    "second"
], "nemesis": { "script": [
{
"at": "1s" },
{
"at": "2s" }]}}
"#;

    #[track_caller]
    fn assert_line(path: &[&str], line: Option<usize>) {
        assert_eq!([line_of(TOML, path), line_of(JSON, path)], [line, line]);
    }

    #[test]
    fn an_earlier_value_with_the_name_of_a_key_is_not_that_key() {
        assert_line(&["nodes"], Some(3));
    }

    #[test]
    fn an_element_is_found_by_its_index_or_by_its_text() {
        assert_line(&["bugs", "second"], Some(6));
        assert_line(&["nemesis", "script", "1"], Some(10));
        assert_line(&["nemesis", "script", "1", "at"], Some(11));
    }

    #[test]
    fn a_missing_value_has_the_line_of_the_value_that_lacks_it() {
        assert_line(&["nemesis", "script", "1", "for"], Some(10));
        assert_line(&["rate"], None);
        assert_line(&[], Some(1));
    }
}
