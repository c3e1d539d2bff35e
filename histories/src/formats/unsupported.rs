//! Recognizes files that users may mistake for readable histories, to give a helpful error.

use rashomon_core::text;
use thiserror::Error;

/// A kind of file that is not read. Its message says what to use instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unsupported {
    /// Jepsen's binary file `test.jepsen`.
    #[error("this is Jepsen's binary test.jepsen, which is not read; {BESIDE}")]
    JepsenTest,
    /// `test.fressian` of older versions of Jepsen.
    #[error("this is Jepsen's binary test.fressian, which is not read; {BESIDE}")]
    Fressian,
    /// Jepsen's `results.edn`, which has the verdict and not the history.
    #[error("this is Jepsen's results.edn, which has a verdict and no history; {BESIDE}")]
    JepsenResults,
    /// The folder of a report of etcd's robustness tests, or a file in it.
    #[error(
        "this is a report of etcd's robustness tests, which is not read, since it needs etcd's own model; check it with \
         `make test-robustness-reports` in etcd's repository, or record a new history with `rashomon test etcd`"
    )]
    EtcdReport,
    /// Porcupine's `Operation` values in JSON.
    #[error(
        "these are operations of Porcupine, whose inputs only their own model understands; write each call and return \
         as an op in the format jepsen-json"
    )]
    PorcupineOperations,
    /// A page, such as a timeline.
    #[error("this is an HTML page; name the history from which it was drawn")]
    Html,
    /// An archive of several files.
    #[error("this is a zip or tar archive; unpack it, and name the folder")]
    Archive,
    /// A file that this program has compressed.
    #[error(
        "this file is compressed with {0}, and only gzip and Zstandard are read; pipe it: `{0} -dc FILE | rashomon check -`"
    )]
    Compressed(&'static str),
}

const BESIDE: &str = "name history.edn, history.txt or jepsen.log in the same folder";

impl Unsupported {
    /// The kind of a file that starts with these bytes.
    pub(super) fn detect(start: &[u8]) -> Option<Unsupported> {
        let text = text::prefix(start);
        let has = |names: &[&str]| names.iter().all(|name| text.contains(&format!("\"{name}\"")));
        let is_other_json = text.trim_start().starts_with(['{', '[']) && !has(&["type", "f"]);
        let is_op =
            |field: &str| matches!(field, "{:index" | "{:time" | "{:type" | "{:process" | "{:f" | "{:value");
        let first = text.split_whitespace().next().unwrap_or_default().to_ascii_lowercase();
        Some(match start {
            [b'J', b'E', b'P', b'S', b'E', b'N', 0, ..] => Unsupported::JepsenTest,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Unsupported::Compressed("xz"),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Unsupported::Compressed("bzip2"),
            // Fressian's codes for a map and for the list of its entries.
            [0xc0, 0xe4..=0xee, ..] => Unsupported::Fressian,
            _ if start.starts_with(b"PK\x03\x04") || start.get(256..262) == Some(b"\0ustar") => {
                Unsupported::Archive
            }
            _ if first.starts_with("<!doctype") || first.starts_with("<html") => Unsupported::Html,
            _ if first.starts_with("{:") && !is_op(&first) && text.contains(":valid? ") => {
                Unsupported::JepsenResults
            }
            _ if !is_other_json => return None,
            _ if has(&["Request", "Responses"]) || has(&["Input", "Call", "Type"]) => Unsupported::EtcdReport,
            _ if has(&["Input", "Call", "Return"]) => Unsupported::PorcupineOperations,
            _ => return None,
        })
    }
}
