//! What a run says about a node in Rust that logs, or that cannot parse some requests.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{
    BootError, Cause, Context, Node, Protocol, Setup, System, SystemInfo, Ticket, Validity, Value,
};
use rashomon_plan::parse;
use rashomon_run::progress::NoObserver;
use rashomon_run::{Settings, simulated};
use serde::Deserialize;
use serde_json::json;

/// Correct registers, except that `from` cannot be `null`.
pub(crate) struct Registers(BTreeMap<String, i64>);

#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request {
    Read { key: String },
    Write { key: String, value: i64 },
    Cas { key: String, from: i64, to: i64 },
}

impl Protocol for Registers {
    type Message = ();
    type Timer = ();
    type Record = ();
    type Request = Request;
    type Reply = Value;
    type Probe = ();
}

impl System for Registers {
    type Protocol = Registers;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "registers",
            nodes: 1,
            workloads: &["register"],
            durable: false,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(_: &Setup, _: Vec<()>) -> Result<Box<dyn Node<Self>>, BootError> {
        Ok(Box::new(Registers(BTreeMap::new())))
    }
}

impl Node<Registers> for Registers {
    fn on_start(&mut self, cx: &mut Context<'_, Registers>) {
        cx.set_timer((), std::time::Duration::from_millis(1500));
    }

    fn describe(&self) -> Option<Value> {
        assert!(self.0.is_empty(), "a mistake that must not change the verdict");
        Some(json!({"keys": 0}))
    }

    fn on_timer(&mut self, (): (), _: &mut Context<'_, Registers>) {
        tracing::info!("the timer fires\nsecond line");
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Context<'_, Registers>) {
        match request {
            Request::Read { key } => cx.reply(ticket, json!({"type": "read_ok", "value": self.0.get(&key)})),
            Request::Write { key, value } => {
                self.0.insert(key, value);
                cx.reply(ticket, json!({"type": "write_ok"}));
            }
            Request::Cas { key, from, to } if self.0.get(&key) == Some(&from) => {
                self.0.insert(key, to);
                cx.reply(ticket, json!({"type": "cas_ok"}));
            }
            Request::Cas { .. } => cx.refuse(ticket, RpcError::new(ErrorCode::PreconditionFailed, "no")),
        }
    }
}

#[test]
fn the_log_is_in_the_report_and_a_rejected_request_is_no_pass() {
    crate::register_systems();
    let out = tempfile::tempdir().unwrap();
    let run = |workload: &str| {
        let file = json!({
            "version": 1, "system": "registers", "workload": workload, "time-limit": "5s", "rate": 300,
            "nemesis": {"kinds": []},
        });
        let file = parse("test", &file.to_string()).unwrap();
        let plan = rashomon_plan::Request::new(file).resolve_or(1).unwrap();
        let settings = Settings { out: out.path().to_owned(), ..Settings::default() };
        simulated(&plan, &settings, &mut NoObserver, &AtomicBool::new(false)).unwrap()
    };

    let without_cas = run("read-write");
    assert_eq!(without_cas.verdict.valid, Validity::Valid, "{}", without_cas.verdict.summary);
    let read = |file| std::fs::read_to_string(without_cas.folder.path().join(file)).unwrap();
    let log = "[   1.500000] INFO simulated::evidence: the timer fires\n[   1.500000] second line\n";
    assert_eq!(read("nodes/n1/stderr.log"), log);
    for text in ["the timer fires", r#"{"keys":0}"#, "`describe` has panicked"] {
        assert!(read("trace.jsonl").contains(text), "{text}");
    }
    assert!(read("report.html").contains("INFO simulated::evidence: the timer fires"));

    let verdict = run("register").verdict;
    assert_eq!(verdict.valid, Validity::Unknown);
    assert!(!verdict.is_vacuous(), "a sweep must not skip this run");
    let [problem] = &verdict.problems[..] else { panic!("{:?}", verdict.problems) };
    assert_eq!(problem.cause, Cause::Rejected);
    assert!(problem.text.contains(r#""from":null"#), "{}", problem.text);
}
