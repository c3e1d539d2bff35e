//! The system `two_phase_commit`: what the harness knows about it, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{BootError, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::config::{COORDINATOR, Config, OPTIONS, PARTICIPANT};
use super::coordinator::Coordinator;
use super::participant::Participant;
use super::protocol::{Probe, Record, TwoPhaseCommitProtocol};
use super::{invariants, views};

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(40)),
    Scenario::SlowDisks(Duration::from_millis(300)),
    Scenario::Quiescence,
];

/// Two-phase commit, under the name `two_phase_commit`.
#[derive(Clone, Copy, Debug)]
pub struct TwoPhaseCommit;

impl System for TwoPhaseCommit {
    type Protocol = TwoPhaseCommitProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "two_phase_commit",
            summary: "serializable transactions over shards",
            paper: "Mohan, Lindsay and Obermarck, Transaction Management in the R* Distributed Database Management \
                    System, 1986",
            nodes: 4,
            roles: &[COORDINATOR, PARTICIPANT],
            workloads: &["bank"],
            sessions: true,
            leads: Some(|probe| match probe.get() {
                Some(Probe::Coordinator { epoch, .. }) => Some(*epoch),
                _ => None,
            }),
            options: OPTIONS,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<TwoPhaseCommitProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "coordinator" => Box::new(Coordinator::boot(config, records)?),
            _ => Box::new(Participant::boot(config, records)?),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}
