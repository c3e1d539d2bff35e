//! The small histories in `tests/small`. Each name begins with that of its checker.

use rashomon_checkers::{Budget, by_name};
use rashomon_core::History;

/// The name of each history, with its worst anomaly or else its verdict.
const EXPECTED: [(&str, &str); 35] = [
    ("batch-valid", "valid"),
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
    ("cluster-masters-fill", "stuck"),
    ("cluster-overlap-between-two-reads", "overlap"),
    ("cluster-overlap-in-four-reads", "overlap"),
    ("cluster-overlap-in-one-reply", "overlap"),
    ("cluster-pending-extra", "stuck"),
    ("cluster-removed-app-pending", "stuck"),
    ("cluster-runs-after-lost", "changed"),
    ("cluster-starved-tenant", "starved"),
    ("cluster-task-app-never-runs", "stuck"),
    ("cluster-terminating-run", "unknown"),
    ("cluster-wrong-ordinal-survives", "stuck"),
    ("consumer-group-back", "nonmonotonic-send"),
    ("effects-committed-then-running", "changed"),
    ("effects-valid", "valid"),
    ("effects-drained-backend-called", "drained"),
    ("effects-refused-but-committed", "phantom"),
    ("effects-rotation-skips-backend", "skew"),
    ("files-far-append", "lost-record"),
    ("stream-all-late", "early-window"),
    ("stream-all-late-4-partitions", "unknown"),
    ("stream-valid", "valid"),
    ("stream-counted-never-windowed", "lost"),
    ("stream-counts-reversed", "wrong-count"),
    ("watch-delete-after-empty-range", "wrong-delete"),
];

#[test]
fn each_has_its_verdict() {
    for (name, expected) in EXPECTED {
        let text = std::fs::read(format!("{}/tests/small/{name}.jsonl", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let checker = name.match_indices('-').find_map(|(end, _)| by_name(&name[..end])).unwrap();
        let verdict = checker.check(&History::read(&text[..]).unwrap(), &Budget::unlimited());
        let found = verdict.anomalies.first().map_or(verdict.valid.to_string(), |worst| worst.name.clone());
        assert_eq!(found, expected, "{name}: {}", verdict.summary);
    }
}
