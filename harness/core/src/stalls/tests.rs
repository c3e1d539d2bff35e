use proptest::prelude::*;

use super::*;

fn at(milliseconds: u64) -> Time {
    Duration::from_millis(milliseconds).into()
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Each stall is its start, its end and its lost time, in milliseconds.
fn stalls(list: &[(u64, u64, u64)]) -> Stalls {
    list.iter().map(|&(from, until, lost)| Stall::new(at(from)..at(until), millis(lost))).collect()
}

#[test]
fn a_deadline_moves_by_the_time_that_was_lost() {
    let stalls = stalls(&[(1000, 5000, 4000), (6000, 14_000, 7000)]);
    // Within a stall, the time is rounded to the first nanosecond with that reading.
    let end = |length| at(stalls.after(at(500), millis(length)).0.div_ceil(1_000_000));
    assert_eq!([400, 600, 2000, 3000].map(end), [900, 5100, 10_000, 14_500].map(at));
    assert_eq!(stalls.active(at(500)..at(10_000)), millis(2000));
    assert_eq!(stalls.after(at(3000), Duration::ZERO), at(3000));
    assert_eq!(stalls.after(Time::MAX, millis(1)), Time::MAX);
}

#[test]
fn only_a_complete_standstill_is_a_long_stall() {
    let is_long = |list| stalls(list).iter().any(Stall::is_long);
    assert!(is_long(&[(1000, 1600, 600), (1600, 2000, 400)]));
    assert!(!is_long(&[(1000, 1600, 600), (1700, 2300, 600)]));
    assert!(!is_long(&[(1000, 6000, 4900)]));
}

#[test]
fn losses_add_up_only_within_a_window() {
    let stalls = stalls(&[(0, 100, 50), (5000, 5100, 60), (5800, 5900, 70)]);
    assert_eq!(
        [1000, 9000].map(|length| stalls.worst(at(0)..at(9000), millis(length))),
        [130, 180].map(millis)
    );
}

proptest! {
    /// The stalls are arbitrary, as in a damaged file.
    #[test]
    fn any_stalls_give_a_consistent_clock(
        list in proptest::collection::vec((0..200_u64, 0..200_u64, 0..100_u64), 0..8),
        start in 0..200_u64,
        length in 0..100_u64,
    ) {
        let stall = |(from, until, lost_ns)| Stall { from: Time(from), until: Time(until), lost_ns };
        let stalls: Stalls = list.into_iter().map(stall).collect();
        for time in 0..220 {
            let step = stalls.to_active(Time(time + 1)).0.checked_sub(stalls.to_active(Time(time)).0);
            prop_assert!(matches!(step, Some(0 | 1)));
        }
        let length = Duration::from_nanos(length);
        prop_assert_eq!(stalls.active(Time(start)..stalls.after(Time(start), length)), length);
        let stored: Stalls = serde_json::from_str(&serde_json::to_string(&stalls).unwrap()).unwrap();
        prop_assert_eq!(stored.total(), stalls.total());
    }
}

#[test]
fn stored_stalls_are_read_as_they_were() {
    // The last two are merged, and their share is then similar to that of the first.
    let stalls = stalls(&[(0, 100, 50), (100, 200, 62), (200, 300, 54)]);
    assert_eq!(stalls.iter().count(), 2);
    assert_eq!(serde_json::from_value::<Stalls>(serde_json::json!(stalls)).unwrap(), stalls);
}
