//! Runs a range of seeds, and lists each kind of failure with its seeds. A single seed is also shrunk.
//!
//! ```sh
//! cargo run --release --example sweep -- raft-rs 0..2000
//! cargo run --release --example sweep -- raft-rs 0..200 'nodes = 3' 'bugs = ["local-read"]'
//! ```

use std::error::Error;

use libraries::{Omnipaxos, OmnipaxosWithSnapshots, RaftRs, RaftRsOverDatagrams};
use rashomon::simulate;

const USAGE: &str = "usage: sweep SYSTEM FIRST..END [LINE_OF_A_PLAN]...";

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [system, seeds, plan @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let (first, end) = seeds.split_once("..").ok_or(USAGE)?;
    let seeds = first.parse::<u64>()?..end.parse()?;
    let mut simulation = match system.as_str() {
        "raft-rs" => simulate::<RaftRs>(),
        "raft-rs-datagrams" => simulate::<RaftRsOverDatagrams>(),
        "omnipaxos" => simulate::<Omnipaxos>(),
        "omnipaxos-snapshots" => simulate::<OmnipaxosWithSnapshots>(),
        _ => return Err(format!("unknown system `{system}`").into()),
    };
    if seeds.clone().count() > 1 {
        simulation = simulation.shrink_attempts(0);
    }
    let plan = format!("version = 1\n{}", plan.join("\n"));
    let outcome = simulation.plan(&plan).seeds(seeds).keep_going().out("runs").run()?;
    println!("{outcome}");
    for failure in outcome.failures {
        println!("{} x {}: {:?}", failure.seeds.len(), failure.anomaly, failure.seeds);
    }
    Ok(())
}
