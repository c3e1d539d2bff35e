//! The messages of the protocol: one JSON object per line, `{"src": ..., "dest": ..., "body": {...}}`.

use std::borrow::Cow;

use rashomon_core::Value;
use rashomon_core::rpc::Body;
use rashomon_process::trace::Label;
use rashomon_user_text::secrets;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// How many characters of a body the trace keeps.
const MAX_TRACED: usize = 300;

/// A message whose body is not parsed: most bodies concern only the receiver.
#[derive(Debug, Deserialize)]
pub(super) struct Message<'a> {
    /// The sender.
    #[serde(borrow)]
    pub(super) src: Cow<'a, str>,
    /// The receiver.
    #[serde(borrow)]
    pub(super) dest: Cow<'a, str>,
    /// A JSON object.
    #[serde(borrow)]
    pub(super) body: &'a RawValue,
}

impl<'a> Message<'a> {
    /// Parses a line. An error says what is wrong with it.
    pub(super) fn parse(line: &'a [u8]) -> Result<Message<'a>, String> {
        let message: Message<'a> = serde_json::from_slice(line).map_err(|error| match error.classify() {
            serde_json::error::Category::Data => format!("this is not a message: {error}"),
            _ => format!("this is not JSON: {error}"),
        })?;
        if message.body.get().starts_with('{') {
            Ok(message)
        } else {
            Err("this is not a message: its body is not an object".to_owned())
        }
    }

    /// Parses the body. Its syntax is known to be right, but a number may still be out of range, or the
    /// nesting too deep.
    pub(super) fn body(&self) -> Result<Body, String> {
        rashomon_core::json::parse_object(self.body.get())
            .map_err(|error| format!("its body cannot be read: {error}"))
    }

    /// The fields of the body that say what the message is. A field of another type counts as missing.
    pub(super) fn header(&self) -> Header {
        serde_json::from_str(self.body.get()).unwrap_or_default()
    }
}

/// The fields that all bodies may have.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Header {
    #[serde(rename = "type")]
    pub(super) kind: Value,
    pub(super) in_reply_to: Value,
}

/// The type and the fields of the message in a line, for the trace and for breakpoints.
pub fn label(line: &[u8]) -> Label {
    let Ok(message) = Message::parse(line) else { return Label::default() };
    let Header { kind, in_reply_to } = message.header();
    // Cutting the text first could cut a secret in two.
    let body = secrets::redact(message.body.get());
    Label {
        kind: shown_type(&kind),
        reply: !in_reply_to.is_null(),
        text: format!("{body:.MAX_TRACED$}"),
        ..Label::default()
    }
}

/// The kind in the [`label`] of a message.
pub fn kind(line: &[u8]) -> String {
    Message::parse(line).map_or_default(|message| shown_type(&message.header().kind))
}

fn shown_type(kind: &Value) -> String {
    format!("{:.60}", secrets::redact(kind.as_str().unwrap_or_default()))
}

/// Writes a message as a line.
pub(super) fn line(src: &str, dest: &str, body: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Written<'a, B> {
        src: &'a str,
        dest: &'a str,
        body: &'a B,
    }
    let mut line = serde_json::to_vec(&Written { src, dest, body }).expect("JSON can be written as JSON");
    line.push(b'\n');
    line
}

/// Adds an `id` to a [`line`]. Maelstrom gives one to each message that it delivers, and programs may require
/// it.
pub(super) fn with_id(line: &[u8], id: u64) -> Vec<u8> {
    [format!(r#"{{"id":{id},"#).as_bytes(), &line[1..]].concat()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use random_lines::lines;

    #[test]
    fn a_message_has_a_sender_a_receiver_and_an_object() {
        let text = br#"{"id":7,"dest":"n2","src":"n\u0031","body":{"type":"gossip","seen":[1]}}"#;
        let message = Message::parse(text).unwrap();
        assert_eq!((&*message.src, &*message.dest, label(text).kind), ("n1", "n2", "gossip".to_owned()));
        assert_eq!(
            Message::parse(&line("n1", "n2", &message.body().unwrap())).unwrap().body(),
            message.body()
        );
        for (text, error) in [
            ("Starting...", "this is not JSON: "),
            ("", "this is not JSON: "),
            (r#"{"src":"n1","body":{}}"#, "this is not a message: missing field `dest`"),
            (r#"{"src":"n1","dest":"n2","body":[]}"#, "this is not a message: its body is not an object"),
        ] {
            let found = Message::parse(text.as_bytes()).unwrap_err();
            assert!(found.starts_with(error), "{text}: {found}");
        }
    }

    #[test]
    fn a_number_out_of_range_is_an_error() {
        let message =
            Message::parse(br#"{"src":"n1","dest":"c1","body":{"value":1e99999999999999999999}}"#).unwrap();
        assert!(message.body().unwrap_err().contains("exponent"));
    }

    proptest! {
        #[test]
        fn no_line_panics(line in lines(&["src", "dest", "body", "type"])) {
            if let Ok(message) = Message::parse(&line) {
                drop((message.body(), label(&line)));
            }
        }
    }
}
