//! Checks batch jobs that run a user's own functions. The expected output comes from running the same
//! functions serially, so they must be deterministic.

use std::collections::BTreeSet;

use rashomon_core::{History, Verdict};

use super::Jobs;
use super::serial::{Inputs, Output, Program};
use crate::findings::Findings;
use crate::jobs::report;
use crate::recorder::{self, RecorderStream};
use crate::{Budget, Checker, StreamingChecker};

/// Keys and values as JSON text.
type Pairs = Vec<(String, String)>;

/// [`Batch`](super::Batch) for jobs with the step `functions`, whose output the operation `pairs` reads.
#[derive(Clone, Copy, Debug)]
pub struct BatchWith {
    /// The name of the job.
    pub name: &'static str,
    /// Computes the keys and values of the job from the parts of a text. The second argument reverses the
    /// order in which each group gets its values.
    pub run: fn(&[&str], bool) -> Result<Pairs, String>,
}

impl BatchWith {
    fn recorder(self) -> Jobs {
        Jobs { functions: Some(self), ..Jobs::default() }
    }

    /// Computes the expected output for each input text that a job reads, by running the user's functions
    /// serially. Reports an anomaly instead if they fail or are not deterministic.
    pub(super) fn run_all(self, jobs: &Jobs, inputs: &mut Inputs<'_>, findings: &mut Findings) {
        let mut done = BTreeSet::new();
        for submit in jobs.by_id.values().flat_map(|job| job.submits.candidates()) {
            let Program::Lines { file, parts } = submit.content.1 else { continue };
            let Some(texts) = inputs.texts(file, parts).filter(|_| done.insert((file, parts))) else {
                continue;
            };
            match self.result(&texts) {
                Ok(pairs) => drop(inputs.pairs.insert((file, parts), Output::Pairs(pairs))),
                Err((name, because)) => report(findings, name, &[submit.request()], || because),
            }
        }
    }

    /// Runs the user's functions several times, once with the values of each key reversed, and returns their
    /// sorted output. If they fail or the outputs differ, returns the name of the anomaly and the reason.
    fn result(self, texts: &[&str]) -> Result<Pairs, (&'static str, String)> {
        let run = |is_reversed| {
            let mut pairs = (self.run)(texts, is_reversed).map_err(|reason| ("bad-record", reason))?;
            pairs.sort_unstable();
            Ok(pairs)
        };
        let first = run(false)?;
        for (is_reversed, other) in
            [(false, "the next one"), (true, "one with the values of each key in reverse order")]
        {
            let second = run(is_reversed)?;
            let same = first.iter().zip(&second).take_while(|(one, two)| one == two).count();
            if first != second {
                let [one, two] = [&first, &second].map(|pairs| {
                    pairs.get(same).map_or("nothing".to_owned(), |(key, value)| {
                        format!("{value:.80} for the key {key:.80}")
                    })
                });
                return Err(("nondeterministic", format!("a serial run has {one}, and {other} has {two}")));
            }
        }
        Ok(first)
    }
}

impl Checker for BatchWith {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(self.recorder()), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(self.recorder()))))
    }
}
