//! A fast parser for one event in JSON or EDN. It makes one pass over the text, and builds no intermediate
//! tree.
//!
//! It parses the usual spelling of events and returns `None` for any other, which the general parsers then
//! read. So it affects only the speed.

use rashomon_core::{Kind, Op, Process, Time, Value, json};

/// How an event is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    /// As a JSON object.
    Json,
    /// As an EDN map.
    Edn,
}

/// Parses a client's event into `op`. Returns whether the text has an index, and whether it has a time; a
/// missing one is meaningless in `op`. Returns `None` if the spelling is unusual, and `op` may then be partly
/// overwritten.
pub fn op(text: &[u8], notation: Notation, op: &mut Op) -> Option<(bool, bool)> {
    parse_op(text, notation, op, |scanner, value| scanner.value(value, 0))
}

/// Like [`op`], but a value that is a list or an object of JSON is only validated, and becomes `null`.
pub(crate) fn op_without_collections(text: &[u8], notation: Notation, op: &mut Op) -> Option<(bool, bool)> {
    parse_op(text, notation, op, |scanner, value| match (notation, scanner.peek()?) {
        (Notation::Json, b'[' | b'{') => {
            *value = Value::Null;
            scanner.skip_json(0)
        }
        _ => scanner.value(value, 0),
    })
}

fn parse_op(
    text: &[u8],
    notation: Notation,
    op: &mut Op,
    parse_value: impl Fn(&mut Scanner<'_>, &mut Value) -> Option<()>,
) -> Option<(bool, bool)> {
    let event = event(text, notation, |scanner, _| parse_value(scanner, &mut op.value))?;
    let OpHeader { index, time, kind, process, f } = event.header;
    (op.kind, op.process) = (kind?, Process::Client(process?));
    (op.index, op.time) = (index.unwrap_or(0), Time(time.unwrap_or(0)));
    if !event.has_value {
        op.value = Value::Null;
    }
    if op.f != f? {
        op.f.clear();
        op.f.push_str(f?);
    }
    for (field, text) in [&mut op.key, &mut op.error, &mut op.node].into_iter().zip(event.strings) {
        match text {
            Some(text) => {
                let field = field.get_or_insert_default();
                field.clear();
                field.push_str(text);
            }
            None => *field = None,
        }
    }
    Some((index.is_some(), time.is_some()))
}

/// An event without its value.
#[derive(Clone, Copy, Debug)]
pub struct Event<'t> {
    /// The index, time, type, process and name of the event.
    pub header: OpHeader<'t>,
    /// Its key, error and node.
    strings: [Option<&'t str>; 3],
    /// Whether it has a value.
    pub has_value: bool,
    /// The types of the keys in its value.
    pub keys: KeyTypes,
}

/// The types of the keys that [`Scanner::key`] has parsed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyTypes {
    /// Whether one was a string.
    pub has_string: bool,
    /// Whether one was a keyword.
    pub has_keyword: bool,
}

/// Parses an event; `None` if anything is unusual. `parse_value` parses the value, and gets the header as it
/// is known until then.
pub fn event<'t>(
    text: &'t [u8],
    notation: Notation,
    mut parse_value: impl FnMut(&mut Scanner<'t>, &OpHeader<'t>) -> Option<()>,
) -> Option<Event<'t>> {
    let mut scanner = Scanner::new(text, notation);
    let (mut header, mut first) = OpHeader::begin(&mut scanner)?;
    let (mut strings, mut has_value) = ([None; 3], false);
    while !scanner.close(b'}', first)? {
        first = false;
        let name = scanner.field_name()?;
        if header.read_field(name, &mut scanner)? {
            continue;
        }
        if name == b"value" && !has_value {
            parse_value(&mut scanner, &header)?;
            has_value = true;
            continue;
        }
        let text = &mut strings[[&b"key"[..], b"error", b"node"].iter().position(|one| *one == name)?];
        text.is_none().then_some(())?;
        // An op does not show whether its key was a keyword, which could merge with a string.
        *text = Some(if name == b"key" { scanner.quoted()? } else { scanner.word()? });
    }
    scanner.is_at_end().then_some(Event { header, strings, has_value, keys: scanner.keys })
}

/// The index, time, type, process and name of an event, which most tools write before its other fields. Each
/// may occur only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpHeader<'t> {
    /// The index.
    pub index: Option<u64>,
    /// The time in nanoseconds.
    pub time: Option<u64>,
    /// The type.
    pub kind: Option<Kind>,
    /// The process of a client.
    pub process: Option<u64>,
    /// The name of the operation.
    pub f: Option<&'t str>,
}

impl<'t> OpHeader<'t> {
    /// Opens an event, and parses the header if it is complete and comes first. Returns whether the next
    /// field is the first.
    fn begin(scanner: &mut Scanner<'t>) -> Option<(OpHeader<'t>, bool)> {
        if let Some((header, rest)) = OpHeader::usual(*scanner) {
            *scanner = rest;
            return Some((header, false));
        }
        scanner.open(b'{')?;
        Some((OpHeader::default(), true))
    }

    /// The fastest path: parses a JSON header with all fields in their usual order and without spaces. Also
    /// returns a scanner for the rest of the event.
    fn usual(mut scanner: Scanner<'t>) -> Option<(OpHeader<'t>, Scanner<'t>)> {
        scanner.literal(b"{\"index\":")?;
        let index = Some(scanner.count()?);
        scanner.literal(b",\"time\":")?;
        let time = Some(scanner.count()?);
        scanner.literal(b",\"type\":")?;
        let kind = Some(scanner.kind()?);
        scanner.literal(b",\"process\":")?;
        let process = Some(scanner.count()?);
        scanner.literal(b",\"f\":")?;
        let f = Some(scanner.word()?);
        Some((OpHeader { index, time, kind, process, f }, scanner))
    }

    /// Parses the field of this name. Returns whether it belongs to the header and was not there before.
    #[expect(
        clippy::inline_always,
        reason = "every field of every event passes here, and one more call for each can be measured"
    )]
    #[inline(always)]
    fn read_field(&mut self, name: &[u8], scanner: &mut Scanner<'t>) -> Option<bool> {
        match name {
            b"index" if self.index.is_none() => self.index = Some(scanner.count()?),
            b"time" if self.time.is_none() => self.time = Some(scanner.count()?),
            b"process" if self.process.is_none() => self.process = Some(scanner.count()?),
            b"type" if self.kind.is_none() => self.kind = Some(scanner.kind()?),
            b"f" if self.f.is_none() => self.f = Some(scanner.word()?),
            _ => return Some(false),
        }
        Some(true)
    }
}

/// Lists nested deeper are left to the general parsers.
const MAX_DEPTH: usize = 4;

/// A cursor in a text. If a method fails by returning `None`, the position is unspecified afterwards.
#[derive(Clone, Copy, Debug)]
pub struct Scanner<'t> {
    text: &'t [u8],
    at: usize,
    notation: Notation,
    keys: KeyTypes,
}

impl<'t> Scanner<'t> {
    /// Creates a scanner at the start of `text`.
    pub fn new(text: &'t [u8], notation: Notation) -> Scanner<'t> {
        Scanner { text, at: 0, notation, keys: KeyTypes::default() }
    }

    /// Whether only spaces are left.
    pub fn is_at_end(&mut self) -> bool {
        self.skip_spaces();
        self.at == self.text.len()
    }

    /// The text that is left.
    #[inline]
    fn rest(&self) -> &'t [u8] {
        &self.text[self.at..]
    }

    /// The next byte.
    #[inline]
    pub fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    /// Skips this text.
    #[inline]
    pub fn literal<const N: usize>(&mut self, text: &[u8; N]) -> Option<()> {
        (self.rest().first_chunk::<N>()? == text).then(|| self.at += N)
    }

    /// Skips spaces; in EDN commas are spaces.
    #[inline]
    pub fn skip_spaces(&mut self) {
        let comma = self.notation == Notation::Edn;
        while let Some(b' ' | b'\t' | b'\r' | b'\n' | b',') = self.peek() {
            if self.peek() == Some(b',') && !comma {
                return;
            }
            self.at += 1;
        }
    }

    /// Skips spaces and an opening bracket.
    #[inline]
    pub fn open(&mut self, bracket: u8) -> Option<()> {
        self.skip_spaces();
        self.byte(bracket)
    }

    /// Skips this byte.
    #[inline]
    pub fn byte(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    /// Skips the closing bracket of a collection and returns true, or goes to the next element, past the
    /// comma that JSON needs.
    #[expect(clippy::inline_always, reason = "it stands before every element of every list")]
    #[inline(always)]
    pub fn close(&mut self, bracket: u8, first: bool) -> Option<bool> {
        match self.rest() {
            [byte, ..] if *byte == bracket => {
                self.at += 1;
                Some(true)
            }
            // Most writers put no spaces between elements.
            [b',', b'"' | b'[' | b'n' | b'0'..=b'9', ..] if !first && self.notation == Notation::Json => {
                self.at += 1;
                Some(false)
            }
            _ => self.close_after_spaces(bracket, first),
        }
    }

    fn close_after_spaces(&mut self, bracket: u8, first: bool) -> Option<bool> {
        self.skip_spaces();
        if self.peek()? == bracket {
            self.at += 1;
            return Some(true);
        }
        if self.notation == Notation::Json && !first {
            self.byte(b',')?;
            self.skip_spaces();
            (self.peek()? != bracket).then_some(())?;
        }
        Some(false)
    }

    /// Parses the name of a field, and moves to its value.
    pub fn field_name(&mut self) -> Option<&'t [u8]> {
        let name = match self.notation {
            Notation::Json => {
                let name = self.plain()?;
                self.skip_spaces();
                self.byte(b':')?;
                name
            }
            Notation::Edn => self.keyword()?,
        };
        self.skip_spaces();
        Some(name)
    }

    /// A string without escapes.
    pub fn quoted(&mut self) -> Option<&'t str> {
        std::str::from_utf8(self.plain()?).ok()
    }

    /// The bytes of a string without escapes, which may not be UTF-8.
    fn plain(&mut self) -> Option<&'t [u8]> {
        self.byte(b'"')?;
        let rest = &self.text[self.at..];
        let length = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20))?;
        (rest[length] == b'"').then_some(())?;
        self.at += length + 1;
        Some(&rest[..length])
    }

    fn keyword(&mut self) -> Option<&'t [u8]> {
        self.byte(b':')?;
        let rest = &self.text[self.at..];
        let ends = |byte: &u8| !(byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        let length = rest.iter().position(ends)?;
        (length > 0).then_some(())?;
        self.at += length;
        Some(&rest[..length])
    }

    /// A string, or in EDN a keyword.
    #[inline]
    pub fn word(&mut self) -> Option<&'t str> {
        std::str::from_utf8(self.bytes()?).ok()
    }

    /// Like [`Scanner::word`], for the key of a micro-op.
    #[inline]
    pub fn key(&mut self) -> Option<&'t str> {
        let is_keyword = self.peek()? == b':';
        self.keys.has_keyword |= is_keyword;
        self.keys.has_string |= !is_keyword;
        self.word()
    }

    fn bytes(&mut self) -> Option<&'t [u8]> {
        if self.peek()? == b':' && self.notation == Notation::Edn { self.keyword() } else { self.plain() }
    }

    /// Skips a string, or in EDN a keyword, if it is this one. Returns whether it was.
    #[inline]
    pub fn skip_word(&mut self, word: &str) -> bool {
        let Some(rest) = self.text.get(self.at + 1..).and_then(|rest| rest.strip_prefix(word.as_bytes()))
        else {
            return false;
        };
        let quoted = self.peek() == Some(b'"');
        let is_it = if quoted {
            rest.first() == Some(&b'"')
        } else {
            self.notation == Notation::Edn
                && self.peek() == Some(b':')
                && matches!(rest.first(), Some(b' ' | b','))
        };
        if is_it {
            self.at += 1 + word.len() + usize::from(quoted);
        }
        is_it
    }

    /// An integer that is not negative.
    pub fn count(&mut self) -> Option<u64> {
        u64::try_from(self.integer()?).ok()
    }

    /// An integer of at most 18 digits.
    #[inline]
    pub fn integer(&mut self) -> Option<i64> {
        let negative = self.peek()? == b'-';
        let rest = self.text.get(self.at + usize::from(negative)..)?;
        // With too many digits this wraps around, and is refused below.
        let (mut integer, mut digits) = (0_i64, 0);
        let end = loop {
            let byte = *rest.get(digits)?;
            let digit = byte.wrapping_sub(b'0');
            if digit > 9 {
                break byte;
            }
            integer = integer.wrapping_mul(10).wrapping_add(digit.into());
            digits += 1;
        };
        let plain = digits == 1 || ((2..=18).contains(&digits) && rest[0] != b'0');
        let ends = matches!(end, b' ' | b',' | b']' | b'}' | b'\t' | b'\r' | b'\n');
        (plain && ends).then_some(())?;
        // The general parsers read `-0` as a decimal number.
        (!(negative && integer == 0)).then_some(())?;
        self.at += usize::from(negative) + digits;
        Some(if negative { -integer } else { integer })
    }

    /// Skips `null` in JSON, or `nil` in EDN.
    #[inline]
    pub fn null(&mut self) -> Option<()> {
        let word: &[u8] = match self.notation {
            Notation::Json => b"null",
            Notation::Edn => b"nil",
        };
        let found = self.text[self.at..].starts_with(word);
        self.at += word.len();
        let ends = matches!(self.peek()?, b' ' | b',' | b']' | b'}');
        (found && ends).then_some(())
    }

    /// The type of an event.
    pub fn kind(&mut self) -> Option<Kind> {
        Some(match self.bytes()? {
            b"invoke" => Kind::Invoke,
            b"ok" => Kind::Ok,
            b"fail" => Kind::Fail,
            b"info" => Kind::Info,
            _ => return None,
        })
    }

    /// A value of nulls, booleans, integers, strings, lists, and objects of JSON.
    pub fn value(&mut self, into: &mut Value, depth: usize) -> Option<()> {
        match self.peek()? {
            b'n' => {
                self.null()?;
                *into = Value::Null;
            }
            b'0'..=b'9' | b'-' => *into = Value::from(self.integer()?),
            b'"' => {
                let text = self.quoted()?;
                match into {
                    Value::String(held) => {
                        held.clear();
                        held.push_str(text);
                    }
                    _ => *into = Value::from(text),
                }
            }
            b'[' if depth < MAX_DEPTH => {
                self.byte(b'[')?;
                let mut list = Vec::new();
                while !self.close(b']', list.is_empty())? {
                    let mut next = Value::Null;
                    self.value(&mut next, depth + 1)?;
                    list.push(next);
                }
                *into = Value::Array(list);
            }
            b'{' if self.notation == Notation::Json => {
                let mut values = serde_json::Deserializer::from_slice(self.rest()).into_iter();
                *into = values.next()?.ok().filter(json::is_exact)?;
                self.at += values.byte_offset();
            }
            b't' | b'f' => *into = Value::Bool(self.boolean()?),
            _ => return None,
        }
        Some(())
    }

    /// Skips a value of JSON that consists of nulls, booleans, integers, strings, lists and objects.
    fn skip_json(&mut self, depth: usize) -> Option<()> {
        match self.peek()? {
            b'n' => self.null(),
            b'0'..=b'9' | b'-' => self.integer().map(drop),
            b'"' => self.quoted().map(drop),
            b't' | b'f' => self.boolean().map(drop),
            opening @ (b'[' | b'{') if depth < MAX_DEPTH => {
                self.byte(opening)?;
                let (closing, mut first) = (if opening == b'[' { b']' } else { b'}' }, true);
                while !self.close(closing, std::mem::take(&mut first))? {
                    if opening == b'{' {
                        self.field_name()?.is_ascii().then_some(())?;
                    }
                    self.skip_json(depth + 1)?;
                }
                Some(())
            }
            _ => None,
        }
    }

    fn boolean(&mut self) -> Option<bool> {
        let boolean = self.text[self.at..].starts_with(b"true");
        let word: &[u8] = if boolean { b"true" } else { b"false" };
        self.text[self.at..].starts_with(word).then_some(())?;
        self.at += word.len();
        matches!(self.peek()?, b' ' | b',' | b']' | b'}').then_some(boolean)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::{Kind, Op, Process, Value};

    use super::{Notation, Scanner, op, op_without_collections};

    fn blank() -> Op {
        Op::new(Process::Nemesis, Kind::Fail, "before", Value::from("before"))
    }

    const FULL: &str = r#"{"index":3,"time":9,"type":"fail","process":2,"f":"cas","value":[1,[-2,"x",null,true]],"key":"k","error":"no","node":"n1"}"#;

    #[test]
    fn an_op_is_read_as_serde_reads_it() {
        let mut read = blank();
        assert_eq!(op(FULL.as_bytes(), Notation::Json, &mut read), Some((true, true)));
        assert_eq!(read, serde_json::from_str(FULL).unwrap());
        let bare = r#"{"type": "invoke", "process": 0, "f": "read"}"#;
        assert_eq!(op(bare.as_bytes(), Notation::Json, &mut read), Some((false, false)));
        assert_eq!(read, Op::new(Process::Client(0), Kind::Invoke, "read", Value::Null));
        let edn = "{:process 4, :type :ok, :f :write, :value [1 nil], :index 7}";
        assert_eq!(op(edn.as_bytes(), Notation::Edn, &mut read), Some((true, false)));
        assert_eq!((read.index, &read.value), (7, &serde_json::json!([1, null])));
    }

    #[test]
    fn unusual_ops_are_left_to_the_general_parser() {
        for (from, to) in [
            ("\"fail\"", "\"failed\""),
            ("\"process\":2", "\"process\":\"nemesis\""),
            ("\"process\":2", "\"process\":2.0"),
            ("\"key\":\"k\"", "\"key\":7"),
            ("\"key\":\"k\"", "\"key\":\"k\",\"key\":\"k\""),
            ("\"error\":\"no\"", "\"error\":\"\\n\""),
            ("-2", "-2.5"),
            ("-2", "-0"),
            ("-2", "[[[[1]]]]"),
            ("true", "truer"),
            ("null", "{\"a\":1.0}"),
            ("\"f\":\"cas\",", ""),
            ("\"node\"", "\"extra\""),
        ] {
            assert!(FULL.contains(from));
            let line = FULL.replacen(from, to, 1);
            assert_eq!(op(line.as_bytes(), Notation::Json, &mut blank()), None, "{line}");
        }
    }

    #[test]
    fn a_collection_is_skipped_only_if_it_is_valid_and_exact() {
        let read = |value: &str| {
            let line = format!(r#"{{"type":"ok","process":0,"f":"get","value":{value},"node":"n1"}}"#);
            let mut read = blank();
            op_without_collections(line.as_bytes(), Notation::Json, &mut read)?;
            assert_eq!(read.node.as_deref(), Some("n1"));
            Some(read.value)
        };
        for value in ["{}", "[]", r#"{"a": [1, -2, "}"], "b":{"c":null,"d":true}}"#] {
            assert_eq!(read(value), Some(Value::Null), "{value}");
        }
        assert_eq!(read("false"), Some(Value::Bool(false)));
        for value in [r#"{"a":1,}"#, r#"{"a"}"#, "{1:2}", "[1 2]", "[1}", "[0.1]", "[99999999999999999999]"] {
            assert_eq!(read(value), None, "{value}");
        }
    }

    #[test]
    fn integers_of_every_length() {
        for digits in 1..=20 {
            let number: String = "9870123456".chars().cycle().take(digits).collect();
            for (sign, behind) in [("", ","), ("-", "]"), ("", ",1234567890"), ("-", "} 12345678"), ("", "x")]
            {
                let text = format!("{sign}{number}{behind}");
                let read = Scanner::new(text.as_bytes(), Notation::Json).integer();
                let expected = format!("{sign}{number}").parse().ok();
                assert_eq!(read, expected.filter(|_| digits <= 18 && behind != "x"), "{text}");
            }
        }
        for text in ["007,", "0000000000,", "-0,", "-,", ",", "", "12", "1234567\u{ff}90,", "12345678:"] {
            assert_eq!(Scanner::new(text.as_bytes(), Notation::Json).integer(), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn both_parsers_agree(
            text in r#"\{("(index|time|process)":[0-9]{1,2},|"type":"(ok|info)",|"f":"f",|"value":([0-9-]{1,3}|"[a-z]{0,2}"|\[[0-9,]{0,4}\]|null|true|false),|"(key|node)":"[a-z]",){3,7}"error":"e" ?\}"#,
        ) {
            let mut read = blank();
            if let Some((index, time)) = op(text.as_bytes(), Notation::Json, &mut read) {
                match serde_json::from_str::<Op>(&text) {
                    Ok(slow) => prop_assert_eq!(read, slow),
                    Err(error) => prop_assert!(!(index && time), "{}: {}", text, error),
                }
            }
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..40), cut in 0..FULL.len()) {
            let line = [&FULL.as_bytes()[..cut], &bytes].concat();
            for notation in [Notation::Json, Notation::Edn] {
                let _ = op(&line, notation, &mut blank());
            }
        }
    }
}
