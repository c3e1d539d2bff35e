//! The run that has recorded a history. Its workload says what was promised. A guess from the operations
//! could be too strict, since a session store and a linearizable one get the same requests.

use std::path::Path;
use std::time::Duration;

use rashomon_checkers::{Question, registry};
use rashomon_core::Origin;
use rashomon_results::RunFolder;
use serde_json::Value;

use crate::input::history::{Content, InputFailure, Source};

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
pub(super) fn questions(
    source: &Source,
    content: &Content,
    question: &Question,
) -> Result<Vec<Question>, InputFailure> {
    let origin = Some(content.origin()?).filter(|origin| *origin != Origin::default());
    let Origin { workload, checkers, isolation, lease_ms } =
        origin.or_else(|| origin_of_run(&folder(source)?)).unwrap_or_default();
    let isolation = match (question.isolation, isolation) {
        (None, Some(name)) => Some(name.parse().map_err(InputFailure::input)?),
        (asked, _) => asked,
    };
    let question = Question { isolation, lease: lease_ms.map(Duration::from_millis), ..question.clone() };
    if question.checker.is_some() || workload.is_none() && checkers.is_none() {
        return Ok(vec![question]);
    }
    let checkers = checkers.or_else(|| {
        let workload = rashomon_plan::registry::workload(workload.as_ref()?)?;
        Some(workload.checkers.iter().copied().map(str::to_owned).collect())
    });
    let questions: Vec<Question> = checkers
        .into_iter()
        .flatten()
        .filter(|name| !STATISTICS.contains(&name.as_str()) && registry::find(name).is_some())
        .map(|name| Question { checker: Some(name), ..question.clone() })
        .collect();
    if questions.is_empty() {
        return Err(InputFailure::input(
            "the workload of this run has no built-in checker; check the folder of the run, or name a --model",
        ));
    }
    Ok(questions)
}

/// The origin of a history whose header does not have it. A run that did not finish has only its plan.
fn origin_of_run(folder: &RunFolder) -> Option<Origin> {
    let rules = match folder.facts::<Value>() {
        Ok(Some(mut facts)) => facts.get_mut("rules")?.take(),
        _ => folder.plan().ok()??,
    };
    serde_json::from_value(rules).ok()
}
