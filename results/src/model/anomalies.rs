//! The anomalies of a verdict, grouped by name. A checker describes only the first few of each name, and
//! counts the others.

use rashomon_core::{Anomaly, History, Time, Value, Verdict};

use crate::Blame;
use crate::text::describe;

/// The anomalies of one name that one checker found.
pub struct Group<'a> {
    /// The name of the checker.
    pub checker: &'a str,
    /// The first of these anomalies.
    pub first: &'a Anomaly,
    /// The other anomalies of this name that the verdict describes.
    pub others: Vec<&'a Anomaly>,
    /// Number of anomalies found, including those that are not described.
    pub count: u64,
}

/// The groups of a verdict, the worst first.
pub fn groups(verdict: &Verdict) -> Vec<Group<'_>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for anomaly in &verdict.anomalies {
        match groups.iter_mut().find(|group| group.first.name == anomaly.name) {
            Some(group) => group.others.push(anomaly),
            None => {
                groups.push(Group {
                    checker: &verdict.checker,
                    first: anomaly,
                    others: Vec::new(),
                    count: 0,
                });
            }
        }
    }
    for group in &mut groups {
        let counted = verdict.stats.get("anomalies").and_then(|counts| counts.get(&group.first.name));
        group.count = counted.and_then(Value::as_u64).unwrap_or(0).max(1 + group.others.len() as u64);
    }
    groups
}

/// How many anomalies a checker found.
pub(crate) fn total(verdict: &Verdict) -> u64 {
    groups(verdict).iter().map(|group| group.count).fold(0, u64::saturating_add)
}

/// The line that follows the first `shown` anomalies, if there are more:
/// `and 240 more of set; in all 243 lost-element`.
pub(crate) fn rest(verdict: &Verdict, shown: usize) -> Option<String> {
    let more = total(verdict) - shown.min(verdict.anomalies.len()) as u64;
    let counted = |group: &Group<'_>| {
        format!("{} {}", describe::count(group.count), describe::clean(&group.first.name, 60))
    };
    let all: Vec<String> = groups(verdict).iter().map(counted).collect();
    let checker = describe::clean(&verdict.checker, 40);
    (more > 0).then(|| format!("and {} more of {checker}; in all {}", describe::count(more), all.join(", ")))
}

/// When an anomaly became visible, if that is known.
pub fn moment(anomaly: &Anomaly, history: &History) -> Option<Time> {
    if let Some(blame) = Blame::of(anomaly) {
        return Some(blame.until);
    }
    anomaly.details.get("time").and_then(Value::as_u64).map(Time).or_else(|| {
        let mut core = describe::core(history, anomaly);
        let impossible = describe::impossible(anomaly, &core);
        core.retain(|(invoke, _)| impossible.is_empty() || impossible.contains(&invoke.index));
        core.iter().map(|(invoke, completion)| completion.unwrap_or(invoke).time).max()
    })
}
