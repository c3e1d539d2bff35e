//! Plans, times and operations for the tests of the interpreter. Times are in milliseconds.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::SampleResult;
use rashomon_core::{
    ActiveClock, DiskKind, JobsDone, Kind, NodeId, ProcessExit, ReasonKind, Stall, StallSource, Stalls, Time,
    Value,
};
use rashomon_plan::{Environment, Machine, Plan, Request, parse};
use rashomon_workloads::Workload;

use super::clients::pool::Open;
use super::clients::{Completed, op};

/// The keys of a system file that most tests use.
pub(super) const TIMEOUTS: &str = "recovery-timeout = '20s'\nsettle = '1s'";
/// The fields of a plan that has trials.
pub(super) const KILLS: &str = r#""time-limit":"60s","rate":50,"nemesis":{"kinds":["kill"]}"#;
/// The fields of a plan without faults.
pub(super) const NO_FAULTS: &str = r#""time-limit":"8s","rate":50,"nemesis":{"kinds":[]}"#;

pub(super) fn at(millis: u64) -> Time {
    Duration::from_millis(millis).into()
}

/// A plan with these `fields`, for a program with one node and these further `keys` in its system file.
pub(super) fn program(workload: &str, keys: &str, fields: &str) -> Plan {
    let node = "nodes = 1\nnode = { command = 'true', ready = { log = 'ready' } }";
    program_with_roles(workload, &format!("{node}\n{keys}"), fields)
}

/// Like [`program`], but the `keys` describe the nodes too.
pub(super) fn program_with_roles(workload: &str, keys: &str, fields: &str) -> Plan {
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let text = format!("name = 'fake'\nworkloads = ['{workload}']\n{keys}\n[client.stdio]");
    std::fs::write(&file, text).unwrap();
    let text = format!(r#"{{"version":1,"system":"{}",{fields}}}"#, file.path().display());
    crate::register_systems();
    // No process starts, so the plan must not depend on what this machine allows.
    let machine = Machine {
        check_tun: |_| Ok(()),
        best_disk: DiskKind::default,
        check_disk: |_| Ok(()),
        check_slow_disks: || Ok(()),
        check_threads: || Ok(()),
        check_clocks: || Ok(()),
        holdable_calls: Vec::new,
        ..crate::LOCAL_MACHINE
    };
    Request::new(parse("test", &text).unwrap()).on(Environment::Processes, machine).resolve_or(1).unwrap()
}

/// The workload of a plan. It is never dropped, so that a test can return the parts that borrow it.
pub(super) fn workload(plan: &Plan) -> &'static mut dyn Workload {
    Box::leak((plan.system.workload(&plan.workload).unwrap().make)())
}

/// The clock of a machine that stands still in this span.
pub(super) fn frozen(span: Range<u64>) -> ActiveClock {
    #[derive(Debug)]
    struct Frozen(Stall);
    impl StallSource for Frozen {
        fn stalls(&self) -> Stalls {
            vec![self.0].into()
        }
    }
    ActiveClock::new(Arc::new(Frozen(Stall::total(at(span.start)..at(span.end)))))
}

/// An exit of n1 with an error, before it was ready.
pub(super) fn failed_start() -> ProcessExit {
    ProcessExit {
        node: NodeId(1),
        started: Time::ZERO,
        at: Time::ZERO,
        signal: None,
        is_success: false,
        ready_for: Duration::ZERO,
        has_served: false,
        jobs: JobsDone::No,
        has_failed_sync: false,
        has_damage: false,
        stop_request: None,
        last_outside: None,
        restarts: false,
        is_outside_policy: false,
    }
}

/// A read of a set, which n1 answers at once with no elements.
pub(super) fn read(key: u32) -> Completed {
    answered(Invocation::new("read", key.to_string(), Value::Null)).with_value(Value::Array(Vec::new()))
}

/// A write to a set, which n1 acknowledges at once.
pub(super) fn write(key: u32) -> Completed {
    answered(Invocation::new("add", key.to_string(), Value::from(1)))
}

/// An operation that its node, or else n1, answers at once.
pub(super) fn answered(invocation: Invocation) -> Completed {
    let node = invocation.node.unwrap_or(NodeId(1));
    let is_read = invocation.f == "read";
    Completed {
        op: op(Time::ZERO, Kind::Ok, 0, &invocation, node),
        open: Open {
            thread: 0,
            invocation,
            first: node,
            invoked: Time::ZERO,
            is_read,
            is_write: !is_read,
            is_recorded: true,
            is_varied: false,
            has_overlapped: false,
            hidden_error: None,
        },
        answered: Some(node),
        failure: None,
        reply: None,
        is_success: true,
        mismatch: None,
        malformed: None,
        result: SampleResult::Ok,
        timeout: Duration::from_secs(1),
        duration: Duration::ZERO,
        has_stalled: false,
    }
}

impl Completed {
    pub(super) fn at(self, millis: u64) -> Completed {
        self.during(millis..millis)
    }

    pub(super) fn during(mut self, span: Range<u64>) -> Completed {
        (self.open.invoked, self.op.time) = (at(span.start), at(span.end));
        self.duration = self.op.time.since(self.open.invoked);
        self
    }

    pub(super) fn on(mut self, node: NodeId) -> Completed {
        self.open.first = node;
        self.op.node = Some(node.to_string());
        self.answered = self.answered.and(Some(node));
        self
    }

    pub(super) fn with_value(mut self, value: impl Into<Value>) -> Completed {
        self.op.value = value.into();
        self
    }

    /// Makes the operation fail. After a timeout, the outcome of a write is unknown.
    pub(super) fn failing(mut self, reason: ReasonKind) -> Completed {
        self.op.kind =
            if reason == ReasonKind::TimedOut && self.open.is_write { Kind::Info } else { Kind::Fail };
        let result = SampleResult::of_error(reason);
        Completed { answered: None, failure: Some(reason), is_success: false, result, ..self }
    }
}
