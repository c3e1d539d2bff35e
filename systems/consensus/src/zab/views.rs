//! The views that the HTML report shows of the service's state.

use rashomon_core::StateView;

use super::protocol::{Probe, Stat, Transaction};
use super::tree::{Tree, is_list};

/// All views of the service.
pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![servers(), znodes()]
}

fn servers() -> StateView<Probe> {
    StateView::new(
        "Servers",
        "The leader that each server follows. A leader that broadcasts has its epoch.",
        |node, probe, lanes| match probe {
            Probe::Boot { .. } => lanes.set(node.to_string(), "starts"),
            Probe::Follower { leader } => lanes.set(node.to_string(), leader.to_string()),
            Probe::Leader { epoch, .. } => lanes.set(node.to_string(), format!("{node} leads epoch {epoch}")),
            _ => {}
        },
    )
}

fn znodes() -> StateView<Probe> {
    let mut tree = Tree::default();
    StateView::new(
        "Znodes and sessions",
        "The tree after the transactions that servers have delivered. An ephemeral znode has the session with which it ends.",
        move |_, probe, lanes| {
            let Probe::Deliver { zxid, origin, change, .. } = probe else { return };
            // The first server that delivers a transaction changes the tree.
            if *zxid <= tree.zxid {
                return;
            }
            let before = tree.sessions().clone();
            let changed = tree.apply(&Transaction { zxid: *zxid, origin: *origin, change: change.clone() });
            for path in changed.into_iter().filter(|path| !is_list(path)) {
                match tree.stat(&path) {
                    None => lanes.end(path),
                    Some(stat) => lanes.set(path, describe(&stat)),
                }
            }
            for session in before.difference(tree.sessions()) {
                lanes.end(format!("session {session}"));
            }
            for session in tree.sessions().difference(&before) {
                lanes.set(format!("session {session}"), "open");
            }
        },
    )
}

/// Describes a znode for the report, such as `7, version 2, session 1.4`.
fn describe(stat: &Stat) -> String {
    let owner = stat.node.owner.map_or_default(|session| format!(", session {session}"));
    format!("{}, version {}{owner}", stat.node.value, stat.node.version)
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::shown;

    use super::*;
    use crate::zab::{Change, Epoch, SessionId, Znode, Zxid};

    #[test]
    fn an_ephemeral_znode_ends_with_its_session() {
        let zxid = |counter| Zxid { epoch: Epoch(1), counter };
        let session = SessionId(zxid(1).into());
        let deliver = |node, counter, change| {
            (node, Probe::Deliver { place: counter, zxid: zxid(counter), origin: None, change })
        };
        let znode = Znode { value: 7, version: 0, created: zxid(2), owner: Some(session) };
        let probes = [
            deliver(1, 1, Change::OpenSession(None)),
            deliver(1, 2, Change::Put("/e1".to_owned(), znode.clone())),
            deliver(2, 1, Change::OpenSession(None)),
            deliver(2, 2, Change::Put("/e1".to_owned(), znode)),
            deliver(2, 3, Change::CloseSession(session)),
            deliver(1, 3, Change::CloseSession(session)),
        ];
        assert_eq!(
            shown(znodes(), &probes),
            ["session 1.1: open", "/e1: 7, version 0, session 1.1", "/e1: gone", "session 1.1: gone"]
        );
    }
}
