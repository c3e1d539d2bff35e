//! What each kind of fault did to each service of a program, and which services call each other.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{FaultKind, SmallSet, Time};
use serde::{Deserialize, Serialize};

use crate::Status;

/// The row for the faults that hit all services at once.
pub const ALL: &str = "(all)";
/// Explains the cells of a table.
pub const LEGEND: &str = "the outage that clients saw / the time to recover after the fault";

/// A table of services against faults. A service is a role of the system file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceTable {
    /// The names of the services, which are the rows of the table.
    pub services: Vec<String>,
    /// The kinds of fault, which are the columns of the table.
    pub faults: SmallSet<FaultKind>,
    /// The results for each combination of service and fault that was tried.
    pub cells: Vec<ServiceCell>,
    /// For each long-running service, how the test notices that it is down. Empty if there is only one such
    /// service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub observed: BTreeMap<String, Observed>,
    /// The TCP connections that were observed.
    pub connections: BTreeSet<Connection>,
}

/// How a test notices that a service is down. This limits what a passed recovery check proves about the
/// service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Observed {
    /// No request, health check or test has noticed that the service was down.
    No,
    /// A service that the test needs has called it while it was down, and has hidden those errors from
    /// clients.
    ByCalls,
    /// Only the service's own health check notices. It shows that the service is back, but not that others
    /// can use it.
    ByOwnHealthCheck,
    /// A request, a test or the health check of another service depends on this service.
    ByOthers,
}

/// The worst results of one kind of fault at one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceCell {
    /// The service that the fault targeted.
    pub service: String,
    /// The kind of fault.
    pub fault: FaultKind,
    /// How often the fault hit this service alone.
    pub tries: u64,
    /// Whether it ever took effect.
    pub took_effect: bool,
    /// The longest time in which clients' reads, or their writes, failed or were blocked. `None` without
    /// clients.
    #[serde(rename = "outage_ns")]
    pub outage: Option<Time>,
    /// The longest time from the end of the fault until the system had recovered.
    /// `None` if that was never observed.
    #[serde(rename = "recovery_ns")]
    pub recovery: Option<Time>,
    /// `invalid` or `known` if a finding followed the fault.
    pub status: Status,
}

impl ServiceCell {
    fn has_effect(&self) -> bool {
        self.took_effect
            || self.fault.ends_process()
            || self.outage > Some(Time::ZERO)
            || self.status != Status::Valid
    }
}

/// One service has connected to a port of another.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Connection {
    /// The caller, or `clients`.
    pub from: String,
    /// The service that listens.
    pub to: String,
    /// Its port.
    pub port: u16,
}

impl ServiceTable {
    /// Whether there is nothing to show.
    pub fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// Adds the result of some faults.
    pub fn add(&mut self, new: ServiceCell) {
        self.add_service(&new.service);
        self.faults.insert(new.fault);
        let is_same = |cell: &&mut ServiceCell| cell.service == new.service && cell.fault == new.fault;
        let Some(cell) = self.cells.iter_mut().find(is_same) else { return self.cells.push(new) };
        cell.tries += new.tries;
        cell.took_effect |= new.took_effect;
        cell.outage = cell.outage.max(new.outage);
        cell.recovery = cell.recovery.max(new.recovery);
        cell.status = cell.status.max(new.status);
    }

    fn add_service(&mut self, service: &str) {
        if self.services.iter().all(|other| other != service) {
            self.services.push(service.to_owned());
        }
    }

    /// The table of several runs of one system.
    pub fn merged<'a>(tables: impl IntoIterator<Item = &'a ServiceTable>) -> ServiceTable {
        let mut all = ServiceTable::default();
        for table in tables {
            table.services.iter().for_each(|service| all.add_service(service));
            table.cells.iter().for_each(|cell| all.add(cell.clone()));
            all.faults.extend(&table.faults);
            for (service, observed) in &table.observed {
                let best = all.observed.entry(service.clone()).or_insert(*observed);
                *best = (*best).max(*observed);
            }
            all.connections.extend(table.connections.iter().cloned());
        }
        all
    }

    /// How the test noticed the faults of a service. `None` if no fault has targeted only this service.
    fn observer(&self, service: &str) -> Option<Observed> {
        let cells = self.cells.iter().filter(|cell| cell.service == service);
        match cells.map(|cell| cell.status).max()? {
            Status::Valid => self.observed.get(service).copied(),
            // The finding shows that something depends on the service.
            Status::Known | Status::Unknown | Status::Invalid => Some(Observed::ByOthers),
        }
    }

    /// Whether nothing has observed this service.
    pub fn is_unobserved(&self, service: &str) -> bool {
        self.observer(service) == Some(Observed::No)
    }

    /// Formats how many services had a fault that took effect and that the test could notice: `2 of 7
    /// services checked`. `None` if there is only one service, or the table has no faults.
    pub fn headline(&self) -> Option<String> {
        let is_checked = |name: &&String| {
            self.observer(name) > Some(Observed::No)
                && self.cells.iter().any(|cell| cell.service == **name && cell.has_effect())
        };
        let checked = self.observed.keys().filter(is_checked).count();
        let text = format!("{checked} of {} services checked", self.observed.len());
        (!self.observed.is_empty() && !self.faults.is_empty()).then_some(text)
    }

    /// Warnings about services whose faults no request or test has noticed, each as a label and a text.
    pub fn gaps(&self) -> Vec<(&'static str, String)> {
        let mut gaps = Vec::new();
        for (observer, label, reason) in [
            (Observed::No, "not observed: ", "no request, health check or test noticed the faults there"),
            (
                Observed::ByCalls,
                "hidden: ",
                "calls of other services failed, and no request or test noticed that",
            ),
            (
                Observed::ByOwnHealthCheck,
                "health check only: ",
                "no request or test noticed the faults there",
            ),
        ] {
            let names = self.observed.keys().filter(|name| self.observer(name) == Some(observer));
            let names: Vec<&str> = names.map(String::as_str).collect();
            if !names.is_empty() {
                gaps.push((label, format!("{} ({reason})", names.join(", "))));
            }
        }
        gaps
    }

    /// The services that have a row. A job that runs once has none.
    pub fn row_names(&self) -> impl Iterator<Item = &String> {
        let has_row =
            |name: &&String| self.observed.is_empty() || self.observed.contains_key(*name) || *name == ALL;
        self.services.iter().filter(has_row)
    }

    /// The result of this kind of fault at this service, if the table has one.
    pub fn cell(&self, service: &str, fault: FaultKind) -> Option<&ServiceCell> {
        self.cells.iter().find(|cell| cell.service == service && cell.fault == fault)
    }

    /// Whether a fault of this service has led to a finding that is not a known one.
    pub(crate) fn has_new_finding(&self, service: &str) -> bool {
        let mut cells = self.faults.iter().filter_map(|fault| self.cell(service, *fault));
        cells.any(|cell| matches!(cell.status, Status::Invalid | Status::Unknown))
    }

    /// The text of a cell.
    pub fn text(&self, service: &str, fault: FaultKind) -> String {
        let Some(cell) = self.cell(service, fault) else {
            return if service == ALL { "" } else { "not tried" }.to_owned();
        };
        let seconds = |time: Time| format!("{:.1} s", time.as_secs_f64());
        match cell.status {
            Status::Invalid | Status::Unknown => "FINDING".to_owned(),
            Status::Known => "known finding".to_owned(),
            Status::Valid if self.is_unobserved(service) => "not observed".to_owned(),
            Status::Valid if !cell.has_effect() => "no effect".to_owned(),
            Status::Valid => {
                let outage = cell.outage.map_or("?".to_owned(), |time| {
                    if time < Time(50_000_000) { "none".to_owned() } else { seconds(time) }
                });
                format!("{outage} / {}", cell.recovery.map_or("?".to_owned(), seconds))
            }
        }
    }

    /// The head and the rows as text. Empty if the run had no fault that hits a service.
    pub(crate) fn rows(&self) -> Vec<Vec<String>> {
        let head = ["service".to_owned()].into_iter().chain(self.faults.iter().map(ToString::to_string));
        let row = |service: &String| {
            let cells = self.faults.iter().map(|fault| self.text(service, *fault));
            [crate::text::describe::clean(service, 40)].into_iter().chain(cells).collect()
        };
        let rows = [head.collect()].into_iter().chain(self.row_names().map(row));
        if self.faults.is_empty() { Vec::new() } else { rows.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_has_the_worst_result_of_all_runs() {
        let run = |fault, tenths: u64, status| {
            let mut table = ServiceTable { services: vec!["app".into(), "db".into()], ..Default::default() };
            let outage = Time(tenths * 100_000_000);
            let (service, recovery) = ("db".to_owned(), Some(Time(900_000_000 - outage.0)));
            table.add(ServiceCell {
                service,
                fault,
                tries: 1,
                took_effect: true,
                outage: Some(outage),
                recovery,
                status,
            });
            table
        };
        let (kill, pause) = (FaultKind::Kill, FaultKind::Pause);
        let runs = [
            run(kill, 0, Status::Valid),
            run(kill, 7, Status::Valid),
            run(pause, 1, Status::Invalid),
            run(pause, 1, Status::Valid),
        ];
        assert_eq!(
            ServiceTable::merged(&runs).rows(),
            [
                ["service", "kill", "pause"],
                ["app", "not tried", "not tried"],
                ["db", "0.7 s / 0.9 s", "FINDING"]
            ]
        );
    }
}
