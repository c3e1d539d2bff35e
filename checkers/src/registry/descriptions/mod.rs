//! The descriptions of the built-in checkers, for `rashomon list checkers` and for the book.
//!
//! `UPDATE_DOCS=1 cargo test -p rashomon-checkers --lib descriptions` generates `docs/reference/checkers.md`.

mod linearizability;
mod collections;
mod agreement;
mod transactions;
mod sessions;
mod logs;
mod jobs;
mod statistics;

/// The documentation of a checker. The strings are Markdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// The name of the checker.
    pub checker: &'static str,
    /// The property that it checks, as a clause that begins in lower case and has no full stop.
    pub summary: &'static str,
    /// Further explanations. May be empty.
    pub notes: &'static str,
    /// The operations that it reads, each with its argument and its result.
    pub operations: &'static str,
    /// How it treats an operation whose outcome is unknown.
    pub indeterminate: &'static str,
    /// The anomalies that it reports.
    pub anomalies: &'static str,
    /// The paper or tool that defines the property.
    pub source: &'static str,
}

/// The sections of the reference page, each with its title.
static SECTIONS: [(&str, &[Description]); 8] = [
    ("Linearizability", linearizability::DESCRIPTIONS),
    ("Sets, queues and counters", collections::DESCRIPTIONS),
    ("Agreement", agreement::DESCRIPTIONS),
    ("Transactions", transactions::DESCRIPTIONS),
    ("Sessions", sessions::DESCRIPTIONS),
    ("Logs", logs::DESCRIPTIONS),
    ("Jobs", jobs::DESCRIPTIONS),
    ("Statistics", statistics::DESCRIPTIONS),
];

/// The description of the built-in checker with this name.
pub(super) fn find(name: &str) -> Option<Description> {
    SECTIONS.iter().flat_map(|(_, section)| *section).find(|description| description.checker == name).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTRODUCTION: &str = "# The checkers

<!-- Generated from checkers/src/registry/descriptions. CONTRIBUTING.md has the command. -->

A checker reads a history and gives a verdict: *valid*, *invalid* or *unknown*. A run is invalid if any of
its checkers says so. Otherwise it is unknown if any checker could not decide, for example because it
panicked or ran out of time or memory. A history that has tested nothing is never valid.

Workloads, verdicts and `rashomon check FILE --model NAME` all use the names on this page. Without
`--model`, `check` chooses the checker from the operations in the file.

Each entry has these parts:

- *Operations* lists what the checker reads, as in Jepsen: the name `f`, the argument, and after `->` the
  result of a success. Unless stated otherwise, each key is a separate object.
- *Indeterminate* says how the checker treats an operation that ended with `info`, as after a timeout, or
  that never ended. Such an operation may take effect at any time after it began, or never. In contrast, an
  operation that ended with `fail` certainly had no effect.
- *Anomalies* lists the names under which the checker reports violations.
- *Source* names the paper or tool that defines the property.

A *final* read takes place after all faults are healed and the system has had time to converge. The checkers
of eventual consistency demand complete results only from final reads.";

    fn entry(description: &Description) -> String {
        let Description { checker, summary, notes, operations, indeterminate, anomalies, source } =
            description;
        let (initial, rest) = summary.split_at(1);
        let text = format!("{}{rest}. {notes}", initial.to_uppercase());
        format!(
            "### {checker}\n\n{}\n\n- *Operations*: {operations}\n- *Indeterminate*: {indeterminate}\n\
            - *Anomalies*: {anomalies}\n- *Source*: {source}",
            text.trim_end()
        )
    }

    fn page() -> String {
        let mut blocks = vec![INTRODUCTION.to_owned()];
        for (title, section) in SECTIONS {
            blocks.push(format!("## {title}"));
            blocks.extend(section.iter().map(entry));
        }
        blocks.join("\n\n") + "\n"
    }

    #[test]
    fn the_reference_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/checkers.md");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, page()).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == page(), "{path} is stale; UPDATE_DOCS=1 writes it");
    }
}
