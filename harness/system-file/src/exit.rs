//! Describes exit statuses for messages.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

/// The signal that ended a process. Shells and the first process of a PID namespace report it as status 128 +
/// N.
pub fn fatal_signal(status: ExitStatus) -> Option<i32> {
    status.signal().or(status.code().map(|code| code - 128).filter(|signal| (1..32).contains(signal)))
}

/// Describes an exit status in words.
pub fn describe(status: ExitStatus) -> String {
    let name = match fatal_signal(status) {
        Some(libc::SIGILL) => " (SIGILL)",
        Some(libc::SIGABRT) => " (SIGABRT)",
        Some(libc::SIGBUS) => " (SIGBUS)",
        Some(libc::SIGFPE) => " (SIGFPE)",
        Some(libc::SIGSEGV) => " (SIGSEGV)",
        Some(libc::SIGTERM) => " (SIGTERM)",
        _ => "",
    };
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with status {code}{name}"),
        (None, Some(signal)) => format!("was ended by signal {signal}{name}"),
        (None, None) => "ended".to_owned(),
    }
}
