//! Measures transaction histories that others published, in the formats of dbcop and Cobra.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::measurement::measure as measure_file;
use super::rival::Outcome;
use super::{Bench, seconds};

const TITLE: &str = "Published transaction histories";

/// The level that Rashomon checks. It matches what the other checkers call serializability, which also
/// respects the order within each session.
const PROMISED: [&str; 4] = ["--isolation", "strong-session-serializable", "--budget", "10m"];

/// Prints a row for each folder of histories. A history is a file, or a folder with the logs of Cobra.
pub(super) fn measure(bench: &mut Bench<'_>, folder: &Path) -> Result<()> {
    if !bench.is_wanted(TITLE) {
        return Ok(());
    }
    let rival = bench.arguments.rivals.iter().find(|rival| rival.takes("sessions"));
    let name = rival.map_or("no rival", |rival| rival.name());
    println!("\n{TITLE}\n");
    println!(
        "| histories | number | valid | invalid | unknown | reading and checking, sum | slowest | processors, sum | {name}: \
         decided | sum | processors | ratios for the same histories |"
    );
    println!("|{}", "---|".repeat(12));
    for set in entries(folder)? {
        let mut verdicts = [0; 3];
        let (mut real, mut slowest, mut processor) = (0.0, 0.0_f64, 0.0);
        // The sums over the histories that the rival decided: its own times, and those of Rashomon.
        let (mut decided, mut theirs, mut ours) = (0, [0.0; 2], [0.0; 2]);
        for file in entries(&set)? {
            let measured = measure_file(bench.binary, &file, "rw-register", &PROMISED)?;
            verdicts[["valid", "invalid"].iter().position(|one| *one == measured.verdict).unwrap_or(2)] += 1;
            let time = measured.reading + measured.checking;
            (real, slowest, processor) = (real + time, slowest.max(time), processor + measured.processor);
            let Some(rival) = rival else { continue };
            let result = rival.check("sessions", &file, &bench.limits)?;
            let contradiction = result.contradiction(&measured.verdict);
            bench.errors.extend(contradiction.map(|text| format!("{}: {name} {text}", file.display())));
            if let Outcome::Checked { reading, checking, .. } = result.outcome {
                decided += 1;
                theirs = [theirs[0] + reading + checking, theirs[1] + result.processor];
                ours = [ours[0] + time, ours[1] + measured.processor];
            }
        }
        println!(
            "| {} | {} | {} | {} | {} | {} | {} | {} | {decided} | {} | {} | {:.1}x, {:.1}x |",
            set.file_name().unwrap_or_default().display(),
            verdicts.iter().sum::<u32>(),
            verdicts[0],
            verdicts[1],
            verdicts[2],
            seconds(real),
            seconds(slowest),
            seconds(processor),
            seconds(theirs[0]),
            seconds(theirs[1]),
            theirs[0] / ours[0],
            theirs[1] / ours[1],
        );
    }
    Ok(())
}

/// The files and folders in a folder, by name.
fn entries(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let mut entries: Vec<PathBuf> = entries.collect::<Result<_>>()?;
    entries.sort_unstable();
    Ok(entries)
}
