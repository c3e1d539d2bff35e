//! Finds where the messages in a TCP stream begin, and groups the messages into a bounded number of classes.
//!
//! A class is a kind of message that a fault can wait for, such as the reply to `COMMIT` from one role to
//! another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{Link, MessagePoint, MessageRole, NodeId, NodePhase, SmallMap, SmallSet, Time};
use rustc_hash::FxHashMap;

use super::http2::Frames;
use super::{CALLER, naming};
use crate::packet::{Control, Segment};

/// Maximum number of message names for one port of a role.
pub(super) const MAX_NAMES: usize = 48;
/// Maximum number of names for one port that begin with the same word.
pub(super) const MAX_SIMILAR_NAMES: usize = 16;
/// Maximum number of ports of one role that have classes of their own.
const MAX_PORTS: usize = 8;
/// Maximum number of prepared statements that are known for one connection.
const MAX_STATEMENTS: usize = 64;
/// After a login prompt, up to this many requests in a row may contain credentials, and so are not named
/// after their content.
const LOGIN_WRITES: u8 = 4;
const PART_OF_LOGIN: &str = "part of a login";
/// Writes that follow each other within this time are one message.
const SAME_MESSAGE: Duration = Duration::from_millis(2);
/// Data that follows the head of an HTTP message within this time is the body of that message.
const HTTP_BODY_DELAY: Duration = Duration::from_millis(100);
/// A TCP segment of at least this size is taken to be full, so its message continues in the next segment.
const FULL: usize = rashomon_linux::tun::MTU as usize - 100;

/// The recent messages of one connection.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    /// The end of the connection that sent last, and the time until which its further data counts as the same
    /// message.
    last: Option<(usize, Time)>,
    /// Whether the last segment of each end was in the middle of a write.
    is_unfinished: [bool; 2],
    /// The name of the request that has no reply yet.
    request: Option<Arc<str>>,
    /// The class of the last message, if that was a reply.
    reply: Option<Key>,
    /// A score that separates streaming from request and reply. It rises when one end sends twice in a
    /// row, and falls when the ends take turns.
    disorder: u8,
    /// The number of messages so far, up to 255.
    messages: u8,
    /// How many of the next requests may be the rest of a login.
    prompted: u8,
    /// The name of each prepared statement, by the checksum of its id.
    statements: SmallMap<u32, Arc<str>>,
    /// Whether the last message was a request or a push, so that the caller may be waiting for more data.
    pub(super) is_awaited: bool,
}

impl Exchange {
    /// Whether replies follow their requests. Otherwise both ends send streams of messages.
    pub(super) fn alternates(&self) -> bool {
        self.disorder < 8
    }

    /// Whether the next requests may be the rest of a login.
    pub(super) fn is_prompted(&self) -> bool {
        self.prompted > 0
    }

    /// If the segment begins a new message, returns whether the message is a request, a reply or a push.
    /// Returns `None` if the segment continues a message.
    pub(super) fn begin(&mut self, now: Time, side: usize, segment: &Segment<'_>) -> Option<MessageRole> {
        let is_unfinished = is_unfinished(segment);
        let own = self.last.filter(|(last, _)| *last == side);
        let was_unfinished = std::mem::replace(&mut self.is_unfinished[side], is_unfinished);
        if own.is_some_and(|(_, until)| was_unfinished || now < until) || was_unfinished && !self.alternates()
        {
            return None;
        }
        let is_head = segment.data.ends_with(b"\r\n\r\n");
        self.last = Some((side, now + if is_head { HTTP_BODY_DELAY } else { SAME_MESSAGE }));
        self.disorder =
            if own.is_some() { (self.disorder + 4).min(32) } else { self.disorder.saturating_sub(1) };
        let role = match side {
            CALLER => MessageRole::Request,
            _ if self.request.is_some() && self.alternates() => MessageRole::Reply,
            _ => MessageRole::Push,
        };
        self.is_awaited = role != MessageRole::Reply;
        Some(role)
    }
}

/// Whether the messages of a class have credentials.
pub(super) fn is_login_class(class: &MessagePoint) -> bool {
    [naming::LOGIN, naming::PASSWORD, PART_OF_LOGIN].contains(&class.name.as_str())
}

/// Whether a segment is in the middle of a write.
fn is_unfinished(segment: &Segment<'_>) -> bool {
    segment.control == Control::None || segment.data.len() >= FULL
}

/// Whether a segment with data seems to be the last of its message. The head of an HTTP message is not, if it
/// announces a body.
pub(super) fn ends_message(segment: &Segment<'_>) -> bool {
    let text = String::from_utf8_lossy(segment.data).to_ascii_lowercase();
    let announces_body = |line: &str| {
        line == "transfer-encoding: chunked"
            || line.strip_prefix("content-length:").is_some_and(|length| length.trim() != "0")
    };
    let lacks_body =
        matches!(text.split_once("\r\n\r\n"), Some((head, "")) if head.lines().any(announces_body));
    !is_unfinished(segment) && !lacks_body
}

/// The role of a listening node, and its port. The port is `None` for all ports beyond [`MAX_PORTS`].
type Port = (Arc<str>, Option<u16>);
/// Identifies a class: the role of the calling node, the port that it calls, the name of the message,
/// whether the message is a request, a reply or a push, and whether it is part of a recovery.
type Key = (Arc<str>, Port, Arc<str>, MessageRole, bool);

/// The classes of messages that a run has seen so far.
#[derive(Debug)]
pub(super) struct Classes {
    roles: SmallMap<NodeId, Arc<str>>,
    has_client_programs: bool,
    /// The nodes that were started again, and are not ready yet.
    pub(super) recovering: SmallSet<NodeId>,
    /// The message names of each port. The flag marks connections from clients, whose names are listed
    /// separately so that they do not count against the limit for messages between nodes.
    names: FxHashMap<(Port, bool), Vec<Arc<str>>>,
    counts: FxHashMap<Key, (Arc<MessagePoint>, u64)>,
}

impl Classes {
    /// `roles` has the role of each node, and of the clients if they are programs.
    pub(super) fn new(roles: impl IntoIterator<Item = (NodeId, String)>) -> Classes {
        let mut roles: SmallMap<NodeId, Arc<str>> =
            roles.into_iter().map(|(node, role)| (node, role.into())).collect();
        let has_client_programs = roles.insert(NodeId::CLIENTS, NodeId::CLIENTS.to_string().into()).is_some();
        Classes {
            roles,
            has_client_programs,
            recovering: SmallSet::new(),
            names: FxHashMap::default(),
            counts: FxHashMap::default(),
        }
    }

    /// Whether faults may hit the connections of this caller and listener.
    pub(super) fn takes_faults(&self, call: Link) -> bool {
        !call.is_of_clients() || self.has_client_programs && call.from == NodeId::CLIENTS
    }

    /// A peer that calls a restarting node may be sending what the node has missed. Calls from other roles
    /// are ordinary requests that arrive early.
    fn is_recovery(&self, Link { from, to }: Link) -> bool {
        self.recovering.contains(&from)
            || self.recovering.contains(&to) && self.roles[&from] == self.roles[&to]
    }

    /// The classes of messages that faults may hit, each with the number of its messages.
    pub(super) fn seen(&self) -> BTreeMap<MessagePoint, u64> {
        let seen = self.counts.values().filter(|(_, count)| *count > 0);
        seen.map(|(point, count)| (MessagePoint::clone(point), *count)).collect()
    }

    /// Counts a message on a connection to this port, and returns its class. `is_wanted` says whether a
    /// breakpoint waits for a name; such a name is exempt from the limits on names.
    pub(super) fn add(
        &mut self,
        (link, port): (Link, u16),
        exchange: &mut Exchange,
        role: MessageRole,
        (data, frames): (&[u8], Option<&Frames>),
        is_wanted: impl Fn(&str) -> bool,
    ) -> Arc<MessagePoint> {
        let listener = &self.roles[&link.to];
        let is_of_clients = link.is_of_clients();
        let has_room = self.names.contains_key(&((listener.clone(), Some(port)), is_of_clients))
            || self.names.keys().filter(|((to, _), _)| to == listener).count() < MAX_PORTS;
        let port: Port = (listener.clone(), has_room.then_some(port));
        let statement = naming::statement(data).map(|(tag, id)| (tag, crc32c::crc32c(id)));
        let name = match exchange.request.take() {
            Some(request) if role == MessageRole::Reply => request,
            _ if exchange.prompted > 0 && role == MessageRole::Request => PART_OF_LOGIN.into(),
            _ if let Some((b'B', id)) = statement
                && let Some(name) = exchange.statements.get(&id) =>
            {
                name.clone()
            }
            _ => {
                let name = frames.map_or_else(|| naming::without_secrets(data), naming::of_frames);
                admit(self.names.entry((port.clone(), is_of_clients)).or_default(), name, data, is_wanted)
            }
        };
        if let Some((b'P', id)) = statement
            && exchange.statements.len() < MAX_STATEMENTS
        {
            exchange.statements.insert(id, name.clone());
        }
        exchange.messages = exchange.messages.saturating_add(1);
        exchange.prompted = match role {
            _ if exchange.messages < u8::MAX && naming::is_prompt(data) => LOGIN_WRITES,
            MessageRole::Request => exchange.prompted.saturating_sub(1),
            MessageRole::Reply | MessageRole::Push | MessageRole::AfterReply => 0,
        };
        exchange.request = (role == MessageRole::Request).then(|| name.clone());
        // The moment after a reply is worth a fault only if the caller uses the connection again.
        if let Some((from, port, name, _, is_recovery)) = exchange.reply.take()
            && role == MessageRole::Request
        {
            self.count(link, (from, port, name, MessageRole::AfterReply, is_recovery));
        }
        let key = (self.roles[&link.from].clone(), port, name, role, self.is_recovery(link));
        exchange.reply = (role == MessageRole::Reply).then(|| key.clone());
        self.count(link, key)
    }

    fn count(&mut self, call: Link, key: Key) -> Arc<MessagePoint> {
        let takes_faults = self.takes_faults(call);
        let (.., role, is_recovery) = key;
        let during = is_recovery.then_some(NodePhase::Recovery);
        let entry = self.counts.entry(key);
        let (point, count) = entry.or_insert_with_key(|(from, (to, port), name, ..)| {
            let from = Some(from.to_string());
            let to = Some(to.to_string());
            (
                Arc::new(MessagePoint {
                    from,
                    to,
                    port: *port,
                    name: name.to_string(),
                    role,
                    during,
                    skip: 0,
                }),
                0,
            )
        });
        *count += u64::from(takes_faults);
        Arc::clone(point)
    }
}

/// Adds the name of a message to the `names` of its port. If the port has too many names already, the
/// message gets a less specific name: its first word, or its size.
fn admit(
    names: &mut Vec<Arc<str>>,
    mut name: String,
    data: &[u8],
    is_wanted: impl Fn(&str) -> bool,
) -> Arc<str> {
    let find = |name: &str| names.iter().find(|known| ***known == *name).cloned();
    if find(&name).is_none() && !is_wanted(&name) {
        let first = name.split_inclusive(' ').next().unwrap_or_default();
        if first.ends_with(' ')
            && names.iter().filter(|known| known.starts_with(first)).count() >= MAX_SIMILAR_NAMES
        {
            name = format!("{first}*");
        }
        if names.len() >= MAX_NAMES && find(&name).is_none() {
            name = naming::size(data);
        }
    }
    find(&name).unwrap_or_else(|| names.push_mut(name.into()).clone())
}
