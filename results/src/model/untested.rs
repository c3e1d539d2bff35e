//! The faults that a verdict says nothing about, because they were not possible or had no effect.

use std::borrow::Borrow;

use rashomon_core::{FaultKind, OrderBy, SmallMap, SmallSet};
use serde::{Deserialize, Serialize};

use crate::text::describe;
use crate::{Case, Coverage, Ended, RunVerdict, SearchSpace, Status};

/// A kind of fault that was requested but never took effect, or could not affect all data.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UntestedFault {
    /// The kind.
    pub kind: FaultKind,
    /// Whether the fault can be injected on this machine, with this user's permissions and this kind of
    /// network.
    pub possible: bool,
    /// Whether the fault was injected, but could not affect all data, or was not healed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Why the fault was not tested, and how to enable it.
    pub reason: String,
    /// Whether the search ended before the fault had its turn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_time: bool,
}

impl UntestedFault {
    /// A fault that was possible, and had no effect.
    pub fn new(kind: FaultKind, reason: String) -> UntestedFault {
        UntestedFault { kind, possible: true, partial: false, reason, no_time: false }
    }

    /// Whether a run has requested the fault, and had the means and the time for it.
    pub(crate) fn was_tried(&self) -> bool {
        self.possible && !self.no_time
    }

    fn without_time(kind: FaultKind) -> UntestedFault {
        UntestedFault { no_time: true, ..UntestedFault::new(kind, "a longer search has them".to_owned()) }
    }
}

/// The fault coverage of one case of a suite.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CaseFaults {
    /// The kinds that took effect.
    #[serde(rename = "effective_faults", default, skip_serializing_if = "Vec::is_empty")]
    pub effective: Vec<FaultKind>,
    /// The kinds that were not possible or had no effect.
    #[serde(rename = "untested_faults", default, skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<UntestedFault>,
}

impl CaseFaults {
    pub(crate) fn new(verdict: &RunVerdict) -> CaseFaults {
        let effective = verdict.coverage.iter().filter(|fault| fault.took_effect > 0);
        CaseFaults {
            effective: effective.map(|fault| fault.kind).collect(),
            untested: of_run(verdict, &verdict.untested_faults),
        }
    }
}

/// The faults that are `known` to be untested, and those that had no effect in a run.
pub fn of_run(verdict: &RunVerdict, known: &[UntestedFault]) -> Vec<UntestedFault> {
    // A violation ends a run before every fault is injected.
    let is_missing = |fault: &&Coverage| fault.took_effect == 0 && verdict.status != Status::Invalid;
    let missing = verdict.coverage.iter().filter(is_missing).map(|fault| {
        let reason = match (fault.injected, fault.idle) {
            _ if fault.unfinished > 0 => {
                let reason = Coverage::UNFINISHED.to_owned();
                return UntestedFault { partial: true, ..UntestedFault::new(fault.kind, reason) };
            }
            (0, _) if verdict.ended.is_aborted() => "the run ended before its turn",
            _ if verdict.ended == Ended::Shell => "no request or message met it",
            (0, _) if verdict.ended == Ended::Budget => return UntestedFault::without_time(fault.kind),
            (0, true) => return UntestedFault::without_time(fault.kind),
            (0, _) => "never injected; try a longer --time-limit",
            _ if fault.kind.is_custom() => "its `start` failed or did nothing; see nodes/*/commands.log",
            (_, true) if fault.kind.is_connection() => {
                "it needs TCP calls of nodes or client programs, and none came; it does not apply to UDP"
            }
            (_, true) => "there was nothing to affect; try another --workload or a higher --rate",
            (_, false) => "try a longer --time-limit or a higher --rate",
        };
        UntestedFault::new(fault.kind, reason.to_owned())
    });
    // The shell can inject a fault that the plan has left out.
    let had_effect = |kind| verdict.coverage.iter().any(|fault| fault.kind == kind && fault.took_effect > 0);
    let known = known.iter().filter(|fault| fault.possible || !had_effect(fault.kind));
    one_per_kind(known.cloned().chain(missing).collect())
}

/// Lists the faults that were requested for a system but took effect in none of its cases, or could not
/// affect all data in some case. If a search found nothing, this includes the faults that it could have
/// chosen but never did.
pub fn of_cases(cases: &[impl Borrow<Case>], spaces: &[SearchSpace]) -> Vec<UntestedFault> {
    let cases: Vec<&Case> = cases.iter().map(Borrow::borrow).collect();
    let effective: SmallSet<_> = cases
        .iter()
        .flat_map(|case| case.faults.effective.iter().map(|kind| (&case.info.system, *kind)))
        .collect();
    let untested = cases.iter().flat_map(|case| {
        case.faults
            .untested
            .iter()
            .filter(|fault| fault.partial || !effective.contains(&(&case.info.system, fault.kind)))
    });
    let mut untested: Vec<UntestedFault> = untested.cloned().collect();
    if cases.iter().all(|case| case.status != Status::Invalid) {
        for space in spaces {
            let system = Some(space.system.clone());
            let missing = space.faults.iter().filter(|kind| !effective.contains(&(&system, **kind)));
            untested.extend(missing.copied().map(UntestedFault::without_time));
        }
    }
    one_per_kind(untested)
}

fn one_per_kind(mut faults: Vec<UntestedFault>) -> Vec<UntestedFault> {
    faults.sort_unstable();
    faults.order_by_key(|fault| (fault.kind, !fault.partial, fault.no_time));
    faults.dedup_by_key(|fault| fault.kind);
    faults
}

/// A label and a text for each group of faults with the same reason.
pub fn listed(faults: &[UntestedFault]) -> Vec<(&'static str, String)> {
    let mut groups: SmallMap<_, Vec<&str>> = SmallMap::new();
    for fault in faults {
        groups
            .entry((fault.possible, fault.partial, fault.no_time, &fault.reason))
            .or_default()
            .push(fault.kind.name());
    }
    let lines = groups.into_iter().map(|((possible, partial, no_time, reason), kinds)| {
        let label = match (possible, partial) {
            (false, _) => "not possible: ",
            (true, false) if no_time => "no time for: ",
            (true, false) => "no effect: ",
            (true, true) => "not fully tested: ",
        };
        (label, describe::clean(&format!("{} ({reason})", kinds.join(", ")), 1000))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use rashomon_core::FaultKind::{Kill, Partition, Pause};

    use super::*;
    use crate::text::{junit, markdown};
    use crate::{Ended, RunInfo, Suite, Totals};

    /// One run with `kill` and `pause`, in which partitions were not possible.
    fn suite(system: &str, kills: u64) -> Suite {
        let coverage = [(Kill, kills), (Pause, 0)].map(|(kind, took_effect)| Coverage {
            injected: 1,
            took_effect,
            ..Coverage::new(kind)
        });
        let mut verdict =
            RunVerdict::new(vec![], coverage.into(), vec![], Totals::default(), Ended::TimeLimit);
        verdict.untested_faults.push(UntestedFault {
            kind: Partition,
            possible: false,
            partial: false,
            reason: "use tun".into(),
            no_time: false,
        });
        verdict.info.system = Some(system.to_owned());
        let suite = Suite::new("test", RunInfo::default(), 1, vec![Case::new("", &verdict)], vec![]);
        serde_json::from_str(&serde_json::to_string(&suite).unwrap()).unwrap()
    }

    #[test]
    fn a_fault_that_took_effect_was_possible() {
        let coverage = vec![Coverage { injected: 1, took_effect: 1, ..Coverage::new(Kill) }];
        let verdict = RunVerdict::new(vec![], coverage, vec![], Totals::default(), Ended::Shell);
        let left_out = [Kill, Partition]
            .map(|kind| UntestedFault { possible: false, ..UntestedFault::new(kind, "why".into()) });
        assert_eq!(of_run(&verdict, &left_out), left_out[1..]);
    }

    #[test]
    fn a_partial_fault_is_listed_although_it_took_effect() {
        let mut cases = suite("a", 1).cases;
        let partial = UntestedFault { partial: true, ..UntestedFault::new(Kill, "why".into()) };
        cases[0].faults.untested.push(partial.clone());
        cases.extend(suite("a", 0).cases);
        assert!(of_cases(&cases, &[]).contains(&partial));
    }

    #[test]
    fn a_fault_is_untested_unless_it_took_effect_in_some_run_of_the_same_system() {
        for (other, expected) in [("a", "pause (try"), ("b", "kill, pause (try")] {
            let merged = Suite::merge(vec![suite("a", 0), suite(other, 1)]);
            for page in [markdown::render(&merged).replace("**", ""), junit::render_suite(&merged)] {
                assert!(page.contains("not possible: partition (use tun)"), "{page}");
                assert!(page.contains(&format!("no effect: {expected}")), "{page}");
            }
        }
    }
}
