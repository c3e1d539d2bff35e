//! Runs on the terminal, and for CI systems.

mod junit;
#[expect(dead_code, reason = "the tests of the HTML pages share this module")]
mod sample;
mod services;
mod terminal;
