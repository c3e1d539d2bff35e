//! A workload sends on purpose the requests that a program must refuse, and those that it must grant.

use std::cell::RefCell;
use std::collections::BTreeMap;

use rashomon_core::Value;
use rashomon_results::Status;
use serde_json::json;

use crate::cluster::interceptor::{Answer, Interceptor, Request};
use crate::outcome::Outcome;
use crate::program::{Layout, Program, Workload};
use crate::scenario::Scenario;

/// A balance, and the ids of the transfers.
type Account = (i64, Vec<Value>);

#[derive(Default)]
struct Lock {
    owner: Option<Value>,
    /// The owner that a restart finds.
    on_disk: Option<Value>,
}

thread_local! {
    static BANKS: RefCell<BTreeMap<String, Vec<Account>>> = RefCell::default();
    static LOCKS: RefCell<BTreeMap<String, Lock>> = RefCell::default();
}

fn run(workload: Workload, plan: &str, interceptor: Interceptor) -> Outcome {
    BANKS.take();
    LOCKS.take();
    let program = Program { layout: Layout::Single, workload, ..Program::default() };
    Scenario { interceptor: Some(interceptor), ..Scenario::new(program, plan) }.run()
}

fn bank(request: &Request<'_>, allows_overdrafts: bool) -> Answer {
    let body = request.body;
    BANKS.with_borrow_mut(|banks| {
        let accounts = banks.entry(body["key"].to_string()).or_insert_with(|| vec![(20, Vec::new()); 6]);
        if body["type"] == "read_accounts" {
            let show = |(balance, ids): &Account| json!({"balance": balance, "transfers": ids});
            return Answer::Accounts(accounts.iter().map(show).collect());
        }
        let [from, to, amount] = ["from", "to", "amount"].map(|name| body[name].as_i64().unwrap());
        if accounts[from as usize].0 < amount && !allows_overdrafts {
            return Answer::Refuse;
        }
        for (number, change) in [(from, -amount), (to, amount)] {
            let (balance, ids) = &mut accounts[number as usize];
            *balance += change;
            ids.push(body["id"].clone());
        }
        Answer::Acknowledge
    })
}

#[test]
fn a_short_run_finds_a_bank_that_allows_overdrafts() {
    for seed in 0..10 {
        let plan = format!("seed = {seed}\ntime-limit = '3s'\nrate = 40\nnemesis.kinds = []");
        run(Workload::Bank, &plan, |request| Some(bank(request, false))).has_status(Status::Valid);
        run(Workload::Bank, &plan, |request| Some(bank(request, true))).has_status(Status::Invalid);
    }
}

/// Serves locks for which a client waits.
fn lock(request: &Request<'_>, stores_releases: bool) -> Answer {
    let body = request.body;
    LOCKS.with_borrow_mut(|locks| {
        let Lock { owner, on_disk } = locks.entry(body["key"].to_string()).or_default();
        if request.has_restarted {
            owner.clone_from(on_disk);
        }
        let is_acquire = body["type"] == "acquire";
        match owner {
            None if is_acquire => *owner = Some(body["owner"].clone()),
            Some(_) if is_acquire => return Answer::Block,
            Some(holder) if *holder == body["owner"] => *owner = None,
            _ => return Answer::Refuse,
        }
        if is_acquire || stores_releases || request.has_restarted {
            on_disk.clone_from(owner);
        }
        Answer::Acknowledge
    })
}

#[test]
fn a_blocking_lock_must_store_its_releases() {
    let plan = "time-limit = '8s'\nnemesis.script = [{ at = '3s', for = '1s', do.fault = 'kill' }]";
    run(Workload::Mutex, plan, |request| Some(lock(request, true))).has_status(Status::Valid);
    let forgetful = run(Workload::Mutex, plan, |request| Some(lock(request, false)));
    assert_ne!(forgetful.status, Status::Valid, "{forgetful}");
}
