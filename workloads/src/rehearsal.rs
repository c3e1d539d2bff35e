//! The *rehearsal* of a workload: a few requests in sequence, whose answers are known.
//!
//! A busy history does not show whether a system file is right, or whether a refusal is healthy. So a run
//! rehearses before its first fault, and again after each fault. A workload only supplies the [`Step`]s. The
//! run sends them, repeats those that do not work, and decides what a failure means.
//!
//! A step asks for little: a success, or a read that shows the write before it. Every other wrong answer is
//! left to the checkers, since the steps are in the history.

use rashomon_core::generator::Invocation;
use rashomon_core::{Op, Value};

/// One pass through the steps of a rehearsal.
#[derive(Debug)]
pub struct Rehearsal {
    /// The client that sends its requests.
    pub thread: usize,
    /// A key that no other client writes. It is empty if the workload has no [keys](crate::Workload::keys).
    pub key: String,
    /// The steps that have worked, each with its completion.
    pub done: Vec<(Invocation, Op)>,
}

impl Rehearsal {
    /// The argument of an earlier step.
    pub(crate) fn argument(&self, step: usize) -> &Value {
        &self.done[step].0.value
    }

    /// The result of an earlier step.
    pub(crate) fn result(&self, step: usize) -> &Value {
        &self.done[step].1.value
    }

    /// A step that sends an operation on the rehearsal's key.
    pub(crate) fn send(&self, f: &'static str, value: impl Into<Value>) -> Step {
        Step::send(Invocation::new(f, self.key.as_str(), value))
    }
}

/// A request that must succeed.
pub struct Step {
    /// Where the request comes from.
    pub source: StepSource,
    /// What its result must show. `None` if a success is enough.
    pub goal: Option<Goal>,
}

/// Where the request of a step comes from.
pub enum StepSource {
    /// The rehearsal's own client sends this operation.
    Own(Invocation),
    /// The workload's clients send operations of this name. That is for requests that depend on what all
    /// clients do, such as those of a consumer group.
    Load(&'static str),
}

/// What a read must show.
pub struct Goal {
    /// The expected result in words, such as `the value 7`.
    pub text: String,
    /// Whether the workload lets that result appear late.
    pub may_lag: bool,
    /// Whether it is enough that an operation of the load shows it.
    pub may_be_of_load: bool,
    /// Whether the value of a completion shows it.
    pub is_met: Box<dyn Fn(&Value) -> bool>,
}

impl Step {
    pub(crate) fn send(invocation: Invocation) -> Step {
        Step { source: StepSource::Own(invocation), goal: None }
    }

    pub(crate) fn of_load(f: &'static str) -> Step {
        Step { source: StepSource::Load(f), goal: None }
    }

    pub(crate) fn shows(self, text: impl Into<String>, is_met: impl Fn(&Value) -> bool + 'static) -> Step {
        let goal =
            Goal { text: text.into(), may_lag: false, may_be_of_load: false, is_met: Box::new(is_met) };
        Step { goal: Some(goal), ..self }
    }

    /// Requires exactly this result.
    pub(crate) fn returns(self, value: &Value) -> Step {
        let value = value.clone();
        self.shows(format!("the value {value}"), move |result| *result == value)
    }

    /// Requires a list with this element.
    pub(crate) fn lists(self, element: &Value) -> Step {
        let element = element.clone();
        self.shows(format!("a list with {element}"), move |result| has_element(result, &element))
    }

    pub(crate) fn may_lag(mut self) -> Step {
        self.goal.as_mut().expect("only a result can lag").may_lag = true;
        self
    }

    pub(crate) fn or_of_load(mut self) -> Step {
        self.goal.as_mut().expect("the load can only show a result").may_be_of_load = true;
        self
    }

    /// The name of the step's operation.
    pub fn operation(&self) -> &str {
        match &self.source {
            StepSource::Own(invocation) => &invocation.f,
            StepSource::Load(f) => f,
        }
    }
}

pub(crate) fn has_element(list: &Value, element: &Value) -> bool {
    list.as_array().is_some_and(|list| list.contains(element))
}

/// Whether a value has more than `null` and empty lists or objects.
pub(crate) fn has_content(value: &Value) -> bool {
    match value {
        Value::Array(elements) => elements.iter().any(has_content),
        Value::Object(fields) => fields.values().any(has_content),
        _ => !value.is_null(),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Seed;
    use rashomon_core::rpc::Body;

    use super::*;
    use crate::all;

    #[test]
    fn every_workload_has_a_rehearsal() {
        for info in all() {
            let rehearsal = Rehearsal { thread: 0, key: "7".to_owned(), done: Vec::new() };
            let step = (info.make)().rehearse(&rehearsal, &mut Seed(1).rng());
            assert!(step.is_some_and(|step| info.ops.contains(&step.operation())), "{}", info.name);
        }
    }

    #[test]
    fn the_example_of_a_first_read_is_old_data() {
        let parse = |text| serde_json::from_str::<Body>(text).unwrap();
        let mut unread = Vec::new();
        for info in all() {
            let workload = (info.make)();
            let Some(mut read) = workload.first_reads().into_iter().next() else {
                unread.push(info.name);
                continue;
            };
            let request = workload.request(&read).body;
            let example = info
                .requests
                .iter()
                .find(|example| parse(example.request)["type"] == request["type"])
                .unwrap();
            if read.f == "txn" {
                read.value = parse(example.request)["txn"].clone();
            }
            let result = workload.response(&read, &parse(example.reply)).unwrap();
            assert!(workload.shows_data(&result), "{}", info.name);
        }
        // These have no read, or can read only what they have created.
        assert_eq!(
            unread.join(" "),
            "records batch batch-dag batch-iterative word-count mutex fenced-mutex lookup unique-ids echo"
        );
    }
}
