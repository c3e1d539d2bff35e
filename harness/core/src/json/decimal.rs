//! Decimal numbers of any length, each with one spelling.

use std::fmt;

use serde_json::{Number, Value};

/// A number that needs more zeros than this before or after its digits is written with an exponent.
const MAX_ZEROS: u64 = 40;

/// The number `digits` times ten to the power of `exponent`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decimal {
    is_negative: bool,
    /// Without zeros at either end, and so empty for 0.
    digits: String,
    exponent: i64,
}

impl Decimal {
    /// Parses a text such as `-1.50e3`. Returns `None` for any other, and if the exponent exceeds 64 bits.
    pub fn parse(text: &str) -> Option<Decimal> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if whole.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let zeros = all.len() - all.trim_end_matches('0').len();
        let exponent = exponent.parse::<i64>().ok()?.checked_add(zeros as i64 - fraction.len() as i64)?;
        Some(match all.trim_matches('0') {
            "" => Decimal::default(),
            digits => Decimal { is_negative: text.starts_with('-'), digits: digits.to_owned(), exponent },
        })
    }

    /// An integer or a float if one is exactly this number, or else a string.
    pub(super) fn to_value(&self) -> Value {
        let text = self.to_string();
        let number = if self.exponent >= 0 {
            text.parse().ok().and_then(Number::from_i128)
        } else {
            let is_same = |float: &f64| Decimal::parse(&format!("{float:e}")).as_ref() == Some(self);
            text.parse().ok().filter(is_same).and_then(Number::from_f64)
        };
        number.map_or(Value::String(text), Value::Number)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Decimal { digits, exponent, .. } = self;
        let (sign, places) = (if self.is_negative { "-" } else { "" }, exponent.unsigned_abs());
        let length = digits.len() as u64;
        if digits.is_empty() {
            f.write_str("0")
        } else if *exponent >= 0 && places <= MAX_ZEROS {
            write!(f, "{sign}{digits}{}", "0".repeat(places as usize))
        } else if *exponent < 0 && places < length {
            let (whole, fraction) = digits.split_at((length - places) as usize);
            write!(f, "{sign}{whole}.{fraction}")
        } else if *exponent < 0 && places - length <= MAX_ZEROS {
            write!(f, "{sign}0.{}{digits}", "0".repeat((places - length) as usize))
        } else {
            write!(f, "{sign}{digits}e{exponent}")
        }
    }
}
