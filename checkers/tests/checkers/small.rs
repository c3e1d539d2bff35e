//! The small histories in `tests/small`. Each name begins with that of its checker.

use rashomon_checkers::{Budget, by_name};
use rashomon_core::History;

/// Each with its worst anomaly, or else its verdict.
const EXPECTED: [(&str, &str); 28] = [
    ("batch-control", "valid"),
    ("batch-output-never-read", "unknown"),
    ("batch-output-of-no-job", "phantom"),
    ("batch-upload-after-output", "phantom"),
    ("batch-upload-refused", "phantom"),
    ("cluster-app-never-applied", "phantom"),
    ("cluster-conflict-on-empty-worker", "overcommit"),
    ("cluster-failed-listed-finished", "misreported"),
    ("cluster-finished-without-node", "misreported"),
    ("cluster-handover", "valid"),
    ("cluster-indivisible-shares", "valid"),
    ("cluster-overlap-between-two-reads", "overlap"),
    ("cluster-overlap-in-four-reads", "overlap"),
    ("cluster-overlap-in-one-reply", "overlap"),
    ("cluster-removed-app-pending", "stuck"),
    ("cluster-runs-after-lost", "changed"),
    ("cluster-starved-tenant", "starved"),
    ("cluster-terminating-run", "unknown"),
    ("cluster-wrong-ordinal-survives", "stuck"),
    ("effects-committed-then-running", "changed"),
    ("effects-control", "valid"),
    ("effects-drained-backend-called", "drained"),
    ("effects-refused-but-committed", "phantom"),
    ("effects-rotation-skips-backend", "skew"),
    ("stream-all-late", "early-window"),
    ("stream-control", "valid"),
    ("stream-counted-never-windowed", "lost"),
    ("stream-counts-reversed", "wrong-count"),
];

#[test]
fn each_has_its_verdict() {
    for (name, expected) in EXPECTED {
        let text = std::fs::read(format!("{}/tests/small/{name}.jsonl", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let checker = by_name(name.split('-').next().unwrap()).unwrap();
        let verdict = checker.check(&History::read(&text[..]).unwrap(), &Budget::unlimited());
        let found = verdict.anomalies.first().map_or(verdict.valid.to_string(), |worst| worst.name.clone());
        assert_eq!(found, expected, "{name}: {}", verdict.summary);
    }
}
