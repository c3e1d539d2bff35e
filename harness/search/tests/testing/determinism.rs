//! Systems whose runs depend on a static counter.

use std::sync::atomic::{AtomicU32, Ordering};

use rashomon_core::Validity;

use crate::mirror::{Behaviour, Replies, test};
use crate::{assert_contains, assert_reported};

#[test]
fn a_valid_seed_that_does_not_repeat_is_unknown() {
    struct Alternating;
    impl Behaviour for Alternating {
        fn replies() -> Replies {
            static RUNS: AtomicU32 = AtomicU32::new(0);
            let is_even = RUNS.fetch_add(1, Ordering::Relaxed).is_multiple_of(2);
            if is_even { Replies::Correctly } else { Replies::AfterSync }
        }
    }
    let outcome = test::<Alternating>().run().unwrap();
    assert_eq!(outcome.validity, Validity::Unknown);
    let parts = ["two runs of seed 0 differ", "their histories", "durable", "usual causes", "HashMap"];
    assert_contains(&outcome.to_string(), &parts);

    let allowed = test::<Alternating>().allow_nondeterminism().run().unwrap();
    allowed.assert_valid();
    assert!(allowed.nondeterminism.is_some());
}

#[test]
fn a_failure_keeps_its_evidence_whichever_rerun_passes() {
    /// A bit for each of the next runs, set if that run fails.
    static FAILING: AtomicU32 = AtomicU32::new(0);
    struct Flaky;
    impl Behaviour for Flaky {
        fn replies() -> Replies {
            let bits = FAILING.load(Ordering::Relaxed);
            FAILING.store(bits >> 1, Ordering::Relaxed);
            if bits & 1 == 1 { Replies::Wrongly } else { Replies::Correctly }
        }
    }
    // The first seed runs twice in memory. A failure then runs with files, and then in the shrinker.
    for failing in [0b1, 0b10, 0b100, 0b11, 0b111, 0b1111, 0b1_1111] {
        FAILING.store(failing, Ordering::Relaxed);
        let out = tempfile::tempdir().unwrap();
        let outcome = test::<Flaky>().seeds(0..2).out(out.path()).run().unwrap();
        let folder = assert_reported(&outcome, Validity::Invalid);
        assert!(folder.history().unwrap().unwrap().ops().iter().any(|op| op.value == "wrong"));
        assert_contains(&outcome.to_string(), &["not shrunk"]);
        assert_eq!(rashomon_results::RunFolder::all(out.path()).unwrap().len(), 1, "no valid run is left");
        if failing < 0b111 {
            assert_contains(&outcome.nondeterminism.unwrap(), &["wrong"]);
            assert_contains(&std::fs::read_to_string(folder.report_file()).unwrap(), &["not deterministic"]);
        }
    }
}
