//! Tests of the lengths, gaps and triggers of random faults on a timer.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use rashomon_core::{AnyProbe, FaultKind, NodeId, Seed, SyncBegins, Target};

use crate::config::{Random, Timed};
use crate::tests::fixtures::{millis, peers, schedule, two_groups};
use crate::tests::{RUN, Report, cluster, commands, secs};
use crate::*;

/// A plan with an interval of 1 s, in which no fault has to wait for another to end.
fn plan(kinds: &[FaultKind], triggered: bool) -> Random {
    Random::timed(
        kinds.to_vec(),
        Timed { triggered, at_once: Some(9), ..Timed::every(Duration::from_secs(1)) },
    )
}

fn start(plan: Random, seed: u64) -> FaultScheduler {
    FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(seed).rng())
}

/// A fault that was injected and healed. Its times are milliseconds.
struct Span {
    start: u128,
    length: u128,
    fault: Fault,
}

/// The faults of the next ten minutes, in the order of their ids.
fn spans(mut scheduler: FaultScheduler) -> Vec<Span> {
    let mut active = BTreeMap::new();
    let mut spans = BTreeMap::new();
    for (now, command) in commands(&mut scheduler, Duration::from_mins(10)) {
        if let FaultCommand::Inject { id, fault, .. } = command {
            active.insert(id, (now, fault));
        } else if let FaultCommand::Heal { id } = command
            && let Some((at, fault)) = active.remove(&id)
        {
            let start = at.since(Time::ZERO).as_millis();
            spans.insert(id, Span { start, length: now.since(at).as_millis(), fault });
        }
    }
    spans.into_values().collect()
}

/// Asserts that the values stay within the range, and come close to both of its ends.
#[track_caller]
fn assert_fills(values: impl IntoIterator<Item = u128>, range: RangeInclusive<u128>) {
    let values: BTreeSet<u128> = values.into_iter().collect();
    let (least, most) = (values.first().unwrap(), values.last().unwrap());
    let is_close = (most - least) * 4 >= (range.end() - range.start()) * 3;
    assert!(range.contains(least) && range.contains(most) && is_close, "{least}..={most}");
}

/// Asserts that about this percentage of the items pass the test. 0 and 100 must be exact.
#[track_caller]
fn assert_share<T>(items: &[T], percent: usize, test: impl Fn(&T) -> bool) {
    let count = items.iter().filter(|item| test(item)).count();
    let margin = if percent.is_multiple_of(100) { 0 } else { 12 * items.len() };
    assert!(items.len() >= 50, "only {} samples", items.len());
    assert!((count * 100).abs_diff(percent * items.len()) <= margin, "{count} of {}", items.len());
}

#[test]
fn faults_begin_about_once_per_interval_and_last_about_as_long() {
    for (kind, triggered, lengths) in [
        (FaultKind::Kill, false, 500..=1250),
        (FaultKind::Pause, true, 500..=1250),
        (FaultKind::Restart, true, 50..=50),
    ] {
        let spans = spans(start(plan(&[kind], triggered), 1));
        assert_fills(spans.iter().map(|span| span.length), lengths);
        assert_fills(spans.windows(2).map(|pair| pair[1].start - pair[0].start), 500..=1500);
    }
}

#[test]
fn half_of_the_triggered_kills_end_before_an_election() {
    let spans = spans(start(plan(&[FaultKind::Kill], true), 1));
    assert_share(&spans, 50, |span| span.length < 500);
    assert_fills(spans.iter().map(|span| span.length).filter(|length| *length < 500), 0..=60);
}

#[test]
fn only_triggered_faults_return_to_the_previous_targets() {
    for (triggered, percent) in [(false, 0), (true, 33)] {
        let spans = spans(start(plan(&[FaultKind::Kill], triggered), 1));
        assert_share(&spans, percent, |span| matches!(span.fault.target(), Some(Target::Nodes(_))));
    }
}

#[test]
fn disks_are_slow_until_just_after_a_power_failure_unless_the_plan_forbids_it() {
    for (no_slow_disk, expected) in [(false, &[(FaultKind::SlowDisk, 401)][..]), (true, &[])] {
        let mut spans = spans(start(Random { no_slow_disk, ..plan(&[FaultKind::PowerOff], false) }, 1));
        spans.retain(|span| span.fault.kind() != FaultKind::PowerOff);
        let others: BTreeSet<_> = spans.iter().map(|span| (span.fault.kind(), span.length)).collect();
        assert_eq!(others.into_iter().collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_kind_without_effect_gets_three_more_turns_if_the_plan_says_so() {
    let kinds = [FaultKind::Kill, FaultKind::Pause, FaultKind::Restart];
    for (retries, expected) in [(false, [11, 11, 11]), (true, [13, 10, 10])] {
        let mut scheduler = start(Random::timed(kinds.to_vec(), Timed { retries, ..Timed::default() }), 1);
        for _ in 0..9 {
            scheduler.observe(Time::ZERO, Observation::NoEffect(FaultKind::Kill));
        }
        let first = &spans(scheduler)[..33];
        assert_eq!(kinds.map(|kind| first.iter().filter(|span| span.fault.kind() == kind).count()), expected);
    }
}

/// n2 begins a sync of 8 ms with these kinds of record.
fn sync(records: u64) -> Observation<'static> {
    Observation::Sync(NodeId(2), SyncBegins { records, has_sent: true, takes: Duration::from_millis(8) })
}

#[test]
fn only_power_failures_are_triggered_by_syncs() {
    let kinds = [FaultKind::PowerOff, FaultKind::Kill];
    assert_eq!(kinds.map(|kind| start(plan(&[kind], true), 1).triggers_on_syncs()), [true, false]);
}

#[test]
fn rare_events_exceed_the_limit_on_active_faults_by_one_and_cause_none_during_a_backoff() {
    for (is_suspended, expected) in [(false, 10), (true, 0)] {
        let mut scheduler = start(plan(&[FaultKind::PowerOff], true), 1);
        if is_suspended {
            scheduler.observe(Time::ZERO, Observation::Backoff(&[], RUN));
        }
        scheduler.observe(Time::ZERO, sync(u64::MAX));
        let failures = schedule(&mut scheduler, 1).into_iter().filter(|line| line.contains("power-off"));
        assert_eq!(failures.count(), expected);
    }
}

#[test]
fn a_fault_follows_a_rare_event_closely() {
    let probe = AnyProbe::new(Report::Leader);
    for (event, times) in [(Observation::Probe(NodeId(2), &probe), 100..=129), (sync(1), 100..=107)] {
        let first = (0..400).filter_map(|seed| {
            let mut scheduler = start(plan(&[FaultKind::PowerOff], true), seed);
            scheduler.observe(millis(100), event);
            scheduler.next_due().filter(|due| *due < secs(1))
        });
        assert_fills(first.map(|due| due.since(Time::ZERO).as_millis()), times);
    }
}

/// For each of 300 seeds, the fault whose turn comes at 0 ms, with the millisecond at which it is injected.
/// The nodes have shown the event `known` before, and `event` comes at 100 ms.
fn first_faults(
    kind: FaultKind,
    known: Observation<'_>,
    event: Observation<'_>,
    cluster: &Cluster<'_>,
) -> Vec<(u128, Fault, Disruption)> {
    let first = FaultId(100);
    let run = |seed| {
        let mut scheduler = start(plan(&[kind], true), seed);
        scheduler.observe(Time::ZERO, known);
        scheduler.resume(Time::ZERO, first);
        let mut commands = scheduler.due(Time::ZERO, cluster);
        scheduler.observe(millis(100), event);
        let mut now = Time::ZERO;
        loop {
            for command in commands {
                if let FaultCommand::Inject { id, fault, disruption } = command
                    && id == first
                {
                    return Some((now.since(Time::ZERO).as_millis(), fault, disruption));
                }
            }
            now = scheduler.next_due().filter(|due| *due < secs(1))?;
            commands = scheduler.due(now, cluster);
        }
    };
    (0..300).filter_map(run).collect()
}

#[test]
fn half_of_the_faults_wait_half_a_second_for_an_event_that_fits_them() {
    let (leader, vote) =
        (AnyProbe::new(Report::Leader), AnyProbe::new(Report::Vote { candidate: NodeId(1) }));
    let [leader, vote] = [&leader, &vote].map(|probe| Observation::Probe(NodeId(2), probe));
    // A power failure also waits 400 ms while the disks are slow.
    for (kind, known, other, timeout, percent) in [
        (FaultKind::Kill, leader, vote, 500, 50),
        (FaultKind::Kill, sync(0b10), sync(0b01), 500, 0),
        (FaultKind::PowerOff, sync(0b10), sync(0b01), 900, 50),
    ] {
        let faults = first_faults(kind, known, other, &cluster());
        assert_share(&faults, percent, |(at, ..)| *at == timeout);
        assert_share(&faults, 100, |(at, ..)| [timeout - 500, timeout].contains(at));
    }
}

#[test]
fn a_waiting_fault_follows_its_event_closely_and_often_hits_that_node() {
    let probe = AnyProbe::new(Report::Leader);
    let probe = Observation::Probe(NodeId(2), &probe);
    for (kind, event, times, at_source) in [
        (FaultKind::Kill, probe, 100..=129, 75),
        (FaultKind::PowerOff, sync(0b10), 100..=107, 50),
        // This is no outage, and the node may not support the other two.
        (FaultKind::Clock, probe, 100..=129, 0),
        (FaultKind::Stop, probe, 100..=129, 0),
        (FaultKind::Wipe, probe, 100..=129, 0),
    ] {
        let mut roles = peers(5).roles.clone();
        roles.allow_any_loss();
        let mut faults = first_faults(kind, event, event, &Cluster { roles: &roles, ..cluster() });
        faults.retain(|(at, ..)| (1..400).contains(at));
        assert_fills(faults.iter().map(|(at, ..)| *at), times);
        assert_share(&faults, at_source, |(_, fault, _)| fault.target() == Some(Target::Source));
    }
}

#[test]
fn a_fault_that_has_waited_hits_the_leader_of_any_group() {
    let probe = AnyProbe::new(Report::Leader);
    let mut faults =
        first_faults(FaultKind::Kill, Observation::Probe(NodeId(2), &probe), sync(0), &two_groups());
    faults.retain(|(at, fault, _)| *at > 0 && fault.target() == Some(Target::Leader));
    let kills: BTreeSet<String> = faults.iter().map(|(.., disruption)| disruption.to_string()).collect();
    assert_eq!(kills.into_iter().collect::<Vec<_>>(), ["kill n2", "kill n5"]);
}
