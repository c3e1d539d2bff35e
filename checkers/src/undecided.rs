//! Why a checker has no verdict.

use rashomon_core::{Cause, Verdict};

/// The reason for an unknown verdict. `cause` is `None` for a reason made from a string, which means that the
/// checker does not understand the history.
#[derive(Clone, Debug)]
pub(crate) struct Undecided {
    pub(crate) cause: Option<Cause>,
    pub(crate) text: String,
}

impl Undecided {
    pub(crate) fn vacuous(reason: &str) -> Undecided {
        Undecided { cause: Some(Cause::Vacuous), text: format!("too little tested: {reason}") }
    }

    pub(crate) fn out_of_time() -> Undecided {
        Undecided { cause: Some(Cause::Budget), text: "time budget exhausted".to_owned() }
    }

    pub(crate) fn out_of_memory() -> Undecided {
        Undecided { cause: Some(Cause::Budget), text: "memory budget exhausted".to_owned() }
    }

    /// Changes the text and keeps the cause.
    pub(crate) fn map(self, reword: impl FnOnce(String) -> String) -> Undecided {
        Undecided { text: reword(self.text), ..self }
    }

    pub(crate) fn verdict(self, checker: &str) -> Verdict {
        Verdict { cause: self.cause, ..Verdict::unknown(checker, self.text) }
    }
}

/// The verdict on a history that does not fit into the memory budget.
pub fn out_of_memory(checker: &str) -> Verdict {
    Undecided::out_of_memory().verdict(checker)
}

impl From<String> for Undecided {
    fn from(text: String) -> Undecided {
        Undecided { cause: None, text }
    }
}
