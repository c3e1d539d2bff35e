//! Checks the history of a run while it is recorded, so that the run can end at its first violation.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

use rashomon_checkers::fault_span;
use rashomon_checkers::registry::{find, is_builtin};
use rashomon_core::{History, Op, Process, Time, Validity, Verdict};
use rashomon_verdict::check::{self, Limits};
use rashomon_verdict::{Facts, Rules, provisional};

use crate::Host;
use crate::progress::{Event, Observer, Phase};

/// Minimum pause between two checks of the history.
const PAUSE: Duration = Duration::from_millis(200);
/// In virtual time, the pause is at least the age of the run divided by this number, since checking a longer
/// history takes more CPU time.
const AGE_PER_PAUSE: u32 = 4;
/// Maximum number of events in memory.
const MAX_EVENTS: usize = 40_000;
/// Maximum number of forgotten keys whose names are kept.
const MAX_FORGOTTEN: usize = 1_000;
/// Once a check takes this long, checking during the run stops. The history is still checked at the end.
const LONGEST: Duration = Duration::from_secs(1);

/// An observer that reports violations as soon as the history shows them, and then ends the run.
pub(crate) struct Follower<'a> {
    observer: &'a mut dyn Observer,
    history: Sender<Op>,
    check: Arc<Mutex<PrefixCheck>>,
    checking: Checking,
    has_violation: bool,
    /// Whether a rehearsal has begun and not passed. A wrong system file may then explain any anomaly.
    is_rehearsing: bool,
}

/// Where the checks run.
enum Checking {
    /// In a thread, which sends the first violation. In real time, clients must not wait for a check.
    Thread(Receiver<String>),
    /// Between two steps of a run in virtual time, so that it always ends at the same moment.
    Inline { due: Time },
}

impl<'a> Follower<'a> {
    /// Forwards every event to `observer`, and looks for the [firm](provisional) anomalies of the checkers if
    /// it `ends_early`.
    pub(crate) fn new(
        observer: &'a mut dyn Observer,
        checkers: &[&'static str],
        ends_early: bool,
        rules: &Rules,
        host: &Host,
    ) -> Follower<'a> {
        let (history, received) = channel();
        let check = PrefixCheck { ends_early, ..PrefixCheck::new(received, checkers, rules) };
        let check = Arc::new(Mutex::new(check));
        let checking = if host.is_real() {
            let (report, violations) = channel();
            let check = Arc::downgrade(&check);
            thread::spawn(move || first_violation(&check).map(|violation| report.send(violation)));
            Checking::Thread(violations)
        } else {
            Checking::Inline { due: Time::ZERO }
        };
        Follower { observer, history, check, checking, has_violation: false, is_rehearsing: false }
    }

    fn new_violation(&mut self, now: Time) -> Option<String> {
        match &mut self.checking {
            Checking::Thread(violations) => violations.try_recv().ok(),
            Checking::Inline { due } if now < *due || self.has_violation => None,
            Checking::Inline { due } => {
                *due = now + PAUSE.max(now.since(Time::ZERO) / AGE_PER_PAUSE);
                lock(&self.check).violation()
            }
        }
    }
}

impl Observer for Follower<'_> {
    fn event(&mut self, event: &Event<'_>) {
        match event {
            // Sending fails once the history is too long to follow, which is harmless.
            Event::Op(op) => drop(self.history.send((*op).clone())),
            Event::Violation(_) => self.has_violation = true,
            Event::Phase(phase @ (Phase::Rehearsing | Phase::WarmingUp)) => {
                self.is_rehearsing = *phase == Phase::Rehearsing;
            }
            Event::Tick(_) if self.is_rehearsing => {}
            Event::Tick(now) => {
                if let Some(violation) = self.new_violation(*now) {
                    self.has_violation = true;
                    self.observer.event(&Event::Violation(&violation));
                }
            }
            Event::Phase(_)
            | Event::Injected(..)
            | Event::Healed(_)
            | Event::Stalled(_)
            | Event::Nodes(_)
            | Event::Trial(_)
            | Event::FreshCluster
            | Event::Waiting(_)
            | Event::Problem(_) => {}
        }
        self.observer.event(event);
    }

    fn has_violation(&self) -> bool {
        self.has_violation
    }

    fn provisional_anomalies(&self) -> Vec<Op> {
        lock(&self.check).provisional_anomalies()
    }
}

fn lock(check: &Mutex<PrefixCheck>) -> MutexGuard<'_, PrefixCheck> {
    check.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks again and again, until the events show a violation, a check takes too long, or the run has ended.
fn first_violation(shared: &Weak<Mutex<PrefixCheck>>) -> Option<String> {
    let mut pause = PAUSE;
    loop {
        thread::sleep(pause);
        let shared = shared.upgrade()?;
        let mut check = lock(&shared);
        let begun = Instant::now();
        let violation = check.violation();
        let taken = begun.elapsed();
        if violation.is_some() || check.checkers.is_empty() || taken >= LONGEST {
            check.stop();
            return violation;
        }
        // Leave most of the CPU time to the nodes.
        pause = PAUSE.max(taken * 9);
    }
}

/// Checks the events received so far.
struct PrefixCheck {
    received: Receiver<Op>,
    window: Window,
    checkers: Vec<&'static str>,
    facts: Facts,
    /// Whether a firm anomaly ends the run.
    ends_early: bool,
}

impl PrefixCheck {
    fn new(received: Receiver<Op>, checkers: &[&'static str], rules: &Rules) -> PrefixCheck {
        let mut checkers = checkers.to_vec();
        checkers.retain(|name| is_builtin(name));
        let mut facts = Facts::default();
        (facts.rules.isolation, facts.rules.lease_ms) = (rules.isolation, rules.lease_ms);
        PrefixCheck { received, window: Window::default(), checkers, facts, ends_early: true }
    }

    /// Checks once, and returns the summary of a violation.
    fn violation(&mut self) -> Option<String> {
        let ends_early = self.ends_early;
        let (_, verdicts) = self.ask(|_| ends_early)?;
        verdicts
            .into_iter()
            .map(provisional::firm_part)
            .find(|verdict| verdict.valid == Validity::Invalid)
            .map(|verdict| verdict.summary)
    }

    /// See [`Observer::provisional_anomalies`].
    fn provisional_anomalies(&mut self) -> Vec<Op> {
        let names = |checker: &str| find(checker).map_or(&[][..], |entry| entry.provisional);
        let Some((history, verdicts)) = self.ask(|checker| !names(checker).is_empty()) else {
            return Vec::new();
        };
        let anomalies = verdicts.iter().flat_map(|verdict| {
            verdict.anomalies.iter().filter(|anomaly| names(&verdict.checker).contains(&&*anomaly.name))
        });
        anomalies.filter_map(|anomaly| history.op(*anomaly.events.first()?).cloned()).collect()
    }

    /// The history so far, and the verdicts of the selected checkers on it. `None` if there are none.
    fn ask(&mut self, is_selected: impl Fn(&str) -> bool) -> Option<(History, Vec<Verdict>)> {
        self.window.extend(self.received.try_iter());
        if self.window.ops.len() > MAX_EVENTS {
            self.window.forget_keys();
            self.checkers.retain(|checker| check::is_by_key(checker));
        }
        let checkers: Vec<_> = self.checkers.iter().copied().filter(|checker| is_selected(checker)).collect();
        if checkers.is_empty() {
            return None;
        }
        let history = History::excerpt(self.window.ops.clone()).ok()?;
        // The idle threads of a pool yield their CPU again and again. On a busy machine, they then wait for
        // it most of the time, which would count as a stall of the run.
        let limits = Limits { time: LONGEST, is_parallel: false, ..Limits::default() };
        let verdicts = check::ask(&checkers, &[], &self.facts, &history, limits);
        Some((history, verdicts))
    }

    /// Drops the events, and accepts no more.
    fn stop(&mut self) {
        *self = PrefixCheck::new(channel().1, &[], &Rules::default());
    }
}

/// The recent part of a history. It holds either all events of a key or none, since a checker could report a
/// false anomaly for a key whose earlier writes are missing.
#[derive(Default)]
struct Window {
    ops: Vec<Op>,
    forgotten: BTreeSet<Key>,
    /// All keys up to this one count as forgotten, so that `forgotten` stays small.
    horizon: Option<Key>,
}

/// A key, preceded by its length. Workloads number their keys, so this sorts older keys first: `9` before
/// `10`.
type Key = (usize, Option<String>);

/// `None` for an event of the nemesis.
fn key(op: &Op) -> Option<Key> {
    (op.process != Process::Nemesis).then(|| (op.key.as_ref().map_or(0, String::len), op.key.clone()))
}

impl Window {
    fn extend(&mut self, events: impl Iterator<Item = Op>) {
        let is_known = |key: Key| !self.forgotten.contains(&key) && Some(key) > self.horizon;
        self.ops.extend(events.filter(|op| key(op).is_none_or(is_known)));
    }

    /// Forgets the keys that have no event in the newer half of the window; the workload has usually stopped
    /// using them. Forgets all keys if that frees too little space.
    fn forget_keys(&mut self) {
        let mut ops = std::mem::take(&mut self.ops);
        // From now on only checkers of single keys run.
        let faults: Vec<u64> = fault_span(&ops).map(|op| op.index).collect();
        ops.retain(|op| op.process != Process::Nemesis || faults.contains(&op.index));
        let recent: BTreeSet<Key> = ops[ops.len() / 2..].iter().filter_map(key).collect();
        self.forgotten.extend(ops.iter().filter_map(key).filter(|key| !recent.contains(key)));
        ops.retain(|op| key(op).is_none_or(|key| recent.contains(&key)));
        if ops.len() > MAX_EVENTS * 3 / 4 {
            self.forgotten.extend(recent);
        }
        while self.forgotten.len() > MAX_FORGOTTEN {
            self.horizon = self.forgotten.pop_first();
        }
        self.extend(ops.into_iter());
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Kind, Value};

    use super::*;
    use crate::progress::NoObserver;

    fn op(index: u64, kind: Kind, f: &str, value: Value) -> Op {
        Op {
            index,
            time: Time(index),
            kind,
            process: Process::Client(0),
            f: f.to_owned(),
            value,
            key: Some("0".to_owned()),
            error: None,
            node: None,
        }
    }

    #[test]
    fn a_violation_ends_the_run_before_its_history_is_complete() {
        let mut observer = NoObserver;
        let mut follower = Follower::new(
            &mut observer,
            &["linearizable-register", "set"],
            true,
            &Rules::default(),
            &Host::Real,
        );
        let ops = [
            op(0, Kind::Invoke, "write", 1.into()),
            op(1, Kind::Ok, "write", 1.into()),
            op(2, Kind::Invoke, "read", Value::Null),
            op(3, Kind::Ok, "read", 7.into()),
            op(4, Kind::Invoke, "write", 2.into()),
        ];
        for op in &ops {
            follower.event(&Event::Op(op));
        }
        while !follower.has_violation() {
            follower.event(&Event::Tick(Time::ZERO));
            thread::yield_now();
        }
    }

    #[test]
    fn checkers_see_power_failures() {
        for (fault, is_violation) in [("kill", true), ("power-off", false)] {
            let text = format!(
                "0 invoke write 1\n0 ok write 1\nnemesis info start-{fault}\n0 invoke read\n0 ok read"
            );
            let (sender, received) = channel();
            rashomon_checkers::notation::history(&text)
                .ops()
                .iter()
                .for_each(|op| sender.send(op.clone()).unwrap());
            let mut check = PrefixCheck::new(received, &["process-crash-register"], &Rules::default());
            assert_eq!(check.violation().is_some(), is_violation);
        }
    }

    #[test]
    fn only_keys_that_are_known_from_their_first_event_are_checked() {
        let mut window = Window::default();
        let event =
            |index: u64, key: u64| Op { key: Some(key.to_string()), ..op(index, Kind::Ok, "read", 7.into()) };
        let keys =
            |window: &Window| window.ops.iter().filter_map(|op| op.key.clone()).collect::<BTreeSet<_>>();
        // 100 events on each key, one key after the other.
        let mut events = (0..).map(|index| event(index, index / 100));
        for _ in 0..10 {
            window.extend(events.by_ref().take(MAX_EVENTS / 2 + 1));
            if window.ops.len() > MAX_EVENTS {
                window.forget_keys();
            }
            assert!(window.ops.len() <= MAX_EVENTS);
        }
        assert!(keys(&window).len() > 100, "recent keys are kept");
        assert_eq!(window.forgotten.len(), MAX_FORGOTTEN);
        window.extend([event(0, 3), event(0, 1500)].into_iter());
        assert!(!keys(&window).contains("1500"));
        assert!(!keys(&window).contains("3"), "a key that returns is not taken for a new one");
        // A key that is always in use eventually exceeds the window.
        let mut window = Window::default();
        window.extend((0..=MAX_EVENTS as u64).map(|index| event(index, 1)));
        window.forget_keys();
        window.extend([event(0, 1), event(1, 2)].into_iter());
        assert_eq!(keys(&window), ["2".to_owned()].into());
    }
}
