//! The log of the processes that run beside a program.

/// Like `eprintln!`, but does not panic if standard error is closed. A supervisor must still kill its program
/// after the harness has ended.
macro_rules! log {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let prefix = rashomon_process::output::SUPERVISOR_PREFIX;
        let _ = std::io::stderr().write_all(format!("{prefix}{}\n", format_args!($($text)*)).as_bytes());
    }};
}
