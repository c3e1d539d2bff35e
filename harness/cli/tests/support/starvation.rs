//! On a machine that is too busy, the right verdict for many programs is unknown, whatever a test expects.
//!
//! So a test that fails after the harness has reported such a machine has shown nothing, and is skipped. With
//! `RASHOMON_NO_SKIPS`, as in CI, it fails.

use std::cell::Cell;
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe};
use std::{env, thread};

thread_local! {
    static IS_STARVED: Cell<bool> = const { Cell::new(false) };
}

/// With `#[apply(live_test!)]`, declares a test that runs real processes.
#[macro_export]
macro_rules! live_test {
    ($(#[$attribute:meta])* fn $name:ident() $body:block) => {
        #[test]
        $(#[$attribute])*
        fn $name() {
            $crate::support::starvation::skip_if_starved(|| $body);
        }
    };
}

pub(crate) fn may_skip() -> bool {
    env::var_os("RASHOMON_NO_SKIPS").is_none()
}

/// Notes that a run of the current test was starved.
pub(super) fn record() {
    IS_STARVED.set(true);
}

/// Runs a test in the current thread, which has the name of that test.
pub(crate) fn skip_if_starved(test: impl FnOnce()) {
    IS_STARVED.set(false);
    let Err(failure) = panic::catch_unwind(AssertUnwindSafe(test)) else { return };
    if !IS_STARVED.get() || !may_skip() {
        panic::resume_unwind(failure);
    }
    let name = thread::current().name().unwrap_or_default().to_owned();
    let line = format!("SKIPPED {name}: the machine was too busy for a verdict\n");
    // `cargo test` would hide the output of `eprintln!` when the test passes.
    io::stderr().write_all(line.as_bytes()).unwrap();
}
