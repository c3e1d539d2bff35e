//! Runs the experiments of the book, checks their results, and writes them into its pages.
//!
//! `docs/experiments/experiments.toml` has each command with the expected results. A page shows the same
//! expectations that are checked here.

mod expected;
mod table;

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::runs;
use expected::Expected;
use table::{Comparison, Table};

const CHAPTER: &str = "docs/experiments";
/// The width at which a page breaks a command.
const COMMAND_WIDTH: usize = 90;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The experiments to run. By default all, but those with real programs only for --write and --live.
    names: Vec<String>,
    /// The binary to use, instead of the `rashomon` beside this program.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// The root of the repository.
    #[arg(long, default_value = ".")]
    root: PathBuf,
    /// Write the tables and plots into the pages.
    #[arg(long, conflicts_with_all = ["live", "flags"])]
    write: bool,
    /// Run real processes instead of simulations, with one seed.
    #[arg(long)]
    live: bool,
    /// More flags for each command, such as a seeded bug.
    #[arg(last = true)]
    flags: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Chapter {
    experiment: Vec<Experiment>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Experiment {
    /// A page has the results between `<!-- NAME -->` and `<!-- /NAME -->`.
    name: String,
    page: String,
    /// Whether the README has the command and the measured values too.
    #[serde(default)]
    readme: bool,
    /// The arguments of `rashomon compare`.
    compare: String,
    seeds: u32,
    /// The flags that take the place of `--sim` for real processes.
    #[serde(default)]
    live: Vec<String>,
    /// The headings of the columns whose runs must be invalid. All other runs must be valid, unless they go
    /// beyond the promises of their system.
    #[serde(default)]
    invalid: Vec<String>,
    rows: Vec<Claim>,
}

/// A row of the comparison, and what is expected in each of its columns.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Claim {
    key: String,
    #[serde(default)]
    expected: Vec<Expected>,
    #[serde(default)]
    plot: bool,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = arguments.binary.clone().map_or_else(runs::binary, Ok)?;
    // A bare name is looked up in the `PATH`.
    let binary = if binary.is_file() { std::path::absolute(binary)? } else { binary };
    std::env::set_current_dir(&arguments.root).context("entering --root")?;
    let file = format!("{CHAPTER}/experiments.toml");
    let text = fs::read_to_string(&file).context(file.clone())?;
    let Chapter { experiment: mut experiments } = toml::from_str(&text).context(file.clone())?;
    for name in &arguments.names {
        ensure!(experiments.iter().any(|known| known.name == *name), "{file} has no experiment `{name}`");
    }
    experiments.retain(|experiment| match &arguments.names[..] {
        [] => arguments.write || arguments.live || experiment.words().any(|word| word == "--sim"),
        names => names.contains(&experiment.name),
    });
    let mut failed = Vec::new();
    for experiment in &experiments {
        let out = tempfile::tempdir()?;
        if let Err(error) = experiment.run(&binary, arguments, out.path()) {
            println!("FAILED {}: {error:#}\nThe runs are in {}\n", experiment.name, out.keep().display());
            failed.push(experiment.name.as_str());
        }
    }
    ensure!(failed.is_empty(), "unexpected results: {}", failed.join(", "));
    println!("as expected: {0} of {0} experiments", experiments.len());
    Ok(())
}

impl Experiment {
    fn words(&self) -> impl Iterator<Item = String> {
        self.compare.split_whitespace().map(str::to_owned)
    }

    fn arguments(&self) -> Vec<String> {
        let seeds = (self.seeds > 1).then(|| ["--seeds".to_owned(), self.seeds.to_string()]);
        self.words().chain(seeds.into_iter().flatten()).collect()
    }

    fn run(&self, binary: &Path, arguments: &Arguments, out: &Path) -> Result<()> {
        let mut words = if arguments.live {
            self.words().filter(|word| word != "--sim").chain(self.live.clone()).collect()
        } else {
            self.arguments()
        };
        // The search for bugs changes no figure.
        words.extend(["--search".to_owned(), "0s".to_owned()]);
        words.extend_from_slice(&arguments.flags);
        let run = runs::command(binary, "compare", &words, out)?;
        ensure!((0..=2).contains(&run.exit), "exit code {}: {}", run.exit, run.log);
        let comparison = Comparison::deserialize(&run.verdict).context("reading the comparison")?;
        let table = Table::new(&comparison, &self.rows)?;
        println!("{} ({})\n\n{}", self.name, runs::seconds(run.wall), table.markdown(true));
        let misses = table.misses(&self.invalid);
        ensure!(misses.is_empty(), "{}", misses.join("; "));
        if arguments.write { self.write(&table, out) } else { Ok(()) }
    }

    fn write(&self, table: &Table<'_>, out: &Path) -> Result<()> {
        let mut text = self.command();
        if !self.live.is_empty() {
            write!(text, "For real processes, replace `--sim` by `{}`.\n\n", self.live.join(" "))?;
        }
        fs::create_dir_all(format!("{CHAPTER}/plots"))?;
        for row in table.plotted() {
            let plot = row.plot.as_ref().with_context(|| format!("`{}` has no plot", row.key))?;
            let copy = format!("plots/{}.{}.svg", self.name, row.key);
            fs::copy(out.join("latest").join(plot), format!("{CHAPTER}/{copy}")).context(plot.clone())?;
            write!(text, "![Plot: {}]({copy})\n\n", row.name)?;
        }
        self.replace(&format!("{CHAPTER}/{}", self.page), &(text + &table.markdown(true)))?;
        if self.readme {
            self.replace("README.md", &(self.command() + &table.markdown(false)))?;
        }
        Ok(())
    }

    /// The command as a block of Markdown.
    fn command(&self) -> String {
        let command = format!("rashomon compare {}", self.arguments().join(" "));
        let mut lines: Vec<String> = Vec::new();
        for part in command.split(" --") {
            match lines.last_mut() {
                Some(line) if line.len() + part.len() < COMMAND_WIDTH => line.extend([" --", part]),
                Some(_) => lines.push(format!("    --{part}")),
                None => lines.push(part.to_owned()),
            }
        }
        format!("```sh\n{}\n```\n\n", lines.join(" \\\n"))
    }

    /// Replaces the text between the marks of this experiment.
    fn replace(&self, page: &str, text: &str) -> Result<()> {
        let old = fs::read_to_string(page).context(page.to_owned())?;
        let (start, end) = (format!("<!-- {} -->", self.name), format!("<!-- /{} -->", self.name));
        let (before, rest) = old.split_once(&start).with_context(|| format!("{page} lacks {start}"))?;
        let (_, after) = rest.split_once(&end).with_context(|| format!("{page} lacks {end}"))?;
        Ok(fs::write(page, format!("{before}{start}\n\n{text}\n{end}{after}"))?)
    }
}
