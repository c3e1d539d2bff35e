//! The history that a command writes, to a file or to standard output.

use std::io::{self, BufWriter, IntoInnerError, Write};
use std::path::Path;

use super::destination::{Destination, Output, Writer};
use crate::exit::CommandError;

/// A file named by `--out`, or standard output without it. The file keeps its old content until
/// [`OutputFile::finish`] succeeds.
pub(crate) struct OutputFile {
    name: String,
    sink: BufWriter<Writer>,
}

impl OutputFile {
    /// Checks and opens the file. `input` is the file that the command reads.
    pub(crate) fn create(path: Option<&Path>, input: Option<&Path>) -> Result<OutputFile, CommandError> {
        let name = path.map_or_else(|| "standard output".to_owned(), |path| path.display().to_string());
        let writer = match path {
            Some(path) => Destination::claim(path, Output::History, input)?
                .open()
                .map_err(|error| failure(&name, &error))?,
            None => Writer::Direct(Box::new(io::stdout().lock())),
        };
        Ok(OutputFile { name, sink: BufWriter::with_capacity(1 << 18, writer) })
    }

    /// Completes the file, unless writing has failed. A pipe closed by its reader is not an error.
    pub(crate) fn finish(self, written: io::Result<()>) -> Result<(), CommandError> {
        let OutputFile { name, sink } = self;
        match written.and_then(|()| sink.into_inner().map_err(IntoInnerError::into_error)?.finish()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(failure(&name, &error)),
            Ok(()) | Err(_) => Ok(()),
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

fn failure(name: &str, error: &io::Error) -> CommandError {
    CommandError::harness(&format!("cannot write {name}: {error}"))
}
