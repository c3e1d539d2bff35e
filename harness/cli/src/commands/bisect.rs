//! `rashomon bisect`: finds the commit that introduced a bug which shows in only some runs.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context, Result, bail};
use rashomon_core::Validity;
use rashomon_results::RunVerdict;
use rashomon_run::plan::Environment;
use rashomon_run::registry::{self, Program};
use rashomon_run::search::failure_rate::Bisection;

use super::driver::Driver;
use super::plan::PlanRequest;
use crate::args::BisectArguments;
use crate::exit::{CommandError, Exit};

/// Number of consecutive runs without a verdict after which a commit is skipped.
const UNDECIDED_RUNS: u32 = 3;

pub(crate) fn run(arguments: &BisectArguments) -> Result<Exit, CommandError> {
    // An error in the flags is an error for every commit.
    let request = PlanRequest::read(&arguments.plan, None, Environment::Processes)?;
    let plan = request.plan(None, request.seed().unwrap_or(0))?;
    let files = plan.system.kind.program().map(Program::test_files).unwrap_or_default();
    let tree = WorkTree::add(arguments, &files).map_err(|error| CommandError::usage(&error))?;
    // Each run is a child process, which prepares its own fabric.
    let driver = Driver::start(Environment::Processes, [], &arguments.out)?;
    Ok(search(arguments, &tree, plan.seed.0, &driver))
}

fn search(arguments: &BisectArguments, tree: &WorkTree, seed: u64, driver: &Driver) -> Exit {
    let mut bisection = Bisection::new(tree.commits.len());
    errln!("{} commits, each a suspect at first", tree.commits.len() - 1);
    let (mut runs, mut built, mut builds, mut undecided) = (0, None, 0, 0);
    while runs < arguments.seeds && bisection.suspects().1 < arguments.until_sure {
        let Some(next) = bisection.next() else { break };
        let commit = &tree.commits[next];
        if built != Some(next) {
            (built, undecided) = (Some(next), 0);
            builds += 1;
            if let Err(error) = tree.build(commit, &arguments.build) {
                errln!("{} cannot be tested: {error:#}", tree.title(commit));
                bisection.skip(next);
                continue;
            }
        }
        let shown = tree.test(arguments, seed.wrapping_add(runs));
        if driver.is_interrupted() {
            break;
        }
        runs += 1;
        let result = match shown {
            Ok(anomalies) => {
                undecided = 0;
                bisection.observe(next, !anomalies.is_empty());
                if anomalies.is_empty() { "valid".to_owned() } else { anomalies.join(", ") }
            }
            Err(error) => {
                undecided += 1;
                if undecided == UNDECIDED_RUNS {
                    bisection.skip(next);
                }
                format!("no verdict: {error:#}")
            }
        };
        let (suspects, sureness) = bisection.suspects();
        errln!(
            "run {runs}  {}  {result}; likeliest {} at {:.0}%",
            short(commit),
            short(&tree.commits[*suspects.end()]),
            sureness * 100.0
        );
    }

    let (suspects, sureness) = bisection.suspects();
    let is_sure = sureness >= arguments.until_sure;
    outln!("{}", if is_sure { "FOUND" } else { "NOT SURE" });
    for commit in &tree.commits[suspects.clone()] {
        outln!("  {}", tree.title(commit));
    }
    if suspects.clone().count() > 1 {
        outln!("  is among these: the commits between cannot be tested");
    }
    outln!(
        "  with a probability of {:.1}%, after {runs} runs and {builds} builds\n  the bug shows in about {:.0}% of runs",
        sureness * 100.0,
        bisection.rate() * 100.0
    );
    if is_sure { Exit::Valid } else { Exit::Unknown }
}

/// The abbreviated hash of a commit.
fn short(commit: &str) -> &str {
    &commit[..commit.len().min(10)]
}

/// A temporary git worktree, separate from the user's checkout.
struct WorkTree {
    /// The user's checkout.
    top: PathBuf,
    path: PathBuf,
    /// The system file, relative to either checkout.
    system: PathBuf,
    /// The suffix of the system file's path: a colon and a variant, or empty.
    variant: String,
    /// The files that define the test, relative to either checkout.
    test_files: Vec<PathBuf>,
    /// From the good commit to the bad one.
    commits: Vec<String>,
}

impl WorkTree {
    fn add(arguments: &BisectArguments, files: &[PathBuf]) -> Result<WorkTree> {
        let range = &arguments.range;
        let (good, _) = range.split_once("..").with_context(|| format!("`{range}` is not GOOD..BAD"))?;
        let top = PathBuf::from(git(Path::new("."), &["rev-parse", "--show-toplevel"])?);
        let commit = format!("{good}^{{commit}}");
        let mut commits = vec![git(&top, &["rev-parse", "--verify", &commit])?];
        // A merge is one step: its own commits may not work alone.
        let later = git(&top, &["rev-list", "--reverse", "--first-parent", range, "--"])?;
        commits.extend(later.lines().map(str::to_owned));
        if commits.len() < 2 {
            bail!("{range} has no commits");
        }
        let system =
            arguments.plan.fields.system.as_deref().context("name a system file, such as kv.toml")?;
        let (system, variant) = registry::split_variant(system);
        let variant = variant.map(|name| format!(":{name}")).unwrap_or_default();
        let system = fs::canonicalize(system).with_context(|| format!("{system} is not a system file"))?;
        let system = system
            .strip_prefix(fs::canonicalize(&top)?)
            .with_context(|| format!("{} is outside the repository", system.display()))?
            .to_owned();
        let root = fs::canonicalize(&top)?;
        let relative =
            |file: &PathBuf| Some(fs::canonicalize(file).ok()?.strip_prefix(&root).ok()?.to_owned());
        // An ignored executable is a product of the build. A copy would look up to date to the build tool.
        let is_built = |file: &Path| {
            fs::metadata(top.join(file)).is_ok_and(|file| file.permissions().mode() & 0o111 != 0)
                && git(&top, &["check-ignore", "--", &file.to_string_lossy()]).is_ok()
        };
        let test_files =
            files.iter().filter_map(relative).filter(|file| *file == system || !is_built(file)).collect();
        fs::create_dir_all(&arguments.out)?;
        let path = fs::canonicalize(&arguments.out)?.join("bisect");
        let tree = WorkTree { top, path, system, variant, test_files, commits };
        // A killed search may have left its worktree behind.
        tree.remove();
        let path = tree.path.to_string_lossy();
        git(&tree.top, &["worktree", "add", "--detach", "--force", &path, &tree.commits[0]])?;
        Ok(tree)
    }

    /// Checks a commit out, with the user's current test files, and builds it.
    fn build(&self, commit: &str, build: &[String]) -> Result<()> {
        git(&self.path, &["checkout", "--quiet", "--force", "--detach", commit])?;
        for name in &self.test_files {
            let file = self.path.join(name);
            fs::create_dir_all(file.parent().expect("it is in the work tree"))?;
            fs::copy(self.top.join(name), file)?;
        }
        let (program, words) = build.split_first().context("name a command that builds")?;
        let output =
            Command::new(program).args(words).current_dir(&self.path).output().context(program.clone())?;
        if !output.status.success() {
            bail!("{}", last_line(&output));
        }
        Ok(())
    }

    /// Tests the commit that was built. Returns the anomalies that count, or why there is no verdict.
    fn test(&self, arguments: &BisectArguments, seed: u64) -> Result<Vec<String>> {
        let mut flags = arguments.plan.clone();
        flags.fields.seed = Some(seed);
        let system = format!("{}{}", self.path.join(&self.system).display(), self.variant);
        let output = Command::new("/proc/self/exe")
            .args(["test", &system, "--no-known", "--json", "--out"])
            .arg(&arguments.out)
            .args(flags.words())
            .output()?;
        let Ok(verdict) = serde_json::from_slice::<RunVerdict>(&output.stdout) else {
            bail!("{}", last_line(&output));
        };
        let anomalies = verdict.checkers.iter().flat_map(|checker| &checker.anomalies);
        let mut names: Vec<String> = anomalies.map(|anomaly| anomaly.name.clone()).collect();
        names.sort();
        names.dedup();
        names.retain(|name| arguments.anomaly.as_ref().is_none_or(|wanted| wanted == name));
        if names.is_empty() && verdict.valid == Validity::Unknown {
            bail!("{}", verdict.summary);
        }
        Ok(names)
    }

    /// The short hash and subject of a commit.
    fn title(&self, commit: &str) -> String {
        git(&self.top, &["log", "-1", "--format=%h  %s", commit]).unwrap_or_else(|_| commit.to_owned())
    }

    fn remove(&self) {
        // This fails harmlessly if the worktree does not exist.
        let _ = git(&self.top, &["worktree", "remove", "--force", &self.path.to_string_lossy()]);
    }
}

impl Drop for WorkTree {
    fn drop(&mut self) {
        self.remove();
    }
}

/// Runs git, and returns what it prints.
fn git(folder: &Path, arguments: &[&str]) -> Result<String> {
    let output = Command::new("git").arg("-C").arg(folder).args(arguments).output().context("git")?;
    if !output.status.success() {
        bail!("git {}: {}", arguments[0], last_line(&output));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

/// The last line of a program's standard error.
fn last_line(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    text.trim_end().lines().next_back().unwrap_or("it said nothing").to_owned()
}
