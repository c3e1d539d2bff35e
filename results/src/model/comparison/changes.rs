//! What has changed since the [`Baseline`]: figures, findings, options and versions.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{OrderBy, SmallMap, SmallSet};
use serde::Serialize;

use super::baseline::{Baseline, EarlierRun, MAX_TEXT, name};
use super::contrast::{Certainty, Contrast, Sample};
use super::remarks::{a_few, listed, show_targets};
use super::rows::{Median, Row, STEADY};
use super::{Comparison, Condition, MeasuredRun, grouped};
use crate::model::measurement::{Metric, Quantity, Reading, Window};
use crate::text::describe;

/// One figure of one column, in the baseline and now.
pub(crate) struct Change<'a> {
    /// The condition of the new runs.
    pub(crate) condition: &'a Condition,
    /// The column and the heading of the row: `raft, kill leader`.
    pub(crate) heading: String,
    pub(crate) contrast: Contrast,
}

/// A [`Change`] in `comparison.json`.
#[derive(Serialize)]
pub(super) struct StoredChange<'a> {
    system: &'a str,
    value: Option<&'a str>,
    section: &'a str,
    key: String,
    baseline: Reading,
    median: Reading,
    certainty: Certainty,
}

/// The findings of a comparison and of its baseline, each after the name of its column.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) new: Vec<String>,
    pub(super) still_there: Vec<String>,
    pub(super) not_seen_again: Vec<String>,
}

impl<'a> Change<'a> {
    /// Whether the figure was measured in runs like this one.
    pub(crate) fn applies_to(&self, run: &Condition) -> bool {
        (&run.system, &run.value) == (&self.condition.system, &self.condition.value)
            && (self.contrast.quantity.window == Window::Steady || run.fault == self.condition.fault)
    }

    pub(super) fn stored(&self) -> StoredChange<'a> {
        let Condition { system, value, fault, .. } = self.condition;
        let Contrast { quantity, certainty, .. } = &self.contrast;
        let [baseline, median] = self.contrast.medians();
        StoredChange {
            system,
            value: value.as_deref(),
            section: if quantity.window == Window::Steady { STEADY } else { fault },
            key: quantity.key.clone(),
            baseline,
            median,
            certainty: *certainty,
        }
    }
}

impl Comparison {
    /// Every figure that the baseline has too, the largest changes first, but improvements after the
    /// others. Empty without a baseline.
    pub(crate) fn changes(&self) -> Vec<Change<'_>> {
        let Some(baseline) = &self.baseline else { return Vec::new() };
        let rows = self.rows();
        let cells = rows.iter().flat_map(|row| row.cells.iter().map(move |cell| (row, cell)));
        let pairs: Vec<(&Row<'_>, &Median<'_>, Sample)> = cells
            .filter_map(|(row, cell)| Some((row, cell, baseline.sample(&row.quantity, cell.condition())?)))
            .collect();
        let tested = pairs.len();
        let mut changes: Vec<Change<'_>> = Vec::new();
        for (row, cell, earlier) in pairs {
            changes.push(Change {
                condition: cell.condition(),
                heading: format!("{}, {}", self.subject(cell.condition()), row.heading()),
                contrast: Contrast::new(&row.quantity, earlier, cell.sample(&row.quantity), tested),
            });
        }
        changes.order_by(|one, other| other.contrast.weight().total_cmp(&one.contrast.weight()));
        changes
            .order_by_key(|change| change.contrast.is_clear() && change.contrast.is_better() == Some(true));
        changes
    }

    /// The figures that have clearly changed, under their headings.
    pub fn clear_changes(&self) -> Vec<(String, Vec<Contrast>)> {
        let mut groups: Vec<(String, Vec<Contrast>)> = Vec::new();
        for change in self.changes().into_iter().filter(|change| change.contrast.is_clear()) {
            match groups.iter_mut().find(|(heading, _)| *heading == change.heading) {
                Some((_, contrasts)) => contrasts.push(change.contrast),
                None => groups.push((change.heading, vec![change.contrast])),
            }
        }
        groups
    }

    /// Sorts the findings of both comparisons. None counts as fixed, since a measurement is no search.
    pub(super) fn findings(&self, baseline: &Baseline) -> Findings {
        let title = |system: &str, value: &Option<String>, finding: &str| {
            let value = value.as_ref().map_or_default(|value| format!(" {value}"));
            describe::clean(&format!("{system}{value}, {finding}"), MAX_TEXT)
        };
        let mut now = BTreeSet::new();
        for MeasuredRun { condition, findings, .. } in &self.runs {
            now.extend(findings.iter().map(|finding| title(&condition.system, &condition.value, finding)));
        }
        // For each earlier finding, whether its runs were repeated.
        let mut earlier = BTreeMap::<String, bool>::new();
        let conditions = self.conditions();
        for run in &baseline.runs {
            let is_repeated = conditions.iter().any(|runs| run.matches(&runs[0].condition));
            for finding in &run.findings {
                *earlier.entry(title(&run.system, &run.value, finding)).or_default() |= is_repeated;
            }
        }
        let (still_there, new) = now.into_iter().partition(|title| earlier.remove(title).is_some());
        let absent = |(title, is_repeated)| if is_repeated { title } else { title + " (not run this time)" };
        Findings { new, still_there, not_seen_again: earlier.into_iter().map(absent).collect() }
    }

    /// Each option or version that differs from the baseline: `election-min 300 → 600`.
    pub(super) fn changed_options(&self, baseline: &Baseline) -> Vec<String> {
        let mut changed = SmallMap::<_, SmallSet<String>>::new();
        let mut subjects = SmallSet::new();
        for runs in self.conditions() {
            let earlier: Vec<&EarlierRun> =
                baseline.runs.iter().filter(|run| run.matches(&runs[0].condition)).collect();
            if !earlier.is_empty() {
                let subject = self.subject(&runs[0].condition);
                for difference in differences(&earlier, &runs) {
                    changed.entry(difference).or_default().insert(subject.clone());
                }
                subjects.insert(subject);
            }
        }
        let show = |([name, earlier, now], own): ([String; 3], SmallSet<String>)| {
            let place = (own != subjects).then(|| format!(" for {}", listed(&Vec::from_iter(own))));
            format!("{name} {earlier} → {now}{}", place.unwrap_or_default())
        };
        changed.into_iter().map(show).collect()
    }

    /// Names the baseline, and what only one of the two comparisons has measured.
    pub(super) fn baseline_remarks(&self) -> Vec<String> {
        let Some(baseline) = &self.baseline else { return Vec::new() };
        let complete = self.runs.iter().filter(|run| run.complete).map(|run| {
            let Condition { system, value, fault, .. } = &run.condition;
            (name(system, value.as_deref(), fault), &run.readings)
        });
        let now = measured(complete);
        let complete = baseline.runs.iter().filter(|run| run.complete);
        let earlier = measured(
            complete.map(|run| (name(&run.system, run.value.as_deref(), &run.fault), &run.readings)),
        );
        let mut remarks = vec![format!("The baseline is {}.", baseline.file.display())];
        if let Some(gate) = baseline.limits.iter().find(|gate| gate.valid == rashomon_core::Validity::Invalid)
        {
            remarks.push(format!(
                "The baseline has itself failed its limit `{}`, so passing here does not undo that change. Name \
                 the folder of an earlier comparison as --baseline.",
                describe::clean(&gate.limit, MAX_TEXT)
            ));
        }
        if baseline.runs.iter().any(|run| run.options.is_none()) {
            remarks.push("The baseline has not recorded its options, so they may differ.".to_owned());
        }
        for (label, own, other) in [("now", &now, &earlier), ("in the baseline", &earlier, &now)] {
            let mut lacking = Vec::new();
            for (name, keys) in own {
                let Some(others) = other.get(name) else {
                    lacking.push(describe::clean(name, MAX_TEXT));
                    continue;
                };
                // A figure that only some runs show may be absent by chance.
                let keys = keys.iter().filter(|(key, is_in_all)| **is_in_all && !others.contains_key(*key));
                lacking.extend(keys.map(|(key, _)| describe::clean(&format!("{key} of {name}"), MAX_TEXT)));
            }
            if !lacking.is_empty() {
                remarks.push(format!("Not compared, because measured only {label}: {}.", a_few(&lacking, 5)));
            }
        }
        remarks
    }

    /// The runs of each column and fault.
    pub(super) fn conditions(&self) -> Vec<Vec<&MeasuredRun>> {
        let groups = grouped(&self.runs, |condition| (&condition.system, &condition.value, &condition.fault));
        groups.into_iter().map(|(_, runs)| runs).collect()
    }
}

impl Baseline {
    /// The earlier readings of a figure, if there are any.
    pub(super) fn sample(&self, quantity: &Quantity, condition: &Condition) -> Option<Sample> {
        let column = || self.runs.iter().filter(|run| run.complete && run.is_in_column(condition));
        // Every fault has the same steady state, but only the runs of one fault are independent.
        let stand_in = || column().next().filter(|_| quantity.window == Window::Steady);
        let first = column().find(|run| run.matches(condition)).or_else(stand_in)?;
        let runs = || column().filter(|run| run.fault == first.fault);
        let readings = runs().filter_map(|run| Some((run.seed, *run.readings.get(&quantity.key)?)));
        Sample::new(readings, runs().any(|run| run.starved), first.rate)
    }
}

/// For each group of runs, the keys of its figures, each with whether all its runs have it.
fn measured<'a>(
    runs: impl Iterator<Item = (String, &'a BTreeMap<String, Reading>)>,
) -> BTreeMap<String, BTreeMap<&'a str, bool>> {
    let mut groups = SmallMap::<String, (usize, SmallMap<&str, usize>)>::new();
    let unshown = Metric::P99.to_string();
    for (name, readings) in runs {
        let (total, counts) = groups.entry(name).or_default();
        *total += 1;
        for key in readings.keys().filter(|key| **key != unshown) {
            *counts.entry(key).or_default() += 1;
        }
    }
    let of_group = |(name, (total, counts)): (String, (usize, SmallMap<&'a str, usize>))| {
        (name, counts.into_iter().map(|(key, count)| (key, count == total)).collect())
    };
    groups.into_iter().map(of_group).collect()
}

/// The name, the earlier value and the new value of all that differs between two groups of runs.
fn differences(earlier: &[&EarlierRun], now: &[&MeasuredRun]) -> Vec<[String; 3]> {
    let new_options = &now[0].condition.options;
    let options = [earlier[0].options.as_ref().unwrap_or(new_options), new_options];
    let names: BTreeSet<&String> = options.iter().flat_map(|options| options.keys()).collect();
    let mut all = vec![["version", &earlier[0].system_version, &now[0].system_version]];
    for name in names {
        let [earlier, now] = options.map(|options| options.get(name).map_or("default", String::as_str));
        all.push([name, earlier, now]);
    }
    // A random target differs from seed to seed, so only roles that the other side has never hit count.
    let hit_earlier: BTreeSet<String> = earlier.iter().filter_map(|run| show_targets(&run.targets)).collect();
    let hit_now: BTreeSet<String> = now.iter().filter_map(|run| show_targets(&run.targets)).collect();
    if let Some((earlier, now)) = hit_earlier.first().zip(hit_now.first())
        && hit_earlier.is_disjoint(&hit_now)
    {
        all.push(["target", earlier, now]);
    }
    // This also redacts the new values, as those in the file are.
    let all = all.into_iter().map(|texts| texts.map(|text| describe::clean(text, MAX_TEXT)));
    all.filter(|[_, earlier, now]| earlier != now).collect()
}
