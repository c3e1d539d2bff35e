//! Whether the output is complete at the end.

use std::collections::BTreeSet;

use super::reads::{Closing, Sighting};
use super::records::{ByKey, Record, Records};
use crate::findings::Findings;
use crate::jobs::report;

/// Checks that the output is complete at the end of the run. Clients end the input with *closing records*,
/// which close the windows of all earlier records. Returns false if one of them was not sent before the read;
/// the output need not be complete then.
pub(super) fn check(
    Closing { read, ids }: &Closing,
    records: &Records,
    by_key: &ByKey<'_>,
    findings: &mut Findings,
) -> bool {
    let (end, mut last) = (*read, Vec::new());
    for id in ids {
        let record = records.get(*id);
        let emit = record.map(|record| record.emit).or(records.refused.get(id).copied());
        let Some(emit) = emit.filter(|emit| emit.precedes(end)) else { return false };
        let Some(record) = record.filter(|record| record.is_acknowledged) else {
            let because = || "the input accepted no record in time after all faults were healed".to_owned();
            report(findings, "stuck", &[emit], because);
            return true;
        };
        last.push(record);
    }
    let closed_at = last.iter().map(|record| record.time).min();
    let first = last.iter().map(|record| record.emit).min_by_key(|emit| emit.invoked);
    let Some((closed_at, first)) = closed_at.zip(first) else { return false };
    let is_missing = |sighting: Option<Sighting>| sighting.is_none_or(|sighting| end.precedes(sighting.read));
    for of_key in by_key.values() {
        let counted = of_key.iter().filter(|record| !is_missing(record.count));
        let numbers: BTreeSet<u64> = counted.filter_map(|record| record.number()).collect();
        for record in of_key {
            let Record { id, emit, count, place, .. } = **record;
            let (proof, known) = match record.seen() {
                _ if record.is_acknowledged && emit.precedes(end) => (emit, "was acknowledged"),
                Some(seen) if seen.precedes(end) => (seen, "is in the output"),
                _ => continue,
            };
            // A record with an unknown outcome may arrive after the last records. Then no watermark follows
            // that would close its window.
            let is_closed = record.window_end() <= closed_at && (proof == emit || proof.precedes(first));
            if is_missing(count) {
                report(findings, "lost", &[proof, end], || {
                    format!("record {id} {known}, but has no count at the end")
                });
            } else if is_closed && is_missing(place) {
                report(findings, "lost", &[proof, end], || {
                    format!("record {id} {known}, but at the end it is neither in a window nor late")
                });
            }
            if let Some((number @ 2.., Sighting { entry, read, .. })) = record.number().zip(count)
                && read.precedes(end)
                && !numbers.contains(&(number - 1))
            {
                report(findings, "lost", &[read, end], || {
                    format!("record {id} is {entry}, and the number before is missing at the end")
                });
            }
        }
    }
    true
}
