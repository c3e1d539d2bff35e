//! Calls the Rust API as a user's test does. Each call has a process of its own, like a command.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::BufReader;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Subcommand;
use rashomon::checkers::{Budget, History, by_name};
use rashomon::core::{NodeId, Validity, Value};
use rashomon::{RequestError, Service};
use rashomon_consensus::primary_backup::PrimaryBackup;
use rashomon_consensus::raft::Raft;
use serde_json::json;

/// The folder for reports, in the current one.
const OUT: &str = "runs";

#[derive(Debug, Subcommand)]
pub(crate) enum Call {
    /// Sweep Raft.
    Simulate { first_seed: u64, seeds: u64 },
    /// Find and shrink the failure of `plan.toml`.
    Shrink { seed: u64 },
    /// Test registers in memory.
    Drive { seed: u64, seconds: u64 },
    /// Read the file `history`.
    Read,
    /// Read the file `history`, and check it.
    Check { checker: String },
}

pub(crate) fn call(call: &Call) -> Result<()> {
    match *call {
        Call::Simulate { first_seed, seeds } => {
            rashomon::simulate::<Raft>()
                .seeds(first_seed..first_seed + seeds)
                .jobs(1)
                .out(OUT)
                .assert_valid();
        }
        Call::Shrink { seed } => {
            let simulation =
                rashomon::simulate::<PrimaryBackup>().plan(&std::fs::read_to_string("plan.toml")?);
            let outcome = simulation.seeds(seed..seed + 1).jobs(1).out(OUT).run()?;
            ensure!(outcome.validity == Validity::Invalid, "there is no failure to shrink: {outcome}");
        }
        Call::Drive { seed, seconds } => {
            let driver = rashomon::drive("read-write").seed(seed).rate(10_000).concurrency(32).out(OUT);
            let registers = Registers { values: RefCell::default(), start: Instant::now() };
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
            runtime.block_on(driver.time_limit(Duration::from_secs(seconds)).run(&registers))?.assert_valid();
        }
        Call::Read => drop(history()?),
        Call::Check { ref checker } => {
            let checker = by_name(checker).with_context(|| format!("unknown checker `{checker}`"))?;
            let verdict = checker.check(&history()?, &Budget::unlimited());
            ensure!(verdict.valid == Validity::Valid, "the history is not valid: {}", verdict.summary);
        }
    }
    Ok(())
}

fn history() -> Result<History> {
    Ok(History::read(BufReader::new(File::open("history")?))?)
}

/// A service that costs almost nothing, so that the driver is measured.
struct Registers {
    values: RefCell<BTreeMap<String, Value>>,
    start: Instant,
}

impl Service for Registers {
    async fn request(&self, _: NodeId, request: Value) -> Result<Value, RequestError> {
        // Other requests begin meanwhile, as with a real service.
        tokio::task::yield_now().await;
        let (mut values, key) = (self.values.borrow_mut(), request["key"].to_string());
        if request["type"] == "read" {
            return Ok(json!({"type": "read_ok", "value": values.get(&key)}));
        }
        values.insert(key, request["value"].clone());
        Ok(json!({"type": "write_ok"}))
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}
