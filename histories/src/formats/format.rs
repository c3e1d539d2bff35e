//! The formats of history files.

use serde::Serialize;

use crate::named_enum;

named_enum! {
    /// A format of history files. All can be read, and some can be written.
    #[derive(Serialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum Format: "a format" {
        Jsonl = "jsonl", "Rashomon's own: a header, then one JSON object a line";
        JepsenEdn = "jepsen-edn",
            "Jepsen's `history.edn`: maps or records, in a vector, in a list, or one after another";
        JepsenJson = "jepsen-json", "the same in JSON: an array of objects, or objects one after another";
        JepsenText = "jepsen-text", "Jepsen's `history.txt`, one op a line: `3 :ok :read 7`";
        JepsenLog = "jepsen-log", "the same lines among others, in `jepsen.log` or in the output of a test";
        PorcupineEtcd = "porcupine-etcd", "the logs of a Jepsen test of etcd in Porcupine's test data";
        PorcupineKv = "porcupine-kv", "the key-value histories in Porcupine's test data";
        Plume = "plume",
            "transactions of Plume and PolySI, one access a line: `r(key,value,session,transaction)` or `w(...)`";
        Dbcop = "dbcop",
            "sessions of transactions of events, as dbcop writes them: binary, or JSON in its older or newer spelling";
        Cobra = "cobra", "Cobra's binary logs, one for each session; name the folder that holds them all";
    }
}

impl Format {
    /// Whether histories can be written in it.
    pub fn can_write(self) -> bool {
        matches!(self, Format::Jsonl | Format::JepsenEdn | Format::Plume)
    }

    fn is_jepsen(self) -> bool {
        matches!(self, Format::JepsenEdn | Format::JepsenJson | Format::JepsenText | Format::JepsenLog)
    }

    /// Whether a read that returned `null` may have read any value. That is the convention of Jepsen and its
    /// checker Knossos.
    pub fn nil_reads_anything(self) -> bool {
        self.is_jepsen()
    }

    /// Whether any process may release a mutex, and not only its holder. That is the convention of Jepsen's
    /// checker Knossos.
    pub fn any_may_release(self) -> bool {
        self.is_jepsen()
    }

    /// Whether the order of its events is that of real time. If not, only the operations of one session have
    /// an order.
    pub fn is_timed(self) -> bool {
        !matches!(self, Format::Plume | Format::Dbcop | Format::Cobra)
    }
}

/// Formats a note of the form `COUNT WHAT`, or returns `None` if the count is zero.
pub(super) fn counted(count: u64, what: &str) -> Option<String> {
    (count > 0).then(|| format!("{count} {what}"))
}

#[cfg(test)]
mod tests {
    use super::Format;

    #[test]
    fn formats_have_the_same_names_in_json() {
        for format in Format::ALL {
            assert_eq!(serde_json::to_value(format).unwrap(), format.name());
        }
    }
}
