//! Finds the value of `{http-port}`: the port on which a container answers HTTP.
//!
//! The most likely port is probed first, so ports of other protocols rarely get a request.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_adapters::{ClientProtocol, secrets};
use rashomon_clients::AnyServer;
use rashomon_core::{Diagnostics, NodeId, WorldError};
use rashomon_process::job::{Job, JobResult};
use rashomon_sandbox::probe::probe;
use rashomon_system_file::NodeContext;

use super::LiveWorld;
use super::progress::Progress;

/// Once a port answers, how long to keep waiting for a port that is more likely to be the application's. A
/// port for metrics often opens first.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The status with which many TLS ports answer plain HTTP.
const BAD_REQUEST: u16 = 400;

/// For each port that was probed, the HTTP status of its reply or the reason why there was no reply.
type Replies = BTreeMap<u16, JobResult<u16>>;

impl LiveWorld {
    /// Finds the HTTP port of each node and directs its clients there, if the system file does not name the
    /// port.
    pub(super) fn find_http_ports(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let Some(program) = self.config.program.clone() else { return Ok(()) };
        let ClientProtocol::Adapter(adapter) = &program.client else { return Ok(()) };
        let addresses = self.ips.clone();
        let run = self.config.dir.clone();
        for node in self.nodes.clone() {
            let context = NodeContext { program: &program, addresses: &addresses, run: &run, node };
            if context.role().clients && program.client.needs_http_port() {
                let mut ports = adapter.ports();
                let kinds = context.role().serves.as_ref();
                ports.retain(|kind, _| kinds.is_none_or(|kinds| kinds.iter().any(|own| own == kind)));
                // A node is not probed if each of its requests has a port.
                let port = match ports.into_values().min().flatten() {
                    Some(port) => port,
                    None => self.find_http_port(context, interrupted)?,
                };
                tracing::info!("{node} gets requests on port {port}");
                let server = AnyServer::of_adapter(adapter, context, &self.client_state, Some(port));
                self.clients
                    .replace_server(node, server.map_err(|reason| WorldError::Node { node, reason })?);
            }
        }
        Ok(())
    }

    fn find_http_port(
        &mut self,
        context: NodeContext<'_>,
        interrupted: &AtomicBool,
    ) -> Result<u16, WorldError> {
        let node = context.node;
        let began = self.clock.now();
        let options = &context.container().expect("the system file has an image for the role").options;
        let mut progress = Progress::new(began);
        let mut replies = Replies::new();
        let mut first_reply = None;
        loop {
            let open = self.open_ports(node)?;
            let ports = options.http_candidates(open.iter().copied());
            for &port in ports.iter().filter(|port| open.contains(port)) {
                if !matches!(replies.get(&port), Some(Ok(_))) {
                    replies.insert(port, self.probe_port(context, port, &mut progress, interrupted)?);
                }
                if is_served(&replies, port) {
                    break;
                }
            }
            let now = self.clock.now();
            if let Some(port) = best_port(&ports, &replies) {
                let waited = self.active_since(*first_reply.get_or_insert(now));
                let is_first_choice = port == ports[0] && is_served(&replies, port);
                let is_starting =
                    !open.contains(&ports[0]) && self.active_since(progress.latest) < GRACE_PERIOD;
                if is_first_choice
                    || waited >= GRACE_PERIOD && !is_starting
                    || waited >= self.start_timeout(node)
                {
                    return Ok(port);
                }
            } else if self.start_deadline(node, began, &progress).has_passed(now) {
                let limit = self.describe_start_timeout(node, began);
                return Err(self.no_http_port(node, &limit, &ports, &replies));
            }
            self.continue_start(&mut progress, &[node], interrupted)?;
        }
    }

    /// Sends a request from the node's own machine, so that it does not count as traffic of the run.
    fn probe_port(
        &mut self,
        context: NodeContext<'_>,
        port: u16,
        progress: &mut Progress,
        interrupted: &AtomicBool,
    ) -> Result<JobResult<u16>, WorldError> {
        let address = format!("{}:{port}", context.value("ip"));
        let host = context.published_host(port);
        let timeout = context.program.timeout;
        let mut job = Job::start(&self.states[&context.node].machine, move |_| {
            probe(&address, &host, timeout)
                .map_err(|error| secrets::redact(&error.to_string()).replace(char::is_control, "?"))
        });
        loop {
            self.continue_start(progress, &[context.node], interrupted)?;
            if let Some(result) = job.result() {
                return Ok(result);
            }
        }
    }

    fn no_http_port(&self, node: NodeId, limit: &str, ports: &[u16], replies: &Replies) -> WorldError {
        let mut lines = vec![format!("answered HTTP on no port within {limit}")];
        lines.extend(ports.iter().map(|port| match replies.get(port) {
            Some(Err(reason)) => format!("port {port}: {reason}"),
            Some(Ok(_)) | None => format!("port {port}: not open to other machines"),
        }));
        self.with_advice(node, lines.join("\n  ") + &self.last_output(node))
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
    use super::*;

    #[test]
    fn any_status_shows_http_but_a_bad_request_is_the_last_choice() {
        let replies =
            Replies::from([(1, Err("no reply".to_owned())), (2, Ok(400)), (3, Ok(503)), (4, Ok(200))]);
        assert_eq!(best_port(&[1, 2, 3, 4], &replies), Some(3));
        assert_eq!(best_port(&[1, 2], &replies), Some(2));
        assert_eq!(best_port(&[1, 5], &replies), None);
    }
}
