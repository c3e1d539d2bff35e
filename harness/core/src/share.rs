//! A share of a whole, written as a percentage.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The parts of a whole that a [`Share`] counts.
const PARTS: u16 = 10_000;

/// A share from 0 to 100%, in steps of 0.01%. Its text is like `20%`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Share(u16);

impl Share {
    /// This many percent, or at most 100.
    pub const fn percent(percent: u16) -> Share {
        Share(if percent > 100 { PARTS } else { percent * (PARTS / 100) })
    }

    /// The share that is nearest to a number from 0 to 1.
    pub fn of(fraction: f64) -> Share {
        Share((fraction.clamp(0.0, 1.0) * f64::from(PARTS)).round() as u16)
    }

    /// The share as a number from 0 to 1.
    pub fn fraction(self) -> f64 {
        f64::from(self.0) / f64::from(PARTS)
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Share, String> {
        let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
        let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
        percent
            .map(|percent| Share::of(percent / 100.0))
            .ok_or(format!("`{text}` is not a share such as 20%"))
    }
}

impl TryFrom<String> for Share {
    type Error = String;

    fn try_from(text: String) -> Result<Share, String> {
        text.parse()
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", f64::from(self.0) / 100.0)
    }
}

impl From<Share> for String {
    fn from(share: Share) -> String {
        share.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_a_percentage_with_its_sign() {
        for text in ["0%", "0.25%", "2%", "100%"] {
            assert_eq!(text.parse::<Share>().unwrap().to_string(), text);
        }
        assert_eq!("20 %".parse(), Ok(Share::percent(20)));
        for text in ["20", "0.2", "%", "-1%", "101%", "NaN%", "2,5%"] {
            assert_eq!(text.parse::<Share>(), Err(format!("`{text}` is not a share such as 20%")));
        }
    }
}
