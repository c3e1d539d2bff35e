//! The limit `availability` of a plan.

use std::fmt;
use std::str::FromStr;

use rashomon_core::Value;
use serde::{Deserialize, Serialize};

/// The share of the operations that must succeed, from 0 to 1. The word `total` means 1.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Value")]
pub struct Availability(f64);

impl Availability {
    /// The share as a number.
    pub fn fraction(self) -> f64 {
        self.0
    }
}

impl FromStr for Availability {
    type Err = String;

    fn from_str(text: &str) -> Result<Availability, String> {
        let fraction = if text == "total" { Some(1.0) } else { text.parse().ok() };
        let fraction = fraction.filter(|fraction| (0.0..=1.0).contains(fraction));
        fraction.map(Availability).ok_or_else(|| "it must be a number from 0 to 1, or `total`".to_owned())
    }
}

impl TryFrom<Value> for Availability {
    type Error = String;

    fn try_from(value: Value) -> Result<Availability, String> {
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse)
    }
}

impl fmt::Display for Availability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_a_number_or_the_word_total() {
        let read = |text| serde_json::from_str::<Availability>(text).ok().map(Availability::fraction);
        assert_eq!(["0.5", "1", r#""total""#].map(read), [Some(0.5), Some(1.0), Some(1.0)]);
        assert_eq!(["99", "-0.1", r#""NaN""#, "true"].map(read), [None; 4]);
    }
}
