//! The arguments of a command in a test.

use std::ffi::{OsStr, OsString};

/// Arguments. A text converts into them, and is split at its spaces.
///
/// An absolute path may contain a space on another machine, so the text must not have one. Add it with
/// [`Arguments::path`] instead.
#[derive(Clone, Debug, Default)]
pub(crate) struct Arguments(Vec<OsString>);

/// The arguments in this text, to add more of them.
#[track_caller]
pub(crate) fn words(text: &str) -> Arguments {
    Arguments::default().words(text)
}

impl Arguments {
    /// The arguments of a command that Rashomon has printed or stored, in the syntax of a shell.
    pub(crate) fn of_stored(command: &str) -> Arguments {
        Arguments(shlex::split(command).unwrap().into_iter().skip(1).map(OsString::from).collect())
    }

    /// Adds the words of a text.
    #[track_caller]
    pub(crate) fn words(mut self, text: &str) -> Arguments {
        for word in text.split_whitespace() {
            let is_absolute = word.starts_with('/') || word.contains("=/");
            // The files of the kernel have the same paths everywhere.
            let is_fixed = ["/dev/", "/proc/"].iter().any(|folder| word.starts_with(folder));
            assert!(!is_absolute || is_fixed, "add `{word}` with `Arguments::path`, which never splits it");
            self.0.push(word.into());
        }
        self
    }

    /// Adds one argument as it is.
    pub(crate) fn path(mut self, path: impl AsRef<OsStr>) -> Arguments {
        self.0.push(path.as_ref().to_owned());
        self
    }

    /// Whether the command runs nothing in real time.
    pub(super) fn only_computes(&self) -> bool {
        let is_verb = |first: &OsString| ["sim", "zoo", "check", "generate"].iter().any(|verb| first == verb);
        self.0.first().is_some_and(is_verb) || self.0.iter().any(|word| word == "--sim")
    }
}

impl<Text: AsRef<str> + ?Sized> From<&Text> for Arguments {
    #[track_caller]
    fn from(text: &Text) -> Arguments {
        words(text.as_ref())
    }
}

impl IntoIterator for Arguments {
    type Item = OsString;
    type IntoIter = std::vec::IntoIter<OsString>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
