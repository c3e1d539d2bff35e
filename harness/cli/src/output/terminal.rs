//! Terminal width and colours, and output that tolerates closed pipes.
//!
//! All output is made [`inert`] here, since any message may quote a program or a file.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_core::inert;
use rashomon_results::store::redact;
use rashomon_results::terminal::Style;

/// [`print!`] that never panics.
macro_rules! out {
    ($($text:tt)*) => { $crate::output::terminal::write(format_args!($($text)*)) };
}

/// [`println!`] that never panics.
macro_rules! outln {
    () => { $crate::output::terminal::write(format_args!("\n")) };
    ($($text:tt)*) => { $crate::output::terminal::write(format_args!("{}\n", format_args!($($text)*))) };
}

/// [`eprintln!`] that never panics.
macro_rules! errln {
    ($($text:tt)*) => { $crate::output::terminal::write_error(format_args!("{}\n", format_args!($($text)*))) };
}

/// The line width if neither the terminal nor `COLUMNS` provides one.
const WIDTH: usize = 80;

/// How many characters fit into a line of standard output.
pub(crate) fn width() -> usize {
    known_width().unwrap_or(WIDTH)
}

fn known_width() -> Option<usize> {
    let columns = || std::env::var("COLUMNS").ok()?.parse().ok();
    let terminal = terminal_size::terminal_size_of(io::stdout()).map(|(width, _)| usize::from(width.0));
    terminal.or_else(columns).filter(|width| *width > 0)
}

/// The width, colour and verbosity with which verdicts are printed. If the width is unknown, as in the log of
/// a CI job, lines may be long.
pub(crate) fn style() -> Style {
    let width = known_width().unwrap_or(Style::default().width);
    Style { colour: has_colour(&io::stdout()), width, verbose: rashomon_live::logging::is_verbose() }
}

/// Whether a stream is a terminal that can move its cursor and show colours.
pub(crate) fn is_terminal(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Whether to use colour on a stream.
pub(crate) fn has_colour(stream: &impl IsTerminal) -> bool {
    is_terminal(stream) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// Whether a write failed for a reason other than a closed pipe.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Writes to standard output. Output to a closed pipe is dropped, as `rashomon check ... | head` expects.
pub(crate) fn write(text: Arguments<'_>) {
    let text = inert(&redact(&text.to_string()), has_colour(&io::stdout()));
    note(io::stdout().write_all(text.as_bytes()));
}

/// Whether all writes to standard output succeeded, ignoring a closed pipe.
pub(crate) fn is_complete() -> bool {
    note(io::stdout().flush());
    !HAS_FAILED.load(Ordering::Relaxed)
}

fn note(written: io::Result<()>) {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            if !HAS_FAILED.swap(true, Ordering::Relaxed) {
                errln!("error: standard output: {error}");
            }
        }
        Ok(()) | Err(_) => {}
    }
}

/// Writes to standard error, where a failure cannot be reported anywhere.
pub(crate) fn write_error(text: Arguments<'_>) {
    draw(&inert(&redact(&text.to_string()), false));
}

/// Writes a part of the live view to standard error, with its colours and moves of the cursor.
pub(crate) fn draw(text: &str) {
    let _ = io::stderr().write_all(text.as_bytes());
}
