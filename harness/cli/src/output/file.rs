//! The file that a command writes, or standard output.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use crate::input::history::InputFailure;

/// A file named by `--out`, or standard output without it.
pub(crate) struct OutputFile {
    name: String,
    sink: BufWriter<Box<dyn Write>>,
}

impl OutputFile {
    pub(crate) fn create(path: Option<&Path>) -> Result<OutputFile, InputFailure> {
        let name = path.map_or_else(|| "standard output".to_owned(), |path| path.display().to_string());
        let sink: Box<dyn Write> = match path {
            Some(path) => Box::new(File::create(path).map_err(|error| InputFailure::output(&name, &error))?),
            None => Box::new(io::stdout().lock()),
        };
        Ok(OutputFile { name, sink: BufWriter::with_capacity(1 << 18, sink) })
    }

    /// Handles a failed write. A pipe closed by its reader is not an error.
    pub(crate) fn failed(self, error: &io::Error) -> Result<(), InputFailure> {
        // The rest of the buffer cannot be written either.
        let _ = self.sink.into_parts();
        if error.kind() == io::ErrorKind::BrokenPipe {
            Ok(())
        } else {
            Err(InputFailure::output(self.name, error))
        }
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sink.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.sink.flush()
    }
}
