//! What the processes do: they serve requests, copy writes and work on jobs.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{NodeId, Time};

use super::store::View;
use super::{Cluster, Contact, Loss, TICK};
use crate::program::{Flaw, Layout, millis};

/// A call to the database fails if there is no answer for this long.
const DATABASE_TIMEOUT: Duration = millis(1500);
/// The share of the calls to the database that miss a short timeout on a busy machine.
const LATE_CALLS: f64 = 0.1;

impl Cluster {
    /// Accepts a request, and returns when it will be served.
    pub(crate) fn enqueue(&mut self, id: NodeId) -> Time {
        self.count_arrival(id);
        let traits = self.program.traits;
        let done = self.now.max(self.node(id).process.busy_until) + traits.service_time;
        self.node(id).process.busy_until = done;
        let usual = done + traits.latency + millis(self.rng.random_range(5..25));
        usual.max(self.now + self.hang_time(id))
    }

    /// Serves a request at a node that is ready. Returns `None` while the node waits for the database.
    pub(crate) fn serve(&mut self, id: NodeId, request: &Body, is_awaited: bool) -> Option<Attempt> {
        if let Some(answer) = self.intercept(id, request) {
            return self.send_answer(answer, request);
        }
        let is_local = self.program.layout == Layout::Replicas
            && matches!(request["type"].as_str(), Some("read_set" | "fetch"));
        let contact = if is_local { Contact::Answered } else { self.call_database(id) };
        if contact == Contact::Silent {
            return None;
        }
        if is_awaited && self.node(id).has_process() {
            self.crashes_at_request(id);
        }
        if !self.node(id).has_process() {
            return Some(Attempt::Indeterminate("connection reset".to_owned()));
        }
        self.replies += 1;
        if self.now < self.nodes[&id].process.sheds_until {
            let error = RpcError::new(ErrorCode::TemporarilyUnavailable, "too many requests");
            return Some(Attempt::Error(error));
        }
        if is_awaited && self.fails_anyway(id) {
            return Some(Attempt::Error(RpcError::new(ErrorCode::Crash, "null pointer")));
        }
        if contact == Contact::Refused || self.fails_by_chance(id) || self.fails_by_flaw(id, is_awaited) {
            let is_clean = self.program.traits.refuses_cleanly;
            let code = if is_clean { ErrorCode::TemporarilyUnavailable } else { ErrorCode::Crash };
            return Some(Attempt::Error(RpcError::new(code, "the service is unavailable")));
        }
        let view = View { length: self.visible_writes(id), has_jobs: self.program.layout == Layout::Queue };
        if is_local && is_awaited {
            self.before_local_read(id, request, view);
        }
        let writes = self.store.len();
        let attempt = self.store.execute(request, view, self.now, is_awaited);
        if self.store.len() > writes && view.has_jobs {
            // The database notifies the worker, which is the last node.
            self.contact(self.database, *self.ids.last().unwrap());
        }
        Some(attempt)
    }

    fn fails_by_chance(&mut self, id: NodeId) -> bool {
        let traits = self.program.traits;
        let node = &self.nodes[&id];
        let is_cold =
            node.incarnation == 0 && self.now < node.process.ready_since.unwrap() + traits.cold_start;
        self.rng.random_ratio(if is_cold { 50 } else { traits.error_percent }, 100)
    }

    /// How many writes a read at this node sees.
    pub(crate) fn visible_writes(&mut self, id: NodeId) -> usize {
        let has_fresh_copy = self.suffers(id, Flaw::StaleReads) && self.rng.random_bool(0.5);
        match self.program.layout {
            Layout::Queue => self.jobs_done,
            Layout::Replicas if !has_fresh_copy => self.node(id).process.copied,
            Layout::Replicas | Layout::Single | Layout::Tiers | Layout::Balanced => self.store.len(),
        }
    }

    pub(crate) fn is_healthy(&mut self, id: NodeId) -> bool {
        self.call_database(id) == Contact::Answered
            && !self.fails_by_flaw(id, false)
            && !self.flaps(id)
            && !self.suffers(id, Flaw::StuckWorker)
    }

    /// Uses the connection of a process to the database. The process may exit if that fails.
    pub(super) fn call_database(&mut self, id: NodeId) -> Contact {
        let now = self.now;
        if id == self.database {
            return Contact::Answered;
        }
        if now < self.node(id).process.breaker_closes {
            return Contact::Refused;
        }
        let is_late =
            self.is_busy && self.program.traits.has_short_timeouts && self.rng.random_bool(LATE_CALLS);
        let contact = if is_late { Contact::Refused } else { self.contact(id, self.database) };
        let incarnation = self.nodes[&self.database].incarnation;
        let process = &mut self.node(id).process;
        if contact == Contact::Silent && now < *process.blocked_since.get_or_insert(now) + DATABASE_TIMEOUT {
            return contact;
        }
        process.blocked_since = None;
        if contact == Contact::Answered && *process.connection.get_or_insert(incarnation) == incarnation {
            return contact;
        }
        self.lose_connection(id, if is_late { Loss::ByStall } else { Loss::ByFault });
        Contact::Refused
    }

    pub(super) fn lose_connection(&mut self, id: NodeId, loss: Loss) {
        let traits = self.program.traits;
        let breaker_closes = self.now + traits.breaker;
        let process = &mut self.node(id).process;
        process.breaker_closes = breaker_closes;
        let was_connected = process.connection.take().is_some();
        if traits.exits_without_database {
            self.exit(id, 1);
        } else if was_connected && (self.had_fault || !self.is_busy) {
            // A node that breaks in a starved warm-up would look like a follower that refuses requests.
            self.after_lost_connection(id, loss);
        }
    }

    /// Lets a replica or a worker fetch new writes.
    pub(super) fn work_in_background(&mut self, id: NodeId) {
        let is_worker = !self.apis.contains(&id);
        let is_stuck = [Flaw::StuckWorker, Flaw::StuckReplica, Flaw::StaleReads]
            .into_iter()
            .any(|flaw| self.suffers(id, flaw));
        let follows = id != self.database && (is_worker || self.program.layout == Layout::Replicas);
        if !follows || is_stuck || self.call_database(id) != Contact::Answered {
            return;
        }
        let available = self.store.len_at(self.now - self.program.traits.lag);
        if is_worker {
            self.do_jobs(id, available);
        } else {
            self.node(id).process.copied = available.max(self.node(id).process.copied);
        }
    }

    fn do_jobs(&mut self, id: NodeId, available: usize) {
        let now = self.now;
        let traits = self.program.traits;
        while self.jobs_done < available && self.node(id).process.busy_until <= now {
            self.before_job();
            self.jobs_done += 1;
            self.contact(id, self.database);
            let process = &mut self.node(id).process;
            process.busy_until = process.busy_until.max(now - TICK) + traits.job_time;
            process.jobs += 1;
            if process.jobs == traits.jobs_per_worker {
                return self.exit(id, 0);
            }
        }
    }
}
