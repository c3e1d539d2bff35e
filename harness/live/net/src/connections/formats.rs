//! Decodes messages in JSON, MessagePack or XML-RPC, and finds their type.

use quick_xml::events::Event;
use rashomon_core::{Map, Value};
use serde_json::json;

/// The longest header before a message, such as its length or its type.
const MAX_HEADER: usize = 8;
const MAX_DEPTH: usize = 32;
const MAX_TYPE: usize = 40;
/// The fields that usually have the type of a message, the likeliest first. A name may be longer at its
/// start, as in `msg_type`, for the first of these only.
const TYPE_FIELDS: [&str; 8] = ["type", "kind", "method", "rpc", "op", "cmd", "action", "command"];

/// The first message in these bytes. `None` if it has another format, or is incomplete.
pub(super) fn decode(data: &[u8]) -> Option<Value> {
    let mut starts = 0..=MAX_HEADER.min(data.len());
    starts
        .find_map(|start| json(data, start).or_else(|| message_pack(&data[start..])))
        .or_else(|| xml_rpc(data))
}

fn json(data: &[u8], start: usize) -> Option<Value> {
    let (header, rest) = data.split_at(start);
    // In `charge [17]`, the word is the type of the message.
    let is_command = header.is_ascii()
        && header.iter().any(u8::is_ascii_alphabetic)
        && !header.iter().any(u8::is_ascii_control);
    if is_command || !matches!(rest.first(), Some(b'{' | b'[')) {
        return None;
    }
    serde_json::Deserializer::from_slice(rest).into_iter().next()?.ok()
}

/// Nearly any bytes begin with a value of MessagePack. So they must be maps and arrays up to their end, and
/// have a string.
fn message_pack(mut data: &[u8]) -> Option<Value> {
    let mut values = Vec::new();
    while let Some(marker) = data.first() {
        if !matches!(marker, 0x80..=0x9f | 0xdc..=0xdf) {
            return None;
        }
        values.push(to_json(rmpv::decode::read_value_with_max_depth(&mut data, MAX_DEPTH).ok()?)?);
    }
    values.into_iter().next().filter(has_string)
}

fn has_string(value: &Value) -> bool {
    match value {
        Value::Object(fields) => !fields.is_empty(),
        Value::Array(elements) => elements.iter().any(has_string),
        other => other.is_string(),
    }
}

/// `None` for a map whose keys are neither strings nor integers.
fn to_json(value: rmpv::Value) -> Option<Value> {
    let bytes = |bytes: &[u8]| match str::from_utf8(bytes) {
        Ok(text) => text.to_owned(),
        Err(_) => format!("({} bytes)", bytes.len()),
    };
    Some(match value {
        rmpv::Value::Nil => Value::Null,
        rmpv::Value::Boolean(flag) => flag.into(),
        rmpv::Value::Integer(number) => number.as_i64().map_or_else(|| json!(number.as_u64()), Value::from),
        rmpv::Value::F32(number) => number.into(),
        rmpv::Value::F64(number) => number.into(),
        rmpv::Value::String(text) => bytes(text.as_bytes()).into(),
        rmpv::Value::Binary(data) | rmpv::Value::Ext(_, data) => bytes(&data).into(),
        rmpv::Value::Array(elements) => elements.into_iter().map(to_json).collect::<Option<_>>()?,
        rmpv::Value::Map(entries) => {
            let field = |(name, value)| match to_json(name)? {
                Value::String(name) => Some((name, to_json(value)?)),
                Value::Number(name) => Some((name.to_string(), to_json(value)?)),
                _ => None,
            };
            entries.into_iter().map(field).collect::<Option<Map<_, _>>>()?.into()
        }
    })
}

/// A call as `{"method": ..., "params": [...]}`, and a response without the method. The list has all values
/// and the names of members in their order, without their nesting.
fn xml_rpc(data: &[u8]) -> Option<Value> {
    let start = data.trim_ascii_start();
    if !start.starts_with(b"<?xml") && !start.starts_with(b"<method") {
        return None;
    }
    let mut reader = quick_xml::Reader::from_reader(start);
    let mut texts: Vec<Value> = Vec::new();
    loop {
        match reader.read_event().ok()? {
            Event::Text(text) if !text.trim_ascii().is_empty() => {
                let text = text.trim_ascii();
                texts.push(text.parse::<i64>().map_or_else(|_| text.into(), Value::from));
            }
            Event::End(tag) if tag.name().as_ref() == "methodCall" => {
                let (method, params) = texts.split_first()?;
                return Some(json!({"method": method, "params": params}));
            }
            Event::End(tag) if tag.name().as_ref() == "methodResponse" => return Some(texts.into()),
            Event::Eof => return None,
            _ => {}
        }
    }
}

/// The type of a message, such as `AppendEntries`.
pub(super) fn type_of(message: &Value) -> Option<String> {
    match message {
        Value::Object(fields) => {
            // Rust and Protocol Buffers write a variant as an object with one field.
            let variant =
                fields.iter().next().filter(|(_, content)| fields.len() == 1 && content.is_object());
            let in_envelope = || fields.values().filter_map(Value::as_object).find_map(field_with_type);
            field_with_type(fields).or_else(|| identifier(variant?.0)).or_else(in_envelope)
        }
        // MessagePack-RPC has two numbers before the method.
        Value::Array(elements) => identifier(elements.iter().take(3).find_map(Value::as_str)?),
        _ => None,
    }
}

fn field_with_type(fields: &Map<String, Value>) -> Option<String> {
    TYPE_FIELDS.iter().enumerate().find_map(|(rank, wanted)| {
        let (_, value) = fields.iter().find(|(name, _)| {
            let name = name.to_ascii_lowercase();
            name == *wanted || rank == 0 && name.ends_with(wanted)
        })?;
        match value {
            Value::String(text) => identifier(text),
            Value::Number(number) => {
                number.as_u64().filter(|code| *code < 256).map(|code| format!("{wanted} {code}"))
            }
            _ => None,
        }
    })
}

/// The first word of a text, if a program could have given that name to a type or a method.
fn identifier(text: &str) -> Option<String> {
    let word = text.split(' ').next()?;
    let is_name = word.len() <= MAX_TYPE
        && word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && word.matches(|c: char| c.is_ascii_digit()).count() <= 1;
    is_name.then(|| word.to_owned())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_type_is_found_in_each_format() {
        let call = "<?xml version='1.0'?>\n<methodCall>\n<methodName>request_vote</methodName>\n<params><param>\
                    <value><int>3</int></value></param></params></methodCall>";
        let messages: [(&[u8], Option<&str>); 12] = [
            (br#"{"term": 3, "command": "set x", "msgType": "AppendEntries"}"#, Some("AppendEntries")),
            (br#"{"src": "n1", "body": {"type": "p2a"}}"#, Some("p2a")),
            (br#"{"RequestVote": {"term": 3}}"#, Some("RequestVote")),
            (b"\0\0\0{{\"type\": 2}{\"type\": 3}", Some("type 2")),
            (b"11\n{\"op\":\"a\"}", Some("a")),
            (br#"{"type": "3f9a07c2"}"#, None),
            (b"\x82\xa4term\x03\xa4type\xa4vote", Some("vote")),
            (b"\0\0\0\x09\x94\x00\x07\xa4vote\x90", Some("vote")),
            (b"\x82\xa4term\x03\xa4type\xa4vo", None),
            (b"\x92\x01\x02", None),
            (b"charge [\"tea\"]", None),
            (call.as_bytes(), Some("request_vote")),
        ];
        for (data, expected) in messages {
            assert_eq!(
                decode(data).as_ref().and_then(type_of).as_deref(),
                expected,
                "{}",
                data.escape_ascii()
            );
        }
        assert_eq!(decode(call.as_bytes()), Some(json!({"method": "request_vote", "params": [3]})));
    }

    proptest! {
        #[test]
        fn no_message_panics(start in 0..5_usize, rest in proptest::collection::vec(any::<u8>(), 0..60)) {
            let starts: [&[u8]; 5] = [b"", b"{", b"\x93", b"\xdd\xff\xff", b"<methodCall>"];
            decode(&[starts[start], &rest].concat()).as_ref().and_then(type_of);
        }
    }
}
