//! What a reader must know to trust the table: how its columns differ, what was checked, and what went wrong.

use std::collections::BTreeSet;

use rashomon_core::{OrderBy, RoleInfo, SmallMap, Validity};

use super::{Comparison, MeasuredRun, Size, grouped};
use crate::model::measurement::LEADER;
use crate::text::describe;

/// Maximum number of runs whose verdicts are listed.
const MAX_VERDICTS: usize = 10;

impl Comparison {
    /// The one note that stands above the table: how the setups of the columns differ.
    pub fn caveat(&self) -> Option<String> {
        let differences = self.differences();
        (!differences.is_empty()).then(|| differences.join(" "))
    }

    /// The sentences that stand below the table.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = self.failures();
        let passed = self.gates().into_iter().filter(|gate| gate.valid == Validity::Valid);
        remarks.extend(passed.map(|gate| format!("{}, {}: {}.", gate.column, gate.fault, gate.summary)));
        remarks.extend(self.baseline_remarks());
        remarks.extend(self.identical_columns());
        let beyond: BTreeSet<&String> =
            self.runs.iter().filter_map(|run| run.beyond_promises.as_ref()).collect();
        remarks.extend(beyond.into_iter().map(|reason| format!("Beyond the promises: {reason}.")));
        remarks.extend(self.weak_numbers());
        remarks.extend(self.deviations());
        remarks.extend(self.growing_queues());
        remarks
    }

    /// Says how the columns differ in what the user has not varied.
    pub(super) fn differences(&self) -> Vec<String> {
        [self.different_settings(), Vec::from_iter(self.different_sizes()), self.different_targets()].concat()
    }

    /// Says what `valid` means in each column.
    pub(super) fn promises(&self) -> Vec<String> {
        let of_column = |runs: &[&MeasuredRun]| {
            let longest = runs.iter().map(|run| &run.promises).max_by_key(|promises| promises.len());
            longest.map(|promises| promises.join("; ")).filter(|text| !text.is_empty())
        };
        let sentence = |(promise, names): (Option<String>, String)| {
            Some(format!("For {names}, valid means that {}.", promise?))
        };
        self.by_result(&self.columns(), of_column).into_iter().filter_map(sentence).collect()
    }

    /// Groups columns by a result, and names each group. A system stands for all its columns if they agree.
    fn by_result<R: PartialEq>(
        &self,
        columns: &[Vec<&MeasuredRun>],
        result: impl Fn(&[&MeasuredRun]) -> R,
    ) -> Vec<(R, String)> {
        let mut groups: Vec<(R, Vec<String>)> = Vec::new();
        for runs in columns {
            let (own, condition) = (result(runs), &runs[0].condition);
            let mut of_system = columns.iter().filter(|other| other[0].condition.system == condition.system);
            let name = if of_system.all(|other| result(other) == own) {
                condition.system.clone()
            } else {
                self.subject(condition)
            };
            match groups.iter_mut().find(|(other, _)| *other == own) {
                Some((_, names)) if names.contains(&name) => {}
                Some((_, names)) => names.push(name),
                None => groups.push((own, vec![name])),
            }
        }
        groups.into_iter().map(|(result, names)| (result, listed(&names))).collect()
    }

    fn different_settings(&self) -> Vec<String> {
        let columns = self.columns();
        let names: BTreeSet<&String> =
            columns.iter().flat_map(|runs| runs[0].condition.settings.keys()).collect();
        let difference = |name: &String| {
            let groups = self.by_result(&columns, |runs| runs[0].condition.settings.get(name).cloned());
            let show = |(value, names): &(Option<String>, String)| {
                format!("{} for {names}", value.as_deref().unwrap_or("the default"))
            };
            (groups.len() > 1)
                .then(|| format!("`{name}` is {}", groups.iter().map(show).collect::<Vec<_>>().join(", ")))
        };
        let differences: Vec<String> = names.into_iter().filter_map(difference).collect();
        let sentence = || format!("The setups differ: {}.", differences.join("; "));
        Vec::from_iter((!differences.is_empty()).then(sentence))
    }

    /// Names the clusters if their largest roles differ in size. Three workers are three workers, whatever
    /// else a system needs.
    fn different_sizes(&self) -> Option<String> {
        let columns = self.columns();
        let sizes = self.by_result(&columns, |runs| show_size(&runs[0].condition.size));
        let workers = |column: usize| {
            let Size { nodes, roles, .. } = &columns[column][0].condition.size;
            roles.iter().map(|(_, count)| *count).max().unwrap_or(usize::from(*nodes))
        };
        let is_unasked = |(column, base): (usize, usize)| {
            columns[column][0].condition.system != columns[base][0].condition.system
                && workers(column) != workers(base)
        };
        self.bases().into_iter().enumerate().any(is_unasked).then(|| {
            let sizes: Vec<String> =
                sizes.iter().map(|(size, names)| format!("{size} for {names}")).collect();
            format!("The clusters differ: {}.", sizes.join("; "))
        })
    }

    fn different_targets(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        for (fault, runs) in
            grouped(self.runs.iter().filter(|run| run.complete), |condition| &condition.fault)
        {
            let columns = grouped(runs, |condition| (&condition.system, &condition.value));
            if columns.iter().any(|(_, one)| columns.iter().any(|(_, other)| !have_same_roles(one, other))) {
                let internal: BTreeSet<String> = columns
                    .iter()
                    .flat_map(|(_, runs)| runs)
                    .filter_map(|run| {
                        let (system, role) = (&run.condition.system, run.internal_leader_role()?);
                        Some(format!(" The clients of {system} send no requests to its {role}s."))
                    })
                    .collect();
                remarks.push(format!(
                    "`{fault}` has hit different roles, as the row `target` shows.{} Choose a role with --target.",
                    String::from_iter(internal)
                ));
            }
        }
        remarks
    }

    /// Only a simulation can give the same readings twice.
    fn identical_columns(&self) -> Vec<String> {
        let Some(varied) = &self.varied else { return Vec::new() };
        let columns = self.columns();
        let are_identical = |one: &[&MeasuredRun], other: &[&MeasuredRun]| {
            one[0].condition.system == other[0].condition.system
                && one
                    .iter()
                    .map(|run| (run.valid, &run.readings))
                    .eq(other.iter().map(|run| (run.valid, &run.readings)))
        };
        let remark = |(position, runs): (usize, &Vec<&MeasuredRun>)| {
            let twin = columns[..position].iter().find(|other| are_identical(other, runs))?;
            let [one, other] =
                [twin, runs].map(|runs| runs[0].condition.value.as_deref().unwrap_or_default());
            let system = &runs[0].condition.system;
            Some(format!("For {system}, {varied} {one} and {other} gave the same numbers in every run."))
        };
        columns.iter().enumerate().filter_map(remark).collect()
    }

    fn weak_numbers(&self) -> Vec<String> {
        let mut remarks = Vec::new();
        let complete = self.runs.iter().filter(|run| run.complete).count() as u64;
        if complete < self.planned {
            remarks.push(format!(
                "Only {complete} of {} runs are complete and count for the medians.",
                self.planned
            ));
        }
        let starved = self.runs.iter().filter(|run| run.starved).count();
        if starved > 0 {
            remarks.push(format!(
                "The machine was too busy in {starved} of {} runs. Their numbers have a *, are not compared, and pass \
                 no limit. Stop other work, and measure again.",
                self.runs.len()
            ));
        }
        if self.runs.windows(2).all(|pair| pair[0].seed == pair[1].seed) {
            remarks.push(
                "Each number is from one run. Use --seeds 5 to see which differences are noise.".to_owned(),
            );
        }
        remarks
    }

    /// Says for each column in how many runs a fault has not kept its times, with an example.
    fn deviations(&self) -> Vec<String> {
        let remark = |runs: Vec<&MeasuredRun>| {
            let deviating: Vec<_> = runs.iter().filter(|run| !run.deviations.is_empty()).collect();
            let first = deviating.first()?;
            Some(format!(
                "{} did not keep the planned times in {} of {} runs, which affects its numbers. With seed {}, {}.",
                self.subject(&first.condition),
                deviating.len(),
                runs.len(),
                first.seed,
                describe::clean(&first.deviations.join(", and "), 300)
            ))
        };
        self.columns().into_iter().filter_map(remark).collect()
    }

    fn growing_queues(&self) -> Vec<String> {
        let remark = |runs: Vec<&MeasuredRun>| {
            let condition = &runs[0].condition;
            let is_behind = 2 * runs.iter().filter(|run| run.measurement.is_behind).count() > runs.len();
            is_behind.then(|| {
                format!(
                    "{} fell behind {} requests per second without a fault, so its latencies may be those of a \
                     growing queue. Try a lower --rate or a higher --concurrency.",
                    self.subject(condition),
                    condition.rate
                )
            })
        };
        self.columns().into_iter().filter_map(remark).collect()
    }

    fn failures(&self) -> Vec<String> {
        let mut failed: Vec<&MeasuredRun> =
            self.runs.iter().filter(|run| run.validity() != Validity::Valid).collect();
        failed.order_by_key(|run| std::cmp::Reverse(run.valid));
        let remark = |MeasuredRun { condition, seed, valid, summary, .. }: &MeasuredRun| {
            let (subject, summary) = (self.subject(condition), describe::clean(summary, 300));
            format!("{subject}, {}, seed {seed} is {valid}: {summary}", condition.fault)
        };
        failed.into_iter().take(MAX_VERDICTS).map(remark).collect()
    }
}

impl MeasuredRun {
    /// The roles that the first fault has hit. A leader or follower has its role: `leader (monitor)`.
    pub(super) fn shown_targets(&self) -> Option<String> {
        let role = self.measurement.leader_role.as_ref().map(|role| format!(" ({role})"));
        Some(show_targets(&self.targets)? + &role.unwrap_or_default())
    }

    /// The role of the leader or follower that the fault has hit, if clients do not talk to that role.
    fn internal_leader_role(&self) -> Option<&String> {
        self.measurement.leader_role.as_ref().filter(|role| self.condition.size.internal_roles.contains(role))
    }
}

/// `4 nodes`, `4 nodes instead of the usual 5`, or `3 monitors + 7 osds`.
fn show_size(Size { nodes, usual, roles, .. }: &Size) -> String {
    let count = |name: &str, count: usize| describe::counted(count as u64, name, &format!("{name}s"));
    let text = match &roles[..] {
        [] | [_] => count("node", usize::from(*nodes)),
        roles => roles.iter().map(|(role, nodes)| count(role, *nodes)).collect::<Vec<_>>().join(" + "),
    };
    match usual {
        Some(usual) if roles.len() > 1 => format!("{text} instead of the usual {usual} nodes"),
        Some(usual) => format!("{text} instead of the usual {usual}"),
        None => text,
    }
}

/// The first few of some texts, and the number of the others.
pub(super) fn a_few(texts: &[String], most: usize) -> String {
    let more = (texts.len() > most).then(|| format!("and {} more", texts.len() - most));
    texts.iter().take(most).cloned().chain(more).collect::<Vec<_>>().join("; ")
}

/// `a, b and c`.
pub(super) fn listed(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Whether a fault has hit the same roles in the runs of two columns, and each as often. Nodes that are all
/// alike can stand for any role.
fn have_same_roles(one: &[&MeasuredRun], other: &[&MeasuredRun]) -> bool {
    fn roles<'r>(runs: &[&'r MeasuredRun]) -> Vec<BTreeSet<&'r String>> {
        // A fault at the leader is the same in a larger cluster, where it takes some followers along.
        let of_run = |run: &&'r MeasuredRun| match run.targets.iter().find(|role| *role == LEADER) {
            Some(leader) => BTreeSet::from([leader]),
            None => run.targets.iter().collect(),
        };
        let mut roles: Vec<BTreeSet<&String>> = runs.iter().map(of_run).collect();
        roles.sort_unstable();
        // If all runs agree, their number does not matter.
        if roles.first() == roles.last() {
            roles.truncate(1);
        }
        roles
    }
    let are_alike = |runs: &[&MeasuredRun]| {
        runs.iter().flat_map(|run| &run.targets).all(|role| role == RoleInfo::PEER.name)
    };
    // The leader of a role that gets no requests is not the leader that serves the clients of another system.
    let is_internal = |runs: &[&MeasuredRun]| runs.iter().any(|run| run.internal_leader_role().is_some());
    one[0].condition.has_fixed_target && other[0].condition.has_fixed_target
        || is_internal(one) == is_internal(other)
            && (are_alike(one) || are_alike(other) || roles(one) == roles(other))
}

/// The roles that a fault has hit, in words: `leader + 2 followers`.
pub(super) fn show_targets(targets: &[String]) -> Option<String> {
    let mut counts = SmallMap::<&String, usize>::new();
    for role in targets {
        *counts.entry(role).or_default() += 1;
    }
    let show =
        |(role, count): (&String, usize)| if count == 1 { role.clone() } else { format!("{count} {role}s") };
    (!targets.is_empty()).then(|| counts.into_iter().rev().map(show).collect::<Vec<_>>().join(" + "))
}
