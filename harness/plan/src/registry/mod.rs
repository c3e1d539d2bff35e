//! Finds systems, workloads and checkers by name.
//!
//! This crate contains no system. A program adds its systems with [`extend`]; the unit tests get the built-in
//! ones.

pub(crate) mod programs;

use std::sync::OnceLock;

use rashomon_checkers::registry::RegisterError;
use rashomon_core::{AnySystem, System};
use rashomon_workloads::{NoClients, WorkloadInfo};

pub use rashomon_checkers::registry::ExternalChecker;
pub use rashomon_core::unknown;

pub use programs::{is_compose, is_program, programs, split_files, split_variant};

/// The systems of a program, and the workloads and checkers that it has besides the built-in ones.
#[derive(Default)]
pub struct Extensions {
    systems: Vec<AnySystem>,
    files: Vec<(&'static str, &'static str)>,
    workloads: Vec<WorkloadInfo>,
    checkers: Vec<ExternalChecker>,
}

impl Extensions {
    /// Adds a system.
    #[must_use]
    pub fn system<S: System>(self) -> Extensions {
        self.systems(vec![AnySystem::of::<S>()])
    }

    /// Adds several systems.
    #[must_use]
    #[doc(hidden)]
    pub fn systems(mut self, systems: Vec<AnySystem>) -> Extensions {
        self.systems.extend(systems);
        self
    }

    /// Adds system files and plans, each as a path such as `etcd/etcd.toml` and its text.
    #[must_use]
    #[doc(hidden)]
    pub fn files(mut self, files: &[(&'static str, &'static str)]) -> Extensions {
        self.files.extend(files);
        self
    }

    /// Adds a workload.
    #[must_use]
    pub fn workload(mut self, workload: WorkloadInfo) -> Extensions {
        self.workloads.push(workload);
        self
    }

    /// Adds a checker, which workloads and `check --model` can name.
    #[must_use]
    pub fn checker(mut self, checker: ExternalChecker) -> Extensions {
        self.checkers.push(checker);
        self
    }
}

static EXTENSIONS: OnceLock<Extensions> = OnceLock::new();

/// Adds extensions. Call it once, before any other function of the registry.
///
/// An error says that a name is taken, or that extensions were added before.
pub fn extend(extensions: Extensions) -> Result<(), RegisterError> {
    let unique = |kind: &'static str, builtin: Vec<&'static str>, added: Vec<&'static str>| {
        let mut names = builtin;
        for name in added {
            if names.contains(&name) {
                return Err(RegisterError::Duplicate(kind, name));
            }
            names.push(name);
        }
        Ok(())
    };
    let Extensions { systems, workloads, checkers, .. } = &extensions;
    let names = self::systems().iter().map(|entry| entry.info.name).collect();
    unique("systems", names, systems.iter().map(|entry| entry.info.name).collect())?;
    let names = rashomon_workloads::all().iter().map(|info| info.name).collect();
    unique("workloads", names, workloads.iter().map(|info| info.name).collect())?;
    rashomon_checkers::registry::register(checkers)?;
    EXTENSIONS.set(extensions).map_err(|_| RegisterError::Repeated)
}

/// Every system, in the order in which they were added.
pub fn systems() -> Vec<AnySystem> {
    let added = EXTENSIONS.get().into_iter().flat_map(|extensions| &extensions.systems).copied();
    #[cfg(test)]
    let added = added.chain(rashomon_systems::systems());
    added.collect()
}

/// The path and the text of each system file and plan that is part of the binary.
pub fn files() -> impl Iterator<Item = (&'static str, &'static str)> {
    let added = EXTENSIONS.get().into_iter().flat_map(|extensions| &extensions.files);
    #[cfg(test)]
    let added = added.chain(rashomon_systems::FILES);
    added.copied()
}

/// Every workload, external ones first.
pub fn workloads() -> Vec<WorkloadInfo> {
    listed_workloads().copied().collect()
}

fn listed_workloads() -> impl Iterator<Item = &'static WorkloadInfo> {
    let external = EXTENSIONS.get().into_iter().flat_map(|extensions| &extensions.workloads);
    external.chain(rashomon_workloads::all())
}

/// The workload of that name.
pub fn workload(name: &str) -> Option<WorkloadInfo> {
    listed_workloads().chain([&NoClients::INFO]).find(|info| info.name == name).copied()
}

/// Whether a checker has that name, among `own` or in the registry.
pub fn has_checker(name: &str, own: &[ExternalChecker]) -> bool {
    own.iter().any(|checker| checker.name == name) || rashomon_checkers::registry::find(name).is_some()
}

/// No reference system has this name. The message suggests the nearest one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", unknown("system", .0, systems().iter().map(|entry| entry.info.name)))]
pub struct UnknownSystem(pub String);

/// The reference system of that name.
pub fn system(name: &str) -> Result<AnySystem, UnknownSystem> {
    systems().into_iter().find(|entry| entry.info.name == name).ok_or_else(|| UnknownSystem(name.to_owned()))
}

/// The names of all systems: external programs that Rashomon knows come last.
pub fn names() -> Vec<&'static str> {
    let names = systems().into_iter().map(|entry| entry.info.name);
    names.chain(programs::names()).collect()
}

/// The checkers that replace `names` if a power failure may lose recent writes (`durable = "process-crash"`).
/// `None` if there is no such replacement.
pub fn allowing_rollbacks(names: &[&str], nodes: u16) -> Option<&'static [&'static str]> {
    (names == ["linearizable-register", "stats", "availability"]).then_some(if nodes == 1 {
        &["process-crash-register", "stats", "availability"]
    } else {
        &["process-crash-replicas", "stats", "availability"]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rashomon_core::generator::{Mix, MixOption};

    #[test]
    fn no_checker_of_a_workload_needs_the_whole_history_in_memory() {
        for name in rashomon_workloads::all().iter().flat_map(|workload| workload.checkers) {
            let entry = rashomon_checkers::registry::find(name).unwrap();
            assert!(entry.is_by_key || entry.checker(None).streaming().is_some(), "{name}");
        }
    }

    #[test]
    fn extensions_have_unique_names_and_are_added_once() {
        let system = |name| {
            let entry = super::system("echo").unwrap();
            let info = rashomon_core::SystemInfo { name, ..entry.info };
            Extensions { systems: vec![AnySystem { info, ..entry }], ..Extensions::default() }
        };
        assert_eq!(extend(system("echo")), Err(RegisterError::Duplicate("systems", "echo")));
        let mine = WorkloadInfo { name: "mine", ..rashomon_workloads::Echo::INFO };
        let two = system("town").workload(mine).workload(mine);
        assert_eq!(extend(two), Err(RegisterError::Duplicate("workloads", "mine")));
        let check = ExternalChecker {
            name: "check",
            summary: "",
            make: || rashomon_checkers::by_name("stats").expect("it exists"),
        };
        assert_eq!(extend(system("town").workload(mine).checker(check)), Ok(()));
        assert_eq!(super::system("town").map(|entry| entry.info.name), Ok("town"));
        assert_eq!(workload("mine").map(|info| info.summary), Some(mine.summary));
        assert!(has_checker("check", &[]));
        // `check` and `list` use this list.
        assert_eq!(
            rashomon_checkers::registry::checkers().next().unwrap().description().summary,
            check.summary
        );
        assert_eq!(extend(Extensions::default()), Err(RegisterError::Repeated));
    }

    #[test]
    fn what_a_system_names_exists() {
        for entry in systems() {
            for workload in entry.info.workloads {
                assert!(rashomon_workloads::by_name(workload).is_some(), "{}: {workload}", entry.info.name);
            }
        }
    }

    #[test]
    fn every_workload_names_checkers_of_the_registry() {
        for workload in rashomon_workloads::all() {
            for name in workload.checkers {
                let found = rashomon_checkers::registry::find(name).map(|entry| entry.name);
                assert_eq!(found, Some(*name), "workload {}", workload.name);
            }
        }
    }

    #[test]
    fn the_bank_that_is_asked_is_the_one_that_is_kept_and_checked() {
        use rashomon_systems::two_phase_commit::{ACCOUNTS, MAX_TRANSFERS, OPENING};
        use rashomon_workloads::Bank;
        let checked = rashomon_checkers::isolation::bank::BANK;
        assert_eq!((Bank::ACCOUNTS, Bank::OPENING), (ACCOUNTS, OPENING));
        assert_eq!((Bank::ACCOUNTS, Bank::OPENING), (checked.accounts, checked.balance));
        let lifetime = Mix::defaults(Bank::INFO.options).get(MixOption::KeyLifetime).unwrap();
        assert!(lifetime <= MAX_TRANSFERS as u64, "an account takes every transfer of its bank");
    }
}
