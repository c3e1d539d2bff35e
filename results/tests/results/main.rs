//! Runs on the terminal, and for CI systems.

mod junit;
mod sample;
mod services;
mod terminal;
