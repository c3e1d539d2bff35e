//! The fields of CSV files.

use super::describe;

/// A text for people as a field, without control characters and secrets.
pub(crate) fn text(text: &str) -> String {
    whole(&describe::clean(text, usize::MAX))
}

/// A text as a field. A spreadsheet runs a text that begins like a formula, even in quotes, unless an
/// apostrophe comes first.
pub(crate) fn whole(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err();
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}
