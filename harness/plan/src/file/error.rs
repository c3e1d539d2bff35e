//! Errors in plans, in words that need no knowledge of Rust.

use thiserror::Error;

/// Why a nemesis is wrong.
#[derive(Debug)]
pub(crate) struct Mistake {
    /// The way from the nemesis to the wrong value, in a plan file.
    pub(crate) path: Vec<String>,
    pub(crate) reason: String,
}

impl Mistake {
    pub(crate) fn at(path: &[&str], reason: impl Into<String>) -> Mistake {
        Mistake { path: path.iter().map(|step| (*step).to_owned()).collect(), reason: reason.into() }
    }
}

/// An error in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{origin}{}: {reason}", line.map_or_default(|line| format!(":{line}")))]
pub struct PlanError {
    /// The file or flag that is wrong.
    pub origin: String,
    /// The line, from 1.
    pub line: Option<usize>,
    /// What is wrong.
    pub reason: String,
}

impl PlanError {
    /// An error in the flags.
    pub fn of_flags(reason: String) -> PlanError {
        PlanError { origin: "command line".to_owned(), line: None, reason }
    }

    pub(crate) fn of_json(origin: &str, cause: &serde_json::Error) -> PlanError {
        PlanError {
            origin: origin.to_owned(),
            line: Some(cause.line().max(1)),
            reason: without_rust_types(&plain(&cause.to_string())),
        }
    }

    /// For an error in a converted text, whose lines are not those of the file.
    pub(crate) fn without_line(self) -> PlanError {
        PlanError { line: None, ..self }
    }
}

/// Removes the position from a message of `serde_json`, since the error already has the line.
pub fn plain(message: &str) -> String {
    message.rsplit_once(" at line ").map_or(message, |(reason, _)| reason).to_owned()
}

/// Replaces the name of a numeric type at the end of a message of `serde` by what it accepts.
pub(super) fn without_rust_types(message: &str) -> String {
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message.to_owned() };
    let whole = |max: u64| format!("a whole number from 0 to {max}, without quotes or a decimal point");
    let expected = match expected {
        "u8" => whole(u8::MAX.into()),
        "u16" => whole(u16::MAX.into()),
        "u32" => whole(u32::MAX.into()),
        "u64" | "usize" => whole(u64::MAX),
        "f64" => "a number without quotes".to_owned(),
        other => other.to_owned(),
    };
    format!("{found}, expected {expected}")
}
