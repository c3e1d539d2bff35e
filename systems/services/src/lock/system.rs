//! The systems `lock` and `redlock`.

use std::time::Duration;

use rashomon_core::{
    BootError, Invariant, KnownFlaw, Node, RoleInfo, Scenario, Setup, StateView, System, SystemInfo,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::config::{Config, HOLDER, OPTIONS, RESOURCE, SERVER};
use super::holder::Holder;
use super::protocol::{LockProtocol, Probe, Record};
use super::redlock::RedlockServer;
use super::resource::Resource;
use super::server::Server;
use super::{invariants, views};

const SCENARIOS: &[Scenario] = &[
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(25)),
    Scenario::SlowDisks(Duration::from_millis(35)),
    Scenario::Quiescence,
];
const REDLOCK_SCENARIOS: &[Scenario] =
    &[Scenario::EveryNodeServes, Scenario::SlowNetwork(Duration::from_millis(25)), Scenario::Quiescence];

/// The lock service with fencing tokens, under the name `lock`.
#[derive(Clone, Copy, Debug)]
pub struct Lock;

impl System for Lock {
    type Protocol = LockProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "lock",
            summary: "a lock server with leases and fencing tokens",
            paper: "Gray and Cheriton, Leases, 1989; Burrows, The Chubby Lock Service, 2006",
            roles: &[SERVER, RESOURCE, HOLDER],
            workloads: &["lock"],
            options: OPTIONS,
            rules_out: super::config::rules_out,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<LockProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "server" => Box::new(Server::boot(&config, records)?),
            "resource" => Box::new(Resource::boot(records)?),
            _ => Box::new(Holder::boot(config)),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

/// The Redlock algorithm, under the name `redlock`.
#[derive(Clone, Copy, Debug)]
pub struct Redlock;

impl System for Redlock {
    type Protocol = LockProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "redlock",
            summary: "Redlock: five lock servers, unsafe without fencing",
            paper: "Sanfilippo, Distributed Locks with Redis, 2014; Kleppmann, How to Do Distributed Locking, 2016",
            nodes: 8,
            roles: &[RoleInfo { at_most: 5, ..SERVER }, RESOURCE, HOLDER],
            workloads: &["lock"],
            options: OPTIONS,
            rules_out: super::config::rules_out,
            flaw: Some(KnownFlaw {
                summary: "a holder that pauses for longer than its lease continues to write, and the resource cannot \
                          know that it is too late; servers that lose their memory, or whose clocks run at different \
                          rates, grant one lock to two holders",
                anomalies: &["sections-apart", "overlapping-sections", "lost-update"],
                plan: Some(include_str!("plans/redlock.json")),
            }),
            always_answers: true,
            scenarios: REDLOCK_SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<LockProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "server" => Box::new(RedlockServer::boot(&config)),
            "resource" => Box::new(Resource::boot(records)?),
            _ => Box::new(Holder::boot(config)),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        vec![
            invariants::majority_granted(),
            invariants::sections_apart(),
            invariants::grants_stay(),
            invariants::locks_free(),
        ]
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}
