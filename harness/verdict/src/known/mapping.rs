//! Shows the replies on which an anomaly rests, if it is the system file that gives them their meaning.
//!
//! A write that is wrongly recorded as `fail`, or a refusal that is taken for a missing key, looks like a bug
//! of the program. Only the user can tell, and needs the reply for that.

use rashomon_core::{Anomaly, Kind, Op};

use super::Triage;
use super::witnesses::{completions, impossible, written};

/// Maximum number of replies that are shown for one anomaly.
const MAX_REPLIES: usize = 2;

impl Triage<'_> {
    /// A line for each such reply. An anomaly of the interpreter has its own evidence, and gets none.
    pub(super) fn raw_replies(&self, anomaly: &Anomaly) -> Vec<String> {
        if !anomaly.evidence.is_empty() {
            return Vec::new();
        }
        let mut ops: Vec<&Op> =
            completions(anomaly, self.history).chain(self.failed_write(anomaly)).collect();
        ops.dedup_by_key(|op| op.index);
        let line = |op: &Op| {
            let result = match op.kind {
                Kind::Fail => "`fail`".to_owned(),
                Kind::Ok => format!("{:.40}", op.value.to_string()),
                Kind::Info | Kind::Invoke => return None,
            };
            let call = self.history.partner_of(op)?.index;
            let reply = without_middle(op.error.as_ref()?);
            Some(format!("op {call} counts as {result} because of this reply: {reply}"))
        };
        ops.into_iter().filter_map(line).take(MAX_REPLIES).chain(self.repeated_write(anomaly)).collect()
    }

    /// Describes the write of a value that came back, if its client has sent it to two nodes with another
    /// write in between. It may then have taken effect twice.
    fn repeated_write(&self, anomaly: &Anomaly) -> Option<String> {
        let read = impossible(anomaly, self.history).filter(|op| op.f == "read" && op.key.is_some())?;
        let ops = self.history.ops();
        let is_write = |op: &&Op| op.kind == Kind::Ok && op.key == read.key && written(op).is_some();
        let write = ops.iter().filter(is_write).find(|op| written(op) == Some(&read.value))?;
        let call = self.history.partner_of(write).filter(|call| call.node != write.node)?;
        let meanwhile = |op: &&Op| (call.index..write.index).contains(&op.index);
        ops.iter().filter(meanwhile).find(is_write)?;
        Some(format!(
            "op {} wrote this value, and was sent again after {} refused it. Can a refusal in `fail-if` or \
             `fail` take effect?",
            call.index,
            self.names.apply(call.node.as_deref()?)
        ))
    }

    /// The source of a dirty read. The checker of registers leaves failed operations out of its proofs.
    fn failed_write(&self, anomaly: &Anomaly) -> Option<&Op> {
        let read = impossible(anomaly, self.history).filter(|_| anomaly.name == "dirty-read")?;
        let seen = if read.f == "cas" { &self.history.partner_of(read)?.value[0] } else { &read.value };
        let mut failed = self.history.ops().iter().filter(|op| op.kind == Kind::Fail && op.key == read.key);
        failed.find(|op| written(op) == Some(seen))
    }
}

/// Shortens a reply so that its end, which names the key of the system file, fits into a line.
fn without_middle(reply: &str) -> String {
    const KEPT: usize = 55;
    let end = reply.char_indices().rev().nth(KEPT).map(|(at, _)| &reply[at..]);
    match end.filter(|_| reply.chars().count() > 2 * KEPT + 2) {
        Some(end) => format!("{reply:.KEPT$}…{end}"),
        None => reply.to_owned(),
    }
}
