//! The optional capabilities of a world that the model has.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{
    Connections, Event, Instrumentation, Link, NodeId, SilentConnection, Supervision, TestCommand,
    TestFailure, Usage, UserTests, World, WorldError,
};

use super::{ModelWorld, SmokeTest};
use crate::program::millis;

const HEALTH_CHECK_INTERVAL: Duration = millis(500);
const PORT: u16 = 8000;

impl UserTests for ModelWorld {
    fn start_test(&mut self, command: TestCommand) -> Result<(), WorldError> {
        self.test = Some((command, SmokeTest::start(&self.cluster)));
        Ok(())
    }

    fn interrupt_test(&mut self) {
        if let Some((_, test)) = &mut self.test {
            test.fail("interrupted");
        }
    }

    fn test_result(&mut self) -> Option<Result<(), TestFailure>> {
        let (command, test) = self.test.take_if(|(_, test)| test.result.is_some())?;
        if command == TestCommand::Verify && matches!(test.result, Some(Ok(()))) {
            for id in self.cluster.apis.clone() {
                self.cluster.node(id).process.has_served = true;
            }
        }
        test.result
    }
}

impl Supervision for ModelWorld {
    fn set_up(&mut self, _interrupted: &AtomicBool) -> Result<(), WorldError> {
        Ok(())
    }

    fn repeat_first_start(&mut self) -> Result<(), WorldError> {
        Err(WorldError::Unsupported("repeat the first start"))
    }

    fn revive(&mut self, node: NodeId) -> bool {
        self.cluster.revive(node);
        true
    }

    fn set_recovery_timeout(&mut self, timeout: Duration) {
        self.cluster.restart_timeout = timeout;
    }

    fn check_health(&mut self) -> Vec<NodeId> {
        let nodes = if self.cluster.program.traits.health_checks { self.ready() } else { Vec::new() };
        let started = self.cluster.now;
        for &node in &nodes {
            let process = &mut self.cluster.node(node).process;
            if process.next_health_check <= started {
                process.next_health_check = started + HEALTH_CHECK_INTERVAL;
                let result = if self.cluster.is_healthy(node) { Ok(()) } else { Err("status 503".into()) };
                self.cluster.events.push_back(Event::Health { node, started, result });
            }
        }
        nodes
    }

    fn constant_rejection(&self) -> Option<String> {
        None
    }
}

impl Connections for ModelWorld {
    fn opened(&self) -> Vec<(Link, u16)> {
        let links = self.cluster.switch.counts().into_keys();
        links.filter(|link| link.to == self.cluster.database).map(|link| (link, PORT)).collect()
    }

    fn attempts(&self) -> Vec<(Link, u64)> {
        self.cluster.switch.counts().into_iter().map(|(link, counts)| (link, counts.sent)).collect()
    }

    fn silent(&self) -> Vec<SilentConnection> {
        Vec::new()
    }

    fn replies_to_clients(&self) -> Option<u64> {
        Some(self.cluster.replies)
    }
}

impl Instrumentation for ModelWorld {
    fn delivered(&mut self) -> Vec<(Link, u64)> {
        self.cluster.switch.counts().into_iter().map(|(link, counts)| (link, counts.delivered)).collect()
    }

    fn sent(&mut self) -> Vec<(Link, u64)> {
        self.attempts()
    }

    fn usage(&mut self) -> Usage {
        Usage::default()
    }

    fn report_events(&mut self) {}

    fn scale_timeouts(&mut self, times: u32) {
        self.policy = self.planned_policy.times(times);
    }
}
