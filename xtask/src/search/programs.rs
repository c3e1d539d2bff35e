//! The bugs of programs. An attempt is one `rashomon explore`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::{Arguments, Contender, Subject};
use crate::findings;
use crate::runs::{self, Run};

/// The examples that list their mistakes in their first comment.
const EXAMPLES: [&str; 2] = ["python/raft.py", "javascript/paxos.js"];
/// Only the last mistakes of an example count. Any test finds the first ones of the Raft.
const MISTAKES: usize = 10;
const BUDGET_OF_MISTAKE: Duration = Duration::from_mins(1);
const BUDGET_OF_FINDING: Duration = Duration::from_mins(5);
/// The distance between the first seeds of two searches, so that they share no run.
const APART: u64 = 100;

/// Each example with each of its mistakes, and with none.
pub(super) fn mistakes(arguments: &Arguments) -> Result<Vec<Subject<'static>>> {
    let budget = arguments.time.unwrap_or(BUDGET_OF_MISTAKE);
    let mut subjects = Vec::new();
    for example in EXAMPLES {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/maelstrom").join(example);
        let source = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
        let name = path.file_name().unwrap_or_default().display().to_string();
        for mistake in [None].into_iter().chain(listed_mistakes(&source).into_iter().map(Some)) {
            let mut words = vec![path.display().to_string(), "--set=durable=true".to_owned()];
            words.extend(mistake.iter().map(|mistake| format!("--set=arguments={mistake}")));
            let attempt = move |contender: &Contender<'_>, seed| {
                let out = tempfile::tempdir()?;
                let run = explore(&words, budget, contender, seed, out.path())?;
                Ok((run.exit == 1).then_some(run.wall))
            };
            let (group, system) = (name.clone(), name.clone());
            subjects.push(Subject { group, system, bug: mistake, attempt: Box::new(attempt) });
        }
    }
    Ok(subjects)
}

/// The names in the last items of the list that follows the word "mistake".
fn listed_mistakes(source: &str) -> Vec<String> {
    let list = source.lines().skip_while(|line| !line.ends_with("mistake:")).skip(2);
    let name = |line: &str| Some(line.split_once("- `")?.1.split_once('`')?.0.to_owned());
    let mut names: Vec<String> = list.map_while(name).collect();
    names.split_off(names.len().saturating_sub(MISTAKES))
}

/// The findings in real programs. Only an expected anomaly counts.
pub(super) fn findings(arguments: &Arguments) -> Result<Vec<Subject<'static>>> {
    let budget = arguments.time.unwrap_or(BUDGET_OF_FINDING);
    let mut subjects = Vec::new();
    for (system, finding) in findings::all()? {
        let words = findings::words_of_search(&finding)?;
        let bug = finding["finding"].as_str().map(str::to_owned);
        let attempt = move |contender: &Contender<'_>, seed| {
            let out = tempfile::tempdir()?;
            let run = explore(&words, budget, contender, seed, out.path())?;
            Ok(findings::first_expected(&run.verdict, &findings::expected_anomalies(&finding))?
                .map(|_| run.wall))
        };
        subjects.push(Subject { group: "findings".to_owned(), system, bug, attempt: Box::new(attempt) });
    }
    Ok(subjects)
}

fn explore(
    words: &[String],
    budget: Duration,
    contender: &Contender<'_>,
    seed: u64,
    out: &Path,
) -> Result<Run> {
    let mut words = words.to_vec();
    words.push(format!("--budget={}s", budget.as_secs()));
    words.push(format!("--seed={}", seed.saturating_sub(1) * APART + 1));
    words.push("--jobs=1".to_owned());
    words.extend(contender.timer.map(|interval| format!("--nemesis-interval={interval}")));
    let run = runs::command(contender.binary, "explore", &words, out)?;
    ensure!((0..=2).contains(&run.exit), "`explore {}` has no verdict:\n{}", words.join(" "), run.log);
    Ok(run)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_example_has_ten_mistakes_and_a_correct_version() {
        #[derive(clap::Parser)]
        struct Command {
            #[command(flatten)]
            arguments: Arguments,
        }
        let subjects = mistakes(&<Command as clap::Parser>::parse_from(["search"]).arguments).unwrap();
        let names: Vec<String> = subjects.iter().map(Subject::name).collect();
        assert_eq!(names.len(), 22);
        assert_eq!(names[..2], ["raft.py without a bug", "raft.py longest-log-wins"]);
        assert_eq!(names[21], "paxos.js unsaved-promise");
    }
}
