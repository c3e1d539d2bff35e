//! Catches the panic of a node or an invariant, with its file and line.
//!
//! Only a panic hook gets the location. Ours is installed once, and passes all other panics to the hook that
//! was there before.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, Once};

use rashomon_core::panic_message;

thread_local! {
    static IS_CATCHING: Cell<bool> = const { Cell::new(false) };
    /// The location of the latest caught panic on this thread.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs code of the system under test. If that panics, the error has the location and the message.
pub fn catch<T>(code: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(install_hook);
    let was_catching = IS_CATCHING.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(code));
    IS_CATCHING.replace(was_catching);
    result.map_err(|panic| {
        let message = panic_message(panic.as_ref());
        match LOCATION.take() {
            Some(location) => format!("it panicked at {location}: {message}"),
            // The location is unknown if the user's code has replaced the panic hook.
            None => format!("it panicked: {message}"),
        }
    })
}

/// Whether this thread runs code whose panic [`catch`] will report.
pub fn is_catching() -> bool {
    IS_CATCHING.get()
}

fn install_hook() {
    let wants_backtrace = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    let printed = Mutex::new(BTreeSet::new());
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        if !IS_CATCHING.get() || cfg!(panic = "abort") {
            return previous(info);
        }
        let location = info.location().map(|at| format!("{}:{}", without_registry(at.file()), at.line()));
        LOCATION.set(location.clone());
        // Shrinking repeats a panic hundreds of times, so each location gets only one backtrace.
        if wants_backtrace && printed.lock().is_ok_and(|mut printed| printed.insert(location)) {
            previous(info);
        }
    }));
}

/// Removes the folder into which Cargo has unpacked a crate, which differs between machines.
fn without_registry(file: &str) -> &str {
    let Some((_, in_sources)) = file.split_once("/registry/src/") else { return file };
    match in_sources.split_once('/') {
        Some((_, in_registry)) if file.starts_with('/') => in_registry,
        _ => file,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_has_its_file_and_line() {
        let report = catch(|| panic!("term {}", line!())).unwrap_err();
        let line = line!() - 1;
        assert_eq!(report, format!("it panicked at {}:{line}: term {line}", file!()));
    }

    #[test]
    fn the_file_of_a_dependency_begins_with_its_crate() {
        let file = "/home/a/.cargo/registry/src/index-1949/raft-0.7.0/src/raft.rs";
        assert_eq!(without_registry(file), "raft-0.7.0/src/raft.rs");
        assert_eq!(without_registry("crates/registry/src/a/b.rs"), "crates/registry/src/a/b.rs");
    }
}
