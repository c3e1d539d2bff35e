//! Makes sure that the replies of a client program come from our nodes.
//!
//! The source of such a program may name any server. So it gets a read before the nodes start. If that
//! succeeds, it has reached another server, unless the client program is the store itself. It is then either
//! given a folder for its data, or its nodes are placeholders such as `sleep`, which open no socket.

use rashomon_backends::{Config, Nodes};
use rashomon_clients::Clients;
use rashomon_core::{Exchange, NodeId, WorldError};
use rashomon_system_file::ClientProtocol;
use rashomon_user_text::Template;

/// A read that has succeeded while no node was running.
#[derive(Debug)]
pub(crate) struct EarlyReply {
    node: NodeId,
    exchange: Exchange,
}

impl EarlyReply {
    /// Sends the read. No node may have started.
    pub(crate) fn find(config: &Config, nodes: &Nodes, clients: &Clients) -> Option<EarlyReply> {
        let program = config.program.as_ref()?;
        let ClientProtocol::Command(words) = &program.client else { return None };
        // Hosts and pods run already.
        let starts_all = program.roles.iter().all(|role| role.launch.process().is_some());
        let has_folder = words.iter().flat_map(Template::placeholders).any(is_folder);
        let read = config.first_read.clone().filter(|_| starts_all && !has_folder)?;
        let (node, exchange) =
            clients.probe(nodes.contexts().filter(|context| context.role().clients), read)?;
        Some(EarlyReply { node, exchange: Exchange { place: program.client_place.clone(), ..exchange } })
    }

    /// The error that ends the run. `failure` is why the nodes did not start, as when the other server has
    /// their port.
    pub(crate) fn into_error(self, failure: Option<WorldError>) -> WorldError {
        let Exchange { request, reply, place, .. } = self.exchange;
        let reason = format!(
            "a read succeeded before any node had started, so the client program reaches another server. The test \
             would overwrite its data\nrequest: {request}\nreply:   {}\nsee {}\nGive the client program the address \
             of its node, such as {{ip}}, and let it answer with an error if it cannot connect. If it is the store \
             itself, give it {{dir}} for its data{}",
            reply.unwrap_or_default(),
            place.unwrap_or_default(),
            failure.map_or_default(|failure| format!("\nThe start has failed too: {failure}")),
        );
        WorldError::Node { node: self.node, reason }
    }
}

/// Whether a placeholder stands for a data folder, as `dir` and `db.dir` do.
fn is_folder(placeholder: &str) -> bool {
    matches!(placeholder.rsplit('.').next(), Some("dir" | "shared"))
}
