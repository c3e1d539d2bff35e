//! The world of real processes as a [`RunWorld`].

use std::collections::BTreeSet;
use std::path::PathBuf;

use rashomon_core::{NodeId, WorldError};
use rashomon_live::LiveWorld;
use rashomon_results::{Network, NodeReport, Note, NoteKind};
use rashomon_verdict::Record;

use super::{assertions, log_matches};
use crate::execute::{Finished, RunWorld};

impl RunWorld for LiveWorld {
    fn unconfirmed_starts(&self) -> &[NodeId] {
        LiveWorld::unconfirmed_starts(self)
    }

    fn explain_no_service(&mut self, reason: String) -> String {
        self.explain_localhost(reason)
    }

    fn check(&self) -> Result<(), WorldError> {
        LiveWorld::check(self)
    }

    fn shared_volume(&self, node: NodeId) -> Option<String> {
        LiveWorld::shared_volume(self, node)
    }

    fn written_paths(&self, node: NodeId) -> BTreeSet<PathBuf> {
        LiveWorld::written_paths(self, node)
    }

    fn add_facts(&self, record: &mut Record) {
        let logs = self.logs();
        assertions::check(&logs, record);
        log_matches::report(logs, record);
        record.notes.extend(self.pod_notes().into_iter().map(|text| Note::new(NoteKind::Pods, text)));
        record.notes.extend(self.localhost_hints().into_iter().map(|hint| Note::new(NoteKind::Advice, hint)));
    }

    fn finish(&mut self) -> Result<Finished, WorldError> {
        self.shutdown().map(report)
    }
}

/// Converts the counters of real processes to their stored form.
fn report(counts: rashomon_live::Statistics) -> Finished {
    let starts = counts.starts;
    let machines = counts.machines;
    let nodes = counts
        .nodes
        .into_iter()
        .map(|(node, counters)| NodeReport {
            bad_checksum: counters.damaged + machines.get(&node).map_or(0, |machine| machine.damaged),
            foreign: counters.foreign + counters.misaddressed + counters.stale,
            starts: starts.get(&node).copied().unwrap_or(0),
            ..NodeReport::new(node)
        })
        .collect();
    let unsent =
        machines.iter().map(|(node, machine)| (*node, machine.unsent)).filter(|(_, unsent)| *unsent > 0);
    let network = Network { unsent: unsent.collect(), ..Network::new(counts.links, nodes) };
    Finished { network, service_messages: counts.service_messages }
}
