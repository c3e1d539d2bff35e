//! State that the clients of all nodes share during a run.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rashomon_core::client::Attempt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{SmallMap, SmallSet};

use crate::http::{UsualPages, Versions};
use crate::requests::RequestType;
use crate::zookeeper::Sessions;

/// Minimum number and duration of consecutive rejections that indicate a mistake in the system file. A
/// program may reject requests for a shorter time while it starts.
const CONSTANT: (u32, Duration) = (5, Duration::from_secs(5));

/// The state that the clients of all nodes share.
#[derive(Clone, Debug, Default)]
pub struct SharedState {
    /// The latest revision that each client has seen, by its `session`. It keeps a client from accepting
    /// older data when it moves to another node.
    last_seen: Arc<Mutex<BTreeMap<u64, i64>>>,
    /// Whether the program accepts each type of request.
    requests: Arc<Mutex<SmallMap<String, Acceptance>>>,
    /// The sessions of ZooKeeper's clients, which move between nodes.
    pub(crate) sessions: Arc<Sessions>,
    hosts: Arc<Mutex<Hosts>>,
    pages: Arc<Mutex<UsualPages>>,
    seen: Arc<Mutex<SmallSet<Seen>>>,
    versions: Arc<Mutex<Versions>>,
    /// Whether the warm-up has ended. Faults may follow, so later replies no longer define what is usual.
    is_warmed_up: Arc<AtomicBool>,
}

/// Something that a reply has shown, and that decides what later replies mean. The first field names the type
/// of request.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Seen {
    /// A reply has matched `expect`.
    Expected(String),
    /// An HTTP reply with this status, which was no refusal, has had a body.
    Body(String, u16),
    /// An `UPDATE` has found a row for this key.
    Row(String, String),
    /// An HTTP reply of the warm-up has had this sign of an error.
    Sign(String, String),
}

/// The host names and ports of the tested system. Redirects are followed only to these.
#[derive(Debug, Default)]
struct Hosts {
    by_name: BTreeMap<String, Ipv4Addr>,
    by_published_port: BTreeMap<u16, SocketAddrV4>,
}

#[derive(Debug)]
enum Acceptance {
    Accepted {
        /// The nodes that have accepted it.
        nodes: SmallSet<SocketAddrV4>,
        /// For each other node, the number of its redirects, and the last of them.
        redirects: SmallMap<SocketAddrV4, (u32, String)>,
    },
    Rejected {
        count: u32,
        first: Instant,
        last: Instant,
        reply: String,
    },
}

impl SharedState {
    /// Ends the warm-up.
    pub fn end_warm_up(&self) {
        self.is_warmed_up.store(true, Ordering::Relaxed);
        self.pages().is_fixed = true;
    }

    /// Whether a reply of the warm-up has shown this fact, which the current reply shows.
    pub(crate) fn is_usual(&self, fact: Seen) -> bool {
        self.has_seen(fact, !self.is_warmed_up.load(Ordering::Relaxed))
    }

    pub(crate) fn pages(&self) -> MutexGuard<'_, UsualPages> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn versions(&self) -> MutexGuard<'_, Versions> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers the names and the published ports of a node. Each pair has the port at `localhost` and the
    /// port at the node.
    pub fn add_host(&self, ip: Ipv4Addr, names: impl Iterator<Item = String>, published: &[(u16, u16)]) {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        hosts.by_name.extend(names.chain([ip.to_string()]).map(|name| (name, ip)));
        hosts
            .by_published_port
            .extend(published.iter().map(|(outside, own)| (*outside, SocketAddrV4::new(ip, *own))));
    }

    /// Resolves the host and port in a redirect from the server `sender`. Returns `None` if they are outside
    /// the tested system.
    pub(crate) fn address_of(&self, host: &str, port: u16, sender: SocketAddrV4) -> Option<SocketAddrV4> {
        let hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if ["localhost", "127.0.0.1", "0.0.0.0"].contains(&host) {
            // A server in a container may not know under which port it is published.
            return hosts.by_published_port.get(&port).copied().or((port == sender.port()).then_some(sender));
        }
        hosts.by_name.get(host).map(|ip| SocketAddrV4::new(*ip, port))
    }

    /// Records the fact if the current reply shows it. Returns whether this or an earlier reply has shown it.
    pub(crate) fn has_seen(&self, fact: Seen, is_shown: bool) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if !is_shown {
            return seen.contains(&fact);
        }
        seen.insert(fact);
        true
    }

    /// Takes the `difference` between a reply and `expect`, and returns the result of the attempt if there is
    /// one.
    ///
    /// A difference means that the request had no effect. But if no write has ever matched, `expect` may be
    /// wrong, and so the outcome is unknown. For a request with a precondition, that would hide a program
    /// that always refuses it.
    pub(crate) fn mismatch(&self, request: &RequestType, difference: Option<String>) -> Option<Attempt> {
        let is_certain = !request.is_unconditional_write()
            || self.has_seen(Seen::Expected(request.reply.clone()), difference.is_none());
        let text = difference?;
        Some(if is_certain {
            Attempt::Error(RpcError::new(ErrorCode::PreconditionFailed, text))
        } else {
            format!("no reply has matched `expect` so far: {text}").into()
        })
    }

    /// Records that a request of this type has succeeded, so the system file describes it correctly.
    pub(crate) fn accept(&self, kind: &str, node: SocketAddrV4) {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Acceptance::Accepted { nodes, redirects }) = all.get_mut(kind) {
            nodes.insert(node);
            redirects.remove(&node);
        } else {
            all.insert(
                kind.to_owned(),
                Acceptance::Accepted { nodes: [node].into(), redirects: SmallMap::new() },
            );
        }
    }

    /// Whether any node has accepted a request of this type.
    pub(crate) fn has_accepted(&self, kind: &str) -> bool {
        let all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        matches!(all.get(kind), Some(Acceptance::Accepted { .. }))
    }

    /// Records a redirect that the system file does not expect. It counts if only other nodes have accepted
    /// this type of request.
    pub(crate) fn redirect(&self, kind: &str, node: SocketAddrV4, reply: String) {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(Acceptance::Accepted { nodes, redirects }) = all.get_mut(kind)
            && !nodes.contains(&node)
        {
            let count = redirects.get(&node).map_or(0, |(count, _)| *count);
            redirects.insert(node, (count.saturating_add(1), reply));
        }
    }

    /// Records a reply which points to a mistake in the system file that no rehearsal explains.
    pub(crate) fn reject(&self, kind: &str, reply: String, now: Instant) {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, first) = match all.get(kind) {
            Some(Acceptance::Accepted { .. }) => return,
            Some(Acceptance::Rejected { count, first, .. }) => (count.saturating_add(1), *first),
            None => (1, now),
        };
        all.insert(kind.to_owned(), Acceptance::Rejected { count, first, last: now, reply });
    }

    /// Returns an error message if some type of request has never succeeded and keeps being rejected, or if a
    /// node only redirects it. This resets the counts, since the run may start the cluster from scratch.
    pub fn constant_rejection(&self) -> Option<String> {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let found = all.iter().find_map(|(kind, acceptance)| match acceptance {
            Acceptance::Rejected { count, first, last, reply }
                if *count >= CONSTANT.0 && *last >= *first + CONSTANT.1 =>
            {
                Some(format!("`{kind}` has never succeeded, and was rejected {count} times\n{reply}"))
            }
            Acceptance::Rejected { .. } => None,
            Acceptance::Accepted { redirects, .. } => {
                let (node, (count, reply)) = redirects.iter().find(|(_, (count, _))| *count >= CONSTANT.0)?;
                Some(format!(
                    "`{kind}` has never succeeded at {node}, and was redirected {count} times\n{reply}"
                ))
            }
        });
        found.inspect(|_| all.clear())
    }

    /// Records the revision that a node had reached when it answered a client. Returns false if that client
    /// has already seen a later revision.
    pub(crate) fn note(&self, session: u64, change: i64) -> bool {
        let mut all = self.last_seen.lock().unwrap_or_else(PoisonError::into_inner);
        let last = all.entry(session).or_default();
        let is_new = change >= *last;
        *last = change.max(*last);
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(port: u16) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)
    }

    #[test]
    fn redirects_are_constant_at_a_node_that_has_never_served_the_request() {
        let state = SharedState::default();
        let is_constant_at = |port| {
            (0..5).for_each(|_| state.redirect("write", node(port), String::new()));
            state.constant_rejection().is_some()
        };
        assert!(!is_constant_at(2), "the program may still be starting");
        state.accept("write", node(1));
        assert!(!is_constant_at(1) && is_constant_at(2));
    }

    #[test]
    fn only_lasting_rejections_without_any_success_are_constant() {
        let (state, start) = (SharedState::default(), Instant::now());
        let is_constant_after = |kind, seconds| {
            (0..5).for_each(|_| state.reject(kind, String::new(), start + Duration::from_secs(seconds)));
            state.constant_rejection().is_some()
        };
        state.accept("read", node(1));
        assert!(!is_constant_after("read", 0) && !is_constant_after("read", 9));
        assert!(!is_constant_after("write", 0) && is_constant_after("write", 9));
    }

    #[test]
    fn a_client_notices_a_node_that_is_behind() {
        let first = SharedState::default();
        let second = first.clone();
        assert!(first.note(1, 7) && second.note(1, 7) && second.note(2, 3));
        assert!(!second.note(1, 6) && !first.note(1, 6));
    }
}
