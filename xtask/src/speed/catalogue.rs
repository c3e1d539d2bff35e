//! The systems, workloads and checkers that a binary lists.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

#[derive(Deserialize)]
pub(super) struct System {
    pub(super) name: String,
    pub(super) family: String,
    workloads: Vec<String>,
    /// Why a correct run of this system may be invalid.
    flaw: Option<IgnoredAny>,
    /// What this machine lacks for a program.
    missing: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Workload {
    #[serde(rename = "workload")]
    pub(super) name: String,
    pub(super) checkers: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Checker {
    #[serde(rename = "checker")]
    pub(super) name: String,
}

pub(super) struct Catalogue {
    systems: Vec<System>,
    workloads: Vec<Workload>,
    pub(super) checkers: Vec<Checker>,
}

impl Catalogue {
    pub(super) fn of(binary: &Path) -> Result<Catalogue> {
        Ok(Catalogue {
            systems: list(binary, "systems")?,
            workloads: list(binary, "workloads")?,
            checkers: list(binary, "checkers")?,
        })
    }

    /// The reference systems whose runs must be valid.
    pub(super) fn reference_systems(&self) -> impl Iterator<Item = &System> {
        self.systems.iter().filter(|system| system.family != "programs" && system.flaw.is_none())
    }

    /// Each workload that can be simulated, with the first system that has it.
    pub(super) fn simulated_workloads(&self) -> impl Iterator<Item = (&Workload, &System)> {
        self.workloads.iter().filter_map(|workload| {
            let system = self.reference_systems().find(|system| system.workloads.contains(&workload.name))?;
            Some((workload, system))
        })
    }

    /// What this machine lacks for a built-in program.
    pub(super) fn missing(&self, program: &str) -> Option<String> {
        self.systems.iter().find(|system| system.name == program)?.missing.clone()
    }
}

fn list<T: DeserializeOwned>(binary: &Path, what: &str) -> Result<Vec<T>> {
    let output = Command::new(binary).args(["list", what, "--json"]).output()?;
    serde_json::from_slice(&output.stdout).with_context(|| format!("listing the {what}"))
}
