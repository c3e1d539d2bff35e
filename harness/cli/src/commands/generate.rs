//! `rashomon generate`: generates histories.

use std::io::{self, Write};

use rashomon_checkers::formats::EventWriter;
use rashomon_checkers::generate::{HistoryConfig, Violation};
use rashomon_core::Seed;

use super::output_file::OutputFile;
use crate::args::GenerateArguments;
use crate::exit::{Exit, fail};
use crate::progress;

/// The number of events between two updates of the progress bar.
const STRIDE: u64 = 1 << 16;

pub(crate) fn run(arguments: &GenerateArguments) -> Exit {
    if let Err(reason) = check(arguments) {
        return fail(Exit::Usage, &reason);
    }
    let mut output = match OutputFile::create(arguments.out.as_deref()) {
        Ok(output) => output,
        Err(failure) => return fail(failure.exit, &failure.reason),
    };
    match (write(arguments, &mut output), arguments.violation) {
        (Ok(false), Some(violation)) => {
            let reason = format!(
                "no operation of this history can show {violation}; try more --ops, or another --seed"
            );
            fail(Exit::Usage, &reason)
        }
        (Ok(_), _) => Exit::Valid,
        (Err(error), _) => match output.failed(&error) {
            Ok(()) => Exit::Valid,
            Err(failure) => fail(failure.exit, &failure.reason),
        },
    }
}

/// Refuses combinations of arguments that no history can satisfy.
fn check(arguments: &GenerateArguments) -> Result<(), String> {
    let Some(violation) = arguments.violation else { return Ok(()) };
    let possible = arguments.kind.violations();
    if !possible.contains(&violation) {
        let names: Vec<_> = possible.iter().map(|violation| violation.name()).collect();
        return Err(format!(
            "a {} cannot show {violation}; it can show {}",
            arguments.kind,
            names.join(", ")
        ));
    }
    if arguments.violations > 1 && violation != Violation::StaleRead {
        return Err(format!("{violation} occurs once; only stale-read can be combined with --violations"));
    }
    if violation.needs_complete_operations() && arguments.info > 0 {
        return Err(format!("open operations could explain {violation}: it cannot be combined with --info"));
    }
    Ok(())
}

/// Writes the history. Returns whether it contains the violation.
fn write(arguments: &GenerateArguments, sink: impl Write) -> io::Result<bool> {
    let config = HistoryConfig {
        operations: arguments.ops,
        clients: arguments.concurrency,
        open_per_mille: arguments.info,

        seed: Seed(arguments.seed),
    };
    let bar =
        progress::counter(arguments.ops * 2, "{wide_bar} {human_pos} of about {human_len} events {eta}");
    let mut writer = EventWriter::new(sink, arguments.format)?;
    let mut ops = arguments.kind.generate(config, arguments.violation).with_violations(arguments.violations);
    for op in &mut ops {
        if op.index.is_multiple_of(STRIDE) {
            bar.set_position(op.index);
        }
        writer.write(&op)?;
    }
    writer.finish()?;
    bar.finish_and_clear();
    Ok(ops.has_violation())
}
