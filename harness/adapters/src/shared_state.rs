//! What the clients of all nodes have seen in one run.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::http::UsualPages;
use crate::zookeeper::Sessions;

/// So many rejections in a row, over so long a time, are no passing state of a program that starts.
const CONSTANT: (u32, Duration) = (5, Duration::from_secs(5));

/// The state that the clients of all nodes share.
#[derive(Clone, Debug, Default)]
pub struct SharedState {
    /// The number of the last change that each client has seen, by its `session`. A client that asks another
    /// node must not go back in time.
    last_seen: Arc<Mutex<BTreeMap<u64, i64>>>,
    /// By the type of request.
    requests: Arc<Mutex<BTreeMap<String, Acceptance>>>,
    /// The sessions of ZooKeeper's clients, which move between nodes.
    pub(crate) sessions: Arc<Sessions>,
    hosts: Arc<Mutex<Hosts>>,
    pages: Arc<Mutex<UsualPages>>,
}

/// Where a redirect can lead within the system.
#[derive(Debug, Default)]
struct Hosts {
    by_name: BTreeMap<String, Ipv4Addr>,
    by_published_port: BTreeMap<u16, SocketAddrV4>,
}

#[derive(Debug)]
enum Acceptance {
    Accepted,
    Rejected { count: u32, first: Instant, last: Instant, reply: String },
}

impl SharedState {
    /// Records that faults may begin, so later replies no longer show what is usual.
    pub fn end_warm_up(&self) {
        self.pages().is_fixed = true;
    }

    pub(crate) fn pages(&self) -> MutexGuard<'_, UsualPages> {
        self.pages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the names of a node, and its published ports: each as the port at `localhost`, and its own.
    pub fn add_host(&self, ip: Ipv4Addr, names: impl Iterator<Item = String>, published: &[(u16, u16)]) {
        let mut hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        hosts.by_name.extend(names.chain([ip.to_string()]).map(|name| (name, ip)));
        hosts
            .by_published_port
            .extend(published.iter().map(|(outside, own)| (*outside, SocketAddrV4::new(ip, *own))));
    }

    /// The address that the server at `sender` means by this host and port. `None` if it is outside the
    /// system.
    pub(crate) fn address_of(&self, host: &str, port: u16, sender: SocketAddrV4) -> Option<SocketAddrV4> {
        let hosts = self.hosts.lock().unwrap_or_else(PoisonError::into_inner);
        if ["localhost", "127.0.0.1", "0.0.0.0"].contains(&host) {
            // A server in a container may not know under which port it is published.
            return hosts.by_published_port.get(&port).copied().or((port == sender.port()).then_some(sender));
        }
        hosts.by_name.get(host).map(|ip| SocketAddrV4::new(*ip, port))
    }

    /// Records that a request of this type has succeeded, so the system file describes it correctly.
    pub(crate) fn accept(&self, kind: &str) {
        self.requests
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(kind.to_owned(), Acceptance::Accepted);
    }

    /// Records a reply which says that the request itself is wrong.
    pub(crate) fn reject(&self, kind: &str, reply: String, now: Instant) {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, first) = match all.get(kind) {
            Some(Acceptance::Accepted) => return,
            Some(Acceptance::Rejected { count, first, .. }) => (count.saturating_add(1), *first),
            None => (1, now),
        };
        all.insert(kind.to_owned(), Acceptance::Rejected { count, first, last: now, reply });
    }

    /// Describes a type of request that has never succeeded, and that the program keeps rejecting. The count
    /// then begins anew, since the run may repeat its first start.
    pub fn constant_rejection(&self) -> Option<String> {
        let mut all = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let found = all.iter().find_map(|(kind, acceptance)| match acceptance {
            Acceptance::Rejected { count, first, last, reply }
                if *count >= CONSTANT.0 && *last >= *first + CONSTANT.1 =>
            {
                Some(format!("`{kind}` has never succeeded, and was rejected {count} times\n{reply}"))
            }
            Acceptance::Rejected { .. } | Acceptance::Accepted => None,
        });
        found.inspect(|_| all.clear())
    }

    /// Records the last change that a node had applied when it answered a client. Returns false if the client
    /// has seen a later one before.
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

    #[test]
    fn only_lasting_rejections_without_any_success_are_constant() {
        let (state, start) = (SharedState::default(), Instant::now());
        let is_constant_after = |kind, seconds| {
            (0..5).for_each(|_| state.reject(kind, String::new(), start + Duration::from_secs(seconds)));
            state.constant_rejection().is_some()
        };
        state.accept("read");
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
