//! What a reading means, and how it is shown.

use std::time::Duration;

use rashomon_core::figure::{Better, Figure, Unit};
use serde::{Deserialize, Serialize};

use super::Reading;
use crate::text::describe;

/// The part of a run that a reading describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Window {
    /// The steady state before the first fault.
    Steady,
    /// The time in which a fault is active.
    During,
    /// The time since a fault was healed.
    After,
    /// No single window: a result of the fault or of the run, such as an outage or lost writes.
    Total,
}

impl Window {
    /// The words that follow the name of a fault or of a quantity.
    pub fn suffix(self) -> &'static str {
        match self {
            Window::Steady => ", steady state",
            Window::During => ", during the fault",
            Window::After => ", after the fault",
            Window::Total => "",
        }
    }
}

/// A [`Metric`](super::Metric), or a figure in one window of a run. It is a row of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantity {
    /// The name in files: `steady_job_duration_ms`.
    pub key: String,
    /// The name for people: `job duration`.
    pub name: String,
    /// The unit of the readings.
    pub unit: Unit,
    /// Which readings are better.
    pub better: Better,
    /// The part of the run that the readings describe.
    pub window: Window,
}

impl Quantity {
    pub(super) fn of(figure: &Figure, window: Window) -> Quantity {
        let prefix = match window {
            Window::Steady => "steady_",
            Window::During => "during_",
            Window::After => "after_",
            Window::Total => "",
        };
        let suffix = match figure.unit {
            Unit::Number => "",
            Unit::Percent => "_percent",
            Unit::Milliseconds => "_ms",
            Unit::Bytes => "_bytes",
            Unit::PerSecond => "_per_second",
        };
        let key = format!("{prefix}{}{suffix}", joined(&figure.name, "_"));
        Quantity { key, name: figure.name.to_string(), unit: figure.unit, better: figure.better, window }
    }

    /// A reading with its unit: `1.25 s`, or `≥ 1.25 s` for a lower bound.
    pub fn show(&self, Reading { value, lower_bound }: Reading) -> String {
        let text = match self.unit {
            Unit::Percent => format!("{}%", digits(value)),
            _ if value == 0.0 => "0".to_owned(),
            Unit::Number => digits(value),
            Unit::PerSecond => format!("{}/s", digits(value)),
            Unit::Bytes => match value {
                ..1e3 => format!("{value:.0} B"),
                1e3..1e6 => format!("{} kB", digits(value / 1e3)),
                _ => format!("{} MB", digits(value / 1e6)),
            },
            Unit::Milliseconds => {
                describe::span(Duration::try_from_secs_f64(value / 1e3).unwrap_or_default())
            }
        };
        if lower_bound { format!("≥ {text}") } else { text }
    }
}

/// The words of a name in lower case, with `separator` between them. The result is safe as a file name.
pub(crate) fn joined(name: &str, separator: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(separator).to_lowercase()
}

/// A number with about three digits.
fn digits(value: f64) -> String {
    let scale = match value {
        ..0.1 => 1000.0,
        0.1..10.0 => 100.0,
        10.0..100.0 => 10.0,
        _ => 1.0,
    };
    ((value * scale).round() / scale).to_string()
}
