//! CSV files that a spreadsheet can open safely.

use std::io::{self, Write};

use ::csv::{ErrorKind, QuoteStyle, WriterBuilder};

use super::describe;

/// Writes a table, whose first row has the names of the columns.
pub(crate) fn write(mut rows: impl Iterator<Item = Vec<String>>, mut output: impl Write) -> io::Result<()> {
    write_rows(&mut rows.next().into_iter(), QuoteStyle::Necessary, &mut output)?;
    // A spreadsheet may also split at semicolons and tabs. Without quotes, a formula could begin after one.
    write_rows(&mut rows, QuoteStyle::NonNumeric, &mut output)
}

fn write_rows(
    rows: &mut dyn Iterator<Item = Vec<String>>,
    quotes: QuoteStyle,
    output: &mut dyn Write,
) -> io::Result<()> {
    // The rows come from stored results, so a row of another length is no reason to fail.
    let mut writer = WriterBuilder::new().quote_style(quotes).flexible(true).from_writer(output);
    for row in rows {
        // The kind of an error of the output shows the caller whether a pipe was closed.
        writer.write_record(row).map_err(|error| match error.kind() {
            ErrorKind::Io(cause) => io::Error::new(cause.kind(), error),
            _ => error.into(),
        })?;
    }
    writer.flush()
}

/// The text of a table.
pub(crate) fn to_string(rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut bytes = Vec::new();
    write(rows, &mut bytes).expect("writing to memory succeeds");
    String::from_utf8(bytes).expect("all cells are strings")
}

/// The cells of a row that has only names.
pub(crate) fn head(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// A text for people as a cell, without control characters and secrets.
pub(crate) fn text(text: &str) -> String {
    whole(&describe::clean(text, usize::MAX))
}

/// A text as a cell. A spreadsheet runs a text that begins like a formula, even in quotes, unless an
/// apostrophe comes first.
pub(crate) fn whole(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) && text.parse::<f64>().is_err();
    format!("{}{text}", if is_formula { "'" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_stays_one_cell_and_is_no_formula() {
        let row = ["a,b", "say \"hi\"", "a;=1+1", "=1+1", "-1"].map(whole).to_vec();
        let text = to_string([head(&["name"]), row].into_iter());
        assert_eq!(text, concat!("name\n", r#""a,b","say ""hi""","a;=1+1","'=1+1",-1"#, "\n"));
    }
}
