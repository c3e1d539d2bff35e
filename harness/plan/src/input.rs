//! The text that the user gives to a workload.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use rashomon_core::text;

use crate::System;

/// Maximum size of the file in bytes. Every workload has a lower limit of its own.
const MAX_BYTES: u64 = 16 << 20;

/// The first workload of a system that takes an input.
pub(super) fn workload_of(system: &System) -> Option<String> {
    let takes_input =
        |name: &&String| system.workload(name).is_some_and(|info| (info.make)().set_input("").is_some());
    system.workloads.iter().find(takes_input).cloned()
}

/// A text that the workload accepts.
#[derive(Clone, Debug)]
pub struct Input {
    pub(super) file: String,
    /// The content of the file.
    pub text: Arc<str>,
}

impl Input {
    pub(super) fn read(file: &str, workload: &str, system: &System) -> Result<Input, String> {
        let wrong = |reason: &dyn std::fmt::Display| format!("the input {file}: {reason}");
        // The file is read again for each seed and each replay, which a pipe does not allow.
        let metadata = Path::new(file).metadata().map_err(|error| wrong(&error))?;
        if !metadata.is_file() {
            return Err(wrong(&"it is not a regular file"));
        }
        let text =
            File::open(file).and_then(|file| text::read(file, MAX_BYTES)).map_err(|error| wrong(&error))?;
        // The history has the text, and its words must stay the same.
        crate::secrets::keep_text(&text);
        match system.workload(workload).and_then(|info| (info.make)().set_input(&text)) {
            Some(Ok(())) => Ok(Input { file: file.to_owned(), text: text.into() }),
            Some(Err(reason)) => Err(wrong(&reason)),
            None => Err(match workload_of(system) {
                Some(other) => format!("the workload {workload} takes no input; {other} does"),
                None => format!("{} takes no input", system.name),
            }),
        }
    }
}
