//! What a plan says about its faults. The crate `plan` reads and checks these values, and exports them again.

mod avoidance;
mod learned;
mod nemesis;
mod planned_time;
mod points;
mod random;
mod timetable;

// A dependency cannot be limited to builds without a feature.
#[cfg(feature = "schema")]
use rashomon_empty_derives as _;
#[cfg(not(feature = "schema"))]
use rashomon_empty_derives::JsonSchema;
#[cfg(feature = "schema")]
use schemars::JsonSchema;

pub use avoidance::Avoidance;
pub use learned::{Learned, Reaction};
pub use nemesis::{Nemesis, ProbeMatch, RecordedFault, Script, ScriptStep};
pub use planned_time::{PlannedTime, TIME_TOLERANCE};
pub use points::{LONG_ROUND, NamedPoint, is_first_start, is_removal, round_name};
pub use random::{AdaptiveOptions, DEFAULT_KINDS, LEAST_LATE, MaxDown, Pacing, Random, Timed};
pub use timetable::{SLOW_BEFORE_POWER_OFF, Timetable};
