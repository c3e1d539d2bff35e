//! `rashomon convert`: writes a recorded history in another format.

use std::io;

use rashomon_checkers::formats::convert;

use super::history::{self, Content, InputFailure, Source};
use super::output_file::OutputFile;
use crate::args::ConvertArguments;
use crate::exit::{Exit, fail};
use crate::progress;

pub(crate) fn run(arguments: &ConvertArguments) -> Exit {
    let path = Source::File(arguments.file.clone());
    let source = match super::stores::find(&arguments.file) {
        Ok(sources) => match sources.as_slice() {
            [source] => source.clone(),
            _ => return fail(Exit::Usage, &format!("{path}: this folder contains several files; name one")),
        },
        Err(failure) => return fail(failure.exit, &failure.message(&path)),
    };
    match converted(&source, arguments) {
        Ok(notes) => {
            for note in &notes {
                errln!("note: {note}");
            }
            Exit::Valid
        }
        Err(failure) => fail(failure.exit, &failure.message(&source)),
    }
}

/// Writes the history. Returns notes about the conversion.
fn converted(source: &Source, arguments: &ConvertArguments) -> Result<Vec<String>, InputFailure> {
    let bar = progress::spinner("{spinner} {wide_msg} {bytes} {elapsed}");
    bar.set_message(format!("{source}: reading"));
    let recording =
        Content::open(source, &bar).and_then(|content| history::read(&content, arguments.format, &bar));
    bar.finish_and_clear();
    let recording = recording?;
    let mut output = OutputFile::create(arguments.out.as_deref())?;
    match convert(&recording, arguments.to, &mut output) {
        Ok((_, notes)) => Ok(recording.notes.into_iter().chain(notes).collect()),
        // An op that the format cannot express.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(InputFailure::input(error)),
        Err(error) => output.failed(&error).map(|()| Vec::new()),
    }
}
