//! The crash behind an anomaly, and the file operations that it lost.

use rashomon_core::Anomaly;

use crate::store::{Crash, FileOperation};
use crate::text::describe;
use crate::{Blame, Note, NoteKind, RunFolder, Schedule, StoreError};

/// Maximum number of operations in a note.
const MAX_LISTED: usize = 8;

/// The position of the crash to show for an anomaly, among those since its first suspect began. That is the
/// last crash of the node that has failed, or else the first that lost data, or else the last.
pub fn suspect(crashes: &[Crash], anomaly: &Anomaly, schedule: &Schedule) -> Option<usize> {
    let blame = Blame::of(anomaly)?;
    let since = schedule.entries.iter().find(|entry| blame.suspects.contains(&entry.id))?.time;
    let mut suspected = (0..crashes.len()).filter(|at| (since..=blame.until).contains(&crashes[*at].time));
    (suspected.clone().rfind(|at| is_at_node(&crashes[*at], anomaly)))
        .or_else(|| suspected.clone().find(|at| crashes[*at].lost_bytes > 0))
        .or_else(|| suspected.next_back())
}

fn is_at_node(crash: &Crash, anomaly: &Anomaly) -> bool {
    anomaly.details.get("node").is_some_and(|node| *node == crash.node.to_string())
}

fn is_damaged(operation: &FileOperation) -> bool {
    matches!(operation.fate.as_str(), "lost" | "torn")
}

impl RunFolder {
    /// A note that lists what the power failure before an anomaly has lost. `None` if it lost nothing.
    pub fn losses(&self, anomaly: &Anomaly) -> Result<Option<Note>, StoreError> {
        let crashes = self.crashes()?;
        let schedule = self.schedule()?.unwrap_or_default();
        let Some(last) = suspect(&crashes, anomaly, &schedule) else { return Ok(None) };
        // Look for the node's last power failure. The suspected crash may be only a kill during the recovery
        // from it.
        let crash =
            crashes[..=last].iter().rfind(|crash| crash.power_failed && crash.node == crashes[last].node);
        let Some(crash) =
            crash.filter(|crash| crash.time == crashes[last].time || is_at_node(crash, anomaly))
        else {
            return Ok(None);
        };
        // Group similar operations, so that many lost writes do not push a lost rename off the list.
        let mut groups: Vec<Vec<&FileOperation>> = Vec::new();
        for lost in crash.operations.iter().filter(|operation| is_damaged(operation)) {
            match groups.iter_mut().find(|group| (&group[0].call, &group[0].path) == (&lost.call, &lost.path))
            {
                Some(group) => group.push(lost),
                None => groups.push(vec![lost]),
            }
        }
        let mut excerpt: Vec<String> = groups.iter().map(|group| line(group)).collect();
        if excerpt.len() > MAX_LISTED {
            excerpt.splice(MAX_LISTED.., ["and more; see the report".to_owned()]);
        }
        let text = format!("{} lost power at {}", crash.node, describe::instant(crash.time));
        Ok((!excerpt.is_empty()).then_some(Note { kind: NoteKind::LostOperations, text, excerpt }))
    }
}

/// Describes operations with the same call and path.
fn line(similar: &[&FileOperation]) -> String {
    let FileOperation { fate, call, path, detail } = similar[0];
    let more = if similar.len() > 1 { format!(", and {} more", similar.len() - 1) } else { String::new() };
    describe::clean(format!("{fate}: {call} {path} {detail}").trim_end(), 200) + &more
}
