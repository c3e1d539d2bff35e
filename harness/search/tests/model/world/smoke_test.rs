//! The program's own test, which is both `load` and `verify`. It creates a record, and waits until every
//! `api` node shows it.

use std::time::Duration;

use rashomon_core::client::Attempt;
use rashomon_core::{NodeId, TestFailure, Time, Value};
use serde_json::json;

use crate::cluster::{Cluster, Contact};
use crate::program::seconds;

const TIMEOUT: Duration = seconds(8);

/// One run of the test.
pub(super) struct SmokeTest {
    deadline: Time,
    /// The id of the record, once it exists.
    record: Option<usize>,
    /// The nodes that have not shown the record yet.
    unread: Vec<NodeId>,
    pub(super) result: Option<Result<(), TestFailure>>,
}

impl SmokeTest {
    pub(super) fn start(cluster: &Cluster) -> SmokeTest {
        SmokeTest {
            deadline: cluster.now + TIMEOUT,
            record: None,
            unread: cluster.apis.clone(),
            result: None,
        }
    }

    /// Sends the next request, if one is due.
    pub(super) fn tick(&mut self, cluster: &mut Cluster) {
        if self.result.is_some() {
            return;
        }
        let Some(&node) = self.unread.first() else {
            self.result = Some(Ok(()));
            return;
        };
        let request = match self.record {
            _ if cluster.now >= self.deadline => return self.fail("timed out"),
            None => json!({"type": "create", "value": 0}),
            Some(id) if id < cluster.visible_writes(node) => json!({"type": "fetch", "id": id}),
            Some(_) => return,
        };
        let attempt = match cluster.contact(NodeId::CLIENTS, node) {
            Contact::Answered => cluster.serve(node, request.as_object().unwrap(), false),
            Contact::Refused => Some(Attempt::Refused),
            Contact::Silent => None,
        };
        match attempt {
            Some(Attempt::Reply(reply)) if self.record.is_none() => {
                self.record = reply["id"].as_u64().map(|id| id as usize);
            }
            Some(Attempt::Reply(reply)) if reply["value"] != Value::Null => {
                self.unread.remove(0);
            }
            Some(Attempt::Reply(_)) | None => {}
            Some(error) => self.fail(&error.to_string()),
        }
    }

    pub(super) fn fail(&mut self, output: &str) {
        let ending = "exited with status 1".to_owned();
        self.result = Some(Err(TestFailure { status: Some(1), ending, output: output.to_owned() }));
    }
}
