//! When each flaw happens, and whether the clients can see it.

use std::ops::Range;

use rand::RngExt;
use rashomon_core::NodeId;
use rashomon_core::rpc::Body;

use super::Cluster;
use super::store::{View, key_of};
use crate::oracle::Visibility;
use crate::program::{Flaw, Workload, seconds};

/// The number of replies before [`Flaw::CrashesWithoutFault`] happens.
const REPLIES_BEFORE_CRASH: u64 = 40;
/// The number of outdated answers after which [`Flaw::StaleReads`] counts as visible.
const OUTDATED_ANSWERS: u32 = 3;
/// The position in the log of the job that [`Flaw::DropsJob`] loses.
/// It is early, since the loss of a job after the final reads cannot be proven.
const DROPPED_JOB: usize = 5;

impl Cluster {
    /// Whether this flaw has broken the current process of a node.
    pub(super) fn suffers(&self, id: NodeId, flaw: Flaw) -> bool {
        self.program.has(flaw) && self.nodes[&id].process.is_broken
    }

    fn break_process(&mut self, id: NodeId, visibility: Visibility) {
        self.node(id).process.is_broken = true;
        self.oracle().record_broken_process(id, visibility);
    }

    pub(super) fn fails_by_flaw(&mut self, id: NodeId) -> bool {
        self.suffers(id, Flaw::NeverReconnects)
            || self.suffers(id, Flaw::NeedsMonotonicClock)
            || self.suffers(id, Flaw::BrokenPool) && self.rng.random_bool(0.5)
    }

    pub(super) fn after_lost_connection(&mut self, id: NodeId) {
        let program = self.program;
        let is_api = self.apis.contains(&id);
        let is_last_api = self.apis.last() == Some(&id);
        let of_stall = match program.workload {
            Workload::Set | Workload::Records => Visibility::Always,
            _ if program.has_tests() => Visibility::Always,
            _ => Visibility::Never,
        };
        let visibility = match program.flaw {
            Some(Flaw::NeverReconnects) if is_last_api => Visibility::Always,
            // A single run of `verify` may pass by luck.
            Some(Flaw::BrokenPool) if is_api && program.workload == Workload::TestsOnly => Visibility::Never,
            // Retries at the other node hide most errors, and the rest may not stand out from the baseline.
            Some(Flaw::BrokenPool)
                if self.apis.len() > 1
                    && (program.traits.refuses_cleanly || program.has_errors_without_fault()) =>
            {
                Visibility::Never
            }
            Some(Flaw::BrokenPool) if is_api => Visibility::Always,
            Some(Flaw::StuckWorker) if !is_api && program.traits.health_checks => Visibility::Always,
            Some(Flaw::StuckWorker) if !is_api => of_stall,
            Some(Flaw::StuckReplica) if is_last_api => of_stall,
            Some(Flaw::StaleReads) if is_last_api => Visibility::Never,
            _ => return,
        };
        self.break_process(id, visibility);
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
                self.break_process(id, Visibility::InChecks);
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

    pub(super) fn crashes_at_request(&mut self, id: NodeId) -> bool {
        let crashes = self.program.has(Flaw::CrashesWithoutFault)
            && self.replies >= REPLIES_BEFORE_CRASH
            && self.node(id).incarnation == 0
            && self.node(id).process.has_served;
        if crashes {
            // After a fault, this looks like `exits_without_database`, which a restart policy allows.
            self.oracle().record_damage(!self.had_fault || !self.program.has_restart_policy());
            self.exit(id, 1);
        }
        crashes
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
