//! Prints how fast the simulated world is on one core.
//!
//! `cargo run --release -p rashomon-sim --example speed`
//!
//! A *step* is one input of a state machine: a start, a message, a timer or a request, with all its effects.
//! The system does almost nothing, so this measures the world alone. `rashomon sim` shows the speed of whole
//! runs.
#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

mod token;

use std::time::{Duration, Instant};

use rashomon_core::{AnySystem, Seed, Time, World};
use rashomon_sim::{Config, SimWorld};
use token::Tokens;

fn main() {
    let mut world =
        SimWorld::start(&AnySystem::of::<Tokens>(), Config::new(5, Seed(1))).expect("the nodes start");
    let begun = Instant::now();
    let none = world.poll(Time::ZERO + Duration::from_secs(100));
    let seconds = begun.elapsed().as_secs_f64();
    assert!(none.is_none(), "{none:?}");
    println!("tokens, 5 nodes, 100 virtual seconds; messages, timers and records, no client");
    println!("{:10.0} node steps/s ({} in {seconds:.2} s)", world.steps() as f64 / seconds, world.steps());
}
