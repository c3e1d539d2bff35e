//! Finds the value of `{http-port}`: the port on which a container answers HTTP.
//!
//! The most likely port is probed first, so ports of other protocols rarely get a request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_adapters::ClientProtocol;
use rashomon_backends::Node;
use rashomon_core::{Time, WorldError};
use rashomon_process::job::{Job, JobResult};
use rashomon_sandbox::probe::probe;
use rashomon_system_file::NodeContext;
use rashomon_user_text::secrets;

use super::ports::open_ports;
use super::progress::{Progress, describe_start_timeout};

/// Once a port answers, how long to keep waiting for a port that is more likely to be the application's. A
/// port for metrics often opens first.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The status with which many TLS ports answer plain HTTP.
const BAD_REQUEST: u16 = 400;
/// Maximum number of ports that an error lists. A service may expose a range of thousands.
const MAX_EXPLAINED: usize = 20;

/// For each port that was probed, the HTTP status of its reply or the reason why there was no reply.
type Replies = BTreeMap<u16, JobResult<u16>>;

/// Whether the node serves clients, and its system file leaves the port to the harness.
pub(crate) fn needs_http_port(node: &Node) -> bool {
    node.context().is_some_and(|context| context.role().clients && context.program.client.needs_http_port())
}

/// The lowest port that the requests to a node name, if each of them names one. Such a node is not probed.
pub(crate) fn given_http_port(node: &Node) -> Option<u16> {
    let context = node.context()?;
    let ClientProtocol::Adapter(adapter) = &context.program.client else { return None };
    let mut ports = adapter.ports();
    let kinds = context.role().serves.as_ref();
    ports.retain(|kind, _| kinds.is_none_or(|kinds| kinds.iter().any(|own| own == kind)));
    ports.into_values().min().flatten()
}

/// The search at one node, which goes on in rounds.
#[derive(Debug, Default)]
pub(crate) struct HttpPortSearch {
    /// The ports that were open when the round began.
    open: BTreeSet<u16>,
    /// The candidates of the round, the most likely first.
    ports: Vec<u16>,
    replies: Replies,
    first_reply: Option<Time>,
}

impl HttpPortSearch {
    /// Begins a round. Returns the ports to probe, the most likely first.
    pub(crate) fn begin_round(&mut self, node: &Node) -> Result<Vec<u16>, WorldError> {
        let container = node.context().and_then(NodeContext::container);
        let options = &container.expect("the system file has an image for the role").options;
        self.open = open_ports(node)?;
        self.ports = options.http_candidates(self.open.iter().copied());
        Ok(self.ports.iter().copied().filter(|port| self.open.contains(port)).collect())
    }

    /// Begins to probe a port, unless it has answered before. The request comes from the node's own machine,
    /// so that it does not count as traffic of the run.
    pub(crate) fn probe(&self, node: &Node, port: u16) -> Option<Job<u16>> {
        let context = node.context().filter(|_| !matches!(self.replies.get(&port), Some(Ok(_))))?;
        let address = format!("{}:{port}", context.value("ip"));
        let host = context.published_host(port);
        let timeout = context.program.timeout;
        Some(Job::start(&node.machine, move |_| {
            probe(&address, &host, timeout)
                .map_err(|error| secrets::redact(&error.to_string()).replace(char::is_control, "?"))
        }))
    }

    /// Records the result of [`HttpPortSearch::probe`].
    pub(crate) fn add_reply(&mut self, port: u16, reply: JobResult<u16>) {
        self.replies.insert(port, reply);
    }

    /// Whether this port serves HTTP, so that the round needs no further probe.
    pub(crate) fn is_served(&self, port: u16) -> bool {
        is_served(&self.replies, port)
    }

    /// Ends a round. Returns the port, or why there is none in time. `None` if the search must go on.
    pub(crate) fn end_round(&mut self, node: &Node, progress: &Progress) -> Option<Result<u16, String>> {
        let now = progress.now();
        let Some(port) = best_port(&self.ports, &self.replies) else {
            let is_late = progress.deadline(node, progress.began).has_passed(now);
            return is_late
                .then(|| Err(self.explain(&describe_start_timeout(node, progress.since(progress.began)))));
        };
        let waited = progress.since(*self.first_reply.get_or_insert(now));
        let is_first_choice = port == self.ports[0] && self.is_served(port);
        let is_starting = !self.open.contains(&self.ports[0]) && progress.idle_time() < GRACE_PERIOD;
        let is_found =
            is_first_choice || waited >= GRACE_PERIOD && !is_starting || waited >= node.start_timeout();
        is_found.then_some(Ok(port))
    }

    fn explain(&self, limit: &str) -> String {
        let mut lines = vec![format!("answered HTTP on no port within {limit}")];
        lines.extend(self.ports.iter().take(MAX_EXPLAINED).map(|port| match self.replies.get(port) {
            Some(Err(reason)) => format!("port {port}: {reason}"),
            Some(Ok(_)) | None => format!("port {port}: not open to other machines"),
        }));
        lines.join("\n  ")
    }
}

fn is_served(replies: &Replies, port: u16) -> bool {
    matches!(replies.get(&port), Some(Ok(status)) if *status != BAD_REQUEST)
}

/// The first of these ports that has answered. Ports that answered with status 400 come last, because they
/// may expect TLS.
fn best_port(ports: &[u16], replies: &Replies) -> Option<u16> {
    let answering = ports.iter().copied().filter(|port| matches!(replies.get(port), Some(Ok(_))));
    answering.min_by_key(|port| !is_served(replies, *port))
}

#[cfg(test)]
mod tests {
    use rashomon_core::ActiveClock;

    use super::*;
    use crate::testing::{N1, N2, create, program};

    #[test]
    fn any_status_shows_http_but_a_bad_request_is_the_last_choice() {
        let replies =
            Replies::from([(1, Err("no reply".to_owned())), (2, Ok(400)), (3, Ok(503)), (4, Ok(200))]);
        assert_eq!(best_port(&[1, 2, 3, 4], &replies), Some(3));
        assert_eq!(best_port(&[1, 2], &replies), Some(2));
        assert_eq!(best_port(&[1, 5], &replies), None);
    }

    #[test]
    fn a_second_choice_is_taken_only_when_the_time_is_up() {
        let mut program = program(&["", ""]);
        program.roles[1].timeout = Duration::ZERO;
        let (nodes, ..) = create(Some(program));
        // A clock stands still until its start.
        let clock = serde_json::from_value(u64::MAX.into()).unwrap();
        let progress = Progress::new(clock, ActiveClock::default());
        let mut search = HttpPortSearch { ports: vec![80, 9090], ..HttpPortSearch::default() };
        let ends =
            |search: &mut HttpPortSearch| [N1, N2].map(|node| search.end_round(&nodes[node], &progress));
        assert!(matches!(ends(&mut search), [None, Some(Err(_))]));
        search.add_reply(9090, Ok(200));
        assert_eq!(ends(&mut search), [None, Some(Ok(9090))]);
        search.add_reply(80, Ok(404));
        assert_eq!(ends(&mut search), [Some(Ok(80)), Some(Ok(80))]);
    }
}
