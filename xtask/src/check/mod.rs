//! Measures time and memory for checking histories, with Rashomon and with other checkers.

mod measurement;
mod published;
mod recorded;
mod rival;
mod rows;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;

use crate::runs;
use crate::speed::input::write_jsonl;
use measurement::Measurement;
use rival::{Limits, Rival};
use rows::{Row, Table};

/// `rashomon check --json` reports its own time and memory. A rival is another checker, behind a program that
/// you write. It is called with the kind of history and a file, and its last line of output is a JSON object
/// such as `{"valid": "valid", "seconds": {"reading": 0.2, "checking": 1.5}}`.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The longest history, in operations or transactions.
    #[arg(long, default_value_t = 1_000_000)]
    most: u64,
    /// Runs of `rashomon check` for each history; the median counts. A rival runs once.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// Another checker to measure on the same histories: porcupine=COMMAND, elle=COMMAND, awdit=COMMAND or
    /// veristrong=COMMAND. It is called with the kind of history and a file: JSON lines or a recorded file
    /// for porcupine, Jepsen's EDN for elle, Plume's text for awdit and veristrong. May be given several
    /// times.
    #[arg(long = "rival", value_name = "NAME=COMMAND")]
    rivals: Vec<Rival>,
    /// The limit of a rival for one file, in CPU time.
    #[arg(long, default_value = "60s", value_parser = humantime::parse_duration)]
    rival_time: Duration,
    /// The memory limit of a rival, in gigabytes.
    #[arg(long, value_name = "GB", default_value_t = 8.0)]
    rival_memory: f64,
    /// Only the tables whose title contains this word.
    #[arg(long, value_name = "WORD")]
    only: Option<String>,
    /// A folder that contains `porcupine`, with its recorded histories, or `sessions`, with folders of
    /// transaction histories in the formats of dbcop and Cobra.
    #[arg(long, value_name = "DIR")]
    histories: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let binary = runs::binary()?;
    let folder = tempfile::tempdir()?;
    let limits = Limits { time: arguments.rival_time, memory: arguments.rival_memory * 1e9 };
    let mut bench = Bench {
        arguments,
        binary: &binary,
        folder: folder.path(),
        limits,
        stopped: Vec::new(),
        errors: Vec::new(),
    };
    println!("{}", runs::machine());
    if let Some(histories) = &arguments.histories {
        if histories.join("porcupine").is_dir() {
            recorded::measure(&mut bench, histories)?;
        }
        if histories.join("sessions").is_dir() {
            published::measure(&mut bench, &histories.join("sessions"))?;
        }
    }
    for table in &rows::tables() {
        if bench.is_wanted(table.title) {
            bench.table(table)?;
        }
    }
    ensure!(bench.errors.is_empty(), "wrong verdicts:\n{}", bench.errors.join("\n"));
    Ok(())
}

struct Bench<'a> {
    arguments: &'a Arguments,
    binary: &'a Path,
    folder: &'a Path,
    limits: Limits,
    /// The other checkers that exceeded a limit, each with the history on which it did. They skip longer ones
    /// of that kind.
    stopped: Vec<(&'static str, Row)>,
    /// Verdicts that are not the expected ones, and contradictions between checkers.
    errors: Vec<String>,
}

impl Bench<'_> {
    fn is_wanted(&self, title: &str) -> bool {
        self.arguments.only.as_ref().is_none_or(|word| title.to_lowercase().contains(&word.to_lowercase()))
    }

    fn rivals<'r>(&'r self, row: &Row) -> impl Iterator<Item = &'r Rival> + use<'r> {
        let kind = row.kind;
        self.arguments.rivals.iter().filter(move |rival| rival.takes(kind))
    }

    fn table(&mut self, table: &Table) -> Result<()> {
        let rows: Vec<&Row> = table.rows.iter().filter(|row| row.ops <= self.arguments.most).collect();
        let mut names: Vec<&str> = rows.iter().flat_map(|row| self.rivals(row)).map(Rival::name).collect();
        names.sort_unstable();
        names.dedup();
        println!("\n{}\n", table.title);
        let columns =
            ["history", "ops", "clients", "file", "reading", "checking", "processors", "memory", "verdict"];
        let columns = [&columns, names.as_slice()].concat();
        println!("| {} |", columns.join(" | "));
        println!("|{}", "---|".repeat(columns.len()));
        for row in rows {
            let measured = self.measure(table, row)?;
            let cells =
                names.iter().map(|name| self.rival_cell(row, name, &measured)).collect::<Result<String>>()?;
            println!("{}{cells}", cells_of(row, &measured));
        }
        Ok(())
    }

    /// Generates the history of a row.
    fn generate(&self, row: &Row, format: &str) -> Result<PathBuf> {
        let file = self.folder.join(format!("history.{format}"));
        if let Some(outages) = row.outages {
            write_jsonl(outages.history().ops(), &file)?;
            return Ok(file);
        }
        let status = Command::new(self.binary)
            .args(["generate", row.kind, "--format", format, "--ops", &row.ops.to_string()])
            .args(["--concurrency", &row.clients.to_string()])
            .args(row.more)
            .arg("--out")
            .arg(&file)
            .status()?;
        ensure!(status.success(), "`generate` failed for {}", row.name);
        Ok(file)
    }

    /// Measures `rashomon check`, and compares the verdict with the expected one.
    fn measure(&mut self, table: &Table, row: &Row) -> Result<Measurement> {
        let file = self.generate(row, "jsonl")?;
        let mut all = Vec::new();
        for _ in 0..self.arguments.runs.max(1) {
            all.push(measurement::measure(self.binary, &file, &row.checker(), table.arguments)?);
        }
        all.sort_by(|one, other| one.checking.total_cmp(&other.checking));
        let mut median = all.swap_remove(all.len() / 2);
        median.file = std::fs::metadata(&file)?.len();
        if !row.wanted.contains(&median.verdict.as_str()) {
            self.errors.push(format!("{}: {}, not {}", row.name, median.verdict, row.wanted[0]));
        }
        Ok(median)
    }

    /// Measures a rival, and compares its verdict with that of Rashomon.
    fn rival_cell(&mut self, row: &Row, name: &str, measured: &Measurement) -> Result<String> {
        let Some(rival) = self.rivals(row).find(|rival| rival.name() == name).cloned() else {
            return Ok(" |".to_owned());
        };
        let is_harder = |(other, stopped): &&(&str, Row)| {
            *other == name && stopped.has_shape_of(row) && stopped.ops < row.ops
        };
        if let Some((_, stopped)) = self.stopped.iter().find(is_harder) {
            return Ok(format!(" not tried, since it was stopped at {} |", stopped.ops));
        }
        let file = match rival.format() {
            "plume" => {
                let (from, to) = (self.folder.join("history.jsonl"), self.folder.join("history.plume"));
                let mut convert = Command::new(self.binary);
                convert.arg("convert").arg(from).args(["--to", "plume", "--out"]).arg(&to);
                ensure!(convert.output()?.status.success(), "`convert` failed for {}", row.name);
                to
            }
            "jsonl" => self.folder.join("history.jsonl"),
            format => self.generate(row, format)?,
        };
        let result = rival.check(row.kind, &file, &self.limits)?;
        if file.extension().is_some_and(|extension| extension != "jsonl") {
            std::fs::remove_file(&file)?;
        }
        if result.was_stopped() {
            self.stopped.push((rival.name(), *row));
        }
        let contradiction = result.contradiction(&measured.verdict);
        self.errors.extend(contradiction.map(|text| format!("{}: {name} {text}", row.name)));
        Ok(format!(" {} |", result.describe([measured.checking + measured.reading, measured.processor])))
    }
}

/// Formats Rashomon's measurements for one history as cells of a Markdown table.
fn cells_of(row: &Row, measured: &Measurement) -> String {
    let reading = if measured.reading > 0.0 { seconds(measured.reading) } else { "with checking".to_owned() };
    format!(
        "| {}{} | {} | {} | {:.1} MB | {reading} | {} | {} | {:.0} MB | {} |",
        row.name,
        if row.has_rollback() { ", with a rollback" } else { "" },
        row.ops,
        row.clients,
        measured.file as f64 / 1e6,
        seconds(measured.checking),
        seconds(measured.processor),
        measured.memory / 1e6,
        measured.verdict,
    )
}

fn seconds(seconds: f64) -> String {
    match seconds * 1e3 {
        ms if ms < 10.0 => format!("{ms:.2} ms"),
        ms if ms < 1000.0 => format!("{ms:.0} ms"),
        ms => format!("{:.2} s", ms / 1e3),
    }
}
