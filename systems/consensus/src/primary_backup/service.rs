//! The view service: it decides which servers are alive, and which of them are the primary and the backup.
//!
//! It keeps three rules. A view follows only one that its primary has acknowledged. So before a server
//! serves, the primary of the view before has entered that view. The primary of a view was a member of the
//! view before. And a backup is promoted only when it reports that it has the state of the view.

use rashomon_core::{BootError, Node, NodeId, SmallSet};
use rashomon_kit::names;
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::LAGGING_BACKUP_PROMOTED;
use super::config::{Config, Cx};
use super::protocol::{Message, OpNumber, PrimaryBackupProtocol, Probe, Record, Timer, View, ViewNumber};

/// The view service. It persists a view before it sends it.
#[derive(Debug)]
pub(super) struct ViewService {
    config: Config,
    view: View,
    /// Whether the primary has entered the view.
    acknowledged: bool,
    /// Whether the backup of the view is complete. Not on disk, since every ping repeats it.
    complete: bool,
    alive: SmallSet<NodeId>,
}

impl ViewService {
    /// Rebuilds a view service from its log.
    pub(super) fn boot(config: Config, records: &[Record]) -> Result<ViewService, BootError> {
        let (view, acknowledged) = match records.last() {
            None => (View::default(), false),
            Some(Record::Service { view, acknowledged }) => (*view, *acknowledged),
            Some(_) => {
                return Err(BootError("the view service's log has a record of a server".to_owned()));
            }
        };
        Ok(ViewService { config, view, acknowledged, complete: false, alive: SmallSet::new() })
    }

    fn mark_alive(&mut self, server: NodeId, cx: &mut Cx<'_>) {
        self.alive.insert(server);
        cx.set_timer(Timer::Dead(server), self.config.dead_after);
    }

    fn on_ping(&mut self, from: NodeId, view: ViewNumber, complete: bool, cx: &mut Cx<'_>) {
        self.mark_alive(from, cx);
        if view == self.view.number {
            if self.view.primary == Some(from) && !self.acknowledged {
                self.acknowledged = true;
                cx.persist(Record::Service { view: self.view, acknowledged: true });
            }
            self.complete |= complete && self.view.backup == Some(from);
        }
        if !self.advance(cx) {
            cx.send(from, Message::View(self.view));
        }
    }

    /// Forms the next view if there is a reason for it, and if it is allowed. Returns whether it did.
    fn advance(&mut self, cx: &mut Cx<'_>) -> bool {
        let Some(primary) = self.view.primary.filter(|_| self.acknowledged) else { return false };
        let backup = self.view.backup.filter(|backup| self.alive.contains(backup));
        let next = if self.alive.contains(&primary) {
            backup.is_none().then_some(primary)
        } else {
            backup.filter(|_| self.complete || cx.has(LAGGING_BACKUP_PROMOTED))
        };
        let Some(next) = next else { return false };
        let spare = self.spare(next);
        if next == primary && spare == self.view.backup {
            return false;
        }
        self.form_view(next, spare, cx);
        true
    }

    /// A server that could be the backup of this primary.
    fn spare(&self, primary: NodeId) -> Option<NodeId> {
        self.alive.iter().copied().find(|node| *node != primary)
    }

    fn form_view(&mut self, primary: NodeId, backup: Option<NodeId>, cx: &mut Cx<'_>) {
        let number = self.view.number.next();
        self.view = View { number, primary: Some(primary), backup };
        info!("forms {}", self.view);
        cx.checkpoint(vec![Record::Service { view: self.view, acknowledged: false }]);
        cx.probe(Probe::View {
            view: number,
            primary: self.view.primary,
            backup,
            acknowledged: self.acknowledged,
            complete: self.complete,
        });
        (self.acknowledged, self.complete) = (false, false);
        cx.broadcast(&self.config.servers, &Message::View(self.view));
    }
}

impl Node<PrimaryBackupProtocol> for ViewService {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        if self.view.primary.is_some() {
            info!("recovers {}", self.view);
        }
        cx.probe(Probe::Boot { view: self.view.number, op: OpNumber::default() });
        // The members of the view get time to send a ping.
        for member in [self.view.primary, self.view.backup].into_iter().flatten() {
            self.mark_alive(member, cx);
        }
        if self.view.primary.is_none() {
            cx.set_timer(Timer::First, self.config.dead_after);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if let Message::Ping { view, complete } = message {
            self.on_ping(from, view, complete, cx);
        }
    }

    fn status(&self) -> Option<Probe> {
        let View { number: view, primary, backup } = self.view;
        let (acknowledged, complete) = (self.acknowledged, self.complete);
        Some(Probe::View { view, primary, backup, acknowledged, complete })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Dead(server) => {
                warn!("{server} counts as dead: it has sent no ping for {:?}", self.config.dead_after);
                self.alive.remove(&server);
                self.advance(cx);
            }
            Timer::First => match self.alive.first().copied() {
                // No server has any state, so the first view does not need all of them.
                Some(first) => self.form_view(first, self.spare(first), cx),
                None => cx.set_timer(Timer::First, self.config.dead_after),
            },
            Timer::Ping | Timer::Resend => {}
        }
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "role": "view service",
            "view": self.view.number,
            "primary": self.view.primary,
            "backup": self.view.backup,
            "view acknowledged": self.acknowledged,
            "backup complete": self.complete,
            "alive": names(&self.alive),
        }))
    }
}
