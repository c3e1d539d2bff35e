//! Parses the anomalies that a user's own check program prints.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Value, Verdict};
use serde_json::json;

use super::ProtocolError;
use crate::anomalies::anomaly;

/// The checker name under which the verdict of a user's check program appears.
pub const CHECK: &str = "check";
/// Maximum number of anomalies in a verdict, unless more are requested, and of operations per anomaly.
const MAX_SHOWN: usize = 100;

/// The verdict of a check that has printed `output`, with up to `described` anomalies of each name. An error
/// says what is wrong with the output.
pub fn verdict_of_check(output: &str, history: &History, described: usize) -> Result<Verdict, ProtocolError> {
    let (mut counts, mut anomalies) = (BTreeMap::<String, usize>::new(), Vec::new());
    for line in output.lines().filter(|line| !line.trim().is_empty()) {
        let anomaly = parse(line, history)
            .map_err(|reason| ProtocolError(format!("printed `{line:.200}`: {reason}")))?;
        let count = counts.entry(anomaly.name.clone()).or_default();
        *count += 1;
        if *count <= described && anomalies.len() < MAX_SHOWN.max(described) {
            anomalies.push(anomaly);
        }
    }
    let Some(first) = anomalies.first() else {
        return Ok(match history.pairs().filter(|pair| pair.outcome() == Kind::Ok).count() {
            0 => Verdict::vacuous(CHECK, "no operation succeeded"),
            ok => Verdict::valid(CHECK, format!("no anomaly in {ok} operations that succeeded")),
        });
    };
    let summary = format!("{}: {}", first.name, first.because);
    Ok(Verdict::invalid(CHECK, summary, anomalies).with_stat("anomalies", json!(counts)))
}

fn parse(line: &str, history: &History) -> Result<Anomaly, String> {
    let found: Value = serde_json::from_str(line).map_err(|_| "that is not JSON")?;
    let name =
        found["anomaly"].as_str().filter(|name| !name.is_empty()).ok_or("it needs a name in `anomaly`")?;
    let indices = match &found["ops"] {
        Value::Null => &[][..],
        ops => ops.as_array().ok_or("`ops` must be a list")?,
    };
    let ops = indices.iter().take(MAX_SHOWN).map(|index| {
        operation(history, index).ok_or_else(|| format!("no operation of a client has the index {index}"))
    });
    let because = found["message"].as_str().unwrap_or("the check gives no `message`");
    Ok(anomaly(name, because.to_owned(), ops.collect::<Result<_, _>>()?, []))
}

/// The operation whose invocation or completion has this index.
fn operation<'h>(history: &'h History, index: &Value) -> Option<Pair<'h>> {
    let event = history.op(index.as_u64()?)?;
    let invoke = if event.kind == Kind::Invoke { event } else { history.partner_of(event)? };
    Some(Pair { invoke, completion: history.partner_of(invoke) })
}
