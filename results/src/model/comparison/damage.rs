//! Which violations are the damage of an experiment that goes beyond the promises of a system.

use rashomon_core::{Class, Validity, Verdict};

use crate::model::measurement::{LIMITS, Measurement};
use crate::{Note, NoteKind, RunVerdict};

/// The note that says how a run goes beyond the promises of its system, if it does.
pub(super) fn note(verdict: &RunVerdict) -> Option<&Note> {
    let kinds = [NoteKind::BeyondPromises, NoteKind::ProgressNotPromised];
    verdict.notes.iter().find(|note| kinds.contains(&note.kind))
}

/// Whether the experiment explains all that went wrong. A fault explains nothing that came before it, and a
/// system that promises no progress must still be safe.
pub(super) fn is_tolerated(verdict: &RunVerdict, measurement: &Measurement) -> bool {
    let Some(note) = note(verdict) else { return false };
    let is_explained = |row: &Verdict| match row.valid {
        Validity::Valid => true,
        // The user has asked for a limit, whatever the system promises.
        _ if LIMITS.iter().any(|(name, _)| *name == row.checker) => false,
        Validity::Unknown => true,
        Validity::Invalid if note.kind == NoteKind::ProgressNotPromised => row.class == Class::Liveness,
        Validity::Invalid => !row.anomalies.iter().any(|anomaly| measurement.precedes_faults(anomaly)),
    };
    verdict.checkers.iter().all(is_explained)
}
