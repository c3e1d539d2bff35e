//! Nodes without processes, for the tests of the parts.

use std::net::Ipv4Addr;
use std::sync::Arc;

use rashomon_backends::{Backends, Config, Node, Nodes};
use rashomon_core::{ActiveClock, Deadline, NodeId, RunId, Seed, Time};
use rashomon_process::machine::{Isolation, Machine};
use rashomon_system_file::{Program, testing};
use tempfile::TempDir;
use tokio::sync::mpsc::channel;

pub(crate) const N1: NodeId = NodeId(1);
pub(crate) const N2: NodeId = NodeId(2);
pub(crate) const N3: NodeId = NodeId(3);

/// A program whose roles `a`, `b` and so on are commands, each with these further keys.
pub(crate) fn program(roles: &[&str]) -> Program {
    let role = |(name, keys)| format!("[roles.{name}]\ncommand = 'sh'\nready = 'tcp://{{ip}}:80'\n{keys}\n");
    let roles: String = ('a'..).zip(roles).map(role).collect();
    let client = &testing::KV[testing::KV.find("[client").unwrap()..];
    testing::parse(&format!("name = 'kv'\nworkloads = ['read-write']\n{roles}{client}")).unwrap()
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

/// Records a start of a node that is down.
pub(crate) fn start(node: &mut Node) {
    node.startup.next_incarnation();
    node.lifecycle.attach_external(Deadline::NEVER);
}

/// Records that a node that is down has started, and was ready at the start of the run.
pub(crate) fn serve(node: &mut Node) {
    start(node);
    node.mark_ready(Time::ZERO);
}
