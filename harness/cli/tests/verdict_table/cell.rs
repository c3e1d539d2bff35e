//! One cell of the table: its files, its command, and the check of its verdict.

use rashomon_core::{DiskKind, FaultKind};
use serde_json::{Value, json};

use crate::rows::{Law, Row};
use crate::support::store::{self, Outcome, list};
use crate::support::{self, machine};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Column {
    /// No fault besides the trigger.
    None,
    /// The faults that the harness chooses.
    Default,
    Fault(FaultKind),
}

#[derive(Clone, Copy)]
pub(crate) struct Cell {
    pub(crate) row: &'static Row,
    pub(crate) column: Column,
    pub(crate) workload: &'static str,
    /// `test` runs a script, and `explore` the adaptive nemesis.
    pub(crate) command: &'static str,
    /// Whether there are three nodes even if the faults need only one.
    pub(crate) prefers_cluster: bool,
}

impl Cell {
    pub(crate) fn name(&self) -> String {
        let column = match &self.column {
            Column::None => "none",
            Column::Default => "default",
            Column::Fault(kind) => kind.name(),
        };
        format!("{}/{column}/{}/{}", self.row.name, self.workload, self.command)
    }

    /// Whether the row has an expected verdict for this column.
    pub(crate) fn is_applicable(&self) -> bool {
        match self.column {
            Column::None => true,
            Column::Default => matches!(self.row.law, Law::Correct),
            Column::Fault(kind) => !self.row.except.contains(&kind) && self.row.trigger() != Some(kind),
        }
    }

    /// The faults in their order. The trigger comes last, so that the other fault cannot repair the store.
    /// The cell then also shows whether the harness wrongly tolerates the flaw because of the other fault.
    fn faults(&self) -> impl Iterator<Item = FaultKind> {
        let added = if let Column::Fault(kind) = self.column { Some(kind) } else { None };
        added.into_iter().chain(self.row.trigger())
    }

    /// Checks that this machine can inject the faults. The error says why not.
    pub(crate) fn check_machine(&self) -> Result<(), String> {
        self.faults().try_for_each(|kind| match kind {
            FaultKind::PowerOff | FaultKind::FullDisk => {
                rashomon_live::check_disk(self.disk().unwrap_or_else(rashomon_live::best_disk))
                    .map_err(|error| error.to_string())
            }
            FaultKind::SlowDisk | FaultKind::FsyncError => {
                rashomon_live::check_slow_disks().map_err(|error| error.to_string())
            }
            FaultKind::Preempt => rashomon_live::check_threads().map_err(|error| error.to_string()),
            FaultKind::Clock => rashomon_live::check_clocks().map_err(|error| error.to_string()),
            _ if kind.is_link() => machine::check(machine::TUN),
            _ => Ok(()),
        })
    }

    /// Runs the cell. If it fails, its folder is kept.
    pub(crate) fn run(&self) -> Result<(), String> {
        let Row { behaviour, overrides, .. } = self.row;
        // Many flaws show only when the timeout expires.
        let timeout =
            if self.row.trigger().is_some() { "recovery-timeout = '4s'\nnode.timeout = '4s'" } else { "" };
        let file =
            format!("nodes = {}\nsettings.behaviour = '{behaviour}'\n{timeout}\n{overrides}", self.nodes());
        let folder = store::folder(&file, &self.plan().to_string());
        let fabric = match self.column {
            Column::Default => "",
            _ if self.faults().any(FaultKind::is_link) => " --fabric tun",
            _ => " --fabric loopback",
        };
        let seeds = if self.command == "explore" { " --seeds 1" } else { "" };
        let seed = crc32c::crc32c(self.name().as_bytes()) % 1000;
        let arguments = format!("{} store.toml --plan plan.json --seed {seed}{seeds}{fabric}", self.command);
        let outcome = store::run(&mut support::command(&folder, &arguments));
        self.check(&outcome).map_err(|error| {
            format!(
                "{error}\ncd {} && rashomon {arguments}\n{}",
                folder.keep().display(),
                outcome.ended.screen()
            )
        })
    }

    /// A single power failure must show a flaw, but the default disk sometimes keeps everything.
    fn disk(&self) -> Option<DiskKind> {
        (self.row.trigger() == Some(FaultKind::PowerOff)).then_some(DiskKind::Ext4)
    }

    fn nodes(&self) -> u16 {
        use FaultKind::{Membership, SlowNode, Wipe};
        let needs_cluster = |kind: FaultKind| kind.is_link() || matches!(kind, Membership | SlowNode | Wipe);
        if self.row.spares_primary() {
            4
        } else if self.prefers_cluster || self.faults().any(needs_cluster) {
            3
        } else {
            1
        }
    }

    fn plan(&self) -> Value {
        let mut plan =
            json!({"version": 1, "workload": self.workload, "concurrency": 6, "disk": self.disk()});
        if self.column == Column::Default {
            // Some seeds would choose a much longer run. A search needs time for a dozen kinds of fault.
            plan["time-limit"] = json!(if self.command == "explore" { "40s" } else { "30s" });
            // A search may try `bandwidth` only once, which has no effect unless packets wait for each other.
            if self.command == "explore" {
                plan["rate"] = json!(120);
            }
            return plan;
        }
        let kinds: Vec<FaultKind> = self.faults().collect();
        let is_adaptive = self.command == "explore" && !kinds.is_empty();
        let seconds = match self.row.law {
            Law::Flawed { trigger: None, .. } => 7,
            // The violation ends the run earlier.
            Law::Flawed { .. } if is_adaptive => 20,
            Law::Correct if is_adaptive => 6,
            _ => 2 * kinds.len().max(1) + 1,
        };
        plan["time-limit"] = json!(format!("{seconds}s"));
        if is_adaptive {
            plan["nemesis"] = json!({"kinds": kinds, "adaptive": true, "late": "200ms"});
        } else {
            let step = |(index, kind)| {
                let at = format!("{}s", 2 * index + 1);
                json!({"at": at, "do": self.scripted(kind), "for": "1500ms"})
            };
            plan["nemesis"] = json!({"script": kinds.into_iter().enumerate().map(step).collect::<Vec<_>>()});
        }
        plan
    }

    /// A fault in a script. It targets the primary where that is allowed.
    fn scripted(&self, kind: FaultKind) -> Value {
        let target = if self.row.spares_primary() { "all" } else { "n1" };
        match kind {
            FaultKind::Custom(name) => json!({"fault": "custom", "name": name}),
            FaultKind::Partition => json!({"fault": kind, "shape": "n1 | n2 n3"}),
            FaultKind::Bandwidth => json!({"fault": kind, "bytes-per-second": 2000}),
            FaultKind::Clock => json!({"fault": kind, "target": target, "skew": {"ahead": "10m"}}),
            FaultKind::Wipe | FaultKind::Membership => json!({"fault": kind}),
            _ => json!({"fault": kind, "target": target}),
        }
    }

    fn check(&self, Outcome { ended, verdicts }: &Outcome) -> Result<(), String> {
        match (self.row.law, ended.code) {
            (Law::Correct, Some(0)) => self.faults().try_for_each(|kind| {
                let took_effect =
                    |fault: &Value| fault["kind"] == kind.name() && fault["took_effect"].as_u64() > Some(0);
                if list(&verdicts[0]["coverage"]).any(took_effect) {
                    Ok(())
                } else {
                    Err(format!("{kind} had no effect"))
                }
            }),
            (Law::Correct, _) => Err("expected valid".to_owned()),
            (Law::Flawed { reasons, .. }, Some(1))
                if verdicts.iter().any(|verdict| reasons.iter().any(|reason| violates(verdict, reason))) =>
            {
                Ok(())
            }
            (Law::Flawed { reasons, .. }, _) => Err(format!("expected invalid: {}", reasons.join(" or "))),
        }
    }
}

fn violates(verdict: &Value, reason: &str) -> bool {
    let (class, anomaly) = reason.split_once('/').map_or((reason, None), |(class, name)| (class, Some(name)));
    let failed = list(&verdict["checkers"]).filter(|checker| checker["valid"] == "invalid");
    let mut found = failed.flat_map(|checker| list(&checker["anomalies"]));
    verdict["valid"] == "invalid"
        && verdict["class"] == class
        && anomaly.is_none_or(|name| found.any(|found| found["name"] == name))
}
