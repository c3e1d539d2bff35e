//! A parser of EDN, the data notation of Clojure.

use std::fmt;

use rashomon_core::json::{Decimal, LongNumbers};
use serde_json::{Map, Number, Value};
use thiserror::Error;

/// How deep collections may be nested: far deeper than in any operation, and far from a stack overflow.
const MAX_DEPTH: usize = 64;

/// How many digits an integer may have in another radix than ten. Converting takes quadratic time.
const MAX_RADIX_DIGITS: usize = 4096;

/// One value of EDN.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Edn {
    /// `nil`
    Nil,
    /// `true` or `false`
    Bool(bool),
    /// An integer of at most 64 bits, or a float.
    Number(Number),
    /// Any other number, in its one spelling: a longer integer, a ratio, or a decimal fraction with its `M`.
    LongNumber(String),
    /// A string.
    Text(String),
    /// A character, such as `\a`.
    Character(char),
    /// A string in which half of a surrogate pair was replaced, and that half. It can only be a message.
    DamagedText(String, u16),
    /// `:name`, without the colon.
    Keyword(String),
    /// A bare name.
    Symbol(String),
    /// A vector or a list.
    Sequence(Vec<Edn>),
    /// A set, in the order written.
    Set(Vec<Edn>),
    /// A map, in the order written.
    Map(Vec<(Edn, Edn)>),
    /// A value and the tag before it, without the `#`.
    Tagged(String, Box<Edn>),
}

/// Why a text is not EDN.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("line {line}: {reason}")]
pub(super) struct EdnError {
    /// The 1-based line number.
    pub(super) line: usize,
    /// What is wrong there.
    pub(super) reason: String,
}

impl Edn {
    /// The value in JSON. Keywords, symbols, characters and long numbers become strings, and a set becomes a
    /// sorted list. The tag of a string or a collection is dropped.
    pub(super) fn into_json(self) -> Value {
        match self {
            Edn::Nil => Value::Null,
            Edn::Bool(yes) => Value::Bool(yes),
            Edn::Number(number) => Value::Number(number),
            Edn::Text(text)
            | Edn::DamagedText(text, _)
            | Edn::Keyword(text)
            | Edn::Symbol(text)
            | Edn::LongNumber(text) => Value::String(text),
            Edn::Character(character) => Value::String(character.into()),
            Edn::Sequence(list) => list.into_iter().map(Edn::into_json).collect(),
            Edn::Set(elements) => {
                let mut elements: Vec<Value> = elements.into_iter().map(Edn::into_json).collect();
                elements.sort_by_cached_key(|element| element.as_i64().ok_or_else(|| element.to_string()));
                Value::Array(elements)
            }
            Edn::Map(entries) => {
                let entries = entries.into_iter().map(|(key, value)| {
                    let key = match key.into_json() {
                        Value::String(text) => text,
                        other => other.to_string(),
                    };
                    (key, value.into_json())
                });
                Value::Object(entries.collect::<Map<String, Value>>())
            }
            Edn::Tagged(tag, value) => match value.into_json() {
                plain @ (Value::Null | Value::Bool(_) | Value::Number(_)) => format!("#{tag} {plain}").into(),
                other => other,
            },
        }
    }

    /// The text of a keyword or a string.
    pub(super) fn name(&self) -> Option<&str> {
        if let Edn::Keyword(name) | Edn::Text(name) = self { Some(name) } else { None }
    }

    /// The value without its tags.
    pub(super) fn untagged(&self) -> &Edn {
        if let Edn::Tagged(_, value) = self { value.untagged() } else { self }
    }

    /// Adds the long numbers and the strings of the value to those of its file. Fails if it cannot be kept
    /// exactly.
    pub(super) fn add_to(&self, numbers: &mut LongNumbers) -> Result<(), String> {
        match self {
            Edn::LongNumber(text) => numbers.add_number(text),
            Edn::Text(text) => numbers.add_string(text),
            Edn::DamagedText(_, half) => Err(format!("`\\u{half:04x}` is only half of a character")),
            Edn::Sequence(list) | Edn::Set(list) => list.iter().try_for_each(|value| value.add_to(numbers)),
            Edn::Map(entries) => entries.iter().try_for_each(|(key, value)| {
                key.add_to(&mut LongNumbers::default())?;
                value.add_to(numbers)
            }),
            Edn::Tagged(_, value) => value.add_to(numbers),
            Edn::Nil
            | Edn::Bool(_)
            | Edn::Number(_)
            | Edn::Character(_)
            | Edn::Keyword(_)
            | Edn::Symbol(_) => Ok(()),
        }
    }
}

/// Parses one value after another.
#[derive(Clone, Debug)]
pub(super) struct EdnReader<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl<'a> EdnReader<'a> {
    /// A reader of `text`, whose first line has the number `line`.
    pub(super) fn new(text: &'a str, line: usize) -> EdnReader<'a> {
        EdnReader { text, at: 0, line }
    }

    /// The next value and the line on which it begins, or `None` at the end of the text.
    pub(super) fn next_value(&mut self) -> Result<Option<(usize, Edn)>, EdnError> {
        match self.next_char()? {
            None => Ok(None),
            Some(_) => Ok(Some((self.line, self.value(0)?))),
        }
    }

    /// The first character of the next value, or `None` at the end of the text.
    pub(super) fn next_char(&mut self) -> Result<Option<char>, EdnError> {
        self.skip(0)?;
        Ok(self.peek())
    }

    /// The line of the next character.
    pub(super) fn line(&self) -> usize {
        self.line
    }

    /// The text that is left.
    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Skips `length` bytes.
    pub(super) fn advance(&mut self, length: usize) {
        self.line += self.rest()[..length].matches('\n').count();
        self.at += length;
    }

    fn wrong(&self, reason: impl fmt::Display) -> EdnError {
        EdnError { line: self.line, reason: reason.to_string() }
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn bump(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.at += next.len_utf8();
        self.line += usize::from(next == '\n');
        Some(next)
    }

    /// Skips white space, commas, comments and discarded values.
    fn skip(&mut self, depth: usize) -> Result<(), EdnError> {
        if depth > MAX_DEPTH {
            return Err(self.wrong(format!("values nested deeper than {MAX_DEPTH}")));
        }
        loop {
            match self.peek() {
                Some(next) if next.is_whitespace() || next == ',' => {
                    self.bump();
                }
                Some(';') => while self.bump().is_some_and(|next| next != '\n') {},
                Some('#') if self.rest().starts_with("#_") => {
                    self.bump();
                    self.bump();
                    self.skip(depth + 1)?;
                    self.value(depth + 1)?;
                }
                _ => return Ok(()),
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Edn, EdnError> {
        if depth > MAX_DEPTH {
            return Err(self.wrong(format!("values nested deeper than {MAX_DEPTH}")));
        }
        self.skip(depth)?;
        match self.peek() {
            None => Err(self.wrong("the text ends where a value was due")),
            Some('[') => self.sequence(']', depth).map(Edn::Sequence),
            Some('(') => self.sequence(')', depth).map(Edn::Sequence),
            Some('{') => self.map(depth),
            Some('"') => self.string(),
            Some('\\') => self.character(),
            Some('#') => self.dispatch(depth),
            Some('^') => {
                self.bump();
                self.value(depth + 1)?;
                self.value(depth + 1)
            }
            Some(closing @ (']' | ')' | '}')) => Err(self.wrong(format!("`{closing}` closes nothing"))),
            Some(_) => self.atom(),
        }
    }

    fn sequence(&mut self, closing: char, depth: usize) -> Result<Vec<Edn>, EdnError> {
        self.bump();
        let mut list = Vec::new();
        loop {
            self.skip(depth)?;
            match self.peek() {
                None => return Err(self.wrong(format!("the text ends before `{closing}`"))),
                Some(next) if next == closing => {
                    self.bump();
                    return Ok(list);
                }
                Some(_) => list.push(self.value(depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Edn, EdnError> {
        let list = self.sequence('}', depth)?;
        if list.len() % 2 == 1 {
            return Err(self.wrong("a map with a key and no value"));
        }
        let mut list = list.into_iter();
        let mut entries = Vec::with_capacity(list.len() / 2);
        while let (Some(key), Some(value)) = (list.next(), list.next()) {
            entries.push((key, value));
        }
        Ok(Edn::Map(entries))
    }

    fn string(&mut self) -> Result<Edn, EdnError> {
        self.bump();
        let (mut text, mut half) = (String::new(), None);
        loop {
            match self.bump() {
                None => return Err(self.wrong("the text ends inside a string")),
                Some('"') => break,
                Some('\\') => text.push(self.escape(&mut half)?),
                Some(next) => text.push(next),
            }
        }
        Ok(match half {
            None => Edn::Text(text),
            Some(half) => Edn::DamagedText(text, half),
        })
    }

    /// The character after a backslash. Half of a surrogate pair is replaced, and noted in `half`.
    fn escape(&mut self, half: &mut Option<u16>) -> Result<char, EdnError> {
        match self.bump() {
            Some('n') => Ok('\n'),
            Some('t') => Ok('\t'),
            Some('r') => Ok('\r'),
            Some('b') => Ok('\u{8}'),
            Some('f') => Ok('\u{c}'),
            Some(same @ ('"' | '\\' | '\'')) => Ok(same),
            Some('u') => {
                // A character beyond 16 bits is written as a surrogate pair.
                let first = self.code_unit()?;
                let mut second = None;
                if (0xd800..0xdc00).contains(&first) && self.rest().starts_with("\\u") {
                    self.advance(2);
                    second = Some(self.code_unit()?);
                }
                let character =
                    char::decode_utf16([first].into_iter().chain(second)).next().and_then(Result::ok);
                if character.is_none() {
                    half.get_or_insert(first);
                }
                Ok(character.unwrap_or(char::REPLACEMENT_CHARACTER))
            }
            Some(other) => Err(self.wrong(format!("`\\{other}` is not an escape sequence of a string"))),
            None => Err(self.wrong("the text ends inside a string")),
        }
    }

    /// The four digits after `\u`.
    fn code_unit(&mut self) -> Result<u16, EdnError> {
        let digits: String = (0..4).filter_map(|_| self.bump()).collect();
        u16::from_str_radix(&digits, 16).map_err(|_| self.wrong(format!("`\\u{digits}` is not a character")))
    }

    fn character(&mut self) -> Result<Edn, EdnError> {
        self.bump();
        let first = self.bump().ok_or_else(|| self.wrong("the text ends after `\\`"))?;
        let name = format!("{first}{}", self.word());
        let character = match name.as_str() {
            "newline" => '\n',
            "space" => ' ',
            "tab" => '\t',
            "return" => '\r',
            "formfeed" => '\u{c}',
            "backspace" => '\u{8}',
            other if other.chars().count() == 1 => first,
            other => {
                match other.strip_prefix('u').map(|code| u32::from_str_radix(code, 16).map(char::from_u32)) {
                    Some(Ok(Some(character))) => character,
                    _ => return Err(self.wrong(format!("`\\{other}` is not a character"))),
                }
            }
        };
        Ok(Edn::Character(character))
    }

    /// Parses a value that begins with `#`: a set, a tagged value, or another form that Clojure prints.
    fn dispatch(&mut self, depth: usize) -> Result<Edn, EdnError> {
        self.bump();
        match self.peek() {
            Some('{') => self.sequence('}', depth).map(Edn::Set),
            // JSON has no `##NaN` and `##Inf`, and no variables.
            Some('#' | '\'') => Ok(Edn::Symbol(format!("#{}", self.word()))),
            Some('"') => self.verbatim("regex", '"', '"'),
            Some('<') => self.verbatim("object", '<', '>'),
            _ => {
                let tag = self.word().to_owned();
                if tag.is_empty() {
                    return Err(self.wrong("`#` without a tag"));
                }
                Ok(Edn::Tagged(tag, Box::new(self.value(depth + 1)?)))
            }
        }
    }

    /// A regular expression `#"..."`, or an object `#<...>` of old versions of Clojure, as its text with a
    /// tag.
    fn verbatim(&mut self, tag: &str, opening: char, closing: char) -> Result<Edn, EdnError> {
        self.bump();
        let (start, mut depth) = (self.at, 1_usize);
        while depth > 0 {
            match self.bump() {
                None => return Err(self.wrong(format!("the text ends before `{closing}`"))),
                Some('\\') => drop(self.bump()),
                Some(next) if next == closing => depth -= 1,
                Some(next) => depth += usize::from(next == opening),
            }
        }
        Ok(Edn::Tagged(tag.to_owned(), Box::new(Edn::Text(self.text[start..self.at - 1].to_owned()))))
    }

    /// The longest run of characters that can stand in a bare word.
    fn word(&mut self) -> &'a str {
        let rest = self.rest();
        let ends = |next: char| {
            next.is_whitespace()
                || matches!(
                    next,
                    ',' | ';' | '"' | '(' | ')' | '[' | ']' | '{' | '}' | '\\' | '^' | '`' | '~'
                )
        };
        let length = rest.find(ends).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn atom(&mut self) -> Result<Edn, EdnError> {
        let word = self.word();
        let mut start = word.chars();
        match start.next() {
            None => {
                let next = self.peek().unwrap_or_default();
                Err(self.wrong(format!("`{next}` begins no value")))
            }
            Some(':') if word.len() > 1 => Ok(Edn::Keyword(word[1..].to_owned())),
            Some('0'..='9') => self.number(word),
            Some('+' | '-') if start.next().is_some_and(|next| next.is_ascii_digit()) => self.number(word),
            Some('.') if word == "..." => Err(self.wrong("`...` replaces values that were not printed")),
            Some(_) => Ok(match word {
                "nil" => Edn::Nil,
                "true" => Edn::Bool(true),
                "false" => Edn::Bool(false),
                other => Edn::Symbol(other.to_owned()),
            }),
        }
    }

    /// A number. Unlike in JSON, `1` and `1.0` are different values. `1M` is the integer, since SQL
    /// databases return sums and balances as decimals.
    fn number(&self, word: &str) -> Result<Edn, EdnError> {
        let unsupported = || self.wrong(format!("`{word:.80}` is not a supported number"));
        let decimal = word.trim_start_matches('+');
        if let Some(exact) = decimal.strip_suffix('M').filter(|_| !word.contains('r')) {
            let exact = Decimal::parse(exact).ok_or_else(unsupported)?.to_string();
            let is_whole = !exact.contains(['.', 'e']);
            return if is_whole { self.number(&exact) } else { Ok(Edn::LongNumber(format!("{exact}M"))) };
        }
        let decimal = decimal.strip_suffix('N').filter(|_| !word.contains('r')).unwrap_or(decimal);
        let (sign, unsigned) = decimal.strip_prefix('-').map_or((1, decimal), |rest| (-1, rest));
        let (radix, digits) = match (unsigned.as_bytes(), unsigned.split_once('r')) {
            (_, Some((radix, digits))) => {
                (radix.parse().ok().filter(|radix| (2..=36).contains(radix)), digits)
            }
            ([b'0', b'x' | b'X', ..], _) => (Some(16), &unsigned[2..]),
            ([b'0', ..], _) => (Some(8), unsigned),
            _ => (Some(10), unsigned),
        };
        let integer = radix.and_then(|radix| u64::from_str_radix(digits, radix).ok());
        if let Some(number) = integer.and_then(|integer| Number::from_i128(sign * i128::from(integer))) {
            return Ok(Edn::Number(number));
        }
        let is_integer = |part: &str| {
            !part.is_empty() && radix.is_some_and(|radix| part.chars().all(|digit| digit.is_digit(radix)))
        };
        if let Some(radix) = radix.filter(|_| is_integer(digits)) {
            let digits = match radix {
                10 => digits.trim_start_matches('0').to_owned(),
                _ if digits.len() <= MAX_RADIX_DIGITS => in_decimal(digits, radix),
                _ => return Err(self.wrong(format!("more than {MAX_RADIX_DIGITS} digits in radix {radix}"))),
            };
            return Ok(Edn::LongNumber(format!("{}{digits}", if sign < 0 { "-" } else { "" })));
        }
        // Clojure prints a ratio in its lowest terms.
        if digits.splitn(2, '/').all(is_integer) {
            return Ok(Edn::LongNumber(decimal.to_owned()));
        }
        let float = decimal.parse::<f64>().ok().filter(|_| decimal.contains(['.', 'e', 'E']));
        // Adding zero turns -0.0 into 0.0, which it equals.
        float.and_then(|float| Number::from_f64(float + 0.0)).map(Edn::Number).ok_or_else(unsupported)
    }
}

/// The decimal digits of an integer that is written in another radix.
fn in_decimal(digits: &str, radix: u32) -> String {
    // The lowest digit comes first.
    let mut decimal: Vec<u32> = Vec::new();
    for mut carry in digits.chars().filter_map(|digit| digit.to_digit(radix)) {
        for digit in &mut decimal {
            carry += *digit * radix;
            (*digit, carry) = (carry % 10, carry / 10);
        }
        while carry > 0 {
            decimal.push(carry % 10);
            carry /= 10;
        }
    }
    decimal.into_iter().rev().filter_map(|digit| char::from_digit(digit, 10)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::{Edn, EdnReader};

    fn read(text: &str) -> Result<Edn, String> {
        match EdnReader::new(text, 1).next_value() {
            Ok(Some((_, value))) => Ok(value),
            Ok(None) => Err("nothing".to_owned()),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn values_of_every_kind() {
        for (text, expected) in [
            ("nil", json!(null)),
            ("true", json!(true)),
            ("-12", json!(-12)),
            ("7N", json!(7)),
            ("[0x1f -0XFF 017 2r101 36rN 0]", json!([31, -255, 15, 5, 23, 0])),
            ("[1/3 18446744073709551616N ##NaN]", json!(["1/3", "18446744073709551616", "##NaN"])),
            ("#object[java.lang.Object 0x1e \"x\"]", json!(["java.lang.Object", 30, "x"])),
            ("[#\"\\d\\\"\" #<A <b>> #'a/b :a@n1]", json!(["\\d\\\"", "A <b>", "#'a/b", "a@n1"])),
            ("18446744073709551615", json!(18_446_744_073_709_551_615_u64)),
            ("1.5e3", json!(1500.0)),
            (":a.b/c", json!("a.b/c")),
            ("\"a\\n\\\"\\u0041\"", json!("a\n\"A")),
            ("\"\\t\\r\\b\\f\\\\\\'\"", json!("\t\r\u{8}\u{c}\\'")),
            ("[1 1.0 1M 1.50M 15e-1M]", json!([1, 1.0, 1, "1.5M", "1.5M"])),
            ("[-50.00M 0.0M 5e2M 010M]", json!([-50, 0, 500, 10])),
            ("1767000000.123456781M", json!("1767000000.123456781M")),
            ("-0x10000000000000001", json!("-18446744073709551617")),
            ("\"\\ud83d\\ude01\"", json!("😁")),
            ("[\\formfeed \\backspace]", json!(["\u{c}", "\u{8}"])),
            ("#{10 :a 9 #{2 1}}", json!([9, 10, "a", [1, 2]])),
            ("[\\newline \\space \\tab \\return \\x \\u0041]", json!(["\n", " ", "\t", "\r", "x", "A"])),
            ("[1, [2 nil] (3) #{4}]", json!([1, [2, null], [3], [4]])),
            ("{:a 1, \"b\" [2] 3 4}", json!({"a": 1, "b": [2], "3": 4})),
            ("[#inst \"2020\" #celsius 5]", json!(["2020", "#celsius 5"])),
            ("; note\n #_ [1 2] #_#_ 1 2 ^{:a 1} 5", json!(5)),
        ] {
            assert_eq!(read(text).map(Edn::into_json), Ok(expected), "{text}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for (text, expected) in [
            ("\n[1 2", "line 2: the text ends before `]`"),
            ("{:a}", "line 1: a map with a key and no value"),
            ("\"abc", "line 1: the text ends inside a string"),
            ("\n\n]", "line 3: `]` closes nothing"),
            ("12x", "line 1: `12x` is not a supported number"),
            ("[1 ...]", "line 1: `...` replaces values that were not printed"),
            ("99r1", "line 1: `99r1` is not a supported number"),
            ("\"\\q\"", "line 1: `\\q` is not an escape sequence of a string"),
            ("\\ud83d", "line 1: `\\ud83d` is not a character"),
            ("# 1", "line 1: `#` without a tag"),
            ("~x", "line 1: `~` begins no value"),
        ] {
            assert_eq!(read(text), Err(expected.to_owned()), "{text}");
        }
    }

    #[test]
    fn depth_is_bounded() {
        for opening in ["[", "{", "#_", "#a ", "^", "#{", "^#_"] {
            let error = read(&opening.repeat(100_000)).unwrap_err();
            assert!(error.contains("nested deeper") || error.contains("text ends"), "{error}");
        }
        assert!(read(&"[".repeat(1000)).unwrap_err().contains("nested deeper than 64"));
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "[\\[\\]{}()#_^:;,\"\\\\a0-9.+N\n \u{e9}-]{0,40}") {
            let _ = read(&text);
        }
    }
}
