//! An async service under turmoil: a primary, and a backup that gets each write a little later.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use rashomon::core::{NodeId, Validity};
use rashomon::{Driver, FaultLog, RequestError, Service, TestError, TestOutcome};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use turmoil::net::UdpSocket;

const PORT: u16 = 7000;
const PRIMARY: &str = "n1";
const BACKUP: &str = "n2";
const CLIENTS: &str = "clients";

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Primary,
    /// A backup that refuses all clients.
    Standby,
    /// A backup that serves reads, which may be stale.
    ReadReplica,
}

async fn serve(role: Role) -> turmoil::Result {
    let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
    let mut registers = BTreeMap::new();
    let mut buffer = [0; 512];
    loop {
        let (length, sender) = socket.recv_from(&mut buffer).await?;
        let request: Value = serde_json::from_slice(&buffer[..length])?;
        let key = request["key"].to_string();
        let reply = if sender.ip() == turmoil::lookup(PRIMARY) {
            registers.insert(key, request["value"].clone());
            continue;
        } else if request["type"] == "write" && role == Role::Primary {
            registers.insert(key, request["value"].clone());
            socket.send_to(&buffer[..length], (BACKUP, PORT)).await?;
            json!({"type": "write_ok"})
        } else if request["type"] == "read" && role != Role::Standby {
            json!({"type": "read_ok", "value": registers.get(&key)})
        } else {
            json!({"type": "error", "code": 11, "text": "ask the primary"})
        };
        socket.send_to(reply.to_string().as_bytes(), sender).await?;
    }
}

struct Cluster {
    start: Instant,
    faults: FaultLog,
}

impl Service for Cluster {
    async fn request(&self, node: NodeId, request: Value) -> Result<Value, RequestError> {
        let socket = UdpSocket::bind(("0.0.0.0", 0)).await?;
        socket.send_to(request.to_string().as_bytes(), (node.to_string(), PORT)).await?;
        let mut buffer = [0; 512];
        let (length, _) = socket.recv_from(&mut buffer).await?;
        Ok(serde_json::from_slice(&buffer[..length])?)
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        sleep(duration).await;
    }

    async fn inject_faults(&self) {
        for host in [BACKUP, CLIENTS] {
            // With the feature `seeded-entropy`, this follows the seed of the sweep.
            sleep(Duration::from_millis(rand::random_range(1000..2000))).await;
            self.faults.start("partition", &[NodeId(1)]);
            turmoil::partition(PRIMARY, host);
        }
    }

    fn fault_log(&self) -> Option<&FaultLog> {
        Some(&self.faults)
    }

    async fn heal(&self) {
        for host in [BACKUP, CLIENTS] {
            turmoil::repair(PRIMARY, host);
        }
    }
}

fn test(backup: Role) -> TestOutcome {
    rashomon::drive("read-write").nodes(2).sweep(0..3, |driver, seed| run(backup, driver, seed)).unwrap()
}

fn run(backup: Role, driver: Driver, seed: u64) -> Result<TestOutcome, TestError> {
    let mut sim = turmoil::Builder::new().rng_seed(seed).simulation_duration(Duration::from_mins(5)).build();
    sim.host(PRIMARY, || serve(Role::Primary));
    sim.host(BACKUP, move || serve(backup));
    let (sender, outcome) = mpsc::channel();
    sim.client(CLIENTS, async move {
        let cluster = Cluster { start: Instant::now(), faults: FaultLog::default() };
        sender.send(driver.run(&cluster).await)?;
        Ok(())
    });
    sim.run().unwrap();
    outcome.recv().unwrap()
}

#[test]
fn reads_from_the_primary_are_linearizable() {
    test(Role::Standby).assert_valid();
}

#[test]
fn reads_from_the_backup_are_stale() {
    let outcome = test(Role::ReadReplica);
    assert_eq!(outcome.validity, Validity::Invalid, "{outcome}");
    // The backup lacks the writes that it missed. They are not lost, since reads from the primary show them.
    assert!(outcome.failures[0].anomaly.contains("stale-read"), "{outcome}");
    assert_eq!(outcome.nondeterminism, None);
    assert!(outcome.report.unwrap().is_file());
}
