//! Files that contain histories: Rashomon's own and those of other tools.
//!
//! [`read_from`] reads a stream into a [`Recording`]: the history, and what its file says about how to check
//! it. The format is detected by content. Files come from outside, so an error names the line and the reason,
//! and nothing panics.
//!
//! [`BatchReader`] reads a file in parallel and event by event, and keeps no history. [`read_cobra`] reads
//! the files of one history of Cobra.
//!
//! [`EventWriter`] writes a history event by event. [`convert`](convert()) writes a whole recording in
//! another format, and returns what is lost on the way.

mod format;

mod edn;
mod merges;
mod source;
mod unknown_fields;
mod verbs;

mod jepsen;
mod jsonl;

mod sessions;

mod cobra;
mod dbcop;
mod plume;

mod detect;
mod recording;
mod unsupported;

mod events;

mod archive;
mod batches;

mod write;

pub use archive::FileArchive;
pub use batches::BatchReader;
pub use cobra::{CobraLog, is_cobra};
pub use events::{EventCounts, reads_null};
pub use format::Format;
pub use jepsen::TestOptions;
pub use jsonl::origin;
pub use recording::{
    Preview, Reading, Recording, Start, TimeOrderError, cobra_fits, has_transfer_ids, preview, read,
    read_cobra, read_from, read_within,
};
pub use source::HistorySource;
pub use unsupported::Unsupported;
pub use write::{EventFormat, EventWriter, convert, write_edn};
