//! Files with histories: reads, writes and generates them.
//!
//! - [`formats`] reads and writes the files of several tools.
//! - [`stream`] has the interfaces for a history that is read event by event, since it may be larger than
//!   memory, and [`archive`] for reading a few of its operations again.
//! - [`memory`] estimates the memory of events.
//! - [`scan`] is the fast parser for one event.
//! - [`generate`] generates histories of any length, and [`notation`] parses those written by hand.
//!
//! Files come from outside: an error names the line and the reason, and nothing panics. Nothing here checks a
//! history.

mod named;

pub mod archive;
pub mod memory;
pub mod scan;
pub mod stream;

pub mod formats;

pub mod generate;
pub mod notation;
