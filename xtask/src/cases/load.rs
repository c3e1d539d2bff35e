//! Reads fixture files, and turns their cases into tests.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json_path::JsonPath;

use super::assertions::{matching, regex};
use super::format::{Case, Fixture, Step, Table, Tag};
use super::sandbox::words;
use super::variables::{BUILT_IN, expand};

/// A case with one value for each of its variables.
#[derive(Clone, Debug)]
pub(super) struct Test {
    /// `SUITE::FILE::CASE`, followed by the variant and the values of the matrix.
    pub name: String,
    pub tags: Vec<Tag>,
    pub fixture: Arc<Fixture>,
    pub variables: Table,
    /// Whether the test stands for one test for each reference system. Only the binary can list them.
    pub each_system: bool,
    /// The steps, including those of `setup`, each with its file and line.
    pub steps: Vec<(String, Step)>,
}

impl Test {
    /// A copy of this test with a longer name and more variables.
    fn variant(&self, name: &str, variables: Table) -> Test {
        let mut test = self.clone();
        test.name = format!("{}::{name}", self.name);
        test.variables.extend(variables);
        test
    }

    /// One copy of this test for each value of a variable.
    pub(super) fn for_each(&self, variable: &str, values: &[String]) -> Vec<Test> {
        let with = |value: &String| self.variant(value, [(variable.to_owned(), value.clone())].into());
        values.iter().map(with).collect()
    }

    /// Finds the mistakes that show without running a command.
    pub(super) fn validate(&self) -> Result<()> {
        let mut variables = self.variables.clone();
        variables.extend(BUILT_IN.map(|name| (name.to_owned(), name.to_owned())));
        if self.each_system {
            variables.insert("system".to_owned(), "system".to_owned());
        }
        for table in [&self.fixture.files, &self.fixture.env] {
            expand(table, &variables).with_context(|| self.name.clone())?;
        }
        for (place, step) in &self.steps {
            expand(step, &variables).and_then(|step| validate_step(&step)).with_context(|| place.clone())?;
            variables.extend(step.capture.iter().map(|name| (name.clone(), name.clone())));
        }
        Ok(())
    }
}

fn validate_step(step: &Step) -> Result<()> {
    let actions = [step.run.is_some(), step.start.is_some(), step.stop.is_some()];
    ensure!(actions.iter().filter(|is_set| **is_set).count() <= 1, "use only one of `run`, `start`, `stop`");
    ensure!(step.verdict.is_none() || step.exit.all().is_empty(), "`verdict` already sets the exit code");
    ensure!(!step.may_miss || step.exit_codes() == [1], "`may-miss` is only for a run that must be invalid");
    ensure!(step.wait_up_to.is_none() || step.verdict.is_none(), "`wait-up-to` must not repeat a verdict");
    if step.run.is_none() && step.stop.is_none() {
        let needs_end = step.verdict.is_some()
            || !step.exit.all().is_empty()
            || !step.never_prints.all().is_empty()
            || step.prints_nothing
            || step.save_stdout.is_some()
            || step.capture.is_some();
        ensure!(!needs_end, "this step checks how a command ended, but has neither `run` nor `stop`");
    }
    for command in step.run.iter().chain(&step.start) {
        words(command)?;
    }
    for assertion in &step.json {
        JsonPath::parse(&assertion.path).with_context(|| format!("the path `{}`", assertion.path))?;
    }
    for pattern in step.files.iter().filter_map(|assertion| assertion.matches.as_ref()) {
        regex(pattern)?;
    }
    Ok(())
}

/// Reads every `.ci/cases/SUITE/FILE.toml`.
pub(super) fn read_all(repository: &Path) -> Result<Vec<Test>> {
    let mut tests = Vec::new();
    for path in matching(repository, ".ci/cases/**/*.toml")? {
        let file = path.strip_prefix(repository)?.to_string_lossy();
        tests.extend(parse(&file, &fs::read_to_string(&path)?)?);
    }
    Ok(tests)
}

/// Parses the text of a fixture. `file` is its path in the repository.
pub(super) fn parse(file: &str, source: &str) -> Result<Vec<Test>> {
    let place = |offset: usize| format!("{file}:{}", source[..offset].matches('\n').count() + 1);
    let fixture: Fixture = toml::from_str(source)
        .map_err(|error| anyhow!("{}: {}", place(error.span().unwrap_or_default().start), error.message()))?;
    ensure!(!fixture.case.is_empty(), "{file}: there is no case");
    let fixture = Arc::new(fixture);
    let path = file.trim_start_matches(".ci/cases/").trim_end_matches(".toml");
    let mut tests = Vec::new();
    for case in &fixture.case {
        ensure!(!case.name.is_empty() && !case.step.is_empty(), "{file}: a case needs a name and a step");
        ensure!(!case.matrix.values().any(Vec::is_empty), "{file}: `{}` has an empty matrix", case.name);
        let steps = fixture.setup.iter().chain(&case.step);
        let path = if case.tags.contains(&Tag::Slow) { &path.replacen("change/", "slow/", 1) } else { path };
        let test = Test {
            name: format!("{}::{}", path.replace('/', "::"), case.name),
            tags: fixture.tags.iter().chain(&case.tags).copied().collect(),
            fixture: Arc::clone(&fixture),
            variables: fixture.variables.clone(),
            each_system: case.each_system,
            steps: steps.map(|step| (place(step.span().start), step.get_ref().clone())).collect(),
        };
        tests.extend(combinations(test, case));
    }
    Ok(tests)
}

/// One test for each combination of a variant and the values of the matrix.
fn combinations(test: Test, case: &Case) -> Vec<Test> {
    let mut tests = if case.variants.is_empty() {
        vec![test]
    } else {
        case.variants.iter().map(|(name, variables)| test.variant(name, variables.clone())).collect()
    };
    for (variable, values) in &case.matrix {
        tests = tests.iter().flat_map(|test| test.for_each(variable, values)).collect();
    }
    tests
}
