//! The output of `rashomon check`: one verdict in full, several in a line each, or JSON.

use std::path::Path;
use std::time::Duration;

use console::measure_text_width;
use rashomon_core::Validity;
use rashomon_results::terminal::{Align, Shown, render};
use rashomon_results::{Case, RunInfo, Status, Suite};
use serde_json::{Value, json};

use super::flags::CheckArguments;
use super::{Checked, Exhausted};
use crate::exit::Exit;
use crate::input::history::{InputFailure, Source};
use crate::output::results::print_paragraph;
use crate::output::terminal;

/// Maximum width of the name column.
const NAME: usize = 48;

/// Prints the results as they come, and collects them for a CI system.
pub(super) struct Output<'a> {
    arguments: &'a CheckArguments,
    many: bool,
    /// How wide the column of names is.
    width: usize,
    refused: usize,
    cases: Vec<Case>,
}

impl<'a> Output<'a> {
    pub(super) fn new(sources: &[Source], many: bool, arguments: &'a CheckArguments) -> Output<'a> {
        let widths = sources.iter().map(|source| measure_text_width(&source.to_string()));
        let width = widths.max().unwrap_or(0).min(NAME);
        Output { arguments, many, width, refused: 0, cases: Vec::new() }
    }

    /// Prints the result for one file.
    pub(super) fn add(
        &mut self,
        source: &Source,
        result: &Result<Checked, InputFailure>,
        report: Option<&Path>,
    ) {
        if let Err(failure) = result {
            errln!("error: {}", failure.message(source));
        }
        match result {
            _ if self.arguments.json => outln!("{}", self.object(source, result)),
            Err(_) if self.many => outln!("REFUSED  {source}"),
            Err(_) => {}
            Ok(checked) if self.many => self.line(source, checked),
            Ok(checked) => self.full(checked, report),
        }
        self.cases.push(match result {
            Ok(checked) => Case::new(source.to_string(), &checked.verdict),
            Err(failure) => {
                self.refused += 1;
                let info = super::info(source, self.arguments);
                let (name, summary) =
                    (source.to_string(), format!("cannot be read: {}", failure.message(source)));
                Case::plain(name, Validity::Unknown, summary, info)
            }
        });
    }

    /// Prints the totals if there are several files, and returns all results.
    pub(super) fn conclude(self, exit: Exit, elapsed: Duration) -> Suite {
        let count = |status| self.cases.iter().filter(|case| case.status == status).count();
        if self.many && !self.arguments.json {
            let word = match exit {
                Exit::Valid => "VALID",
                Exit::Unknown => "UNKNOWN",
                Exit::Invalid => "INVALID",
                Exit::Usage => "REFUSED",
                Exit::Harness => "FAILED",
            };
            let known = match count(Status::Known) {
                0 => String::new(),
                known => format!(", {known} known"),
            };
            outln!(
                "\n{word}  {} histories: {} valid, {} invalid, {} unknown, {} refused{known}",
                self.cases.len(),
                count(Status::Valid),
                count(Status::Invalid),
                count(Status::Unknown) - self.refused,
                self.refused
            );
        }
        let info = RunInfo::default().timed(elapsed);
        Suite::new("check", info, self.cases.len() as u64, self.cases, Vec::new())
    }

    fn name(&self, source: &Source) -> String {
        Align::Left.pad(&source.to_string(), self.width)
    }

    fn line(&self, source: &Source, checked: &Checked) {
        let word = checked.verdict.status.to_string().to_uppercase();
        let (ops, time) = (checked.verdict.totals.ops, short(checked.reading + checked.checking));
        let assumed = checked.notes.last().map_or("", String::as_str);
        outln!("{word:<7}  {} {ops:>9} ops {time:>8}  {assumed}", self.name(source));
        if checked.verdict.status != Status::Valid {
            print_paragraph("       ", &checked.verdict.summary);
        }
        if let Some(exhausted) = checked.exhausted {
            outln!("         {}", self.advice(exhausted));
        }
        if let Some(levels) = &checked.levels {
            outln!("\n{levels}");
        }
    }

    fn full(&self, checked: &Checked, report: Option<&Path>) {
        for note in &checked.notes {
            errln!("note: {note}");
        }
        let plan = checked.folder.as_ref().and_then(|folder| folder.plan().ok()?);
        let shown = Shown {
            plan: plan.as_ref(),
            history: Some(&checked.history),
            report,
            ..Shown::new(&checked.verdict)
        };
        out!("{}", render(&shown, terminal::style()));
        if let Some(exhausted) = checked.exhausted {
            outln!("\n  {}", self.advice(exhausted));
        }
        if let Some(levels) = &checked.levels {
            out!("\n{levels}");
        }
    }

    /// Which budget ran out, and how to raise it.
    fn advice(&self, exhausted: Exhausted) -> String {
        match exhausted {
            Exhausted::Time => {
                let budget = self.arguments.budget;
                let more = (budget * 10).max(Duration::from_secs(10));
                let [budget, more] = [budget, more].map(|time| humantime::format_duration(time).to_string());
                format!("the time budget of {budget} ran out; `--budget {more}` gives more")
            }
            Exhausted::Memory => {
                let budget = self.arguments.budget_memory.div_ceil(1 << 20);
                format!(
                    "the memory budget of {budget} MB ran out; `--budget-memory {}MB` gives more",
                    budget * 4
                )
            }
        }
    }

    fn object(&self, source: &Source, result: &Result<Checked, InputFailure>) -> Value {
        let mut object = match result {
            Ok(checked) if checked.folder.is_some() => json!(checked.verdict),
            Ok(checked) => {
                let mut object = json!(checked.verdict);
                object["format"] = json!(checked.format);
                object["notes"] = json!(checked.notes);
                object["reading_seconds"] = checked.reading.as_secs_f64().into();
                object["checking_seconds"] = checked.checking.as_secs_f64().into();
                object["peak_memory"] = json!(peak_memory());
                if let Some(exhausted) = checked.exhausted {
                    object["advice"] = self.advice(exhausted).into();
                }
                object
            }
            Err(failure) => {
                let mut object = json!(super::info(source, self.arguments));
                object["error"] = failure.to_json();
                object
            }
        };
        object["file"] = source.to_string().into();
        object
    }
}

/// The peak memory use of this process in bytes, if the operating system reports it.
fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib << 10)
}

/// Formats a duration for a table column.
fn short(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds < 0.01 => format!("{:.1} ms", seconds * 1e3),
        seconds if seconds < 1.0 => format!("{:.0} ms", seconds * 1e3),
        seconds => format!("{seconds:.1} s"),
    }
}
