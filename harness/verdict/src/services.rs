//! Builds the verdict's table that has a result for each service and kind of fault.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Link, Roles, Time};
use rashomon_results::measurement::Recovery;
use rashomon_results::services::{Connection, ServiceCell, ServiceTable};
use rashomon_results::{RunFinding, Status};

use super::InjectedFault;
use crate::{Record, Rules};

/// Fills the table from the faults that hit one service while no other outage was active. Other faults are
/// included only if a finding names them. The times are those of ordinary trials.
pub fn table(record: &Record, rules: &Rules, services: &Roles, findings: &[RunFinding]) -> ServiceTable {
    let name = |node| services.of(node).map_or_else(|| node.to_string(), |role| role.name.clone());
    let connection =
        |(link, port): &(Link, u16)| Connection { from: name(link.from), to: name(link.to), port: *port };
    let mut table = ServiceTable {
        services: services.iter().map(|(role, _)| role.name.clone()).collect(),
        faults: rules.kinds.iter().copied().filter(|kind| kind.is_outage()).collect(),
        cells: Vec::new(),
        observed: record.observed.clone(),
        connections: record.connections.iter().map(connection).collect(),
    };
    let faults: Vec<&InjectedFault> = record.faults.iter().filter(|fault| fault.kind.is_outage()).collect();
    let mut busy_until = Time::ZERO;
    for (position, fault) in faults.iter().enumerate() {
        let next = faults.get(position + 1).map_or(Time::MAX, |next| next.from);
        let is_alone = busy_until <= fault.from && fault.until <= next;
        busy_until = busy_until.max(fault.until);
        let own = findings
            .iter()
            .filter(|finding| finding.names(fault.id) || finding.repeated_by.contains(&fault.id));
        let status = own.map(RunFinding::status).max().unwrap_or_default();
        let is_in_first_start = fault.from < record.totals.start;
        if (!is_alone || is_in_first_start) && status == Status::Valid {
            continue;
        }
        let mut special = record.trials.iter().filter(|trial| trial.is_special);
        let is_typical = !special.any(|trial| (trial.from..trial.until).contains(&fault.from));
        let recovery = Recovery::after(fault.id, &record.recoveries).filter(|_| is_typical);
        let longest = longest_outage(&record.outages, fault.from..next, recovery);
        for service in &fault.services {
            table.add(ServiceCell {
                service: service.clone(),
                fault: fault.kind,
                tries: 1,
                took_effect: fault.took_effect,
                outage: (rules.has_clients && is_typical).then(|| longest.into()),
                recovery: recovery.and_then(Recovery::length).map(Time::from),
                status,
            });
        }
    }
    table
}

/// The length of the longest outage within `span`. Outages that began after the `recovery` do not count.
pub(super) fn longest_outage(
    outages: &[Range<Time>],
    span: Range<Time>,
    recovery: Option<&Recovery>,
) -> Duration {
    let latest = recovery.map_or(span.end, |recovery| recovery.recovered.unwrap_or(recovery.until));
    let outages = outages.iter().filter(|outage| outage.start < latest);
    outages
        .map(|outage| outage.end.min(span.end).since(outage.start.max(span.start)))
        .max()
        .unwrap_or_default()
}
