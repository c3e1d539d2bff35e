//! Assertions on what a user sees of the last run. They do not consult the oracle.

use rashomon_core::Class;
use rashomon_results::terminal::{Style, render};
use rashomon_results::{NoteKind, Status};
use rashomon_verdict::stored::{Options, judge_folder};

use crate::outcome::Outcome;

impl Outcome {
    /// The verdict as the terminal shows it.
    pub(crate) fn screen(&self) -> String {
        self.runs.last().unwrap().render(|shown| render(shown, Style::default()))
    }

    /// Asserts the status of the command, and that the folder of each run gives its verdict again.
    #[track_caller]
    pub(crate) fn has_status(self, status: Status) -> Outcome {
        assert_eq!(self.status, status, "{}", self.screen());
        for run in &self.runs {
            let stored = judge_folder(&run.folder, Options::default()).unwrap().verdict;
            assert_eq!((stored.status, stored.class), (run.verdict.status, run.verdict.class));
        }
        self
    }

    #[track_caller]
    pub(crate) fn violates(self, class: Class, anomaly: &str) -> Outcome {
        assert_eq!(self.verdict().class, Some(class), "{}", self.screen());
        assert!(self.anomalies().contains(anomaly), "{self}");
        self.has_status(Status::Invalid)
    }

    /// Asserts that the terminal shows these words, wherever its lines break.
    #[track_caller]
    pub(crate) fn shows(self, text: &str) -> Outcome {
        let screen = self.screen();
        let words: Vec<&str> = screen.split_whitespace().collect();
        assert!(words.join(" ").contains(text), "no `{text}` in {screen}");
        assert!(!screen.contains("Some("), "{screen}");
        self
    }

    #[track_caller]
    pub(crate) fn notes(self, kind: NoteKind) -> Outcome {
        let notes = &self.verdict().notes;
        assert!(notes.iter().any(|note| note.kind == kind), "{notes:?}");
        self
    }
}
