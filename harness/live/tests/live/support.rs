//! A cluster for tests.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use rashomon_core::client::{Outcome, Policy};
use rashomon_core::rpc::{Body, RequestExample};
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Call, Disruption, Event, FabricKind, FaultId, FaultKind, Impact, Link, NodeId, RunId, Seed, Time, Value,
    World,
};
use rashomon_live::{Config, LiveWorld};
use rashomon_system_file::{Program, WorkloadRequests};
use serde_json::json;
use tempfile::TempDir;

use crate::test_system::TestSystem;

/// Longer than anything takes. A test that waits this long has failed.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A running cluster and its events so far.
pub(crate) struct TestCluster {
    pub(crate) world: LiveWorld,
    pub(crate) dir: TempDir,
    /// The events that no test has waited for.
    pub(crate) events: Vec<Event>,
    last_process: u64,
    last_fault: u32,
}

/// The network on which the tests run. `RASHOMON_FABRIC=tun` selects the one that needs privileges.
pub(crate) fn fabric() -> FabricKind {
    std::env::var("RASHOMON_FABRIC").map_or(FabricKind::Loopback, |name| name.parse().unwrap())
}

/// A configuration for the test system.
pub(crate) fn config(nodes: u16, dir: &Path) -> Config {
    let run = RunId(dir.as_os_str().len() as u64 ^ u64::from(std::process::id()) << 8);
    let policy = Policy { sessions: false, ..Policy::default() };
    Config { policy, fabric: fabric(), ..Config::new::<TestSystem>(nodes, Seed(7), run, dir.to_owned()) }
}

/// A configuration for one node with this command and this table of its client. Either may run `script.sh`.
pub(crate) fn program(command: &str, client: &str, script: &str, dir: &Path) -> Config {
    const READ: RequestExample<'_> =
        RequestExample { request: r#"{"type":"read"}"#, reply: r#"{"type":"read_ok"}"# };
    let known = [WorkloadRequests { name: "read-only", needs_settle: None, requests: &[READ] }];
    std::fs::write(dir.join("script.sh"), script).unwrap();
    let text = format!(
        "name = \"test\"\nnodes = 1\nworkloads = [\"read-only\"]\n\
         [node]\ncommand = \"{command}\"\nready = {{ log = \"^serving$\" }}\n{client}"
    );
    std::fs::write(dir.join("test.toml"), text).unwrap();
    let program = Program::read(&dir.join("test.toml"), &known).unwrap();
    Config { program: Some(program.into()), ..config(1, dir) }
}

impl TestCluster {
    /// Starts a cluster.
    pub(crate) fn start(nodes: u16) -> TestCluster {
        TestCluster::with(nodes, |_| {})
    }

    /// Starts a cluster with a changed configuration.
    pub(crate) fn with(nodes: u16, change: impl FnOnce(&mut Config)) -> TestCluster {
        let dir = tempfile::tempdir().unwrap();
        let mut config = config(nodes, dir.path());
        change(&mut config);
        let world = LiveWorld::start(config).unwrap();
        TestCluster { world, dir, events: Vec::new(), last_process: 0, last_fault: 0 }
    }

    /// Begins a call and returns its process.
    pub(crate) fn begin(&mut self, node: u16, body: &Value) -> u64 {
        self.last_process += 1;
        let process = self.last_process;
        let body: Body = body.as_object().unwrap().clone();
        let nodes = NodeId::starting_at(NodeId(node), self.world.nodes());
        self.world.call(Call::new(process, nodes, body));
        process
    }

    /// Waits for an event. The others are kept.
    pub(crate) fn wait<T>(&mut self, what: &str, mut test: impl FnMut(&Event) -> Option<T>) -> T {
        if let Some(position) = self.events.iter().position(|event| test(event).is_some()) {
            let event = self.events.remove(position);
            return test(&event).unwrap();
        }
        let until = self.world.now() + TIMEOUT;
        while let Some(event) = self.world.poll(until) {
            if let Some(found) = test(&event) {
                return found;
            }
            self.events.push(event);
        }
        panic!("no {what} within {TIMEOUT:?}; events: {:#?}", self.events);
    }

    /// Waits for the end of a call.
    pub(crate) fn outcome(&mut self, of: u64) -> Outcome {
        self.wait("completion", |event| match event {
            Event::Completion { process, outcome } if *process == of => Some(outcome.clone()),
            _ => None,
        })
    }

    /// Makes a call and waits for its end.
    pub(crate) fn call(&mut self, node: u16, body: &Value) -> Outcome {
        let process = self.begin(node, body);
        self.outcome(process)
    }

    /// Makes a call that this node must answer.
    pub(crate) fn ok(&mut self, node: u16, body: &Value) -> Body {
        match self.call(node, body) {
            Outcome::Ok(from, body) if from == NodeId(node) => body,
            other => panic!("{other:?} instead of a reply of n{node}"),
        }
    }

    /// Repeats a call until this node answers it.
    pub(crate) fn eventually(&mut self, node: u16, body: &Value) -> Body {
        let until = self.world.now() + TIMEOUT;
        loop {
            match self.call(node, body) {
                Outcome::Ok(from, body) if from == NodeId(node) => return body,
                other => assert!(self.world.now() < until, "{other:?} for {TIMEOUT:?}"),
            }
        }
    }

    /// The log of a node.
    pub(crate) fn log(&mut self, node: u16) -> Vec<String> {
        let body = self.eventually(node, &json!({"type": "read"}));
        serde_json::from_value(body["values"].clone()).unwrap()
    }

    /// Waits until a node has received a text from another.
    pub(crate) fn received(&mut self, by: u16, text: &str) {
        self.wait(text, |event| match event {
            Event::Probe { node: NodeId(node), probe, .. }
                if *node == by
                    && probe.record().probe == "received"
                    && probe.record().fields["value"] == text =>
            {
                Some(())
            }
            _ => None,
        });
    }

    /// Injects a fault.
    pub(crate) fn inject(&mut self, disruption: &Disruption) -> FaultId {
        self.last_fault += 1;
        let id = FaultId(self.last_fault);
        self.world.inject(id, disruption).unwrap();
        id
    }

    /// Heals a fault.
    pub(crate) fn heal(&mut self, id: FaultId) -> Impact {
        self.world.heal(id).unwrap()
    }

    /// Handles events until a condition holds.
    pub(crate) fn until(&mut self, what: &str, mut test: impl FnMut(&mut TestCluster) -> bool) {
        let until = self.world.now() + TIMEOUT;
        while !test(self) {
            assert!(self.world.now() < until, "not {what} for {TIMEOUT:?}");
            let soon = self.world.now() + Duration::from_millis(1);
            if let Some(event) = self.world.poll(soon) {
                self.events.push(event);
            }
        }
    }
}

/// The nodes with these numbers.
pub(crate) fn nodes(numbers: &[u16]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

/// A disruption of all links from and to `node` among the first `of`.
pub(crate) fn around(node: u16, of: u16, kind: FaultKind, rule: LinkRule) -> Disruption {
    let all = NodeId::first(of);
    let links = Link::all(&all).filter(|link| link.from.0 == node || link.to.0 == node);
    Disruption::Links { kind, links: links.collect(), rule }
}

/// A partition between `node` and all others.
pub(crate) fn isolate(node: u16, of: u16) -> Disruption {
    around(node, of, FaultKind::Partition, LinkRule { cut: true, ..LinkRule::default() })
}

/// The letter for the state of a process in `/proc`.
pub(crate) fn state(pid: i32) -> Option<char> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.chars().next()
}

/// Whether a process exists and has not ended.
pub(crate) fn is_alive(pid: i32) -> bool {
    state(pid).is_some_and(|state| !matches!(state, 'Z' | 'X'))
}

/// Runs another harness, which prints its nodes and continues until it is killed.
pub(crate) fn run_harness(dir: &Path) -> ExitCode {
    let mut world = LiveWorld::start(config(5, dir)).unwrap();
    let pids: BTreeMap<String, i32> =
        world.pids().into_iter().map(|(node, pid)| (node.to_string(), pid)).collect();
    println!("{}", json!({"pids": pids, "addresses": world.addresses().into_values().collect::<Vec<_>>()}));
    std::io::stdout().flush().unwrap();
    loop {
        world.poll(Time::MAX);
    }
}

/// Starts another harness and kills it. Before that, `pids` gets its folder and its first line, and returns
/// what must end with it.
pub(crate) fn kill_harness(name: &str, pids: impl FnOnce(&Path, &str) -> Vec<i32>) {
    let (dir, mut command) = (tempfile::tempdir().unwrap(), Command::new("/proc/self/exe"));
    command.arg(name).arg(dir.path()).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut harness = command.spawn().unwrap();
    let line = BufReader::new(harness.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let pids = pids(dir.path(), &line);
    assert!(pids.iter().all(|pid| is_alive(*pid)));
    harness.kill().unwrap();
    harness.wait().unwrap();
    TestCluster::start(1).until("ended", |_| !pids.iter().any(|pid| is_alive(*pid)));
}
