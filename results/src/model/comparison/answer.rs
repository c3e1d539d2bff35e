//! The sentences with which a comparison begins: what differs, by how much, and how certain that is.

use rashomon_core::figure::Better;
use rashomon_core::{OrderBy, Validity};

use super::baseline::Baseline;
use super::changes::{Change, Findings};
use super::contrast::{Certainty, Contrast};
use super::remarks::{a_few, listed};
use super::rows::{Median, Row};
use super::{Comparison, Gate, MeasuredRun};
use crate::model::measurement::{Metric, Window};
use crate::text::describe::{self, counted};

/// One figure in a column and in the column with which that is compared.
struct Gap {
    heading: String,
    /// The names of the base and of the other column.
    subjects: [String; 2],
    contrast: Contrast,
    /// Names the best and the worst of more than two columns.
    extremes: Option<String>,
}

impl Comparison {
    /// The first lines of every output: what has failed, what has changed since the baseline, and how the
    /// columns differ.
    pub fn answer(&self) -> Vec<String> {
        let findings = self.baseline.as_ref().map(|baseline| self.findings(baseline));
        let mut lines = self.failures_in_short(findings.as_ref());
        if let Some((baseline, findings)) = self.baseline.as_ref().zip(findings) {
            lines.push(change(&self.changes()));
            lines.push(self.options(baseline));
            if !findings.not_seen_again.is_empty() {
                lines.push(format!("Not seen again: {}.", a_few(&findings.not_seen_again, 5)));
            }
        }
        match self.columns().len() {
            1 if self.baseline.is_none() => lines.extend(self.result_of_one_column()),
            _ => lines.extend(self.difference_of_columns()),
        }
        lines
    }

    /// What is not valid, the worst first: the searches, the measured runs, and the relative limits.
    fn failures_in_short(&self, findings: Option<&Findings>) -> Vec<String> {
        let mut failures = self.failed_searches();
        failures.extend(self.failed_runs(findings).map(|line| (self.validity_of_runs(), line)));
        for Gate { column, fault, valid, summary, .. } in self.gates() {
            let word = valid.to_string().to_uppercase();
            failures.extend(
                (valid != Validity::Valid).then(|| (valid, format!("{word}: {column}, {fault}: {summary}."))),
            );
        }
        failures.order_by_key(|(valid, _)| std::cmp::Reverse(*valid));
        failures.into_iter().map(|(_, line)| line).collect()
    }

    /// The verdict on the measured runs and its reason, unless it is valid.
    fn failed_runs(&self, findings: Option<&Findings>) -> Option<String> {
        let valid = self.validity_of_runs();
        let worst: Vec<&MeasuredRun> = self.runs.iter().filter(|run| run.validity() == valid).collect();
        let (word, total) = (valid.to_string().to_uppercase(), counted(self.planned, "run", "runs"));
        let Some(first) = worst.first() else {
            return Some(format!("{word}: only {} of {total} took place.", self.runs.len()));
        };
        let mut line = format!("{word} in {} of {total}.", worst.len());
        match (valid, findings) {
            (Validity::Valid, _) => return None,
            (Validity::Invalid, Some(Findings { new, still_there, .. })) => {
                for (label, titles) in [("New", new), ("Still there", still_there)] {
                    line.extend((!titles.is_empty()).then(|| format!(" {label}: {}.", a_few(titles, 3))));
                }
            }
            _ => {
                let summary = describe::shortened(&first.summary, 120);
                line.extend([" ", &self.subject(&first.condition), ": ", summary.trim_end_matches('.'), "."]);
            }
        }
        Some(line)
    }

    fn options(&self, baseline: &Baseline) -> String {
        match &self.changed_options(baseline)[..] {
            [] => "The options and versions are those of the baseline.".to_owned(),
            changed => format!("Differs from the baseline: {}.", a_few(changed, 20)),
        }
    }

    /// Without anything to compare, the answer is the outage of each fault, or else the speed.
    fn result_of_one_column(&self) -> Option<String> {
        let rows = self.rows();
        let has_faults = self.runs.iter().any(|run| !run.targets.is_empty())
            || rows.iter().any(|row| row.quantity.window == Window::During);
        let metrics =
            if has_faults { &[Metric::Outage][..] } else { &[Metric::Throughput, Metric::SteadyMedian] };
        let is_main = |row: &&Row<'_>| metrics.iter().any(|metric| metric.to_string() == row.quantity.key);
        let rows: Vec<&Row<'_>> = rows.iter().filter(is_main).collect();
        let first = &rows.first()?.cells[0];
        let show = |row: &&Row<'_>| {
            let cell = &row.cells[0];
            let interval =
                if cell.interval.is_empty() { String::new() } else { format!(" ({})", cell.interval) };
            let fault = if has_faults { format!(" under {}", row.section) } else { String::new() };
            format!("{} {}{interval}{fault}", row.quantity.name, cell.marked_text())
        };
        let certainty = match first.runs {
            1 => "That is from one run".to_owned(),
            runs if first.estimate.is_confident => format!("Medians of {runs} runs, with 90% intervals"),
            runs => format!("Medians of {runs} runs, with their range"),
        };
        let figures: Vec<String> = rows.iter().map(show).collect();
        Some(format!("{}: {}. {certainty}.", self.subject(first.condition()), listed(&figures)))
    }

    /// The difference between the columns that matters most.
    fn difference_of_columns(&self) -> Vec<String> {
        let gaps = self.gaps();
        if gaps.is_empty() {
            return Vec::new();
        }
        let contrasts: Vec<&Contrast> = gaps.iter().map(|gap| &gap.contrast).collect();
        let sentence = |position: usize| {
            let gap = &gaps[position];
            let extremes = gap.extremes.as_deref().unwrap_or_default();
            format!("{}, {}.{extremes}", gap.sentence(), gap.contrast.certainty_clause())
        };
        let nothing = "No figure clearly differs between the columns";
        let mut lines = vec![conclusion(&contrasts, sentence, nothing, ["difference is", "differences are"])];
        lines.extend(trade_off(&gaps).map(|gap| format!("But {} ({}).", gap.figure(), gap.heading)));
        lines
    }

    /// A sentence with the best and the worst median of a row, if it has more than two. A column with a bug
    /// is never the best.
    fn extremes(&self, row: &Row<'_>) -> Option<String> {
        let sign = match row.quantity.better {
            Better::Lower => 1.0,
            Better::Higher => -1.0,
            Better::Neither => return None,
        };
        let mut cells: Vec<&Median<'_>> = row.cells.iter().collect();
        let badness = |cell: &Median<'_>| sign * cell.estimate.median.value;
        cells.order_by(|one, other| badness(one).total_cmp(&badness(other)));
        let (worst, others) = cells.split_last().filter(|_| cells.len() > 2)?;
        let best = others.iter().find(|cell| !self.has_bug(cell.condition()))?;
        let [best, worst] =
            [best, worst].map(|cell| format!("{} ({})", self.subject(cell.condition()), cell.marked_text()));
        Some(format!(" The best median is that of {best}, and the worst that of {worst}."))
    }

    /// Every figure of every column that has a base, the largest differences first.
    fn gaps(&self) -> Vec<Gap> {
        let (rows, _) = self.shown_rows();
        let columns = self.columns();
        let mut pairs = Vec::new();
        for (position, base) in
            self.bases().into_iter().enumerate().filter(|(position, base)| position != base)
        {
            for row in &rows {
                let [base, other] = [base, position].map(|column| row.cell(&columns[column][0].condition));
                pairs.extend(base.zip(other).map(|(base, other)| (row, base, other)));
            }
        }
        let gap = |&(row, base, other): &(&Row<'_>, &Median<'_>, &Median<'_>)| {
            let quantity = &row.quantity;
            // The name of the other column already says what was varied.
            let value = base.value.filter(|_| base.system == other.system);
            let of_base = value.map_or_else(|| self.subject(base.condition()), str::to_owned);
            Gap {
                heading: row.heading(),
                subjects: [of_base, self.subject(other.condition())],
                contrast: Contrast::new(quantity, base.sample(quantity), other.sample(quantity), pairs.len()),
                extremes: self.extremes(row),
            }
        };
        let mut gaps: Vec<Gap> = pairs.iter().map(gap).collect();
        gaps.order_by(|one, other| other.contrast.weight().total_cmp(&one.contrast.weight()));
        gaps
    }
}

impl Gap {
    /// `kill leader: outage is 604 ms for zab against 322 ms for raft (+88%)`.
    fn sentence(&self) -> String {
        format!("{}: {}{}", self.heading, self.figure(), in_brackets(&self.contrast))
    }

    fn figure(&self) -> String {
        let ([base, other], [of_base, of_other]) = (&self.subjects, self.contrast.shown());
        format!("{} is {of_other} for {other} against {of_base} for {base}", self.contrast.quantity.name)
    }
}

/// The largest clear difference that favours the other one of the two columns that differ most.
fn trade_off(gaps: &[Gap]) -> Option<&Gap> {
    let mut clear = gaps.iter().filter(|gap| gap.contrast.is_clear());
    let first = clear.next()?;
    let is_better = first.contrast.is_better()?;
    clear.find(|gap| gap.subjects == first.subjects && gap.contrast.is_better() == Some(!is_better))
}

/// The change since the baseline that matters most.
fn change(changes: &[Change<'_>]) -> String {
    if changes.is_empty() {
        return "No figure was measured both now and in the baseline.".to_owned();
    }
    let sentence = |position: usize| {
        let Change { heading, contrast, .. } = &changes[position];
        let verb = match (contrast.is_clear(), contrast.is_higher()) {
            (true, true) => "has grown",
            (true, false) => "has fallen",
            (false, _) => "went",
        };
        let ([earlier, now], name) = (contrast.shown(), &contrast.quantity.name);
        let (ratio, certainty) = (in_brackets(contrast), contrast.certainty_clause());
        format!("{heading}: {name} {verb} from {earlier} to {now}{ratio}, {certainty}.")
    };
    let contrasts: Vec<&Contrast> = changes.iter().map(|change| &change.contrast).collect();
    conclusion(&contrasts, sentence, "No figure has changed since the baseline", ["change is", "changes are"])
}

/// Chooses what to say about some contrasts, which are sorted by weight. `sentence` describes the one at a
/// position. `nothing` is said only if the runs were good enough to show a difference.
fn conclusion(
    contrasts: &[&Contrast],
    sentence: impl Fn(usize) -> String,
    nothing: &str,
    [one, many]: [&str; 2],
) -> String {
    let count = |test: fn(&Contrast) -> bool| contrasts.iter().filter(|contrast| test(contrast)).count();
    let first = |test: fn(&Contrast) -> bool| contrasts.iter().position(|contrast| test(contrast));
    if let Some(position) = first(Contrast::is_clear) {
        let more = count(Contrast::is_clear) as u64 - 1;
        let more = (more > 0).then(|| format!(" {more} more {} clear.", if more == 1 { one } else { many }));
        return sentence(position) + &more.unwrap_or_default();
    }
    let (total, level) = (contrasts.len(), count(Contrast::is_level));
    let tested =
        count(|contrast| matches!(contrast.certainty, Certainty::WithinNoise | Certainty::Inconclusive));
    let untested = total - tested - count(|contrast| contrast.certainty == Certainty::Identical);
    if untested > tested {
        let is_open = |contrast: &Contrast| !contrast.is_level();
        return sentence(first(is_open).unwrap_or_default());
    }
    let evidence = if tested == 0 {
        format!("all {total} are exactly the same")
    } else if level == total {
        format!("all {total} are close")
    } else {
        format!("{level} of {total} are close, and the rest needs more --seeds")
    };
    let suspect = first(Contrast::is_suspect).map(|position| format!(" {}", sentence(position)));
    format!("{nothing}: {evidence}.{}", suspect.unwrap_or_default())
}

fn in_brackets(contrast: &Contrast) -> String {
    contrast.ratio().map_or_default(|ratio| format!(" ({ratio})"))
}
