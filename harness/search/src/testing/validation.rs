//! Checks that the names of a test's system, workloads and checkers fit together.

use rashomon_plan::{System, registry};

use super::TestError;

/// Refuses names that are unknown or ambiguous, and additions that no run would use.
pub(super) fn check_names(system: &System) -> Result<(), TestError> {
    let wrong = |reason: String| Err(TestError::Usage(reason));
    if system.name.is_empty() {
        return wrong("the system's `SystemInfo` needs a `name`".to_owned());
    }
    if !system.has_workload() && system.invariants().is_empty() {
        return wrong("nothing would be checked: the system needs `workloads` or `invariants`".to_owned());
    }
    // Check the name now. It becomes a folder name only after a failure, and an error then would hide that
    // failure.
    let name = &system.name;
    if name.starts_with('.') || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        return wrong(format!("`{name}` cannot name a system: use letters, digits, `-` and `_`"));
    }
    let mut workloads: Vec<&str> = rashomon_workloads::all().iter().map(|info| info.name).collect();
    for name in system.own_workloads.iter().map(|info| info.name) {
        if workloads.contains(&name) {
            return wrong(format!("there are two workloads `{name}`"));
        }
        if !system.workloads.iter().any(|listed| listed == name) {
            return wrong(format!("the workload `{name}` would never run: {} does not list it", system.name));
        }
        workloads.push(name);
    }
    for (position, name) in system.own_checkers.iter().map(|checker| checker.name).enumerate() {
        if registry::has_checker(name, &system.own_checkers[..position]) {
            return wrong(format!("there are two checkers `{name}`"));
        }
        if !system.own_workloads.iter().any(|info| info.checkers.contains(&name)) {
            return wrong(format!("the checker `{name}` would never run: no workload lists it"));
        }
    }
    for name in &system.workloads {
        let Some(info) = system.workload(name) else {
            let unknown = registry::unknown("workload", name, workloads);
            return wrong(format!("{unknown} (`with_workload` or `with_model` adds your own)"));
        };
        if info.checkers.is_empty() && system.has_workload() {
            return wrong(format!("the workload `{name}` lists no checker"));
        }
        for checker in info.checkers {
            if !registry::has_checker(checker, &system.own_checkers) {
                return wrong(format!("unknown checker `{checker}` (`with_checker` adds your own)"));
            }
        }
    }
    Ok(())
}
