//! Jepsen's histories: in EDN, in JSON, and as lines of text.
//!
//! Each format is parsed into [`Entry`] values. What a file leaves out, such as processes, invocations or
//! keys, is then inferred from all entries together, and a note says so.

mod op;
mod text;

mod invocations;
mod values;

mod read;

use op::Entry;
pub(super) use op::{OpParser, OpReader, text_of, time_of};
pub(super) use read::read;
pub use text::TestOptions;
pub(super) use text::detect_text;
pub(super) use values::{TUPLE, is_ambiguous, is_transaction, without_results};
