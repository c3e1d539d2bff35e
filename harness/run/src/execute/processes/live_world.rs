//! The worlds of real processes as [`RunWorld`]s.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use rashomon_core::{DataOutside, NodeId, WorldError};
use rashomon_live::maelstrom::MaelstromWorld;
use rashomon_live::{LiveWorld, LogFindings};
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

    fn data_outside_disk(&mut self, node: NodeId) -> Option<DataOutside> {
        LiveWorld::data_outside_disk(self, node).unwrap_or_else(|error| {
            Some(DataOutside::Elsewhere(format!("the files of {node} could not be listed: {error}")))
        })
    }

    fn written_paths(&self, node: NodeId) -> BTreeSet<PathBuf> {
        LiveWorld::written_paths(self, node)
    }

    fn add_facts(&self, record: &mut Record) {
        add_log_findings(self.logs(), record);
        record.notes.extend(self.pod_notes().into_iter().map(|text| Note::new(NoteKind::Pods, text)));
        record.notes.extend(self.localhost_hints().into_iter().map(|hint| Note::new(NoteKind::Advice, hint)));
    }

    fn finish(&mut self) -> Result<Finished, WorldError> {
        self.shutdown().map(report)
    }
}

impl RunWorld for MaelstromWorld {
    fn add_facts(&self, record: &mut Record) {
        add_log_findings(self.logs(), record);
    }

    fn finish(&mut self) -> Result<Finished, WorldError> {
        Ok(report(self.shutdown()))
    }
}

fn add_log_findings(logs: BTreeMap<NodeId, LogFindings>, record: &mut Record) {
    assertions::check(&logs, record);
    log_matches::report(logs, record);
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
