use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::*;
use crate::{Kind, Process, Seed};

const MS: u64 = 1_000_000;

fn next_at<A>(generator: &mut impl Generator<A>, now: u64, free: &[usize]) -> Next<A> {
    let mut rng = Seed(now).rng();
    generator.next(&mut GeneratorContext { now: Time(now * MS), free, threads: 4, rng: &mut rng })
}

fn repeated(text: &'static str) -> impl Generator<&'static str> {
    repeat(move |_: &mut GeneratorContext<'_>| text)
}

fn op(process: u64, kind: Kind) -> Op {
    Op {
        index: 0,
        time: Time::ZERO,
        kind,
        process: Process::Client(process),
        f: "read".into(),
        value: Value::Null,
        key: None,
        error: None,
        node: None,
    }
}

const ALL: &[usize] = &[0, 1, 2, 3];

#[test]
fn a_mix_chooses_by_weight_until_all_parts_have_ended() {
    let mut generator = mix(vec![(3, repeated("a").boxed()), (1, repeated("b").boxed())]);
    let mut counts = BTreeMap::new();
    for now in 0..1000 {
        let Next::Do(_, text) = next_at(&mut generator, now, ALL) else {
            panic!("the mix ended before its parts")
        };
        *counts.entry(text).or_insert(0) += 1;
    }
    assert!((650..850).contains(&counts["a"]), "{counts:?}");
    let mut short = mix(vec![(9, repeated("a").limit(1).boxed()), (1, repeated("b").limit(2).boxed())]);
    let drawn =
        (0..4).map(|now| next_at(&mut short, now, ALL)).filter(|next| matches!(next, Next::Do(..))).count();
    assert_eq!(drawn, 3);
    assert_eq!(next_at(&mut short, 9, ALL), Next::Done);
}

#[test]
fn a_stagger_keeps_its_mean_rate() {
    let mut generator = repeated("a").stagger(Duration::from_millis(10));
    let mut count = 0;
    for now in 0..10_000 {
        count += u64::from(matches!(next_at(&mut generator, now, ALL), Next::Do(..)));
    }
    assert!((900..1100).contains(&count), "{count} in ten seconds at one in 10 ms");
}

#[test]
fn a_stall_is_not_followed_by_a_burst() {
    let mut generator = repeated("a").stagger(Duration::from_millis(10));
    next_at(&mut generator, 0, ALL);
    let mut rng = Seed(1).rng();
    let mut at_once = || {
        let mut context = GeneratorContext { now: Time(5000 * MS), free: ALL, threads: 4, rng: &mut rng };
        matches!(generator.next(&mut context), Next::Do(..))
    };
    let burst = (0..1000).take_while(|_| at_once()).count();
    assert!(burst <= 40, "{burst} at once after a stall");
}

#[test]
fn a_time_limit_begins_with_the_first_poll() {
    let mut generator = repeated("a").time_limit(Duration::from_millis(100));
    assert!(matches!(next_at(&mut generator, 500, ALL), Next::Do(..)));
    assert!(matches!(next_at(&mut generator, 599, ALL), Next::Do(..)));
    assert_eq!(next_at(&mut generator, 600, ALL), Next::Done);
    let mut slow = repeated("a").stagger(Duration::from_secs(100)).time_limit(Duration::from_millis(100));
    next_at(&mut slow, 0, ALL);
    assert_eq!(next_at(&mut slow, 1, ALL), Next::Wait(Some(Time(100 * MS))), "polled again at the limit");
}

#[test]
fn phases_wait_for_all_threads() {
    let mut generator = phases(vec![repeated("a").limit(1).boxed(), repeated("b").limit(1).boxed()]);
    assert!(matches!(next_at(&mut generator, 0, ALL), Next::Do(_, "a")));
    assert_eq!(
        next_at(&mut generator, 1, &[0, 1, 2]),
        Next::Wait(None),
        "one thread still runs the first phase"
    );
    assert!(matches!(next_at(&mut generator, 2, ALL), Next::Do(_, "b")));
    assert_eq!(next_at(&mut generator, 3, ALL), Next::Done);
}

#[test]
fn reserved_threads_belong_to_one_part() {
    let mut generator = reserve(vec![(1, repeated("a").boxed()), (3, repeated("b").boxed())]);
    assert_eq!(next_at(&mut generator, 0, ALL), Next::Do(0, "a"));
    for now in 0..50 {
        match next_at(&mut generator, now, &[1, 2, 3]) {
            Next::Do(thread, "b") => assert!(thread >= 1),
            other => panic!("{other:?}"),
        }
    }
    let mut finite = reserve(vec![(1, repeated("a").limit(0).boxed()), (3, repeated("b").limit(0).boxed())]);
    assert_eq!(next_at(&mut finite, 0, ALL), Next::Done);
    let mut half = reserve(vec![(1, repeated("a").limit(0).boxed()), (3, repeated("b").boxed())]);
    assert_eq!(next_at(&mut half, 0, &[0]), Next::Wait(None));
}

#[test]
fn until_ok_ends_with_the_first_ok_of_its_own_ops() {
    let mut generator = repeated("a").until_ok();
    let Next::Do(thread, _) = next_at(&mut generator, 0, &[2]) else { panic!() };
    generator.update(thread, &op(2, Kind::Invoke));
    generator.update(1, &op(1, Kind::Ok));
    assert!(matches!(next_at(&mut generator, 1, ALL), Next::Do(..)), "an ok op of another generator");
    generator.update(thread, &op(2, Kind::Ok));
    assert_eq!(next_at(&mut generator, 2, ALL), Next::Done);
}

#[test]
fn of_very_many_keys_the_latest_and_a_sample_are_remembered() {
    let mut rng = Seed(1).rng();
    let mut keys = Keys::with_limits(1, 1, 1);
    let last = (0..20_000).map(|_| keys.draw(&mut rng)).last().unwrap();
    assert_eq!(last, "19999");
    assert!(keys.is_active("19999") && !keys.is_active("19998"));
    let all: Vec<u64> = keys.all().iter().map(|key| key.parse().unwrap()).collect();
    assert!((1000..=2000).contains(&all.len()) && all.is_sorted(), "{}", all.len());
    assert!(all.ends_with(&(19_500..20_000).collect::<Vec<_>>()));
    assert!(
        all.iter().filter(|key| **key < 10_000).count() > 100,
        "the others are spread over the whole run"
    );
}

#[test]
fn keys_can_have_other_sizes() {
    let (mut keys, mut rng) = (Keys::new(1), Seed(1).rng());
    keys.resize(KeySizes { ops: std::num::NonZeroU64::new(2), length: Some(3) });
    assert_eq!([(); 3].map(|()| keys.draw(&mut rng)), ["000", "000", "001"]);
    assert_eq!(keys.all(), ["000", "001"]);
}

#[test]
fn keys_retire_after_their_ops_or_infos() {
    let mut rng = Seed(1).rng();
    let mut keys = Keys::with_limits(1, 3, 2);
    let drawn: Vec<String> = (0..7).map(|_| keys.draw(&mut rng)).collect();
    assert_eq!(drawn, ["0", "0", "0", "1", "1", "1", "2"]);
    keys.info("2");
    keys.info("0");
    assert_eq!(keys.draw(&mut rng), "2");
    keys.info("2");
    assert_eq!(keys.draw(&mut rng), "3", "two unknown outcomes retire a key");
    assert_eq!(keys.all(), ["0", "1", "2", "3"]);
}
