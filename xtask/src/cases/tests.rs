//! Tests of the runner, in which a shell script stands in for Rashomon.

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};

use anyhow::{Result, anyhow};

use super::assertions::matching;
use super::execute::execute;
use super::harness::repository;
use super::load::{parse, read_all};
use super::sandbox::Paths;
use crate::leftovers;
use crate::retry::{Repeatable, repeat, run_if_permitted};

/// `sh fake CODE CAUSE OUTPUT` writes a verdict with a problem of that cause, prints the output and exits.
const FIXTURE: &str = r#"
secrets = ["hunter2"]
own-binary = true
files.fake = '''
mkdir -p runs/latest empty
cat >runs/latest/verdict.json <<END
{"status": "invalid", "problems": [{"cause": "$2"}],
 "checkers": [{"anomalies": [{"name": "stale-read"}]}],
 "coverage": [{"kind": "kill", "took_effect": 1}, {"kind": "pause", "took_effect": 0}]}
END
echo "$3"
exit $1
'''
[[case]]
name = "case"
[[case.step]]
"#;

fn run(steps: &str) -> Result<()> {
    let tests = parse("file.toml", &format!("{FIXTURE}{steps}"))?;
    let paths = Paths { repository: repository()?, rashomon: "unused".into(), xtask: "/bin/sh".into() };
    execute(&tests[0], &paths, false)
}

#[track_caller]
fn assert_fails(steps: &str, reason: &str) {
    let error = format!("{:#}", run(steps).expect_err(steps));
    assert!(error.contains(reason), "{steps}\nfailed with: {error}");
}

#[test]
fn every_fixture_is_valid() {
    let repository = repository().unwrap();
    let mut names = BTreeSet::new();
    for test in read_all(&repository).unwrap() {
        test.validate().unwrap();
        assert!(names.insert(test.name.clone()), "two cases are called {}", test.name);
        for pattern in &test.fixture.copy {
            matching(&repository, pattern).unwrap();
        }
    }
}

#[test]
fn every_step_and_every_folder_of_fixtures_belongs_to_a_suite_or_the_workflow() {
    let repository = repository().unwrap();
    let script = fs::read_to_string(repository.join(".ci/run")).unwrap();
    let workflow = fs::read_to_string(repository.join(".github/workflows/ci.yml")).unwrap();
    let (_, matrix) = workflow.split_once("suite:").unwrap();
    let (jobs, _) = matrix.split_once("}}").unwrap();
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    let called: BTreeSet<&str> = lines
        .flat_map(|line| line.split_whitespace().skip_while(|word| !["run", "optional"].contains(word)))
        .chain(jobs.split('"'))
        .collect();
    for (pattern, suffix) in [(".ci/steps/*", ""), (".ci/cases/*/", "::")] {
        for path in matching(&repository, pattern).unwrap() {
            let name = format!("{}{suffix}", path.file_name().unwrap().display());
            assert!(called.contains(name.as_str()), "no suite in .ci/run runs {name}");
        }
    }
}

#[test]
fn every_guide_with_commands_is_followed() {
    let repository = repository().unwrap();
    let tests = read_all(&repository).unwrap();
    let commands: Vec<String> = tests
        .iter()
        .flat_map(|test| test.steps.iter().filter_map(|(_, step)| step.run.clone()))
        .filter(|command| command.contains("xtask follow "))
        .collect();
    let mut unfollowed = Vec::new();
    let pages = ["docs/guide/*.md", "docs/recipes/*.md"].map(|pages| matching(&repository, pages).unwrap());
    for path in pages.concat() {
        let page = path.strip_prefix(&repository).unwrap().display().to_string();
        let has_commands = fs::read_to_string(&path).unwrap().contains("```console\n$ ");
        if has_commands && !commands.iter().any(|command| command.contains(&page)) {
            unfollowed.push(page);
        }
    }
    // `harness/cli/tests/cli/functions.rs` follows this page.
    assert_eq!(unfollowed, ["docs/guide/functions.md"]);
}

#[test]
fn a_mistake_in_a_fixture_is_reported_with_file_and_line() {
    assert_fails("run = 'true'\nprnts = 'a'", "file.toml:18: unknown field `prnts`");
    assert_fails("json = [{ path = '$', equal = 1 }]", "file.toml:17: unknown field `equal`");
    assert_fails("run = 'echo ${typo}'", "file.toml:16: unknown variable `typo`");
    assert_fails("exit = 1", "neither `run` nor `stop`");
    assert_fails("run = 'true'\nmay-miss = true", "only for a run that must be invalid");
}

#[test]
fn each_assertion_can_pass_and_fail() {
    // An assertion, a value for `X` with which it holds, and a value with which it does not.
    let assertions = [
        ("anomaly = 'X'", "stale-read", "stale"),
        ("took-effect = 'X'", "kill", "pause"),
        ("prints = 'X'", "two words", "three words"),
        ("never-prints = 'X'", "three words", "two words"),
        ("prints-nothing = X", "false", "true"),
        ("exists = 'runs/*/X'", "verdict.json", "report.html"),
        ("absent = 'runs/X'", "other", "latest"),
        ("absent = 'X/other'", "runs", "missing"),
        ("json = [{ path = '$.X', lacks = 'other' }]", "status", "missing"),
        ("json = [{ path = '$.status', contains = 'X' }]", "inv", "other"),
        ("json = [{ path = '$.coverage', lacks = 'X' }]", "other", "pause"),
        ("json = [{ path = '$.coverage[X].kind', equals = 'kill' }]", "0", "*"),
        ("json = [{ path = '$.coverage[*]', count = X }]", "2", "1"),
        ("json = [{ file = 'runs/X/verdict.json', path = '$' }]", "latest", "missing"),
        ("files = [{ path = 'runs', contains = 'X' }]", "kill", "other"),
        ("files = [{ path = 'runs', lacks = 'X' }]", "other", "kill"),
        ("files = [{ path = 'X', lacks = 'other' }]", "runs", "missing"),
        ("files = [{ path = 'X', lacks = 'other' }]", "runs", "empty"),
        ("files = [{ path = 'runs', matches = 'X' }]", "kill.*pause", "pause.*kill"),
        ("files = [{ path = 'runs', min-bytes = X }]", "10", "1000"),
        ("files = [{ path = 'runs', max-bytes = X }]", "1000", "10"),
        ("files = [{ path = 'runs', max-lines = X }]", "3", "2"),
    ];
    for (assertion, right, wrong) in assertions {
        let step = format!("run = 'sh fake 1 none \"two   words\"'\nverdict = 'invalid'\n{assertion}");
        run(&step.replace('X', right)).unwrap();
        assert_fails(&step.replace('X', wrong), "file.toml:16: ");
    }
}

#[test]
fn a_verdict_needs_its_exit_code_and_a_new_file_that_agrees() {
    assert_fails("run = 'false'", "the exit code is 1");
    assert_fails("run = 'sh fake 0'\nverdict = 'invalid'", "the exit code is 0");
    assert_fails("run = 'sh fake 0'\nverdict = 'valid'", "has the status \"invalid\"");
    assert_fails("run = 'sh fake 0'\n[[case.step]]\nrun = 'false'\nverdict = 'invalid'", "did not write");
}

#[test]
fn a_secret_is_found_in_the_runs_and_in_the_output_of_a_command_without_runs() {
    assert_fails("run = 'sh fake 0 hunter2'", "verdict.json: must not contain `hunter2`");
    assert_fails("run = 'echo hunter2'", "a secret has leaked into the output");
}

#[test]
fn a_command_in_the_background_gets_input_and_signals() {
    run("start = 'cat'\ninput = 'hello'\n[[case.step]]\nstop = 'close-input'\nprints = 'hello'").unwrap();
    assert_fails("start = 'cat'\n[[case.step]]\nstop = 'sigkill'", "the exit code is 137");
}

#[test]
fn a_step_that_cleans_up_does_not_hide_a_failure() {
    assert_fails("run = 'false'\n[[case.step]]\nrun = 'true'\nalways = true", "the exit code is 1");
}

#[test]
fn a_process_that_uses_the_folder_is_a_leftover() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", "echo; read line"]).arg(folder.path());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
    assert_eq!(leftovers::processes(folder.path()).len(), 1);
    child.wait().unwrap();
    assert!(leftovers::processes(folder.path()).is_empty());
}

#[test]
fn only_starvation_and_a_missed_bug_may_be_repeated() {
    let must_find = "exit = 1\nmay-miss = true\nanomaly = 'lost-write'";
    let failures = [
        ("2 starved", "", Some(Repeatable::Starved)),
        ("2 starved panicked", "", None),
        ("2 starved hunter2", "", None),
        ("2 vacuous \"the machine was starved\"", "", None),
        ("1 starved", "", None),
        ("255 starved", "", None),
        ("0 none", "exit = 1", None),
        ("0 none", must_find, Some(Repeatable::Missed)),
        ("2 vacuous", must_find, Some(Repeatable::Missed)),
        ("0 none panicked", must_find, None),
        ("1 none", must_find, None),
        ("255 none", must_find, None),
    ];
    for (arguments, keys, expected) in failures {
        let error = run(&format!("run = 'sh fake {arguments}'\n{keys}")).unwrap_err();
        assert_eq!(error.downcast_ref().copied(), expected, "{arguments}, {keys}: {error:#}");
    }
}

#[test]
fn no_attempt_runs_after_a_final_failure() {
    let folder = tempfile::tempdir().unwrap();
    let permit = folder.path().join("permit");
    let starved = || Err(anyhow!("unknown").context(Repeatable::Starved).context("file.toml:1"));

    run_if_permitted(1, &permit, starved).unwrap_err();
    run_if_permitted(2, &permit, || Ok(())).unwrap();

    run_if_permitted(1, &permit, starved).unwrap_err();
    run_if_permitted(2, &permit, || Err(anyhow!("a false positive"))).unwrap_err();
    run_if_permitted(3, &permit, || panic!("the case ran again")).unwrap_err();
}

#[test]
fn a_command_of_a_page_has_three_attempts_and_each_retry_is_logged() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let misses = |attempt| Err::<(), _>(anyhow!("attempt {attempt}").context(Repeatable::Missed));
    let fails = |attempt| Err::<(), _>(anyhow!("attempt {attempt}"));

    assert_eq!(repeat("name", Some(log.path()), misses).unwrap_err().root_cause().to_string(), "attempt 3");
    assert_eq!(repeat("name", Some(log.path()), fails).unwrap_err().to_string(), "attempt 1");
    assert_eq!(fs::read_to_string(&log).unwrap().lines().count(), 2);
}
