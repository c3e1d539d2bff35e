//! The files that `rashomon check` writes about each history: its report, and its graphs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rashomon_report::{Parts, render_parts, render_with};
use rashomon_results::RunVerdict;

use super::Checked;
use crate::exit::CommandError;
use crate::input::history::Source;
use crate::output::destination::{Destination, Output};

/// Maximum length of the part of a file's name that comes from its history, in bytes. Linux allows 255 in
/// all.
const MAX_NAME: usize = 200;

/// The destination for each history, or none without a `path`. In a folder, each history gets a file.
pub(super) fn destinations(
    path: Option<&Path>,
    output: Output,
    sources: &[Source],
) -> Result<Vec<Destination>, CommandError> {
    let Some(path) = path else { return Ok(Vec::new()) };
    if !path.is_dir() {
        return Ok(vec![Destination::claim(path, output, None)?]);
    }
    let extension = if output == Output::Report { "html" } else { "dot" };
    let mut taken = BTreeSet::new();
    let mut file_of = |source: &Source| -> PathBuf {
        let whole = source.to_string().trim_matches(['.', '/']).replace(['/', '\\'], "-");
        let name = &whole[whole.ceil_char_boundary(whole.len().saturating_sub(MAX_NAME))..];
        let mut file = format!("{name}.{extension}");
        let mut number = 1;
        while !taken.insert(file.clone()) {
            number += 1;
            file = format!("{name}-{number}.{extension}");
        }
        path.join(file)
    };
    sources.iter().map(|source| Destination::claim(&file_of(source), output, None)).collect()
}

/// The page for a history.
pub(super) fn report(source: &Source, checked: &Checked) -> String {
    if let Some(folder) = &checked.folder {
        return render_with(folder, &checked.verdict, Some(&checked.history));
    }
    let title = source.to_string();
    render_parts(&Parts {
        left_out: checked.left_out,
        verdict: Some(&checked.verdict),
        missing: &checked.notes,
        ..Parts::new(&title, &checked.history)
    })
}

/// The anomalies that are cycles, as graphs.
pub(super) fn graphs(verdict: &RunVerdict) -> String {
    let graphs = verdict.checkers.iter().flat_map(|checker| {
        checker.anomalies.iter().filter_map(move |anomaly| {
            let graph = anomaly.details.get("dot").and_then(serde_json::Value::as_str)?;
            Some(format!("// {}, found by {}\n{graph}\n", anomaly.name, checker.checker))
        })
    });
    let graphs: String = graphs.collect();
    if graphs.is_empty() { "// No anomaly is a cycle.\n".to_owned() } else { graphs }
}
