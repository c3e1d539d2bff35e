//! Trials as cases in `JUnit`.

use rashomon_results::Status;

use crate::cluster::interceptor::{Answer, Interceptor};
use crate::program::{Layout, Program};
use crate::scenario::Scenario;

#[test]
fn a_failed_trial_is_a_failed_case() {
    let program = Program { layout: Layout::Single, ..Program::default() };
    let plan = "nemesis = { kinds = ['kill', 'pause'], adaptive = true, only = ['pause', 'kill all'] }";
    let interceptor: Interceptor =
        |request| request.has_restarted.then_some(Answer::Unavailable("try another node"));
    let outcome = Scenario { interceptor: Some(interceptor), ..Scenario::new(program, plan) }
        .run()
        .has_status(Status::Invalid);
    let run = &outcome.runs[0];
    run.folder.write_junit(&run.verdict).unwrap();
    let xml = std::fs::read_to_string(run.folder.junit_file()).unwrap();
    let has_failed = |name| {
        let start = format!("name=\"{name}\"");
        xml.split("<testcase ").find(|case| case.starts_with(&start)).map(|case| case.contains("<failure"))
    };
    assert_eq!(["pause", "kill all"].map(has_failed), [Some(false), Some(true)], "{xml}");
}
