//! The system file of a model program. Its commands are never executed.

use std::time::Duration;

use crate::program::{Layout, Program, Workload, seconds};

/// All traits together delay a recovery by less than this.
pub(crate) const RECOVERY_TIMEOUT: Duration = seconds(20);
pub(crate) const REQUEST_TIMEOUT: Duration = seconds(1);

/// The time that a write may need to become visible.
pub(crate) fn settle(program: &Program) -> Duration {
    if program.layout.is_asynchronous() { program.traits.lag + seconds(1) } else { Duration::ZERO }
}

/// The text of the file. It has only dotted keys, so a test can append both keys and tables.
pub(crate) fn text(program: &Program) -> String {
    let mut lines = vec!["name = 'model'".to_owned(), format!("recovery-timeout = '{RECOVERY_TIMEOUT:?}'")];
    if program.layout.is_asynchronous() {
        lines.push(format!("settle = '{}ms'", settle(program).as_millis()));
    }
    if program.traits.error_percent > 0 {
        lines.push(format!("expected-errors = '{}%'", program.expected_errors()));
    }
    if program.has_restart_policy() {
        lines.push("restart = 'always'".to_owned());
    }
    let ready = if program.traits.health_checks { "'http://{ip}:8000/health'" } else { "{ log = 'ready' }" };
    for (role, keys) in roles(program.layout) {
        lines.push(format!("roles.{role} = {{ command = 'true', ready = {ready}, {keys} }}"));
    }
    if program.has_tests() {
        lines.push("tests = { load = 'true', verify = 'true' }".to_owned());
    }
    if let Some((workload, requests)) = requests(program) {
        lines.push(format!("workloads = ['{workload}']"));
        lines.push("client.http.base = 'http://{ip}:8000'".to_owned());
        lines.push(format!("client.http.timeout = '{REQUEST_TIMEOUT:?}'"));
        lines.extend(requests.iter().map(|request| format!("client.http.{request}")));
    }
    lines.join("\n") + "\n"
}

/// The name and the keys of each role.
pub(crate) fn roles(layout: Layout) -> &'static [(&'static str, &'static str)] {
    const DB: (&str, &str) = ("db", "clients = false");
    const API: (&str, &str) = ("api", "after = ['db']");
    match layout {
        Layout::Single => &[("api", "count = 1")],
        Layout::Tiers => &[DB, API],
        Layout::Balanced | Layout::Replicas => &[DB, ("api", "after = ['db'], count = 2")],
        Layout::Queue => &[DB, API, ("worker", "after = ['db'], clients = false")],
    }
}

/// The name of the workload, and its requests.
fn requests(program: &Program) -> Option<(&'static str, &'static [&'static str])> {
    const CREATE: &str = "create = { post = '/{value}', id = '/id' }";
    Some(match program.workload {
        Workload::Set => {
            ("set", &["add = { post = '/{key}/{element}' }", "read_set = { get = '/{key}', value = '' }"])
        }
        Workload::Records if program.layout == Layout::Queue => {
            ("records", &[CREATE, "fetch = { get = '/{id}', eventually = { '/state' = 'done' } }"])
        }
        Workload::Records => ("records", &[CREATE, "fetch = { get = '/{id}', value = '' }"]),
        Workload::Register => (
            "register",
            &[
                "read = { get = '/{key}', value = '' }",
                "write = { put = '/{key}/{value}' }",
                "cas = { post = '/{key}/{from}/{to}', expect = { '/swapped' = true } }",
            ],
        ),
        Workload::Queue => {
            ("queue", &["enqueue = { post = '/{key}/{value}' }", "dequeue = { post = '/{key}', value = '' }"])
        }
        Workload::Bank => (
            "bank",
            &[
                "transfer = { post = '/{key}/{id}/{from}/{to}/{amount}' }",
                "read_accounts = { get = '/{key}', accounts = '' }",
            ],
        ),
        Workload::Mutex => {
            ("mutex", &["acquire = { put = '/{key}/{owner}' }", "release = { delete = '/{key}/{owner}' }"])
        }
        Workload::HomePage => ("recovery", &["home = { get = '/' }"]),
        Workload::TestsOnly => return None,
    })
}
