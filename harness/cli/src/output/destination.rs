//! The files that flags name as outputs. Every command checks and writes them here.
//!
//! A file is checked before the work begins. It is never an input of the command, and is replaced only if it
//! has the same kind of content. So `check --report *.edn`, without the name of the report, destroys nothing.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rashomon_results::store::{OwnFile, WholeFile, check_own, redact};
use rashomon_results::{RunFolder, StoreError};

use crate::exit::CommandError;

/// The extensions of system files, Compose files, plans and histories.
const INPUT_EXTENSIONS: [&str; 8] = ["toml", "yaml", "yml", "json", "jsonl", "edn", "gz", "zst"];

/// What is written to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Report,
    Graphs,
    Junit,
    /// Markdown, which is appended: several commands of one CI job share the file.
    Summary,
    History,
}

impl Output {
    fn flag(self) -> &'static str {
        match self {
            Output::Report => "--report",
            Output::Graphs => "--dot",
            Output::Junit => "--junit",
            Output::Summary => "--summary",
            Output::History => "--out",
        }
    }

    /// Whether this output may go to an existing file that begins with `head`.
    fn fits(self, file: &Path, head: &str, is_executable: bool) -> bool {
        let extension = file.extension().and_then(OsStr::to_str);
        let has_input_extension = extension.is_some_and(|extension| INPUT_EXTENSIONS.contains(&extension));
        match self {
            Output::Report => OwnFile::Report.recognises(file, head),
            Output::Graphs => {
                matches!(extension, Some("dot" | "gv"))
                    || head.starts_with("// ")
                        && ["digraph", "No anomaly is a cycle"].iter().any(|part| head.contains(part))
            }
            Output::Junit => extension == Some("xml") || head.starts_with("<?xml"),
            Output::Summary if extension == Some("md") || OwnFile::Summary.recognises(file, head) => true,
            // Any other text can take a summary, unless it is in a format that we read, or the first file
            // that a pattern such as `*.log` has matched.
            Output::Summary => {
                let has_same_extension = |other: &PathBuf| other.extension() == file.extension();
                let is_input = has_input_extension || named_files().filter(has_same_extension).count() > 1;
                !is_executable && !precedes_neighbour(file) && (extension.is_none() || !is_input)
            }
            Output::History => !is_executable || has_input_extension,
        }
    }
}

/// A place that an output may be written to.
#[derive(Debug)]
pub(crate) struct Destination {
    /// The path as the user gave it.
    name: PathBuf,
    /// The file to replace, behind all links. `None` if the output is appended, as it is to a pipe or a
    /// device.
    replaced: Option<PathBuf>,
}

impl Destination {
    /// Checks that `output` can and may be written to `path`, and makes its folder. `input` is a file that
    /// the command reads without naming it, such as the history of a run.
    pub(crate) fn claim(
        path: &Path,
        output: Output,
        input: Option<&Path>,
    ) -> Result<Destination, CommandError> {
        let refusal = |reason: &dyn std::fmt::Display| {
            CommandError::usage(&format!("{} {}: {reason}", output.flag(), path.display()))
        };
        if let Ok(found) = fs::metadata(path) {
            if found.is_dir() {
                return Err(refusal(&"this is a folder"));
            }
            if !found.is_file() || is_open_as(&found, io::stdout()) || is_open_as(&found, io::stderr()) {
                return Ok(Destination { name: path.to_owned(), replaced: None });
            }
            if is_input(&found, input) {
                return Err(refusal(&"the command already uses this file; name another one"));
            }
            let file = fs::canonicalize(path).map_err(|error| refusal(&error))?;
            check_own(&file, |head, is_executable| output.fits(path, head, is_executable)).map_err(
                |error| match error {
                    StoreError::NotARun { .. } => {
                        refusal(&"this file has another kind of content; is the name of the output missing?")
                    }
                    error => refusal(&error),
                },
            )?;
        }
        Destination::prepare(path, output).map_err(|error| refusal(&error))
    }

    /// Tries all that writing needs, so that a mistake shows before the run.
    fn prepare(path: &Path, output: Output) -> io::Result<Destination> {
        path.parent().map(fs::create_dir_all).transpose()?;
        let mut file = path.to_owned();
        if output == Output::Summary || fs::symlink_metadata(path).is_ok() {
            append_to(path)?;
            file = fs::canonicalize(path)?;
        }
        let replaced = (output != Output::Summary).then_some(file);
        replaced.as_deref().map(WholeFile::create).transpose()?;
        Ok(Destination { name: path.to_owned(), replaced })
    }

    pub(crate) fn name(&self) -> &Path {
        &self.name
    }

    /// Whether a second document would replace the first, instead of following it.
    pub(crate) fn is_replaced(&self) -> bool {
        self.replaced.is_some()
    }

    pub(crate) fn open(&self) -> io::Result<Writer> {
        match &self.replaced {
            Some(file) => WholeFile::create(file).map(Writer::Whole),
            None => append_to(&self.name).map(|file| Writer::Direct(Box::new(file))),
        }
    }

    /// Writes a text without its secrets.
    pub(crate) fn write(&self, text: &str) -> Result<(), CommandError> {
        let write = |mut writer: Writer| {
            writer.write_all(redact(text).as_bytes())?;
            writer.finish()
        };
        let failed = |error| CommandError::harness(&format!("cannot write {}: {error}", self.name.display()));
        self.open().and_then(write).map_err(failed)
    }
}

/// An open destination. A file keeps its old content until [`Writer::finish`].
pub(crate) enum Writer {
    Whole(WholeFile),
    Direct(Box<dyn Write>),
}

impl Writer {
    pub(crate) fn finish(self) -> io::Result<()> {
        match self {
            Writer::Whole(file) => file.commit(),
            Writer::Direct(mut stream) => stream.flush(),
        }
    }

    fn stream(&mut self) -> &mut dyn Write {
        match self {
            Writer::Whole(file) => file,
            Writer::Direct(stream) => stream,
        }
    }
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream().flush()
    }
}

/// Checks that runs may be stored in `out`, with their link and their index.
pub(crate) fn claim_folder_of_runs(out: &Path) -> Result<(), CommandError> {
    RunFolder::check_latest(out)
        .and_then(|()| OwnFile::Index.check(out))
        .map_err(|error| wrong_folder(&error))
}

/// Checks that these files may be written into `out`.
pub(crate) fn claim_files(out: &Path, files: &[OwnFile]) -> Result<(), CommandError> {
    files.iter().try_for_each(|file| file.check(out)).map_err(|error| wrong_folder(&error))
}

/// The error for an `--out` folder that cannot take the results.
pub(crate) fn wrong_folder(error: &StoreError) -> CommandError {
    CommandError::usage(&format!("{error}; choose another --out"))
}

fn append_to(path: &Path) -> io::Result<File> {
    File::options().create(true).append(true).open(path)
}

/// Whether the command has another use for a file than as this output, which is one of its arguments.
fn is_input(file: &Metadata, input: Option<&Path>) -> bool {
    let is_at = |path: &Path| fs::metadata(path).is_ok_and(|other| is_same(file, &other));
    is_open_as(file, io::stdin())
        || input.is_some_and(is_at)
        || named_files().filter(|path| is_at(path)).count() > 1
}

/// Whether the argument after `file` is another file of its folder, as when a pattern has matched both.
fn precedes_neighbour(file: &Path) -> bool {
    let next = std::env::args_os().map(PathBuf::from).skip_while(|word| word != file).nth(1);
    next.is_some_and(|next| next.exists() && next.parent() == file.parent())
}

/// The files that the arguments name, also in the form `--flag=FILE`. A list of flags would miss the next
/// one.
fn named_files() -> impl Iterator<Item = PathBuf> {
    let value = |word: std::ffi::OsString| {
        let joined =
            word.to_str().filter(|word| word.starts_with("--")).and_then(|word| word.split_once('='));
        joined.map_or_else(|| PathBuf::from(&word), |(_, value)| value.into())
    };
    std::env::args_os().skip(1).map(value).filter(|path| path.is_file())
}

fn is_open_as(file: &Metadata, stream: impl AsFd) -> bool {
    let open = stream.as_fd().try_clone_to_owned().and_then(|stream| File::from(stream).metadata());
    open.is_ok_and(|open| is_same(file, &open))
}

fn is_same(one: &Metadata, other: &Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}
