//! The text that the user gives to a workload.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use crate::registry;

/// The workload of a plan that has an input and names none.
pub(super) const DEFAULT_WORKLOAD: &str = rashomon_workloads::Batch::WORD_COUNT.name;
/// Maximum input size in bytes, above the limit of every workload.
const MAX_BYTES: u64 = 16 << 20;

/// A text that the workload accepts.
#[derive(Clone, Debug)]
pub struct Input {
    pub(super) file: String,
    pub(crate) text: Arc<str>,
}

impl Input {
    pub(super) fn read(file: &str, workload: &str) -> Result<Input, String> {
        let wrong = |reason: &dyn std::fmt::Display| format!("the input {file}: {reason}");
        // The file is read again for each seed and each replay, which a pipe does not allow.
        let metadata = Path::new(file).metadata().map_err(|error| wrong(&error))?;
        if !metadata.is_file() {
            return Err(wrong(&"it is not a regular file"));
        }
        let mut text = String::new();
        File::open(file)
            .and_then(|file| file.take(MAX_BYTES).read_to_string(&mut text))
            .map_err(|error| wrong(&error))?;
        match registry::workload(workload).and_then(|info| (info.make)().set_input(&text)) {
            Some(Ok(())) => Ok(Input { file: file.to_owned(), text: text.into() }),
            Some(Err(reason)) => Err(wrong(&reason)),
            None => Err(format!("the workload {workload} takes no input; {DEFAULT_WORKLOAD} does")),
        }
    }
}
