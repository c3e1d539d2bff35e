//! A cluster without faults, which a test advances tick by tick. Tasks never finish in it.

use rashomon_consensus::raft;
use rashomon_core::{NodeId, System};
use rashomon_kit::testing::Scenario;
use rashomon_kit::worker::{self, Exit, Instance, Kind, Resources, Worker};
use serde_json::{Value, json};

use super::protocol::{Chapter, ClusterProtocol, Record, Timer};

pub(crate) struct Cluster<S: System> {
    pub(crate) scenario: Scenario<S>,
    nodes: u16,
    generation: u64,
}

impl<S: Chapter + System<Protocol = ClusterProtocol<S>>> Cluster<S> {
    /// A cluster in which `n1` leads the store, and all nodes have registered.
    pub(crate) fn new(nodes: u16, options: &[(&str, u64)]) -> Cluster<S> {
        let mut scenario = Scenario::new(nodes, &[], options).with_messages(|_| false).with_probes(|_| false);
        scenario.quietly_fire(1, Timer::Raft(raft::Timer::Election));
        let mut cluster = Cluster { scenario, nodes, generation: 0 };
        cluster.run(12);
        cluster
    }

    /// Applies a service with one small replica, except for these fields.
    pub(crate) fn apply(&mut self, node: u16, fields: &Value) {
        self.generation += 1;
        let mut request = json!({
            "type": "apply", "app": 0, "generation": self.generation, "tenant": 0, "kind": "service", "replicas": 1,
            "cpu": 1, "mem": 1, "priority": 0, "version": 1,
        });
        request.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        self.scenario.request(node, &request.to_string());
        self.scenario.deliver_all();
    }

    /// Lets ticks pass. A run that was stopped exits in the next one.
    pub(crate) fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            for (NodeId(node), run) in self.runs() {
                let exit = Timer::Exit(Exit(run.number));
                if self.scenario.times_set(node, &exit) > usize::from(run.instance.kind == Kind::Task) {
                    self.scenario.quietly_fire(node, exit);
                }
            }
            for node in 1..=self.nodes {
                for timer in [Timer::Tick, Timer::Pass] {
                    if self.scenario.times_set(node, &timer) > 0 {
                        self.scenario.quietly_fire(node, timer);
                    }
                }
            }
            self.scenario.deliver_all();
        }
    }

    fn runs(&self) -> Vec<(NodeId, worker::Run)> {
        let mut runs = Vec::new();
        for (node, disk) in self.scenario.disks() {
            let records = disk.iter().filter_map(|record| {
                if let Record::Worker(record) = record { Some(record.clone()) } else { None }
            });
            runs.extend(
                Worker::restore(Resources::default(), records.collect()).running().map(|run| (node, *run)),
            );
        }
        runs
    }

    /// What runs for a tenant.
    pub(crate) fn running(&self, tenant: usize) -> Vec<Instance> {
        self.runs()
            .into_iter()
            .map(|(_, run)| run.instance)
            .filter(|instance| instance.tenant == tenant)
            .collect()
    }

    /// Checks that a large replica gets room in a cluster that another tenant has filled with small ones, and
    /// that no more of those stop than necessary. Each tenant has its node among `servers`.
    pub(crate) fn assert_reserves(nodes: u16, servers: [u16; 2]) {
        let mut cluster = Cluster::<S>::new(nodes, &[]);
        cluster.apply(servers[1], &json!({"app": 1, "tenant": 1, "replicas": 20}));
        cluster.run(20);
        let before = cluster.running(1);
        cluster.apply(servers[0], &json!({"cpu": 2}));
        cluster.run(40);
        let (own, after) = (cluster.running(0), cluster.running(1));
        assert_eq!(own.iter().filter(|instance| instance.kind == Kind::Service).count(), 1);
        let taken: u32 = own.iter().map(|instance| instance.resources.cpu).sum();
        assert_eq!(before.iter().filter(|instance| !after.contains(instance)).count(), taken as usize);
    }

    /// Checks that this node explains bad requests, and that neither they nor a late request change what
    /// runs.
    pub(crate) fn assert_refuses_bad_requests(mut self, node: u16) {
        self.apply(node, &json!({"replicas": 2}));
        self.run(15);
        let before = self.running(0);
        assert_eq!(before.iter().filter(|instance| instance.kind == Kind::Service).count(), 2);
        let cases = [
            (
                json!({"app": 1, "cpu": 5}),
                "a replica with 5 CPUs and 1 GB fits nowhere: a worker has 4 CPUs and 8 GB",
            ),
            (json!({"app": 1, "mem": 0}), "`cpu` and `mem` must be at least 1"),
            (json!({"app": 1, "kind": "master"}), "`kind` must be service, stateful or task"),
            (json!({"app": 16}), "`app` must be below 16"),
            (json!({"tenant": 2}), "`tenant` must be below 2"),
            (json!({"replicas": 257}), "an app has at most 256 replicas"),
            (json!({"kind": "task"}), "the tenant, kind and resources of an app cannot change"),
        ];
        for (fields, _) in &cases {
            self.apply(node, fields);
        }
        self.apply(node, &json!({"generation": 0, "replicas": 0}));
        self.run(15);
        assert_eq!(self.running(0), before);
        let transcript = self.scenario.transcript(&[]);
        for (_, reason) in cases {
            assert!(transcript.contains(&format!("replies with error: {reason}")), "{transcript}");
        }
    }
}
