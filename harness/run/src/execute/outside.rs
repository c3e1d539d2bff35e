//! Finds the files of a program that lie outside the folder of its run. No power failure affects them, and
//! all clusters share them.

use std::path::{Path, PathBuf};

use rashomon_core::{FaultKind, NodeId, SmallSet};
use rashomon_plan::Plan;
use rashomon_results::{Note, NoteKind, UntestedFault};
use rashomon_verdict::{Incident, Record};

use super::RunWorld;

/// The folders whose files belong to the kernel.
const KERNEL_FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];
const NO_CHANGE: &str = "no node changed a file in {dir} while writes were acknowledged";

/// A file or socket that a node has open outside the `folder` of its run.
pub(super) fn fixed_path(world: &dyn RunWorld, folder: &Path) -> Option<PathBuf> {
    world.nodes().iter().find_map(|node| paths(world, *node, folder).next())
}

/// The files and sockets that a node has open outside a `folder`.
pub(super) fn paths(world: &dyn RunWorld, node: NodeId, folder: &Path) -> impl Iterator<Item = PathBuf> {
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
    world: &dyn RunWorld,
    folder: &Path,
) -> Option<UntestedFault> {
    let kind = FaultKind::PowerOff;
    let faults = || record.faults.iter().filter(|fault| fault.kind == kind);
    let nodes: SmallSet<NodeId> = faults().flat_map(|fault| fault.nodes.iter().copied()).collect();
    let shared =
        |node: &NodeId| Some(format!("{node} shares {} with other nodes", world.shared_volume(*node)?));
    let mut signs: Vec<String> = nodes.iter().filter_map(shared).collect();
    if faults().any(|fault| fault.lacked_data) {
        if must_keep_writes(plan) {
            signs.push(NO_CHANGE.to_owned());
            if !plan.may_lose_writes() {
                let file = |node| paths(world, node, folder).find(|path| path.is_file());
                let file =
                    world.nodes().iter().copied().find_map(file).map(|path| path.display().to_string());
                record.incidents.push((record.totals.duration, Incident::DataOutside { file }));
            }
        } else {
            record.notes.push(Note::new(
                NoteKind::Stateless,
                format!("{NO_CHANGE}, so a power failure was only a kill"),
            ));
        }
    }
    let reason =
        format!("data outside a node's disk is never lost, so it was not tested: {}", signs.join("; "));
    (!signs.is_empty()).then_some(UntestedFault { partial: true, ..UntestedFault::new(kind, reason) })
}

/// Whether a system that forgets its writes in a restart would fail the workload.
fn must_keep_writes(plan: &Plan) -> bool {
    let may_forget = match plan.workload.as_str() {
        "cache" => true,
        "mutex" | "fenced-mutex" => plan.system.declared.locks_end_with_node,
        _ => plan.is_unchecked(),
    };
    plan.system.durable && !may_forget
}
