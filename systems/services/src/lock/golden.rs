//! Leases, tokens, and what a majority of lock servers does not prevent.

use insta::assert_snapshot;
use rashomon_core::System;
use rashomon_kit::testing::Scenario;

use super::{Lock, LockProtocol, Probe, Redlock, Round, SectionId, SectionTimer, Timer};

/// Whether the transcript shows a probe. It omits probes that only repeat a message.
fn is_shown(probe: &Probe) -> bool {
    !matches!(probe, Probe::Granted { .. } | Probe::Hold { .. } | Probe::Free { .. })
}

#[easy_ext::ext]
impl<S: System<Protocol = LockProtocol>> Scenario<S> {
    fn work(&mut self, holder: u16, name: u64) {
        self.request(holder, &format!(r#"{{"type":"work","key":"x","work":{name}}}"#));
    }

    fn expire_lease(&mut self, server: u16) {
        self.fire(server, Timer::LeaseExpires("x".to_owned()));
    }

    /// Fires a timer of a holder's first critical section.
    fn fire_section(&mut self, holder: u16, timer: SectionTimer) {
        self.fire(holder, Timer::Section(SectionId(1), timer));
    }

    /// Runs a holder to the end of its first critical section.
    fn finish(&mut self, holder: u16) {
        for _ in 0..2 {
            self.fire_section(holder, SectionTimer::WorkDone);
            self.deliver(|from, to, _| from == holder || to == holder);
        }
    }
}

/// Gray and Cheriton, section 2: a server that crashed honours the leases that it granted.
fn server_restart(bugs: &[&str]) -> Scenario<Lock> {
    let mut cluster = Scenario::<Lock>::new(4, bugs, &[]).with_probes(is_shown);
    cluster.work(3, 1);
    cluster.deliver_all();
    cluster.comment("While n3 works, the lock server restarts, and n4 asks for the lock");
    cluster.restart(1);
    cluster.work(4, 2);
    cluster.deliver_all();
    cluster
}

#[test]
fn a_restarted_server_honours_its_leases() {
    let mut cluster = server_restart(&[]);
    cluster.comment("n3 finishes and releases the lock; n4 tries again");
    cluster.finish(3);
    cluster.fire_section(4, SectionTimer::Retry);
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

#[test]
fn restart_amnesia_grants_a_lock_twice() {
    let mut cluster = server_restart(&["restart-amnesia"]);
    cluster.comment("n3 still has a lease, but the resource refuses it");
    cluster.finish(3);
    assert_snapshot!(cluster.transcript(&["one-lease"]));
}

/// n3 pauses until n4 has the lock, and then releases it.
fn late_release(bugs: &[&str]) -> Scenario<Lock> {
    let mut cluster = Scenario::<Lock>::new(5, bugs, &[]).with_probes(is_shown);
    cluster.work(3, 1);
    cluster.deliver_all();
    cluster.comment("n3 pauses, its lease expires, and n4 gets the lock");
    cluster.expire_lease(1);
    cluster.work(4, 2);
    cluster.deliver_all();
    cluster.comment("n3 continues, sees that its lease is over, and releases the lock; n5 asks for it");
    cluster.fire_section(3, SectionTimer::LeaseOver(Round(1)));
    cluster.deliver_all();
    cluster.work(5, 3);
    cluster.deliver_all();
    cluster.finish(4);
    cluster
}

#[test]
fn a_late_release_has_no_effect() {
    assert_snapshot!(late_release(&[]).transcript(&[]));
}

#[test]
fn release_by_non_owner_frees_the_lock_of_another() {
    let cluster = late_release(&["release-by-non-owner"]);
    assert_snapshot!(cluster.transcript(&["one-lease", "released-by-owner"]));
}

/// n3 has the lock and has read the value. Then it pauses, its lease expires, and n4 gets the lock.
fn paused_holder(bugs: &[&str]) -> Scenario<Lock> {
    let mut cluster = Scenario::<Lock>::new(4, bugs, &[]).with_probes(is_shown);
    cluster.comment("n3 gets the lock and reads the value");
    cluster.work(3, 1);
    cluster.deliver_all();
    cluster.comment("n3 pauses, and its lease expires; n4 gets the lock and reads the value");
    cluster.expire_lease(1);
    cluster.work(4, 2);
    cluster.deliver_all();
    cluster
}

/// Kleppmann's figure of a client that pauses, with fencing tokens.
#[test]
fn the_resource_refuses_a_paused_holder() {
    let mut cluster = paused_holder(&[]);
    cluster.finish(4);
    cluster.comment("n3 continues: it does not know that time has passed");
    cluster.finish(3);
    cluster.request(2, r#"{"type":"read","key":"x"}"#);
    assert_snapshot!(cluster.transcript(&[]));
}

/// The same figure without tokens.
#[test]
fn lease_without_fencing_overwrites_the_work_of_another() {
    let mut cluster = paused_holder(&["lease-without-fencing"]);
    cluster.finish(4);
    cluster.comment("n3 continues: it does not know that time has passed");
    cluster.finish(3);
    cluster.request(2, r#"{"type":"read","key":"x"}"#);
    assert_snapshot!(cluster.transcript(&["fence-holds", "sections-apart"]));
}

#[test]
fn fence_on_writes_only_loses_an_update() {
    let mut cluster = paused_holder(&["fence-on-writes-only"]);
    cluster.comment("n3 continues before n4 has written");
    cluster.finish(3);
    cluster.finish(4);
    cluster.request(2, r#"{"type":"read","key":"x"}"#);
    assert_snapshot!(cluster.transcript(&["fence-holds", "sections-apart"]));
}

#[test]
fn token_reused_gives_two_sections_one_token() {
    let mut cluster = Scenario::<Lock>::new(4, &["token-reused"], &[]).with_probes(is_shown);
    cluster.work(3, 1);
    cluster.deliver_all();
    cluster.finish(3);
    cluster.restart(1);
    cluster.work(4, 2);
    cluster.deliver_all();
    cluster.finish(4);
    assert_snapshot!(cluster.transcript(&["one-owner-per-token", "tokens-rise"]));
}

#[test]
fn redlock_lets_a_paused_holder_overwrite_the_work_of_another() {
    let mut cluster = Scenario::<Redlock>::new(8, &[], &[]).with_probes(is_shown);
    cluster.comment("n7 gets the lock from all five servers and reads the value");
    cluster.work(7, 1);
    cluster.deliver_all();
    cluster.comment("n7 pauses, and the leases expire; n8 gets the lock and does its work");
    (1..=5).for_each(|server| cluster.expire_lease(server));
    cluster.work(8, 2);
    cluster.deliver_all();
    cluster.finish(8);
    cluster.comment("n7 continues, and the resource cannot know that it is too late");
    cluster.finish(7);
    assert_snapshot!(cluster.transcript(&["sections-apart"]));
}

#[test]
fn a_redlock_server_that_restarts_makes_a_second_majority() {
    let mut cluster = Scenario::<Redlock>::new(8, &[], &[]).with_probes(is_shown);
    cluster.comment("n7 gets the lock from three servers, a majority, and reads the value");
    cluster.work(7, 1);
    cluster.deliver(|from, to, _| (from <= 3 || from >= 6) && (to <= 3 || to >= 6));
    cluster.comment("n3 restarts without its memory and grants the lock to n8");
    cluster.restart(3);
    cluster.work(8, 2);
    cluster.deliver(|from, to, _| from != 7 && to != 7);
    cluster.finish(8);
    cluster.finish(7);
    assert_snapshot!(cluster.transcript(&["sections-apart"]));
}
