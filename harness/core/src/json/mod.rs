//! Parses JSON so that two values are equal exactly if JSON says so. Histories and replies are parsed here.
//!
//! `serde_json` alone rounds long numbers, and distinguishes `1.0` from `1`. Here each number has one form,
//! however it is spelled:
//!
//! - an integer, if it is whole and fits into 64 bits;
//! - a float, if it has a fraction and is the shortest spelling of that float;
//! - or else a string with all its digits. That is a *long number*.
//!
//! The feature `arbitrary_precision` of `serde_json` would keep long numbers. But it is slow, and it would
//! change how the programs of our users deserialize their own types.

mod decimal;
mod long_numbers;

use std::collections::BTreeMap;

use serde::de::Error as _;
use serde_json::value::RawValue;
use serde_json::{Error, Map, Result, Value};

pub use decimal::Decimal;
pub use long_numbers::LongNumbers;

/// How many levels of lists and objects a value may have.
pub const MAX_DEPTH: usize = 128;

/// Parses one value. If the text is JSON that cannot be kept, as when it is nested too deeply, the error
/// [is about data](Error::is_data), and not about syntax.
pub fn parse(text: impl AsRef<[u8]>) -> Result<Value> {
    parse_with(text.as_ref(), None)
}

/// Like [`parse`], for a text that must be an object.
pub fn parse_object(text: impl AsRef<[u8]>) -> Result<Map<String, Value>> {
    match parse(text)? {
        Value::Object(fields) => Ok(fields),
        _ => Err(Error::custom("expected an object")),
    }
}

/// The message of an error without its line and column.
pub fn reason(error: &Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason).to_owned()
}

/// Whether a value that `serde_json` has parsed is certainly the one that [`parse`] returns.
pub fn is_exact(value: &Value) -> bool {
    match value {
        Value::Number(number) => !number.is_f64(),
        Value::Array(list) => list.iter().all(is_exact),
        Value::Object(fields) => fields.values().all(is_exact),
        Value::Null | Value::Bool(_) | Value::String(_) => true,
    }
}

fn parse_with(text: &[u8], mut seen: Option<&mut LongNumbers>) -> Result<Value> {
    match serde_json::from_slice(text) {
        Ok(value) if is_exact(&value) => {
            seen.map_or(Ok(()), |seen| seen.add_strings(&value)).map_err(Error::custom)?;
            Ok(value)
        }
        _ => parse_raw(serde_json::from_slice(text)?, 0, &mut seen),
    }
}

/// The slow path, which sees the text of each number. `depth` is the number of levels around the value.
fn parse_raw(raw: &RawValue, depth: usize, seen: &mut Option<&mut LongNumbers>) -> Result<Value> {
    let text = raw.get();
    // A position within this part would mislead.
    let refused = |error: Error| Error::custom(reason(&error));
    match text.as_bytes().first() {
        Some(b'[' | b'{') if depth == MAX_DEPTH => {
            Err(Error::custom(format!("values nested deeper than {MAX_DEPTH} levels, which is the limit")))
        }
        Some(b'[') => {
            let list: Vec<&RawValue> = serde_json::from_str(text).map_err(refused)?;
            list.into_iter().map(|raw| parse_raw(raw, depth + 1, seen)).collect()
        }
        Some(b'{') => {
            let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).map_err(refused)?;
            fields.into_iter().map(|(name, raw)| Ok((name, parse_raw(raw, depth + 1, seen)?))).collect()
        }
        Some(b'-' | b'0'..=b'9') => {
            let decimal = Decimal::parse(text)
                .ok_or_else(|| Error::custom(format!("the exponent of {text:.40} has more than 64 bits")))?;
            let value = decimal.to_value();
            if let (Some(seen), Value::String(digits)) = (seen, &value) {
                seen.add_number(digits).map_err(Error::custom)?;
            }
            Ok(value)
        }
        _ => {
            let value = serde_json::from_str(text).map_err(refused)?;
            seen.as_mut().map_or(Ok(()), |seen| seen.add_strings(&value)).map_err(Error::custom)?;
            Ok(value)
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_are_equal_exactly_if_they_have_the_same_magnitude() {
        let groups: &[(&[&str], Value)] = &[
            (&["1", "1.0", "10e-1", "0.1E+1"], json!(1)),
            (&["0", "-0", "-0.0", "0e99"], json!(0)),
            (&["1000000", "1e+06"], json!(1_000_000)),
            (&["9007199254740993", "9007199254740993.0"], json!(9_007_199_254_740_993_u64)),
            (&["-9223372036854775808.0"], json!(i64::MIN)),
            (&["18446744073709551615.00"], json!(u64::MAX)),
            (&["18446744073709551616", "1.8446744073709551616e19"], json!("18446744073709551616")),
            (&["-18446744073709551617"], json!("-18446744073709551617")),
            (&["100000000000000000000", "1e20"], json!("100000000000000000000")),
            (&["1e400", "10e399"], json!("1e400")),
            (&["1e-400"], json!("1e-400")),
            (&["0.1", "1e-1", "0.1000"], json!(0.1)),
            (&["-1.5e-7", "-0.00000015"], json!(-1.5e-7)),
            (&["0.10000000000000001"], json!("0.10000000000000001")),
            (&["0.0010000000000000000001"], json!("0.0010000000000000000001")),
            (&["1767000000.123456781"], json!("1767000000.123456781")),
        ];
        for (spellings, expected) in groups {
            for text in *spellings {
                let parsed = parse(format!(r#" {{"a": [{text}, "\u00e4", null]}} "#)).unwrap();
                assert_eq!(parsed, json!({"a": [expected, "ä", null]}), "{text}");
            }
        }
    }

    #[test]
    fn an_error_says_whether_the_text_is_json() {
        let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
        assert!(parse(nested(MAX_DEPTH)).is_ok());
        for levels in [MAX_DEPTH + 1, 10_000] {
            let error = parse(nested(levels)).unwrap_err();
            assert!(error.is_data() && error.to_string().contains("deeper than 128"), "{error}");
        }
        assert!(parse(r#"["\ud83d"]"#).unwrap_err().is_data());
        assert!(parse("1e99999999999999999999").unwrap_err().is_data());
        assert!(parse("[1.5,").unwrap_err().is_eof());
        assert!(parse("[1.5] x").unwrap_err().is_syntax());
        assert!(parse_object("[]").is_err());
    }

    #[test]
    fn a_long_number_and_a_string_of_its_digits_are_refused_together() {
        let texts = ["[18446744073709551616]", r#"{"a":"18446744073709551616"}"#];
        for [first, second] in [texts, [texts[1], texts[0]]] {
            let mut seen = LongNumbers::default();
            assert!(seen.parse(first).is_ok() && seen.parse(first).is_ok());
            assert!(seen.parse(second).unwrap_err().to_string().contains("as a number and as a string"));
        }
    }

    proptest! {
        #[test]
        fn a_value_survives_being_written(text in r"-?(0|[1-9][0-9]{0,24})(\.[0-9]{1,24})?(e-?[0-9]{1,3})?") {
            let value = parse(&text).unwrap();
            prop_assert_eq!(&parse(value.to_string()).unwrap(), &value);
            let spelled = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            prop_assert_eq!(Decimal::parse(&spelled), Decimal::parse(&text));
        }
    }
}
