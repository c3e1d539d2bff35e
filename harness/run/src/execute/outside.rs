//! Finds the files of a program that lie outside the folder of its run. No power failure affects them, and
//! all clusters share them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rashomon_core::{DataOutside, FaultKind, NodeId};
use rashomon_plan::Plan;
use rashomon_results::{Note, NoteKind, UntestedFault};
use rashomon_verdict::{Incident, Record};

use super::RunWorld;

/// The folders whose files belong to the kernel.
const KERNEL_FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];

/// A file or socket that a node has open outside the `folder` of its run.
pub(super) fn fixed_path(world: &dyn RunWorld, folder: &Path) -> Option<PathBuf> {
    world.nodes().iter().find_map(|node| paths(world, *node, folder).next())
}

fn paths(world: &dyn RunWorld, node: NodeId, folder: &Path) -> impl Iterator<Item = PathBuf> {
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    // Deleted files, and those on the disk of a node, do not exist for this thread.
    let existing = world.written_paths(node).into_iter().flat_map(|path| path.canonicalize());
    existing.filter(move |path| {
        !path.starts_with(&folder) && !KERNEL_FOLDERS.iter().any(|kernel| path.starts_with(kernel))
    })
}

/// Reports data that the power failures of a run could not lose.
pub(super) fn untested_data(
    plan: &Plan,
    record: &mut Record,
    world: &mut dyn RunWorld,
    folder: &Path,
) -> Option<UntestedFault> {
    let kind = FaultKind::PowerOff;
    let faults = record.faults.iter().filter(|fault| fault.kind == kind);
    let nodes: BTreeSet<NodeId> = faults.flat_map(|fault| fault.nodes.iter().copied()).collect();
    let mut signs = Vec::new();
    let mut stateless = Vec::new();
    for &node in &nodes {
        match world.data_outside_disk(node) {
            Some(DataOutside::Elsewhere(sign)) => signs.push(sign),
            Some(DataOutside::NoFiles) => stateless.push(node),
            None => {}
        }
    }
    let has_no_files = !stateless.is_empty()
        && (world.nodes().to_vec().into_iter())
            .all(|node| world.data_outside_disk(node) == Some(DataOutside::NoFiles));
    // A program without any file may keep no data. But one that writes a file elsewhere was not tested.
    if has_no_files && record.writes.executed > 0 && !plan.may_lose_writes() {
        let incident = nodes.iter().find_map(|&node| {
            let file = paths(world, node, folder).find(|path| path.is_file())?;
            Some(Incident::DataOutside { node, file: file.display().to_string() })
        });
        record.incidents.extend(incident.map(|incident| (record.totals.duration, incident)));
    }
    // In a system of several services, it is normal that some write no files and keep their data in another
    // service.
    if plan.system.names().is_empty() || has_no_files {
        signs.extend(stateless.iter().map(|node| format!("{node} wrote to no file in {{dir}}")));
    } else if !stateless.is_empty() {
        let names: Vec<String> = stateless.iter().map(NodeId::to_string).collect();
        let text = format!(
            "{} wrote to no file in {{dir}}, so a power failure lost nothing there",
            names.join(", ")
        );
        record.notes.push(Note::new(NoteKind::Stateless, text));
    }
    let reason =
        format!("data outside a node's disk is never lost, so it was not tested: {}", signs.join("; "));
    (!signs.is_empty()).then_some(UntestedFault { partial: true, ..UntestedFault::new(kind, reason) })
}
