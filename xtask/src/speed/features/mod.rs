//! The features that are timed, and their inputs.

mod simulated;
mod live;
mod checkers;
mod formats;
mod tools;
mod library;

use super::catalogue::Catalogue;
use super::feature::{Feature, Size};

/// All features. Their names and their order do not depend on the size.
pub(super) fn all(catalogue: &Catalogue, size: Size) -> Vec<Feature> {
    let groups = [
        simulated::features(catalogue, size),
        live::features(catalogue, size),
        checkers::features(catalogue, size),
        formats::features(size),
        tools::features(size),
        library::features(size),
    ];
    groups.into_iter().flatten().collect()
}

/// The reason to skip a feature, unless one of these programs is in the `PATH`.
fn needs_one_of(programs: &[&str]) -> Option<String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = |program| std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    (!programs.iter().any(is_installed)).then(|| format!("`{}` is not installed", programs[0]))
}

/// A step of a script, which is due after `millis`.
fn fault_at(millis: u64, fault: &str, length: &str) -> String {
    format!("{{ at = '{millis}ms', for = '{length}', do = {{ {fault} }} }}")
}

/// The key of a plan that injects these faults.
fn script(steps: impl IntoIterator<Item = String>) -> String {
    format!("nemesis.script = [{}]\n", steps.into_iter().collect::<Vec<_>>().join(",\n"))
}
