use std::collections::BTreeSet;
use std::time::Duration;

use super::*;
use crate::Seed;

const MS: u64 = 1_000_000;

fn next_at<A>(generator: &mut impl Generator<A>, now: u64, free: &[usize]) -> Next<A> {
    let mut rng = Seed(now).rng();
    generator.next(&mut GeneratorContext {
        now: Time(now * MS),
        stalls: &crate::Stalls::NONE,
        free,
        threads: 4,
        rng: &mut rng,
    })
}

struct Endless;

impl Generator<()> for Endless {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<()> {
        Next::Do(context.thread(), ())
    }
}

const ALL: &[usize] = &[0, 1, 2, 3];

#[test]
fn a_stagger_keeps_its_mean_rate() {
    let mut generator = Endless.stagger(Duration::from_millis(10));
    let mut count = 0;
    for now in 0..10_000 {
        count += u64::from(matches!(next_at(&mut generator, now, ALL), Next::Do(..)));
    }
    assert!((900..1100).contains(&count), "{count} in ten seconds at one in 10 ms");
}

#[test]
fn a_delay_is_not_followed_by_a_burst() {
    let mut generator = Endless.stagger(Duration::from_millis(10));
    next_at(&mut generator, 0, ALL);
    let mut rng = Seed(1).rng();
    let mut at_once = || {
        let mut context = GeneratorContext {
            now: Time(5000 * MS),
            stalls: &crate::Stalls::NONE,
            free: ALL,
            threads: 4,
            rng: &mut rng,
        };
        matches!(generator.next(&mut context), Next::Do(..))
    };
    let burst = (0..1000).take_while(|_| at_once()).count();
    assert!(burst <= 40, "{burst} at once after a delay");
}

#[test]
fn of_very_many_keys_the_latest_and_a_sample_are_remembered() {
    let mut rng = Seed(1).rng();
    let mut keys = Keys::with_limits(1, 1, 1);
    let last = (0..200_000).map(|_| keys.draw(&mut rng)).last().unwrap();
    assert_eq!(last, "199999");
    assert!(keys.is_active("199999") && !keys.is_active("199998"));
    let all: Vec<u64> = keys.all().iter().map(|key| key.parse().unwrap()).collect();
    assert!((10_000..=20_000).contains(&all.len()) && all.is_sorted(), "{}", all.len());
    assert!(all.ends_with(&(195_000..200_000).collect::<Vec<_>>()));
    assert!(
        all.iter().filter(|key| **key < 100_000).count() > 1000,
        "the others are spread over the whole run"
    );
}

#[test]
fn keys_can_have_other_sizes() {
    let (mut keys, mut rng) = (Keys::new(1), Seed(1).rng());
    keys.set_mix(Mix::default().with(MixOption::KeyLifetime, 2).with(MixOption::KeyLength, 3));
    assert_eq!([(); 3].map(|()| keys.draw(&mut rng)), ["000", "000", "001"]);
    assert_eq!(keys.all(), ["000", "001"]);
    keys.start_at(5000);
    assert_eq!([(); 3].map(|()| keys.draw(&mut rng)), ["5000", "5000", "5001"]);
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

#[test]
fn bursts_keep_the_mean_rate() {
    // The mean interval in ms, and the size of a burst of four threads.
    for (mean, size) in [(2, 8), (50, 5), (1000, 2)] {
        let mut generator = Endless.stagger(Duration::from_millis(mean));
        generator.set_arrivals(Arrivals::Bursts);
        let mut sizes = Vec::new();
        for now in 0..20_000 {
            let at_once = (0..100).take_while(|_| matches!(next_at(&mut generator, now, ALL), Next::Do(..)));
            sizes.extend(Some(at_once.count() as u64).filter(|count| *count > 0));
        }
        assert_eq!(sizes, vec![size; (20_000 / mean / size) as usize]);
    }
}

#[test]
fn a_new_mix_keeps_the_keys_that_exist() {
    let (mut keys, mut rng) = (Keys::new(3), Seed(1).rng());
    let mut drawn =
        |keys: &mut Keys| (0..50).map(|_| keys.draw(&mut rng)).collect::<BTreeSet<String>>().len();
    assert_eq!(drawn(&mut keys), 3);
    keys.set_mix(Mix::default().with(MixOption::Keys, 1));
    assert_eq!(drawn(&mut keys), 1);
    keys.set_mix(Mix::default().with(MixOption::Keys, 4));
    assert_eq!(drawn(&mut keys), 4);
    keys.set_mix(Mix::default().with(MixOption::Skew, 100));
    assert_eq!(drawn(&mut keys), 1);
    assert_eq!(keys.all(), ["0", "1", "2", "3"]);
    assert_eq!(keys.draw_distinct(9, &mut rng).into_iter().collect::<BTreeSet<_>>().len(), 4);
}

#[test]
fn a_mix_is_read_as_it_is_written() {
    let read = |text: &str| serde_json::from_str::<Mix>(text).map_err(|error| error.to_string());
    let mix = read(r#"{"keys": 2, "reads": "90%", "arrivals": "bursts"}"#).unwrap();
    assert_eq!(mix.to_string(), "arrivals=bursts reads=90% keys=2");
    assert_eq!(read(&serde_json::json!(mix).to_string()), Ok(mix));
    for (text, reason) in [
        (r#"{"reads": "100%"}"#, "it takes 5% to 95%"),
        (r#"{"reads": 0.9}"#, "it takes 5% to 95%"),
        (r#"{"keys": 0}"#, "it takes 1 to 1000"),
        (r#"{"arrivals": 1}"#, "even, bursts or unpaced"),
        (r#"{"read": "9%"}"#, "reads"),
    ] {
        assert!(read(text).unwrap_err().contains(reason), "{text}");
    }
}
