//! The fields of CSV files.

use super::describe;

/// A text as a field of CSV. A spreadsheet runs a text that begins like a formula, even in quotes, unless an
/// apostrophe comes first.
pub(crate) fn text(text: &str) -> String {
    let text = describe::clean(text, usize::MAX);
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err();
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}
