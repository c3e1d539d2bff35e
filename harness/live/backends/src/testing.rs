//! Nodes without processes, for the tests of the backends.

use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{ActiveClock, NodeId, RunId, Seed, Time};
use rashomon_process::machine::{Isolation, Machine};
use rashomon_system_file::{Program, testing};
use tempfile::TempDir;
use tokio::sync::mpsc::channel;

use crate::{Backends, Config, Exit, Nodes, Situation};

pub(crate) const N1: NodeId = NodeId(1);
pub(crate) const N2: NodeId = NodeId(2);
pub(crate) const N3: NodeId = NodeId(3);

/// The keys of a role whose nodes are commands.
pub(crate) const COMMAND: &str = "command = 'sh', ready = 'tcp://{ip}:80'";

/// A program with these lines in `[roles]`.
pub(crate) fn program(roles: &str) -> Program {
    let client = &testing::KV[testing::KV.find("[client").unwrap()..];
    testing::parse(&format!("name = 'kv'\nworkloads = ['read-write']\n[roles]\n{roles}\n{client}")).unwrap()
}

/// The nodes of a program, or one node of a reference system. The folder is deleted when it is dropped.
pub(crate) fn create(program: Option<Program>) -> (Nodes, Backends, Arc<Config>, TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let count = program.as_ref().map_or(1, |program| program.roles.iter().map(|role| role.count).sum());
    let config = Config::named("kv", |_| unreachable!(), count, Seed(1), RunId(1), dir.path().to_owned());
    let config = Arc::new(Config { program: program.map(Arc::new), ..config });
    let machine = || Machine::start("test".to_owned(), Isolation::None).unwrap();
    let machines = (1..=count).map(|id| (NodeId(id), machine())).collect();
    let addresses = (1..=count).map(|id| (NodeId(id), Ipv4Addr::LOCALHOST)).collect();
    let nodes = Nodes::create(&config, machines, addresses, &ActiveClock::default()).unwrap();
    let backends = Backends::choose(&config, &nodes, &Arc::new(machine()), &channel(1).0);
    (nodes, backends, config, dir)
}

/// An exit with this status at the start of the run, while no fault is active.
pub(crate) fn exit(code: i32) -> Exit {
    Exit {
        at: Time::ZERO,
        status: ExitStatus::from_raw(code << 8),
        signal: None,
        ending: "exited".to_owned(),
        absent_dependency: None,
        situation: Situation { restart_timeout: Duration::from_secs(40), ..Situation::default() },
    }
}
