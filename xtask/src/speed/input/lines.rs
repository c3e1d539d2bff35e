//! The formats that have one event in each line.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::Result;
use rashomon_core::{Kind, Op, Value};
use serde_json::json;

pub(super) fn write(events: impl Iterator<Item = Op>, line: fn(&Op) -> String, path: &Path) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for op in events {
        writeln!(file, "{}", line(&op))?;
    }
    Ok(file.flush()?)
}

pub(super) fn jepsen_json(op: &Op) -> String {
    let Op { index, time, kind, process, f, value, .. } = op;
    json!({"index": index, "time": time, "type": kind, "process": process, "f": f, "value": value})
        .to_string()
}

pub(super) fn jepsen_text(op: &Op) -> String {
    format!("{}\t:{}\t:{}\t{}", op.process, op.kind, op.f, edn(&op.value))
}

pub(super) fn jepsen_log(op: &Op) -> String {
    format!("2000-01-01 00:00:00,000{{GMT}}\tINFO\t[jepsen worker] jepsen.print: {}", jepsen_text(op))
}

pub(super) fn porcupine_etcd(op: &Op) -> String {
    format!("INFO  jepsen.util - {}", jepsen_text(op))
}

/// An event of a register, as one of a key that holds a string.
pub(super) fn porcupine_kv(op: &Op) -> String {
    let f = if op.f == "read" { "get" } else { "put" };
    let value = match (&op.value, op.kind) {
        (Value::Null, Kind::Invoke) => "nil".to_owned(),
        (Value::Null, _) => "\"\"".to_owned(),
        (number, _) => format!("\"{number}\""),
    };
    format!("{{:process {}, :type :{}, :f :{f}, :key \"0\", :value {value}}}", op.process, op.kind)
}

/// A generated value in EDN. Its strings are the verbs of transactions, and become keywords.
fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(verb) => format!(":{verb}"),
        Value::Array(elements) => format!("[{}]", elements.iter().map(edn).collect::<Vec<_>>().join(" ")),
        other => other.to_string(),
    }
}
