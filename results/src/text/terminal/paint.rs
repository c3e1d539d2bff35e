//! Terminal colours. No information depends on colour alone.

use crate::Status;

/// Adds colour if it is on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paint {
    pub(crate) on: bool,
}

impl Paint {
    fn wrap(self, code: &str, text: &str) -> String {
        if self.on { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// The verdict, on a coloured background.
    pub(crate) fn banner(self, status: Status, text: &str) -> String {
        let code = match status {
            Status::Valid => "1;30;42",
            Status::Known => "1;30;46",
            Status::Unknown => "1;30;43",
            Status::Invalid => "1;97;41",
        };
        // A coloured background needs a margin.
        if self.on { self.wrap(code, &format!(" {text} ")) } else { text.to_owned() }
    }

    pub(crate) fn validity(self, status: impl Into<Status>, text: &str) -> String {
        let code = match status.into() {
            Status::Valid => "32",
            Status::Known => "36",
            Status::Unknown => "33",
            Status::Invalid => "1;31",
        };
        self.wrap(code, text)
    }

    pub(crate) fn bold(self, text: &str) -> String {
        self.wrap("1", text)
    }

    pub(crate) fn faint(self, text: &str) -> String {
        self.wrap("2", text)
    }
}
