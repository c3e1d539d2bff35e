//! `--only`: runs some trials of a plan, by their names.

use rashomon_core::SmallSet;
use rashomon_nemesis::selectable_trials;

use crate::{AdaptiveOptions, Nemesis, Pacing, Plan, PlanError, Random};

/// Whether `--only` can select the trial with this name.
pub fn can_select(plan: &Plan, name: &str) -> bool {
    select_trials(plan.clone(), &[name.to_owned()]).is_ok_and(|plan| plan.selected_trials() == [name])
}

/// Keeps the trials that match one of the patterns, or all if there is no pattern.
///
/// Fails if the plan times its own faults, or if a pattern matches no trial. That error lists the trials.
pub fn select_trials(plan: Plan, patterns: &[String]) -> Result<Plan, PlanError> {
    if patterns.is_empty() {
        return Ok(plan);
    }
    let wrong = |reason| PlanError { origin: "--only".to_owned(), line: None, reason };
    let roles = plan.roles();
    let Nemesis::Random(mut random @ Random { pacing: Pacing::Adaptive(_), .. }) = plan.nemesis.clone()
    else {
        return Err(wrong("this plan has no trials: it has timed faults, or none".to_owned()));
    };
    let trials = selectable_trials(&random, &roles);
    let names: Vec<&str> = trials.keys().map(String::as_str).collect();
    let mut selected = SmallSet::new();
    for pattern in patterns {
        let found = matching(&names, pattern);
        if found.is_empty() {
            return Err(wrong(format!(
                "no trial matches `{pattern}`. --nemesis selects other faults. The trials are: {}",
                names.join(", ")
            )));
        }
        selected.extend(found);
    }
    random.kinds.retain(|kind| selected.iter().any(|name| trials[*name] == *kind));
    let only = selected.into_iter().map(str::to_owned).collect();
    let at_least = random.adaptive().and_then(|options| options.at_least);
    random.pacing = Pacing::Adaptive(AdaptiveOptions { at_least, only, ..AdaptiveOptions::default() });
    // A selected trial must run even if the plan says that an earlier run has already done it.
    random.learned.trials.clear();
    plan.changed(|plan| plan.nemesis = Nemesis::Random(random))
}

/// Returns the name that equals `pattern`, or else all names that contain every word of `pattern`.
fn matching<'a>(names: &[&'a str], pattern: &str) -> Vec<&'a str> {
    if let Some(name) = names.iter().find(|name| **name == pattern) {
        return vec![name];
    }
    let has_words = |name: &&str| pattern.split(' ').all(|word| name.split(' ').any(|own| own == word));
    names.iter().copied().filter(has_words).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use rashomon_core::{FaultKind, SystemInfo};

    use super::*;
    use crate::{PlanFile, Request, System, SystemKind};

    const AT_LEAST: Option<Duration> = Some(Duration::from_secs(7));

    fn plan() -> Plan {
        let info = SystemInfo { name: "store", workloads: &["register"], ..SystemInfo::DEFAULT };
        let system = Some(Arc::new(System::new(SystemKind::Service, &info)));
        let flags = PlanFile { system: Some(info.name.into()), ..PlanFile::default() };
        let plan = Request::new(flags).with_system(system).resolve_or(1).unwrap();
        let options = AdaptiveOptions { at_least: AT_LEAST, search: true, ..AdaptiveOptions::default() };
        let kinds = vec![FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];
        plan.changed(|plan| plan.nemesis = Nemesis::Random(Random::new_adaptive(kinds, options))).unwrap()
    }

    #[test]
    fn a_selection_keeps_only_its_trials_their_kinds_and_the_least_length_of_the_run() {
        let selected = select_trials(plan(), &["pause".to_owned()]).unwrap();
        let only = vec!["pause".to_owned()];
        let options = AdaptiveOptions { at_least: AT_LEAST, only, ..AdaptiveOptions::default() };
        assert_eq!(selected.nemesis, Nemesis::Random(Random::new_adaptive(vec![FaultKind::Pause], options)));
    }

    #[test]
    fn only_the_whole_name_of_a_trial_of_the_plan_can_be_selected() {
        let plan = plan();
        let names = ["kill all", "all", "isolate"];
        assert_eq!(names.map(|name| can_select(&plan, name)), [true, false, false]);
    }

    #[test]
    fn a_pattern_matches_a_whole_name_or_whole_words() {
        let names = ["kill db", "kill all of db", "kill db-proxy", "kill-child db", "power-off all of db"];
        assert_eq!(matching(&names, "kill db"), ["kill db"]);
        assert_eq!(matching(&names, "kill"), names[..3]);
        assert_eq!(matching(&names, "power-off db"), ["power-off all of db"]);
        assert!(matching(&names, "kil").is_empty() && matching(&names, "").is_empty());
    }
}
