//! Observes and changes the pods of a system through `kubectl`, in its current namespace.

mod pod;
mod watch;
mod log;
mod requests;
mod ephemeral;
mod survey;
mod lease;

pub use ephemeral::set_agent_image;
pub use ephemeral::{network_agent, process_agent};
pub use lease::PodLease;
pub use log::PodLog;
pub use pod::{Ended, Pod};
pub use requests::{evict, reason_for_end, roll_out};
pub use survey::survey_pods;
pub use watch::{Latest, Watch};
