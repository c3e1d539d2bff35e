//! Writes the page of an invented run: `cargo run -p rashomon-report --example sample_report -- OUT.html`. A
//! second argument selects a busy run and gives its length in seconds.

#[path = "../../results/tests/results/sample.rs"]
mod sample;

use std::time::Duration;

use rashomon_report::{Parts, render_parts};
use rashomon_results::logs::{LogLine, NodeLog};
use sample::{Wanted, sample};

fn main() -> std::io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let out = arguments.next().unwrap_or_else(|| "sample.html".to_owned());
    let busy = |seconds| Wanted { rate: 400, length: Duration::from_secs(seconds), ..Wanted::default() };
    let wanted = arguments.next().and_then(|seconds| seconds.parse().ok()).map_or_else(Wanted::default, busy);
    let sample = sample(wanted);
    let lines = vec![LogLine { text: "log index 88 out of order".into(), ..LogLine::default() }];
    let page = render_parts(&Parts {
        title: "raft-20261120T153324Z",
        plan: Some(&sample.plan),
        history: &sample.history,
        left_out: 0,
        schedule: &sample.schedule,
        network: Some(&sample.network),
        state: &[],
        trace: None,
        shrunk: None,
        verdict: Some(&sample.verdict),
        crashes: &[],
        failed_recoveries: &[],
        logs: &[NodeLog { node: "n3".into(), lines, files: vec![] }],
        files: &["history.jsonl".into(), "schedule.jsonl".into(), "trace.jsonl".into()],
        missing: &[],
    });
    std::fs::write(&out, page)?;
    println!("{out}");
    Ok(())
}
