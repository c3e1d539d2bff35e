//! The system `synod`: what the harness knows about it, and its nodes, which are all alike.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{
    BootError, Invariant, Node, NodeId, Scenario, Setup, StateView, System, SystemInfo, Ticket, Tolerance,
};
use rashomon_kit::{RecentKeys, SharedMap, brief, snapshot_after_replay};
use serde_json::json;
use tracing::info;

use super::acceptor::Acceptor;
use super::bugs::BUGS;
use super::config::{Config, Cx, OPTIONS};
use super::decree::Decree;
use super::protocol::{Message, Probe, Record, Request, SynodProtocol, Timer, Vote};
use super::{invariants, views};

const SCENARIOS: &[Scenario] = &[
    Scenario::InboundPartition,
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(60)),
    Scenario::SlowDisks(Duration::from_millis(200)),
    Scenario::Quiescence,
];

/// Single-decree Paxos, under the name `synod`.
#[derive(Clone, Copy, Debug)]
pub struct Synod;

impl System for Synod {
    type Protocol = SynodProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "synod",
            summary: "single-decree Paxos: agreement on one value for each key",
            paper: "Lamport, The Part-Time Parliament, 1998; Paxos Made Simple, 2001, section 2",
            workloads: &["consensus"],
            sessions: true,
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(&setup.nodes)])),
            options: OPTIONS,
            bugs: BUGS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<SynodProtocol>>, BootError> {
        let config = Arc::new(Config::new(setup)?);
        let (decrees, recent, snapshot) = Default::default();
        let mut node = SynodNode { config, decrees, recent, snapshot, replayed: records.len() };
        for record in records {
            match record {
                Record::Promise { key, ballot } => node.load(key).acceptor.raise(ballot),
                Record::Accept { key, ballot, value } => {
                    node.load(key).acceptor.remember(Vote { ballot, value });
                }
                Record::Snapshot(snapshot) => node.snapshot = snapshot,
            }
        }
        Ok(Box::new(node))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

/// A node: it takes part in many decrees, which have nothing to do with each other.
#[derive(Debug)]
struct SynodNode {
    config: Arc<Config>,
    /// The decrees that are in memory. The others are in the snapshot.
    decrees: BTreeMap<String, Decree>,
    recent: RecentKeys,
    /// The snapshot from which this process has started.
    snapshot: SharedMap<String, Acceptor>,
    /// The number of records that it has read at its start.
    replayed: usize,
}

impl SynodNode {
    fn load(&mut self, key: String) -> &mut Decree {
        self.recent.touch(&key);
        self.decrees.entry(key).or_insert_with_key(|key| {
            let acceptor = self.snapshot.get(key).copied().unwrap_or_default();
            Decree::new(key.clone(), Arc::clone(&self.config), acceptor)
        })
    }

    fn decree(&mut self, key: String, cx: &mut Cx<'_>) -> &mut Decree {
        let is_unreported = !self.snapshot.is_empty() && !self.decrees.contains_key(&key);
        let decree = self.load(key);
        if is_unreported {
            decree.report_restore(cx);
        }
        decree
    }
}

impl Node<SynodProtocol> for SynodNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        if !self.snapshot.is_empty() {
            cx.probe(Probe::BootFromSnapshot);
        }
        for decree in self.decrees.values() {
            decree.report_restore(cx);
        }
        if !self.decrees.is_empty() {
            info!("recovers its promises and votes for {} decrees", self.decrees.len());
        }
        if self.snapshot.is_empty() {
            cx.probe(Probe::Boot);
        }
        snapshot_after_replay(self.replayed, cx, || {
            let mut snapshot = self.snapshot.clone();
            for (key, decree) in &self.decrees {
                snapshot.insert(key.clone(), decree.acceptor);
            }
            Record::Snapshot(snapshot)
        });
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Prepare { key, ballot } => self.decree(key, cx).on_prepare(from, ballot, cx),
            Message::Promise { key, ballot, accepted } => {
                self.decree(key, cx).on_promise(from, ballot, accepted, cx);
            }
            Message::Accept { key, ballot, value } => {
                self.decree(key, cx).on_accept(from, Vote { ballot, value }, cx);
            }
            Message::Accepted { key, ballot, value } => {
                self.decree(key, cx).on_accepted(from, Vote { ballot, value }, cx);
            }
            Message::Preempted { key, promised } => self.decree(key, cx).on_preempted(promised, cx),
        }
    }

    fn on_timer(&mut self, Timer::Retry(key): Timer, cx: &mut Cx<'_>) {
        self.decree(key, cx).on_retry(cx);
    }

    fn status(&self) -> Option<Probe> {
        let waiting = self.decrees.values().filter(|decree| decree.is_awaited());
        Some(Probe::Status { waiting: waiting.map(|decree| decree.key.clone()).collect() })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        match request {
            Request::Propose { key, value } => self.decree(key, cx).on_request(ticket, Some(value), cx),
            Request::Learn { key } => self.decree(key, cx).on_request(ticket, None, cx),
        }
    }

    fn describe(&self) -> Option<serde_json::Value> {
        let SynodNode { decrees, recent, .. } = self;
        let vote = |Vote { ballot, value }| format!("{value} in ballot {ballot}");
        Some(json!({
            "decrees": decrees.len(),
            "proposer": recent.describe(decrees, |decree| decree.proposer.describe()),
            "promised": recent.describe(decrees, |decree| decree.acceptor.promised.begun().map(brief)),
            "accepted": recent.describe(decrees, |decree| decree.acceptor.accepted.map(vote)),
            "chosen": recent.describe(decrees, |decree| decree.chosen().map(|value| value.0)),
        }))
    }
}
