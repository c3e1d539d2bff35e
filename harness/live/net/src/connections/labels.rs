//! Describes the messages of a program for the trace: their kind, and the start of their content.
//!
//! A fault must know the class of a message at its first segment. The trace can wait for the body, which
//! often follows the head of a request in a segment of its own.

use rashomon_core::{MessagePoint, MessageRole, Value};
use rashomon_process::trace::Label;
use rashomon_user_text::secrets;

use super::classes::{ends_message, is_login_class};
use super::http2::Frames;
use super::{CALLER, formats, naming};
use crate::packet::{Control, Segment};

/// How many characters of a message the trace gets.
const MAX_SHOWN: usize = 300;

/// What the labels of one connection depend on.
#[derive(Debug, Default)]
pub(super) struct Labels {
    /// For each end, the label of a message of which only the head has passed, and whether that is HTTP.
    heads: [Option<(Label, bool)>; 2],
    /// The kind of the latest request.
    request: Option<String>,
}

impl Labels {
    /// The label of the next segment of the end `side`. `class` is that of the message that begins in it.
    /// `is_prompted` says whether the connection is in a login. `None` for the other parts of a message.
    pub(super) fn next(
        &mut self,
        side: usize,
        segment: &Segment<'_>,
        class: Option<&MessagePoint>,
        is_prompted: bool,
    ) -> Option<Label> {
        let head = self.heads[side].take();
        let (mut label, is_http, body) = match (class, head) {
            (Some(class), _) => {
                let reply = class.role == MessageRole::Reply;
                let kind = self.request.clone().filter(|_| reply).unwrap_or_else(|| class.name.clone());
                let label = Label { kind, reply, ..Label::default() };
                let body = http_body(segment.data);
                let is_length = matches!(segment.data.len(), 4 | 8) && segment.data.contains(&0);
                let awaits_body = || !ends_message(segment) || lasts_until_close(segment);
                if is_length || body.is_some_and(<[u8]>::is_empty) && awaits_body() {
                    self.heads[side] = Some((label, !is_length));
                    return None;
                }
                (label, body.is_some(), body.unwrap_or(segment.data))
            }
            (None, Some((label, is_http))) => (label, is_http, segment.data),
            // Messages that follow each other closely count as one for faults.
            (None, None) => (Label::default(), false, segment.data),
        };
        let message = formats::decode(body);
        let own_type = message.as_ref().and_then(formats::type_of);
        if label.kind.is_empty() && own_type.is_none() {
            return None;
        }
        if !is_prompted && !class.is_some_and(is_login_class) {
            match own_type.map(|name| secrets::redact(&name)) {
                Some(name) if !is_http => label = Label { kind: name, ..Label::default() },
                Some(name) if !label.reply => label.kind = with_type(&label.kind, name),
                Some(_) | None => {}
            }
            label.text = shown(body, message.as_ref());
        }
        if side == CALLER {
            self.request = Some(label.kind.clone());
        }
        (!label.kind.is_empty()).then_some(label)
    }

    /// The label of a message whose body has not come when the end `side` closes the connection.
    pub(super) fn close(&mut self, side: usize) -> Option<Label> {
        self.heads[side].take().map(|(label, _)| label)
    }
}

/// The label of a segment of HTTP/2, if a message begins in it.
pub(super) fn of_frames(side: usize, frames: &Frames) -> Option<Label> {
    let kind = frames.has_data.then(|| naming::of_frames(frames))?;
    Some(Label { kind, reply: side != CALLER, ..Label::default() })
}

/// The label of a UDP datagram. `None` if it is in an unknown binary format.
pub(crate) fn of_datagram(data: &[u8]) -> Option<Label> {
    let message = formats::decode(data);
    (message.is_some() || as_text(data).is_some()).then(|| Label {
        kind: naming::without_secrets(data),
        text: shown(data, message.as_ref()),
        ..Label::default()
    })
}

/// What follows the head of an HTTP message.
fn http_body(data: &[u8]) -> Option<&[u8]> {
    let line = &data[..memchr::memchr(b'\r', data)?];
    let is_http =
        line.starts_with(b"HTTP/1.") || line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
    is_http.then(|| memchr::memmem::find(data, b"\r\n\r\n").map(|end| &data[end + 4..]))?
}

/// Whether a segment is the head of an HTTP reply without a length. Its body ends with the connection.
fn lasts_until_close(head: &Segment<'_>) -> bool {
    let text = String::from_utf8_lossy(head.data).to_ascii_lowercase();
    let status = text.strip_prefix("http/1.").and_then(|rest| rest.split_ascii_whitespace().nth(1));
    status.is_some_and(|status| !status.starts_with('1') && !["204", "304"].contains(&status))
        && !text.contains("\r\ncontent-length:")
        && head.control != Control::Fin
}

/// The kind of an HTTP request whose body has a type. That type may say more than a path such as `/rpc`.
fn with_type(request: &str, name: String) -> String {
    match request.split_once(' ') {
        None => name,
        Some((_, path)) if path.to_ascii_lowercase().contains(&name.to_ascii_lowercase()) => {
            request.to_owned()
        }
        Some(_) => format!("{request} {name}"),
    }
}

fn as_text(data: &[u8]) -> Option<&str> {
    str::from_utf8(data)
        .ok()
        .filter(|text| !text.is_empty() && data.iter().all(|byte| naming::is_text(*byte)))
}

/// The start of a readable message, unless it may have a credential.
///
/// A run that uses secrets shows no content at all, as it writes no packets. A secret may be cut in two by
/// the end of a segment, or be a token that the harness learns only later.
fn shown(data: &[u8], message: Option<&Value>) -> String {
    let text = match message {
        _ if secrets::are_used() || secrets::first_secret(data).is_some() => return String::new(),
        Some(message) => message.to_string(),
        None => as_text(data).unwrap_or_default().split_ascii_whitespace().collect::<Vec<_>>().join(" "),
    };
    if naming::may_have_credential(&text) {
        return String::new();
    }
    let rest = if text.chars().nth(MAX_SHOWN).is_some() { "…" } else { "" };
    format!("{text:.MAX_SHOWN$}{rest}")
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddrV4;

    use super::*;

    /// Passes the segments of a message of the class `name`, and returns its label.
    fn pass(labels: &mut Labels, name: &str, segments: &[&str]) -> Option<Label> {
        let address = SocketAddrV4::new(0.into(), 1);
        let mut class = serde_json::from_value(serde_json::json!({"request": name})).ok();
        segments.iter().find_map(|text| {
            let (control, data) = (Control::Push, text.as_bytes());
            let segment =
                Segment { from: address, to: address, control, sequence: 0, ack: None, window: 1, data };
            labels.next(CALLER, &segment, class.take().as_ref(), false)
        })
    }

    /// The kind and the text of a request of the class `name`, at its last segment.
    fn request(name: &str, segments: &[&str]) -> (String, String) {
        pass(&mut Labels::default(), name, segments).map(|label| (label.kind, label.text)).unwrap()
    }

    #[test]
    fn a_reply_without_a_length_waits_for_its_body_or_the_end_of_the_connection() {
        let head = "HTTP/1.0 200 OK\r\n\r\n";
        assert_eq!(request("OK", &[head, r#"{"type":"stored"}"#]).0, "stored");
        let mut labels = Labels::default();
        assert!(pass(&mut labels, "OK", &[head]).is_none());
        assert_eq!(labels.close(CALLER).unwrap().kind, "OK");
        for complete in ["HTTP/1.1 204 No Content\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"] {
            assert_eq!(request("OK", &[complete]).0, "OK");
        }
    }

    #[test]
    fn a_request_gets_the_type_of_a_body_that_follows_its_head() {
        let body = r#"{"method":"vote","term":3}"#;
        let head = format!("POST /rpc HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len());
        assert_eq!(request("POST /rpc", &[&head, body]).0, "POST /rpc vote");
        assert_eq!(request("POST /vote", &[&(head + body)]).0, "POST /vote");
    }

    #[test]
    fn a_message_with_a_credential_is_not_shown() {
        let label = request("{", &[r#"{"type":"join","password":"hunter2"}"#]);
        assert_eq!(label, ("join".to_owned(), String::new()));
        assert_eq!(request("{", &[r#"{"type":"join","db":"sql://app:hunter2@db/x"}"#]), label);
    }
}
