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
            Some(format!("op {call} counts as {result} because of this reply: {}", op.error.as_ref()?))
        };
        ops.into_iter().filter_map(line).take(MAX_REPLIES).collect()
    }

    /// The source of a dirty read. The checker of registers leaves failed operations out of its proofs.
    fn failed_write(&self, anomaly: &Anomaly) -> Option<&Op> {
        let read = impossible(anomaly, self.history).filter(|_| anomaly.name == "dirty-read")?;
        let seen = if read.f == "cas" { &self.history.partner_of(read)?.value[0] } else { &read.value };
        let mut failed = self.history.ops().iter().filter(|op| op.kind == Kind::Fail && op.key == read.key);
        failed.find(|op| written(op) == Some(seen))
    }
}
