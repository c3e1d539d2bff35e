//! The run that has recorded a history. Its workload says what was promised. A guess from the operations
//! could be too strict, since a session store and a linearizable one get the same requests.

use std::path::Path;

use rashomon_checkers::{Question, registry};
use rashomon_results::RunFolder;
use serde_json::Value;

use crate::input::history::{InputFailure, Source};

/// The checkers that every workload has. They do not look at the results of operations.
const STATISTICS: [&str; 2] = ["stats", "availability"];

/// The folder of the run, if `source` is the history in it.
pub(super) fn folder(source: &Source) -> Option<RunFolder> {
    let Source::File(path) = source else { return None };
    let folder = RunFolder::open(&Path::new(".").join(path.parent()?)).ok()?;
    (folder.history_file().file_name() == path.file_name()).then_some(folder)
}

/// Completes a question for each checker of the run that has recorded the history. Leaves it as it is if it
/// names a checker, or if no run is known.
pub(super) fn questions(source: &Source, question: &Question) -> Result<Vec<Question>, InputFailure> {
    let Some(rules) = folder(source).as_ref().and_then(rules) else { return Ok(vec![question.clone()]) };
    let isolation = question.isolation.or_else(|| rules["isolation"].as_str()?.parse().ok());
    let question = Question { isolation, ..question.clone() };
    if question.checker.is_some() {
        return Ok(vec![question]);
    }
    let names = rules["checkers"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let questions: Vec<Question> = names
        .filter(|name| !STATISTICS.contains(name) && registry::find(name).is_some())
        .map(|name| Question { checker: Some(name.to_owned()), ..question.clone() })
        .collect();
    if questions.is_empty() {
        return Err(InputFailure::input(
            "the workload of this run has no built-in checker; check the folder of the run, or name a --model",
        ));
    }
    Ok(questions)
}

/// The `checkers` and the `isolation` of a run. A run that did not finish has only its plan.
fn rules(folder: &RunFolder) -> Option<Value> {
    if let Ok(Some(mut facts)) = folder.facts::<Value>() {
        return facts.get_mut("rules").map(Value::take);
    }
    let plan = folder.plan().ok()??;
    let workload = rashomon_plan::registry::workload(plan["workload"].as_str()?);
    let checkers = workload.map(|workload| workload.checkers);
    Some(serde_json::json!({"checkers": checkers, "isolation": plan["isolation"]}))
}
