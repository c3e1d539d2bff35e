//! A holder: takes locks and works under them, for clients.
//!
//! A section acquires the lock, reads the value at the resource, works, writes, works, writes again, and
//! releases the lock. It renews its lease meanwhile, and stops as soon as it knows that the lease is over.
//! But a process can always pause, for any length of time, between checking its lease and using it.
//!
//! A holder persists nothing. When it dies its sections die with it, and their leases expire.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, NodeId, SmallMap, Ticket};
use rashomon_kit::few_entries;
use serde_json::{Value, json};
use tracing::warn;

use super::config::{Config, Cx};
use super::protocol::{
    Access, Action, Answer, LockProtocol, Message, Owner, Probe, Reply, Request, Round, SectionId,
    SectionTimer, Timer, Token,
};
use super::section::{Claim, Section, Stage, Tally, WRITES};

/// A holder of locks.
#[derive(Debug)]
pub(super) struct Holder {
    config: Config,
    /// A random number that identifies this process.
    incarnation: u64,
    last: SectionId,
    sections: SmallMap<SectionId, Section>,
}

impl Holder {
    /// A holder without locks.
    pub(super) fn boot(config: Config) -> Holder {
        Holder { config, incarnation: 0, last: SectionId(0), sections: SmallMap::new() }
    }

    /// The section that this owner names, unless it has ended or belonged to an earlier process.
    fn section(&mut self, owner: Owner) -> Option<&mut Section> {
        self.sections.get_mut(&owner.section).filter(|section| section.owner == owner)
    }

    /// Asks every lock server for a lease that starts now.
    fn start_round(&mut self, id: SectionId, cx: &mut Cx<'_>) {
        let Some(section) = self.sections.get_mut(&id) else { return };
        let round = section.claim.start_round();
        cx.set_timer(Timer::Section(id, SectionTimer::LeaseOver(round)), self.config.reliable_lease());
        self.ask_servers(id, cx);
    }

    /// Asks the lock servers that have not answered this round.
    fn ask_servers(&self, id: SectionId, cx: &mut Cx<'_>) {
        let Some(section) = self.sections.get(&id) else { return };
        let acquiring = section.stage == Stage::Acquiring;
        let action = if acquiring { Action::Acquire } else { Action::Renew };
        for server in self.config.servers.iter().filter(|server| !section.claim.has_answer(**server)) {
            if !acquiring {
                cx.probe(Probe::Extend { owner: section.owner });
            }
            cx.send(*server, section.lock_message(action));
        }
        if acquiring {
            cx.set_timer(Timer::Section(id, SectionTimer::Retry), self.config.retry);
        }
    }

    /// Sends the resource the read or write that the section has reached.
    fn access_resource(&self, id: SectionId, cx: &mut Cx<'_>) {
        let Some(Section { owner, key, work, stage, claim, .. }) = self.sections.get(&id) else { return };
        let (step, access) = match *stage {
            Stage::Acquiring | Stage::Working { .. } => return,
            Stage::Reading => (0, Access::Read),
            Stage::Writing { read, step } => (step, Access::Write { step, value: read + step }),
        };
        let (owner, token) = (*owner, claim.token);
        let (grants, servers) = (claim.grants(), self.config.servers.len());
        cx.probe(Probe::Act { lock: key.clone(), token, owner, step, grants, servers });
        cx.send(
            self.config.resource,
            Message::Access { key: key.clone(), owner, token, work: *work, access },
        );
        cx.set_timer(Timer::Section(id, SectionTimer::Retry), self.config.retry);
    }

    fn on_granted(
        &mut self,
        (from, owner): (NodeId, Owner),
        lock: String,
        token: Option<Token>,
        round: Round,
        cx: &mut Cx<'_>,
    ) {
        let (quorum, renewal) = (self.config.quorum(), self.config.lease / 3);
        let Some(section) = self.section(owner) else {
            // The section has ended, so no one else would release the lock.
            cx.send(from, Message::Lock { action: Action::Release, lock, owner, round });
            return;
        };
        let id = owner.section;
        cx.probe(Probe::Granted { owner, token });
        section.claim.received.insert((round, token, from));
        if section.stage != Stage::Acquiring && token != section.claim.token {
            // This is another lease; the one that the section started with is over.
            return self.abort(id, "its lease expired", cx);
        }
        if section.claim.grant(from, round, quorum) != Tally::Granted {
            return;
        }
        cx.set_timer(Timer::Section(id, SectionTimer::Renew), renewal);
        if section.stage == Stage::Acquiring {
            section.claim.token = token;
            section.stage = Stage::Reading;
            cx.cancel_timer(Timer::Section(id, SectionTimer::GiveUp));
            self.access_resource(id, cx);
        } else {
            cx.probe(Probe::Extended { owner, round });
        }
    }

    fn on_denied(&mut self, from: NodeId, owner: Owner, round: Round, cx: &mut Cx<'_>) {
        let (servers, quorum) = (self.config.servers.len(), self.config.quorum());
        let Some(section) = self.section(owner) else { return };
        if section.claim.deny(from, round, servers, quorum) != Tally::Denied {
            return;
        }
        if section.stage != Stage::Acquiring {
            return self.abort(owner.section, "its lease expired", cx);
        }
        if servers > 1 {
            // Release the grants from a minority of servers, since they would only block other holders.
            self.release(owner.section, cx);
        }
        let pause = Duration::from_millis(cx.rng().random_range(4..=12));
        cx.set_timer(Timer::Section(owner.section, SectionTimer::Retry), pause);
    }

    /// Handles the resource's confirmation of the read (step 0) or of a write.
    fn on_accepted(&mut self, owner: Owner, accepted: u64, value: u64, cx: &mut Cx<'_>) {
        let work = self.config.work;
        let Some(section) = self.section(owner) else { return };
        let (read, step) = match section.stage {
            Stage::Reading if accepted == 0 => (value, 0),
            Stage::Writing { read, step } if accepted == step => (read, step),
            Stage::Acquiring | Stage::Reading | Stage::Working { .. } | Stage::Writing { .. } => return,
        };
        if step < WRITES {
            section.stage = Stage::Working { read, step: step + 1 };
            cx.probe(Probe::Work { lock: section.key.clone(), owner, step: step + 1 });
            cx.cancel_timer(Timer::Section(owner.section, SectionTimer::Retry));
            cx.set_timer(Timer::Section(owner.section, SectionTimer::WorkDone), work);
        } else if let Some(section) = self.end(owner.section, cx) {
            cx.reply(section.ticket, Reply::WorkOk { token: section.claim.token, read, wrote: read + step });
        }
    }

    fn on_fenced(&mut self, owner: Owner, refused: u64, cx: &mut Cx<'_>) {
        let Some(section) = self.section(owner) else { return };
        match section.stage {
            Stage::Reading if refused == 0 => {
                if let Some(section) = self.end(owner.section, cx) {
                    // The fence never falls, so this section will never have an effect.
                    let error =
                        RpcError::new(ErrorCode::Abort, "the resource saw a newer token before it began");
                    cx.refuse(section.ticket, error);
                }
            }
            Stage::Writing { step, .. } if refused == step => {
                self.abort(owner.section, "the resource saw a newer token", cx);
            }
            Stage::Acquiring | Stage::Reading | Stage::Working { .. } | Stage::Writing { .. } => {}
        }
    }

    /// Ends a section that may have done some of its work.
    fn abort(&mut self, id: SectionId, reason: &str, cx: &mut Cx<'_>) {
        if let Some(section) = self.end(id, cx) {
            warn!("aborts section {} under lock {}: {reason}", section.owner, section.key);
            cx.refuse(section.ticket, RpcError::new(ErrorCode::Crash, format!("aborted: {reason}")));
        }
    }

    /// Ends a section: releases the lock and cancels all timers.
    fn end(&mut self, id: SectionId, cx: &mut Cx<'_>) -> Option<Section> {
        self.release(id, cx);
        let section = self.sections.remove(&id)?;
        let leases = section.claim.running().map(SectionTimer::LeaseOver);
        let others = [SectionTimer::Retry, SectionTimer::GiveUp, SectionTimer::Renew, SectionTimer::WorkDone];
        for timer in others.into_iter().chain(leases) {
            cx.cancel_timer(Timer::Section(id, timer));
        }
        Some(section)
    }

    fn release(&mut self, id: SectionId, cx: &mut Cx<'_>) {
        let Some(section) = self.sections.get_mut(&id) else { return };
        section.claim.released = section.claim.round;
        for server in &self.config.servers {
            cx.send(*server, section.lock_message(Action::Release));
        }
    }
}

impl Node<LockProtocol> for Holder {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.incarnation = cx.rng().random();
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Message::Answer { owner, answer } = message else { return };
        match answer {
            Answer::Granted { lock, token, round } => self.on_granted((from, owner), lock, token, round, cx),
            Answer::Denied { round } => self.on_denied(from, owner, round, cx),
            Answer::Value(value) => self.on_accepted(owner, 0, value, cx),
            Answer::Written(step) => self.on_accepted(owner, step, 0, cx),
            Answer::Fenced(step) => self.on_fenced(owner, step, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Timer::Section(id, timer) = timer else { return };
        let (servers, quorum) = (self.config.servers.len(), self.config.quorum());
        let Some(section) = self.sections.get_mut(&id) else { return };
        let acquiring = section.stage == Stage::Acquiring;
        match timer {
            SectionTimer::Retry if !acquiring => self.access_resource(id, cx),
            SectionTimer::Retry if section.claim.is_lost(servers, quorum) => self.start_round(id, cx),
            SectionTimer::Retry => self.ask_servers(id, cx),
            SectionTimer::GiveUp => {
                if let Some(section) = self.end(id, cx) {
                    cx.refuse(section.ticket, RpcError::unavailable("could not get the lock in time", None));
                }
            }
            SectionTimer::Renew => {
                cx.set_timer(Timer::Section(id, SectionTimer::Renew), self.config.lease / 3);
                self.start_round(id, cx);
            }
            SectionTimer::WorkDone => {
                if let Stage::Working { read, step } = section.stage {
                    section.stage = Stage::Writing { read, step };
                    self.access_resource(id, cx);
                }
            }
            SectionTimer::LeaseOver(round) => {
                let without_lease = section.claim.expire(round);
                if acquiring && section.claim.round == round {
                    self.start_round(id, cx);
                } else if !acquiring && without_lease {
                    let lease_ms = self.config.lease.as_millis() as u64;
                    cx.probe(Probe::Lapse { owner: section.owner, round, lease_ms });
                    self.abort(id, "its lease expired", cx);
                }
            }
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Status { locks: self.sections.values().map(|section| section.key.clone()).collect() })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Work { key, work } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        self.last = SectionId(self.last.0 + 1);
        let owner = Owner { node: self.config.me, incarnation: self.incarnation, section: self.last };
        let section = Section { owner, ticket, key, work, stage: Stage::Acquiring, claim: Claim::default() };
        self.sections.insert(self.last, section);
        cx.set_timer(Timer::Section(self.last, SectionTimer::GiveUp), self.config.acquire_timeout);
        self.start_round(self.last, cx);
    }

    fn describe(&self) -> Option<Value> {
        let sections = self.sections.values().map(|section| (section.owner, section.describe()));
        Some(json!({
            "role": "holder",
            "sections": few_entries(sections),
        }))
    }
}
