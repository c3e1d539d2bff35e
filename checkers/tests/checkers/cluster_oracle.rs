//! Compares the checker `cluster` with a literal implementation of its definitions.

use proptest::collection::vec;
use proptest::prelude::*;
use rashomon_checkers::jobs::cluster::Cluster;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::Validity;
use serde_json::json;

use crate::cases::cases;
use crate::cluster::{apply, asking, check, events, inspect, list, run, step};

/// The call and return times of a read. All times are distinct.
#[derive(Clone, Copy, Debug)]
struct Span {
    call: usize,
    end: usize,
}

/// An inspection of a worker that only ever has one run, of the one stateful replica.
#[derive(Clone, Copy, Debug)]
struct Read {
    node: usize,
    /// 0 before the run, 1 while it runs, and 2 after it.
    phase: usize,
    span: Span,
}

/// The reads of one worker follow each other, and show its phases in order.
fn reads() -> impl Strategy<Value = Vec<Read>> {
    vec((0..3_usize, 0..3_usize, 0..2_usize), 1..9).prop_map(|draws| {
        let mut reads: Vec<Read> = Vec::new();
        for (position, (node, phase, length)) in draws.into_iter().enumerate() {
            let span = Span { call: 4 * position + 2, end: 4 * (position + length) + length + 3 };
            let last = reads.iter().rfind(|read| read.node == node).copied();
            if last.is_none_or(|last| last.span.end < span.call) {
                reads.push(Read { node, phase: phase.max(last.map_or(0, |last| last.phase)), span });
            }
        }
        reads
    })
}

/// Whether the runs of these workers can follow each other in some order, the first starting after `now`.
fn can_take_turns(reads: &[Read], nodes: &[usize], now: usize) -> bool {
    nodes.is_empty()
        || nodes.iter().any(|node| {
            let own = || reads.iter().filter(|read| read.node == *node);
            // It starts and ends as early as its reads allow.
            let after = |phase| {
                own().filter(|read| read.phase <= phase).map(|read| read.span.call).fold(now, usize::max)
            };
            let others: Vec<usize> = nodes.iter().copied().filter(|other| other != node).collect();
            own().all(|read| read.phase == 0 || after(0) < read.span.end)
                && can_take_turns(reads, &others, after(1))
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(50)))]

    #[test]
    fn runs_overlap_if_they_cannot_take_turns(reads in reads()) {
        let mut lines = vec![String::new(); 64];
        [lines[0], lines[1]] = events(0, &apply(0, "stateful", 1));
        for (process, Read { node, phase, span }) in reads.iter().enumerate() {
            let state = [None, Some("running"), Some("killed")][*phase];
            let runs: Vec<_> = state.iter().map(|state| run(0, *node as u8, "stateful", state)).collect();
            [lines[span.call], lines[span.end]] = events(process, &inspect(*node as u8, &runs));
        }
        let verdict = Cluster.check(&history(&lines.concat()), &Budget::unlimited());
        let nodes: Vec<usize> = (0..3).filter(|node| reads.iter().any(|read| read.node == *node && read.phase > 0)).collect();
        prop_assert_eq!(verdict.valid != Validity::Invalid, can_take_turns(&reads, &nodes, 0), "{}", verdict.summary);
    }

    /// Tenant 0 has filled a worker with replicas of 1 CPU, and tenant 1 waits for one replica.
    #[test]
    fn a_tenant_starves_if_some_preemption_respects_both_shares(cpus in 1..9_u8, needed in 1..9_u8, share in 1..100_u32) {
        let ids: Vec<u8> = (0..cpus).collect();
        let runs: Vec<_> = ids.iter().map(|id| run(*id, *id, "service", "running")).collect();
        let mut round = [
            list(&ids.iter().map(|id| (*id, 1, "running")).collect::<Vec<_>>()),
            asking(list(&[]), "tenant", 1),
            inspect(1, &runs),
        ];
        (round[0].3["share"], round[1].3["share"]) = ((100 - share).into(), share.into());
        round[2].3["capacity"] = json!({"cpu": cpus, "mem": 100});
        let applies = [apply(0, "service", cpus), asking(apply(1, "service", 1), "cpu", needed)];
        let compare = |count: u8, share: u32| (u32::from(count) * 100).cmp(&(u32::from(cpus) * share));
        let starves = compare(needed, share).is_le()
            && (needed..=cpus).any(|stopped| compare(cpus - stopped, 100 - share).is_ge());
        let expected = if starves { Validity::Invalid } else { Validity::Valid };
        prop_assert_eq!(check(&step("claim", &applies, &round, 1)).valid, expected);
    }

    /// Each of four slots on two workers may run a replica, and the list may be wrong about it.
    #[test]
    fn a_cluster_has_settled_if_the_list_is_right_and_what_fits_runs(
        slots in vec((any::<bool>(), prop::bool::weighted(0.1)), 4),
        replicas in 0..6_u8,
    ) {
        let (mut listed, mut runs) = (Vec::new(), [Vec::new(), Vec::new()]);
        for (id, (is_running, is_wrong)) in (0..).zip(&slots) {
            listed.push((id, id / 2, if is_running == is_wrong { "pending" } else { "running" }));
            runs[usize::from(id / 2)].push(run(id % 2, id, "service", if *is_running { "running" } else { "failed" }));
        }
        let round = [list(&listed), inspect(0, &runs[0]), inspect(1, &runs[1])];
        let running = slots.iter().filter(|(is_running, _)| *is_running).count();
        let is_settled = slots.iter().all(|(_, is_wrong)| !is_wrong) && running == usize::from(replicas.min(4));
        let has_surplus = slots.len() > usize::from(replicas);
        let expected = if is_settled && !has_surplus { Validity::Valid } else { Validity::Invalid };
        let calls = [vec![apply(0, "service", 4)], step("settle", &[apply(0, "service", replicas)], &round, 1)];
        prop_assert_eq!(check(&calls.concat()).valid, expected);
    }
}
