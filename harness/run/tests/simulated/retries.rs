//! A workload decides whether its clients retry a request that was refused.

use std::sync::atomic::AtomicBool;

use rashomon_core::{Kind, Validity};
use rashomon_plan::{Request, parse};
use rashomon_run::progress::NoObserver;
use rashomon_run::{Source, simulate};
use rashomon_verdict::check::Limits;

/// A new sidecar refuses calls for a few milliseconds, until it has its configuration. A retry would succeed,
/// and would equally hide a sidecar that refuses calls during each change of the rules.
#[test]
fn the_history_of_a_mesh_shows_even_a_short_refusal() {
    crate::register_systems();
    let text = r#"{"version": 1, "system": "mesh", "time-limit": "100ms", "rate": 2000, "concurrency": 20,
        "scenarios": ["none"], "nemesis": {"kinds": []}}"#;
    let plan = Request::new(parse("test", text).unwrap()).resolve_or(1).unwrap();
    let never = AtomicBool::new(false);
    let run = simulate(Source::Plan(&plan), Limits::default(), false, &mut NoObserver, &never).unwrap();

    assert!(run.history.ops().iter().any(|op| op.f == "call" && op.kind == Kind::Fail));
    assert_eq!(run.verdict.valid, Validity::Valid, "{}", run.verdict.summary);
}
