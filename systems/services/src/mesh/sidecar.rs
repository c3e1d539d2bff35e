//! The part that the sidecars of both services share: the stream from the control plane, and the
//! configuration that it has delivered.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::NodeId;
use tracing::{info, warn};

use super::bugs::{NEVER_RECONNECTS, READY_WITHOUT_CONFIGURATION};
use super::protocol::{Cx, Message, Probe, Timer, Version};
use super::rules::Configuration;

/// The number of pings in a row without an answer after which a stream counts as broken.
const MAX_UNANSWERED: u32 = 3;

#[derive(Debug)]
pub(super) struct Sidecar {
    control_plane: NodeId,
    ping_interval: Duration,
    stream: u64,
    /// The latest update on this stream. A new stream delivers all updates of its revision again.
    version: Option<Version>,
    unanswered: u32,
    /// The revision of the latest update on any stream.
    pub(super) revision: u64,
    pub(super) configuration: Configuration,
    pub(super) is_ready: bool,
}

impl Sidecar {
    pub(super) fn new(control_plane: NodeId, ping_interval: Duration) -> Sidecar {
        Sidecar {
            control_plane,
            ping_interval,
            stream: 0,
            version: None,
            unanswered: 0,
            revision: 0,
            configuration: Configuration::default(),
            is_ready: false,
        }
    }

    pub(super) fn start(&mut self, cx: &mut Cx<'_>) {
        self.is_ready = cx.has(READY_WITHOUT_CONFIGURATION);
        self.open_stream(cx);
        self.ping(cx);
    }

    fn open_stream(&mut self, cx: &mut Cx<'_>) {
        (self.stream, self.version, self.unanswered) = (cx.rng().random(), None, 0);
        cx.probe(Probe::Subscribe);
    }

    /// Sends a ping, or subscribes if the stream has not delivered anything yet.
    pub(super) fn ping(&mut self, cx: &mut Cx<'_>) {
        if self.version.is_some() && self.unanswered >= MAX_UNANSWERED && !cx.has(NEVER_RECONNECTS) {
            warn!("the stream from {} is broken; opens a new one", self.control_plane);
            self.open_stream(cx);
        }
        self.unanswered = self.unanswered.saturating_add(1);
        let stream = self.stream;
        let message = match self.version {
            Some(version) => Message::Ping { version, stream },
            None => Message::Subscribe { stream },
        };
        cx.send(self.control_plane, message);
        cx.set_timer(Timer::Ping, self.ping_interval);
    }

    /// Handles a message from the control plane. Returns whether it was a new update.
    pub(super) fn receive(&mut self, message: Message, cx: &mut Cx<'_>) -> bool {
        let (Message::Push { stream, .. } | Message::Pong { stream }) = message else { return false };
        if stream != self.stream {
            return false;
        }
        self.unanswered = 0;
        let Message::Push { update, version, is_last, .. } = message else { return false };
        if Some(version) <= self.version {
            return false;
        }
        self.configuration.update(update);
        (self.version, self.revision) = (Some(version), version.revision);
        if is_last && !self.is_ready {
            info!("is ready, with revision {}", version.revision);
            self.is_ready = true;
        }
        cx.probe(Probe::Configured {
            version,
            configuration: self.configuration.clone(),
            ready: self.is_ready,
        });
        cx.send(self.control_plane, Message::Ack { version, stream });
        true
    }

    /// The configuration, if the sidecar is ready.
    pub(super) fn status(&self) -> Option<Configuration> {
        self.is_ready.then(|| self.configuration.clone())
    }

    /// The state of the stream, for a reader.
    pub(super) fn describe(&self) -> String {
        self.version.map_or("subscribing".to_owned(), |version| format!("at version {version}"))
    }
}
