//! Decides the fate of each message between nodes, and between clients and nodes.
//!
//! Every network, real or simulated, asks the same [`Switch`]. Its decision depends only on the seed, the
//! rules, the link and how many messages the link carried before, and never on traffic elsewhere. So under
//! the same rules, the nth message of a link always has the same fate.
//!
//! A limited [`bandwidth`](LinkRule::bandwidth) is the exception. How long a message waits, and whether the
//! queue is full, also depends on when the messages before it entered the link and on their sizes. All else
//! that happens to the message stays the same.
//!
//! A partition does not affect clients. They still reach a partitioned leader, which reveals stale reads.
//! Only faults that name the clients change their messages.

use std::time::Duration;

use arrayvec::ArrayVec;
use rand::RngExt;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::fault::is_default;
use crate::{FaultId, Link, MessageName, Seed, SmallMap, SmallSet, Time};

/// The faults to apply to the messages of a link. The default changes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LinkRule {
    /// Every message is dropped.
    pub cut: bool,
    /// Every message takes this much longer.
    #[serde(with = "humantime_serde")]
    pub delay: Duration,
    /// Maximum random delay added to every message.
    #[serde(with = "humantime_serde")]
    pub jitter: Duration,
    /// The percentage of messages that are dropped.
    pub loss: u8,
    /// The percentage of messages that arrive twice.
    pub duplicate: u8,
    /// The percentage of messages that are held back so that later ones overtake them.
    pub reorder: u8,
    /// The percentage of messages that arrive damaged.
    pub corrupt: u8,
    /// Maximum delay of a reordered message or of a duplicate; 0 means 30 ms.
    #[serde(with = "humantime_serde", skip_serializing_if = "Duration::is_zero")]
    pub hold: Duration,
    /// The bandwidth in bytes per second; 0 means unlimited. Messages queue behind earlier messages.
    #[serde(skip_serializing_if = "is_default")]
    pub bandwidth: u32,
    /// Maximum queueing delay under a bandwidth limit. Messages that would wait longer are dropped.
    #[serde(with = "humantime_serde", skip_serializing_if = "Duration::is_zero")]
    pub queue: Duration,
    /// If set, the rule applies only to the messages with this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<MessageName>,
}

/// The default for `LinkRule::hold`.
const SHORT_HOLD: Duration = Duration::from_millis(30);

impl LinkRule {
    /// Maximum delay that the rule adds to a message, excluding transmission time on a slow link.
    pub fn longest_delay(&self) -> Duration {
        let holds = u32::from(self.reorder > 0) + u32::from(self.duplicate > 0);
        self.delay + self.jitter + self.queue + self.longest_hold() * holds
    }

    fn longest_hold(&self) -> Duration {
        if self.hold.is_zero() { SHORT_HOLD } else { self.hold }
    }
}

/// One arrival of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The arrival time.
    pub at: Time,
    /// The index of the bit that is flipped in this copy.
    pub flip: Option<usize>,
}

/// The decision of the switch about a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fate {
    /// The 0-based sequence number on the link.
    pub sequence: u64,
    /// The arrivals; empty if the message was dropped.
    pub deliveries: ArrayVec<Delivery, 2>,
    /// The faults applied to the message.
    pub applied: AppliedFaults,
}

impl Fate {
    /// When the intact copies arrive.
    pub fn arrivals(&self) -> Vec<Time> {
        self.deliveries.iter().filter(|copy| copy.flip.is_none()).map(|copy| copy.at).collect()
    }
}

/// The faults that the switch applied to a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "any combination of these can apply to a message")]
pub struct AppliedFaults {
    /// Dropped because the link is cut.
    pub cut: bool,
    /// Dropped at random.
    pub lost: bool,
    /// Dropped because too many messages waited for a slow link.
    pub overflowed: bool,
    /// Held back.
    pub delayed: bool,
    /// Delivered twice.
    pub duplicated: bool,
    /// Held back so that others overtake it.
    pub reordered: bool,
    /// Damaged.
    pub corrupted: bool,
}

impl AppliedFaults {
    /// The names of the applied faults, for traces and packet captures.
    pub fn names(self) -> Vec<String> {
        let AppliedFaults { cut, lost, overflowed, delayed, duplicated, reordered, corrupted } = self;
        let all = [
            (cut, "cut"),
            (lost, "lost"),
            (overflowed, "overflowed"),
            (delayed, "delayed"),
            (duplicated, "duplicated"),
            (reordered, "reordered"),
            (corrupted, "corrupted"),
        ];
        all.into_iter().filter_map(|(applies, name)| applies.then_some(name)).map(str::to_owned).collect()
    }
}

/// The number of messages of one link, by fate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkCounts {
    /// Given to the switch.
    pub sent: u64,
    /// Delivered. A duplicated message counts once.
    pub delivered: u64,
    /// Dropped by a partition, or by a fault of their connection.
    pub cut: u64,
    /// Dropped at random.
    pub lost: u64,
    /// Dropped because too many messages waited for a slow link.
    #[serde(default)]
    pub overflowed: u64,
    /// Held back.
    pub delayed: u64,
    /// Delivered twice.
    pub duplicated: u64,
    /// Held back so that others overtake them.
    pub reordered: u64,
    /// Damaged.
    pub corrupted: u64,
    /// Dropped by the kernel because a buffer was full.
    #[serde(default)]
    pub kernel_dropped: u64,
    /// Bytes given to the switch.
    pub bytes: u64,
}

/// Decides the fate of each message by the active rules.
#[derive(Debug)]
pub struct Switch {
    seed: Seed,
    rules: SmallMap<FaultId, FxHashMap<Link, LinkRule>>,
    /// The rules that apply only to messages with one name.
    selective: SmallSet<FaultId>,
    /// How many messages each rule changed.
    affected: SmallMap<FaultId, u64>,
    /// When the queue of each bandwidth-limited link becomes empty.
    idle_at: SmallMap<(FaultId, Link), Time>,
    counts: FxHashMap<Link, LinkCounts>,
}

impl Switch {
    /// A switch without rules, which delivers every message at once.
    pub fn new(seed: Seed) -> Switch {
        Switch {
            seed,
            rules: SmallMap::new(),
            selective: SmallSet::new(),
            affected: SmallMap::new(),
            idle_at: SmallMap::new(),
            counts: FxHashMap::default(),
        }
    }

    /// Activates a rule on some links, in addition to the active rules.
    pub fn install(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.rules.insert(id, links.iter().map(|link| (*link, rule)).collect());
        self.selective.extend(rule.message.map(|_| id));
        self.affected.entry(id).or_default();
    }

    /// Removes a rule and returns how many messages it changed. Removing it again is harmless.
    pub fn remove(&mut self, id: FaultId) -> u64 {
        self.rules.remove(&id);
        self.selective.remove(&id);
        self.idle_at.retain(|(limited_by, _), _| *limited_by != id);
        self.affected.get(&id).copied().unwrap_or(0)
    }

    /// Whether no rule is active.
    pub fn is_clear(&self) -> bool {
        self.rules.is_empty()
    }

    /// Whether the fate of a message may depend on its name, which is costly to find out.
    pub fn needs_names(&self) -> bool {
        !self.selective.is_empty()
    }

    /// The messages so far, for each link.
    pub fn counts(&self) -> SmallMap<Link, LinkCounts> {
        self.counts.iter().map(|(link, counts)| (*link, *counts)).collect()
    }

    /// Counts a message as dropped by the kernel instead of delivered.
    pub fn kernel_dropped(&mut self, link: Link) {
        let counts = self.counts.entry(link).or_default();
        counts.kernel_dropped += 1;
        counts.delivered = counts.delivered.saturating_sub(1);
    }

    /// Counts a message that a fault of its connection has dropped.
    pub fn discard(&mut self, link: Link, bytes: usize) -> Fate {
        let counts = self.counts.entry(link).or_default();
        counts.sent += 1;
        counts.cut += 1;
        counts.bytes += bytes as u64;
        let applied = AppliedFaults { cut: true, ..AppliedFaults::default() };
        Fate { sequence: counts.sent - 1, deliveries: ArrayVec::new(), applied }
    }

    /// Decides the fate of a message of `bytes` bytes that enters `link` at `now`.
    pub fn route(&mut self, now: Time, link: Link, bytes: usize) -> Fate {
        self.route_named(now, link, bytes, None)
    }

    /// Like [`Switch::route`], for a message whose name may be known.
    pub fn route_named(&mut self, now: Time, link: Link, bytes: usize, name: Option<&str>) -> Fate {
        let counts = self.counts.entry(link).or_default();
        let sequence = counts.sent;
        counts.sent += 1;
        counts.bytes += bytes as u64;
        let component = u64::from(link.from.0) << 16 | u64::from(link.to.0);
        let mut applied = AppliedFaults::default();
        let mut delay = Duration::ZERO;
        let mut second_copy = Duration::ZERO;
        let mut flip = None;
        // The rules that limit the bandwidth, and whether they changed the message in another way.
        let mut limits = Vec::new();
        for (id, rules) in &self.rules {
            let Some(rule) = rules.get(&link) else { continue };
            if rule.message.is_some_and(|only| Some(only.as_str()) != name) {
                continue;
            }
            if rule.cut {
                applied.cut = true;
                *self.affected.entry(*id).or_default() += 1;
                continue;
            }
            // Each message and fault has its own stream of draws, so one rule never changes what another
            // draws.
            let mut rng =
                self.seed.split_number(component).split_number(sequence).split_number(u64::from(id.0)).rng();
            let mut one_of = |percent: u8| rng.random_range(0..100_u8) < percent;
            let (lost, duplicated, reordered, corrupted) =
                (one_of(rule.loss), one_of(rule.duplicate), one_of(rule.reorder), one_of(rule.corrupt));
            let mut up_to =
                |limit: Duration| Duration::from_nanos(rng.random_range(0..=limit.as_nanos() as u64));
            let hold = rule.longest_hold();
            let (jitter, overtaken, repeated) = (up_to(rule.jitter), up_to(hold), up_to(hold));
            let bit = rng.random_range(0..(bytes.max(1) as u64) * 8);
            let mut changed = lost;
            applied.lost |= lost;
            if !rule.delay.is_zero() || !rule.jitter.is_zero() {
                delay += rule.delay + jitter;
                applied.delayed = true;
                changed = true;
            }
            if reordered {
                delay += overtaken;
                applied.reordered = true;
                changed = true;
            }
            if duplicated {
                second_copy += repeated;
                applied.duplicated = true;
                changed = true;
            }
            if corrupted {
                flip = Some(bit as usize);
                applied.corrupted = true;
                changed = true;
            }
            if rule.bandwidth > 0 {
                limits.push((*id, rule, changed));
            }
            *self.affected.entry(*id).or_default() += u64::from(changed);
        }
        // A message that is dropped anyway needs no bandwidth.
        for (id, rule, changed) in limits.into_iter().filter(|_| !applied.cut && !applied.lost) {
            let idle_at = self.idle_at.entry((id, link)).or_default();
            let begins = now.max(*idle_at);
            let waits = begins.since(now);
            if waits > rule.queue {
                applied.overflowed = true;
            } else {
                let nanos = bytes as u64 * 1_000_000_000 / u64::from(rule.bandwidth);
                *idle_at = begins + Duration::from_nanos(nanos);
                delay += idle_at.since(now);
                applied.delayed = true;
            }
            // The rule took effect only if messages had to wait for each other.
            *self.affected.entry(id).or_default() += u64::from(!waits.is_zero() && !changed);
        }
        let mut deliveries = ArrayVec::new();
        if applied.cut || applied.lost || applied.overflowed {
            // Other drawn faults do not apply to a dropped message.
            applied = AppliedFaults {
                cut: applied.cut,
                lost: applied.lost && !applied.cut,
                overflowed: applied.overflowed,
                ..AppliedFaults::default()
            };
            counts.cut += u64::from(applied.cut);
            counts.lost += u64::from(applied.lost);
            counts.overflowed += u64::from(applied.overflowed);
        } else {
            counts.delivered += 1;
            counts.delayed += u64::from(applied.delayed);
            counts.duplicated += u64::from(applied.duplicated);
            counts.reordered += u64::from(applied.reordered);
            counts.corrupted += u64::from(applied.corrupted);
            deliveries.push(Delivery { at: now + delay, flip });
            if applied.duplicated {
                deliveries.push(Delivery { at: now + delay + second_copy, flip: None });
            }
        }
        Fate { sequence, deliveries, applied }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    const LINK: Link = Link { from: NodeId(1), to: NodeId(2) };
    const BACK: Link = Link { from: NodeId(2), to: NodeId(1) };

    fn fates(rule: LinkRule, count: usize) -> (Vec<Fate>, u64) {
        let mut switch = Switch::new(Seed(9));
        switch.install(FaultId(0), &[LINK], rule);
        let fates = (0..count).map(|_| switch.route(Time::ZERO, LINK, 100)).collect();
        (fates, switch.remove(FaultId(0)))
    }

    #[test]
    fn without_rules_every_message_arrives_at_once() {
        let mut switch = Switch::new(Seed(9));
        let fate = switch.route(Time(7), LINK, 100);
        assert_eq!(*fate.deliveries, [Delivery { at: Time(7), flip: None }]);
        assert!(switch.is_clear());
    }

    #[test]
    fn a_cut_is_one_way_and_can_be_removed() {
        let mut switch = Switch::new(Seed(9));
        switch.install(FaultId(3), &[LINK], LinkRule { cut: true, ..LinkRule::default() });
        assert!(switch.route(Time::ZERO, LINK, 1).deliveries.is_empty());
        assert_eq!(switch.route(Time::ZERO, BACK, 1).deliveries.len(), 1);
        assert_eq!(switch.remove(FaultId(3)), 1);
        assert_eq!(switch.remove(FaultId(3)), 1, "removing it twice is harmless");
        assert_eq!(switch.route(Time::ZERO, LINK, 1).deliveries.len(), 1);
        assert_eq!(
            switch.counts()[&LINK],
            LinkCounts { sent: 2, delivered: 1, cut: 1, bytes: 2, ..LinkCounts::default() }
        );
    }

    #[test]
    fn each_rule_applies_to_about_the_percentage_that_it_names() {
        let share = |rule: LinkRule, test: fn(&Fate) -> bool| {
            fates(rule, 2000).0.iter().filter(|fate| test(fate)).count()
        };
        let about_a_fifth = 300..500;
        let rule = LinkRule::default();
        assert!(about_a_fifth.contains(&share(LinkRule { loss: 20, ..rule }, |f| f.deliveries.is_empty())));
        assert!(
            about_a_fifth.contains(&share(LinkRule { duplicate: 20, ..rule }, |f| f.deliveries.len() == 2))
        );
        assert!(
            about_a_fifth
                .contains(&share(LinkRule { reorder: 20, ..rule }, |f| f.deliveries[0].at > Time::ZERO))
        );
        assert!(
            about_a_fifth
                .contains(&share(LinkRule { corrupt: 20, ..rule }, |f| f.deliveries[0].flip.is_some()))
        );
        let delay = Duration::from_millis(50);
        assert_eq!(share(LinkRule { delay, ..rule }, |f| f.deliveries[0].at == Time(50_000_000)), 2000);
        assert_eq!(
            share(LinkRule { jitter: delay, ..rule }, |f| f.deliveries[0].at <= Time(50_000_000)),
            2000
        );
    }

    #[test]
    fn messages_are_held_back_for_as_long_as_the_rule_says() {
        let latest = |hold| {
            let rule = LinkRule { duplicate: 50, reorder: 50, hold, ..LinkRule::default() };
            let fates = fates(rule, 2000).0;
            let arrivals = fates.iter().flat_map(|fate| fate.deliveries.iter().map(|delivery| delivery.at.0));
            Duration::from_nanos(arrivals.max().unwrap())
        };
        // A message can be held back and repeated.
        assert!((SHORT_HOLD..=SHORT_HOLD * 2).contains(&latest(Duration::ZERO)));
        let long = Duration::from_secs(3);
        assert!((long..=long * 2).contains(&latest(long)), "longer than an election");
    }

    #[test]
    fn the_nth_message_of_a_link_always_has_the_same_fate() {
        let rule = LinkRule { loss: 30, duplicate: 30, reorder: 30, corrupt: 30, ..LinkRule::default() };
        assert_eq!(fates(rule, 500), fates(rule, 500));
        // Traffic elsewhere changes nothing.
        let mut switch = Switch::new(Seed(9));
        switch.install(FaultId(0), &[LINK], rule);
        let mixed: Vec<Fate> = (0..500)
            .map(|_| {
                switch.route(Time::ZERO, BACK, 5);
                switch.route(Time::ZERO, LINK, 100)
            })
            .collect();
        assert_eq!(mixed, fates(rule, 500).0);
    }

    #[test]
    fn a_slow_link_carries_one_message_after_the_other_and_drops_what_would_wait_too_long() {
        let mut switch = Switch::new(Seed(9));
        // 100 bytes take 100 ms.
        let rule = LinkRule { bandwidth: 1000, queue: Duration::from_millis(250), ..LinkRule::default() };
        switch.install(FaultId(0), &[LINK], rule);
        let ms = |count: u64| Time(count * 1_000_000);
        let mut arrival = |now: u64, link| {
            let fate = switch.route(ms(now), link, 100);
            (fate.deliveries.first().map(|delivery| delivery.at.0 / 1_000_000), fate.applied.overflowed)
        };
        let burst = [(); 4].map(|()| arrival(0, LINK));
        assert_eq!(burst, [(Some(100), false), (Some(200), false), (Some(300), false), (None, true)]);
        assert_eq!(arrival(0, BACK), (Some(0), false), "the other direction is not limited");
        assert_eq!(arrival(60, LINK), (Some(400), false), "there is room in the queue again");
        assert_eq!(arrival(1000, LINK), (Some(1100), false), "an idle link carries a message at once");
        assert_eq!(switch.remove(FaultId(0)), 4, "the first and the last did not wait for others");
        assert_eq!(switch.route(ms(1001), LINK, 100).deliveries[0].at, ms(1001));
        let counts = switch.counts()[&LINK];
        assert_eq!((counts.sent, counts.delivered, counts.overflowed, counts.delayed), (7, 6, 1, 5));
    }

    #[test]
    fn a_slow_link_changes_nothing_else_about_a_message() {
        let rule = LinkRule { loss: 30, duplicate: 30, reorder: 30, corrupt: 30, ..LinkRule::default() };
        let slow = LinkRule { bandwidth: 1000, queue: Duration::from_hours(1), ..rule };
        let applied = |rule| -> Vec<AppliedFaults> {
            let fates = fates(rule, 500).0.into_iter();
            fates.map(|fate| AppliedFaults { delayed: false, ..fate.applied }).collect()
        };
        assert_eq!(applied(slow), applied(rule));
    }

    #[test]
    fn a_rule_that_names_a_message_leaves_the_others_alone() {
        let mut switch = Switch::new(Seed(9));
        let rule = LinkRule { loss: 100, message: "vote".parse().ok(), ..LinkRule::default() };
        switch.install(FaultId(0), &[LINK], rule);
        assert!(switch.needs_names());
        let copies = |name| switch.route_named(Time::ZERO, LINK, 1, name).deliveries.len();
        assert_eq!([Some("vote"), Some("voted"), None].map(copies), [0, 1, 1]);
        assert_eq!((switch.remove(FaultId(0)), switch.needs_names()), (1, false));
    }

    #[test]
    fn changed_messages_are_counted_for_their_fault() {
        let (all, changed) = fates(LinkRule { loss: 20, ..LinkRule::default() }, 1000);
        assert_eq!(changed, all.iter().filter(|fate| fate.applied.lost).count() as u64);
        assert_eq!(fates(LinkRule::default(), 10).1, 0);
    }
}
