//! The replies about one job, and whether one of its submits explains them all.

use std::fmt;
use std::sync::Arc;

use rashomon_core::Value;

use super::serial::{Inputs, Output, Program};
use crate::jobs::Span;
use crate::jobs::claims::{Claim, Claims};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Running,
    Succeeded,
    Failed,
}

impl State {
    pub(super) fn parse(name: &Value) -> Option<State> {
        [State::Running, State::Succeeded, State::Failed].into_iter().find(|state| *name == state.name())
    }

    fn name(self) -> &'static str {
        match self {
            State::Running => "running",
            State::Succeeded => "succeeded",
            State::Failed => "failed",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[derive(Clone, Copy)]
pub(super) struct Status {
    pub(super) state: State,
    pub(super) counter: u64,
    pub(super) span: Span,
}

/// The text of a `submit`, and what it computes.
type Content = (String, Program);

/// The operations on one job id, in the order in which they ended.
#[derive(Default)]
pub(super) struct Job {
    pub(super) submits: Claims<Content>,
    pub(super) statuses: Vec<Status>,
    pub(super) reads: Vec<(Arc<Output>, Span)>,
    /// The final status requests of clients that timed out waiting for the job, with the returned state if
    /// any.
    pub(super) overdue: Vec<(Span, Option<State>)>,
}

#[derive(Default)]
pub(super) struct Checked {
    /// The anomalies of the job, each with its name, its operations and its reason.
    pub(super) anomalies: Vec<(&'static str, Vec<Span>, String)>,
    /// If the history lacks the evidence that the job was correct, says what is missing.
    pub(super) unverified: Option<String>,
    /// How many reads of the output, made after the job succeeded, were compared with the expected output.
    pub(super) outputs: usize,
    /// The result of the serial run, unless the job has failed.
    pub(super) result: Option<Output>,
}

impl Checked {
    fn report(&mut self, name: &'static str, ops: &[Span], because: String) {
        self.anomalies.push((name, ops.to_vec(), because));
    }
}

impl Job {
    /// The first status that showed a final state.
    pub(super) fn end(&self) -> Option<Status> {
        self.statuses.iter().copied().find(|status| status.state != State::Running)
    }

    /// Checks the job. If several indeterminate submits have different contents, uses the one with the fewest
    /// anomalies.
    pub(super) fn check(&self, id: u64, inputs: &Inputs<'_>) -> Checked {
        if let Some(both) = self.submits.conflict() {
            let mut checked = Checked::default();
            checked.report("reused", &both, format!("job {id} was accepted again, with other content"));
            return checked;
        }
        let check = |submit: Option<&Claim<Content>>| {
            let mut checked = Checked::default();
            self.check_origin(id, submit, &mut checked);
            if let Some(submit) = submit {
                self.check_states(id, &mut checked);
                self.check_results(id, submit, inputs, &mut checked);
            }
            self.check_end(id, submit, &mut checked);
            checked
        };
        let candidates = self.submits.candidates().map(|submit| check(Some(submit)));
        let best = candidates.min_by_key(|checked| (checked.anomalies.len(), checked.unverified.is_some()));
        best.unwrap_or_else(|| check(None))
    }

    /// The replies that prove that the job exists, each with what it shows.
    fn traces(&self) -> impl Iterator<Item = (Span, Option<State>)> {
        let rows = self.reads.iter().filter(|(output, _)| !output.is_empty()).map(|(_, span)| (*span, None));
        self.statuses.iter().map(|status| (status.span, Some(status.state))).chain(rows)
    }

    fn check_origin(&self, id: u64, submit: Option<&Claim<Content>>, checked: &mut Checked) {
        let first = self.traces().min_by_key(|(span, _)| span.ended);
        if let Some((span, state)) =
            first.filter(|(span, _)| submit.is_none_or(|submit| span.precedes(submit.sent)))
        {
            let what = state.map_or("output".to_owned(), |state| format!("the state `{state}`"));
            let refused =
                self.submits.all().iter().find(|other| other.is_refused && !span.precedes(other.sent));
            let reason = if refused.is_some() { "it was refused" } else { "no client had submitted it" };
            let ops: Vec<Span> = refused.map(Claim::request).into_iter().chain([span]).collect();
            checked.report("phantom", &ops, format!("job {id} has {what}, but {reason}"));
        }
    }

    fn check_states(&self, id: u64, checked: &mut Checked) {
        let Some(end) = self.end() else { return };
        for Status { state, counter, span } in self.statuses.iter().copied() {
            if state != end.state && (state != State::Running || end.span.precedes(span)) {
                let because = format!("job {id} had {}, and then its state was `{state}`", end.state);
                checked.report("changed", &[end.span, span], because);
            } else if state == State::Succeeded && counter != end.counter {
                let because =
                    format!("job {id} had succeeded with counter {}, and then it was {counter}", end.counter);
                checked.report("changed", &[end.span, span], because);
            }
        }
    }

    fn check_results(&self, id: u64, submit: &Claim<Content>, inputs: &Inputs<'_>, checked: &mut Checked) {
        let success = self.end().filter(|end| end.state == State::Succeeded);
        if let Some(success) = success
            && let Program::Words { file, parts } | Program::Lines { file, parts } = submit.content.1
        {
            let mut uploads = inputs.uploads.range((file, 0)..(file, parts));
            if let Some(((_, part), (upload, _))) =
                uploads.find(|(_, (sent, is_refused))| *is_refused || success.span.precedes(*sent))
            {
                let because =
                    format!("job {id} succeeded, but part {part} of its file {file} had not been uploaded");
                return checked.report("phantom", &[success.span, *upload], because);
            }
        }
        let Some(expected) = submit.content.1.run(inputs) else {
            if success.is_some() || self.reads.iter().any(|(output, _)| !output.is_empty()) {
                checked.unverified = Some(format!(
                    "the input of job {id} is too large, or it or its functions are not in the history"
                ));
            }
            return;
        };
        if let Some(Status { counter, span, .. }) = success.filter(|end| end.counter != expected.counter()) {
            let because = format!(
                "job {id} succeeded with counter {counter}; a serial run counts {}",
                expected.counter()
            );
            checked.report("wrong-counter", &[submit.request(), span], because);
        }
        let mut right: Option<Span> = None;
        for (output, read) in &self.reads {
            let success = success.map(|end| end.span).filter(|end| end.precedes(*read));
            let Some(differences) = expected.differences(output, success.is_some()) else {
                checked.unverified =
                    Some(format!("job {id} was read with the request for another kind of job"));
                continue;
            };
            checked.outputs += usize::from(success.is_some());
            match (success, right, differences.first()) {
                (Some(_), _, None) => right = Some(*read),
                (Some(end), Some(right), Some((_, what))) => {
                    let because =
                        format!("job {id} succeeded and had the right output, but another read {what}");
                    checked.report("changed", &[end, right, *read], because);
                }
                _ => {
                    let subject = success.map_or(format!("the partial output of job {id}"), |_| {
                        format!("job {id} succeeded, but its output")
                    });
                    let ops: Vec<Span> =
                        [submit.request()].into_iter().chain(success).chain([*read]).collect();
                    for (name, what) in differences {
                        checked.report(name, &ops, format!("{subject} {what}"));
                    }
                }
            }
        }
        checked.result = self.end().is_none_or(|end| end.state != State::Failed).then_some(expected);
    }

    fn check_end(&self, id: u64, submit: Option<&Claim<Content>>, checked: &mut Checked) {
        // Without faults, a job must also be accepted in time.
        let Some(submit) = submit.or(self.submits.all().iter().find(|refused| refused.is_closing)) else {
            return;
        };
        let (end, exists) = (self.end(), submit.acknowledged.is_some() || self.traces().next().is_some());
        let is_stuck = |state: Option<State>| match state {
            Some(state) => state == State::Running,
            None => end.is_none() && (exists || submit.is_closing),
        };
        if let Some((span, _)) = self.overdue.iter().find(|(_, state)| is_stuck(*state)) {
            let because = format!("job {id} did not end in time after all faults were healed");
            checked.report("stuck", &[submit.request(), *span], because);
        }
        match end {
            Some(Status { state: State::Failed, span, .. }) if submit.is_closing => {
                let because =
                    format!("job {id} failed, although it was submitted after all faults were healed");
                checked.report("failed", &[submit.request(), span], because);
            }
            Some(Status { state: State::Succeeded, .. }) if checked.outputs == 0 => {
                checked.unverified.get_or_insert(format!("no output was read after the success of job {id}"));
            }
            None if exists => {
                checked.unverified.get_or_insert(format!("no status shows the end of job {id}"));
            }
            _ => {}
        }
    }
}
