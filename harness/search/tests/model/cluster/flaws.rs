//! When each flaw happens, and whether the clients can see it.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::NodeId;
use rashomon_core::rpc::Body;

use super::store::{View, key_of};
use super::{Cluster, Loss};
use crate::oracle::{Truth, Visibility};
use crate::program::{Flaw, Workload, seconds};
use crate::promises;

/// A connection that breaks later than this after a fault was broken by something else, such as a freeze.
const AFTERMATH: Duration = seconds(2);
/// A process may react to a fault for this long.
const REACTION: Duration = seconds(6);
/// The number of outdated answers after which [`Flaw::StaleReads`] counts as visible.
const OUTDATED_ANSWERS: u32 = 3;
/// So many requests at the same moment are a burst.
const BURST: u32 = 3;
/// So many errors before the first fault are clearly too many, if they come within [`FEW_RESULTS`].
const MANY_ERRORS: usize = 15;
const FEW_RESULTS: u64 = 100;
/// The position in the log of the job that [`Flaw::DropsJob`] loses.
/// It is early, since the loss of a job after the final reads cannot be proven.
const DROPPED_JOB: usize = 5;

impl Cluster {
    /// Whether this flaw has broken the current process of a node.
    pub(super) fn suffers(&self, id: NodeId, flaw: Flaw) -> bool {
        self.active_flaw(id) == Some(flaw)
    }

    fn active_flaw(&self, id: NodeId) -> Option<Flaw> {
        self.program.flaw.filter(|_| self.nodes[&id].process.is_broken)
    }

    fn break_process(&mut self, id: NodeId, visibility: Visibility) {
        self.node(id).process.is_broken = true;
        self.oracle().record_broken_process(id, visibility);
    }

    /// Whether a request or a health check fails. `is_awaited` says whether it is from a client.
    pub(super) fn fails_by_flaw(&mut self, id: NodeId, is_awaited: bool) -> bool {
        match self.active_flaw(id) {
            Some(Flaw::ReconnectsLate(_) | Flaw::NeedsMonotonicClock) => true,
            Some(Flaw::BrokenPool { one_in }) if is_awaited => self.hits_request(id, one_in),
            Some(Flaw::BrokenPool { one_in }) => self.rng.random_ratio(1, one_in),
            _ => false,
        }
    }

    /// Counts a request of a client as it arrives. A burst may make the node shed its load.
    pub(super) fn count_arrival(&mut self, id: NodeId) {
        let (now, sheds_load) = (self.now, self.program.traits.sheds_load);
        let process = &mut self.node(id).process;
        let (last, count) = process.arrivals;
        process.arrivals = (now, if last == now { count + 1 } else { 1 });
        if process.arrivals.1 >= BURST && now >= process.sheds_until {
            process.sheds_until = now + sheds_load;
        }
    }

    /// Whether a request of a client fails by a flaw that needs no fault.
    pub(super) fn fails_anyway(&mut self, id: NodeId) -> bool {
        let fails = match self.program.flaw {
            Some(Flaw::AlwaysFailing { one_in }) => self.hits_request(id, one_in),
            Some(Flaw::FailsInBursts) => self.nodes[&id].process.arrivals.1 >= BURST,
            _ => false,
        };
        // The bursts of the workload begin after the baseline.
        if !fails || self.workload_start.is_none() && self.program.has(Flaw::FailsInBursts) {
            return fails;
        }
        // The final reads slow down after errors, so their first bursts say little about their whole share.
        let has_writes = self.store.len_at(self.now - seconds(1)) < self.store.len();
        if has_writes || self.program.workload == Workload::HomePage {
            self.count_error_before_faults(self.replies);
        } else {
            self.oracle().record_size(Truth::Hidden);
        }
        fails
    }

    /// Counts an error that is the result with this `number`, among all requests or all health checks.
    fn count_error_before_faults(&mut self, number: u64) {
        self.errors_before_faults.extend((!self.had_fault).then_some(number));
        let first = self.errors_before_faults.iter().rev().nth(MANY_ERRORS - 1);
        let is_unhealthy = first.is_some_and(|first| number < first + FEW_RESULTS);
        self.oracle().record_size(if is_unhealthy { Truth::Unhealthy } else { Truth::Hidden });
    }

    /// Ends the process before it answers, if [`Flaw::CrashesAtRequest`] is due.
    pub(super) fn crashes_at_request(&mut self, id: NodeId) {
        let Some(Flaw::CrashesAtRequest(number)) = self.program.flaw else { return };
        self.node(id).process.chances += 1;
        if self.apis.last() == Some(&id) && self.nodes[&id].process.chances == number {
            // Right after a fault, clients cannot know that it was not the cause.
            let is_visible = !self.program.has_restart_policy()
                || !self.had_fault
                || self.now > self.calm_since + REACTION;
            self.oracle().record_damage(is_visible);
            self.exit(id, 1);
        }
    }

    pub(super) fn hang_time(&mut self, id: NodeId) -> Duration {
        match self.active_flaw(id) {
            Some(Flaw::HangingRequests(length)) if self.hits_request(id, 2) => length,
            _ => Duration::ZERO,
        }
    }

    /// Picks one request at random from each `group` in a row. So the share is exact, and luck cannot move a
    /// flaw to the other side of its limit.
    fn hits_request(&mut self, id: NodeId, group: u32) -> bool {
        let position = self.node(id).process.chances % group;
        self.node(id).process.chances += 1;
        if position == 0 {
            self.node(id).process.unlucky_request = self.rng.random_range(0..group);
        }
        position == self.node(id).process.unlucky_request
    }

    /// Whether a health check fails. The failures are evenly spread, and begin with the first check.
    pub(super) fn flaps(&mut self, id: NodeId) -> bool {
        let is_flapping_anyway = self.program.has(Flaw::AlwaysFlapping) && self.apis.contains(&id);
        let percent = match self.active_flaw(id) {
            Some(Flaw::FlappingHealth { percent }) => percent,
            _ if is_flapping_anyway => 50,
            _ => return false,
        };
        let earlier = self.node(id).process.chances;
        self.node(id).process.chances += 1;
        let fails = earlier * percent % 100 < percent;
        if fails && is_flapping_anyway {
            self.count_error_before_faults(earlier.into());
        }
        fails
    }

    pub(super) fn end_outage(&mut self, id: NodeId) {
        let Some(Flaw::ReconnectsLate(length)) = self.active_flaw(id) else { return };
        // A wrong clock prolongs the outage, although a correct program would serve with it.
        if self.calm_since > self.disconnected {
            let so_far =
                promises::outage(&self.program, self.now.since(self.disconnected), self.request_interval);
            self.oracle().record_size(so_far.min(Truth::Hidden));
        }
        if self.now.since(self.calm_since) >= length {
            self.node(id).process.is_broken = false;
            self.oracle().record_repair(id);
        }
    }

    /// The side of its limit on which a flaw lies that a lost connection has triggered at this node. `None`
    /// if the flaw has no size, or spares the node.
    fn side_of_limit(&self, id: NodeId) -> Option<Truth> {
        let program = &self.program;
        let is_api = self.apis.contains(&id);
        let has_other_api = self.apis.len() > 1;
        let has_clients = program.workload != Workload::TestsOnly;
        let (side, is_visible) = match program.flaw? {
            Flaw::ReconnectsLate(length) if self.apis.last() == Some(&id) => (
                promises::outage(program, length, self.request_interval),
                length == Duration::MAX || self.is_right_after_fault(),
            ),
            Flaw::BrokenPool { one_in } if is_api => {
                // Retries at the other node hide most errors, and the rest may look like chance.
                let is_diluted = has_other_api
                    && (one_in > 2 || program.traits.refuses_cleanly || program.has_errors_without_fault());
                // A single run of `verify` may pass by luck.
                (promises::errors(program, one_in, self.request_interval), has_clients && !is_diluted)
            }
            Flaw::HangingRequests(length) if is_api => {
                // The other node may serve half of the requests.
                let share = promises::errors(program, 2 * self.apis.len() as u32, self.request_interval);
                (promises::latency(length), share == Truth::Evident)
            }
            Flaw::FlappingHealth { percent } => {
                // A worker that is replaced after some jobs may be repaired within the timeout.
                let stays = is_api || program.traits.jobs_per_worker == 0;
                (promises::failed_health_checks(percent), stays)
            }
            _ => return None,
        };
        Some(if is_visible { side } else { side.min(Truth::Hidden) })
    }

    pub(super) fn after_lost_connection(&mut self, id: NodeId, loss: Loss) {
        let side = self.side_of_limit(id);
        if let Some(side @ (Truth::Correct | Truth::Hidden)) = side {
            self.node(id).process.is_broken = true;
            return self.oracle().record_size(side);
        }
        let program = self.program;
        let is_api = self.apis.contains(&id);
        let is_last_api = self.apis.last() == Some(&id);
        let of_stall = match program.workload {
            Workload::Set | Workload::Records => Visibility::Always,
            _ if program.has_tests() => Visibility::Always,
            _ => Visibility::Never,
        };
        let visibility = match program.flaw {
            _ if side == Some(Truth::Evident) => Visibility::Always,
            Some(Flaw::StuckWorker) if !is_api && program.traits.health_checks => Visibility::Always,
            Some(Flaw::StuckWorker) if !is_api => of_stall,
            Some(Flaw::StuckReplica) if is_last_api => of_stall,
            Some(Flaw::StaleReads) if is_last_api => Visibility::Never,
            _ => return,
        };
        let may_be_late =
            visibility == Visibility::Always && (loss == Loss::ByStall || !self.is_right_after_fault());
        self.break_process(id, if may_be_late { Visibility::Eventually } else { visibility });
    }

    fn is_right_after_fault(&self) -> bool {
        self.had_fault && self.now < self.calm_since + AFTERMATH
    }

    /// Counts the answers that lack a write which a client has read long ago. Until there are some, a client
    /// cannot distinguish [`Flaw::StaleReads`] from a lag or a backlog.
    pub(super) fn before_local_read(&mut self, id: NodeId, read: &Body, view: View) {
        if !self.program.has(Flaw::StaleReads) {
            return;
        }
        let long_ago = self.now - (self.program.traits.lag * 2 + seconds(3));
        let answers = self.answers.entry(format!("{read:?}")).or_default();
        answers.push((self.now, view.length));
        let old_answers = answers.iter().filter(|(time, _)| *time < long_ago);
        let old_writes = old_answers.map(|(_, length)| *length).max().unwrap_or(0);
        if !self.suffers(id, Flaw::StaleReads) || self.calm_since > long_ago {
            return;
        }
        let promised = View { length: view.length.max(old_writes), ..view };
        if self.store.execute(read, view, self.now, true)
            != self.store.execute(read, promised, self.now, true)
        {
            self.node(id).process.outdated_answers += 1;
            if self.node(id).process.outdated_answers == OUTDATED_ANSWERS {
                self.break_process(id, Visibility::Always);
            }
        }
    }

    /// Damages the data of a node that a fault kills during these writes.
    pub(crate) fn before_kill(&mut self, id: NodeId, open_writes: &[&Body]) {
        self.node(id).was_killed = true;
        if self.program.has(Flaw::LosesWrites) && id == self.database {
            self.lose_writes(self.store.len_at(self.now - seconds(1))..self.store.len());
        }
        if self.program.has(Flaw::LockedKey)
            && let Some(write) = open_writes.first()
        {
            self.store.locked.insert(key_of(write).to_owned());
            // The harness checks a key only if few writes have failed in the baseline, which may be short.
            self.oracle().record_damage(!self.has_failed_before_faults);
        }
    }

    pub(super) fn before_job(&mut self) {
        if self.program.has(Flaw::DropsJob) && self.jobs_done == DROPPED_JOB {
            self.lose_writes(DROPPED_JOB..DROPPED_JOB + 1);
        }
    }

    fn lose_writes(&mut self, positions: Range<usize>) {
        for is_acknowledged in self.store.lose(positions) {
            self.oracle().record_damage(is_acknowledged && self.program.workload.keeps_writes());
        }
    }

    pub(super) fn fails_to_start(&mut self, id: NodeId) -> bool {
        let has_flaw = self.program.has(Flaw::CrashesAtRestart) || self.program.has(Flaw::HangsAtRestart);
        let fails = has_flaw && id == self.database && self.node(id).was_killed;
        if fails {
            self.oracle().record_damage(true);
        }
        fails
    }

    /// Ends a process that is ready, or about to get ready, if [`Flaw::LateExit`] or [`Flaw::IdleExit`] is
    /// due.
    pub(super) fn exits_late(&mut self, id: NodeId) -> bool {
        let (Some(Flaw::LateExit(delay) | Flaw::IdleExit(delay)), Some(start)) =
            (self.program.flaw, self.workload_start)
        else {
            return false;
        };
        let is_due = match self.late_exits {
            0 => {
                (self.had_fault || self.program.has(Flaw::IdleExit(delay)))
                    && self.now >= start.max(self.calm_since) + delay
            }
            earlier => earlier == 1,
        };
        if !is_due || self.ids.last() != Some(&id) {
            return false;
        }
        let process = &self.nodes[&id].process;
        let exit = promises::Exit {
            workload_time: self.now.since(start),
            start_after_fault: self
                .had_fault
                .then(|| [self.healed, self.calm_since].map(|end| process.started.since(end))),
            had_wrong_clock: self.had_wrong_clock,
            has_restarted: self.nodes[&id].incarnation > 0,
            has_served: process.has_served,
            has_done_jobs: process.jobs > 0,
        };
        self.oracle().record_size(promises::exit(&self.program, &exit));
        self.late_exits += 1;
        self.exit(id, 1);
        true
    }

    pub(super) fn read_clock(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.node(id);
        node.clock_reads += 1;
        let reading = node.clock.reading(now);
        let went_back = reading < std::mem::replace(&mut node.process.last_clock_reading, reading);
        if went_back && self.program.has(Flaw::NeedsMonotonicClock) && self.apis.contains(&id) {
            self.break_process(id, Visibility::Always);
        }
    }
}
