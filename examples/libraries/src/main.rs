//! Rashomon's command line, with the systems of this crate.

use libraries::{Omnipaxos, OmnipaxosWithSnapshots, RaftRs, RaftRsOverDatagrams};

fn main() -> std::process::ExitCode {
    let systems = rashomon::Extensions::default()
        .system::<RaftRs>()
        .system::<RaftRsOverDatagrams>()
        .system::<Omnipaxos>()
        .system::<OmnipaxosWithSnapshots>();
    rashomon::main_with(systems)
}
