//! Sends each request to its own port of a node, if the system file gives it one.

use rashomon_adapters::{Endpoint, NewSocket, PendingAttempt, TimeLeft};
use rashomon_core::SmallMap;
use rashomon_core::rpc::Body;

#[derive(Debug)]
pub(super) struct Ports {
    /// The endpoints of the types of request that have a `port`.
    pub(super) by_request: SmallMap<String, Box<dyn Endpoint>>,
    pub(super) default: Box<dyn Endpoint>,
}

impl Endpoint for Ports {
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a> {
        let own = request.get("type").and_then(|kind| self.by_request.get(kind.as_str()?));
        own.unwrap_or(&self.default).request(socket, request, time_left)
    }

    fn close_connections(&self) {
        self.by_request.values().chain([&self.default]).for_each(|endpoint| endpoint.close_connections());
    }

    fn end_session(&self, session: u64) {
        self.by_request.values().chain([&self.default]).for_each(|endpoint| endpoint.end_session(session));
    }
}
