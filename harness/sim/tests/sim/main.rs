//! Tests of the simulated world.

mod test_system;

mod clients;
mod clocks;
mod faults;
mod invalid;
mod links;
mod logs;
mod replay;
mod traces;
