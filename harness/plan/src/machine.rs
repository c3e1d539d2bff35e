//! What a plan checks on its machine. The results decide its fabric, its disk, and the faults that it omits.

use std::collections::BTreeMap;

use rashomon_core::DiskKind;

use crate::{PlanError, System};

/// The machine that runs the processes of a plan, as the caller knows it.
///
/// A check can be slow or have side effects, so a plan calls each function only when it needs the answer. An
/// error says why the machine lacks something. The default machine cannot start processes.
#[derive(Clone, Copy, Debug)]
pub struct Machine {
    /// Reads the system file of a program with these settings. That may need a container engine or a cluster.
    pub read_program: fn(&str, &Settings) -> Result<System, PlanError>,
    /// Checks the `tun` network. The argument says whether a role runs as another user.
    pub check_tun: fn(bool) -> Result<(), String>,
    /// The kind of disk that a program gets by default.
    pub best_disk: fn() -> DiskKind,
    /// Checks that a program can have this kind of disk.
    pub check_disk: fn(DiskKind) -> Result<(), String>,
    /// Checks that the syncs of a program can be delayed.
    pub check_slow_disks: fn() -> Result<(), String>,
    /// Checks that the threads of a program can be held.
    pub check_threads: fn() -> Result<(), String>,
    /// Checks that the clocks of a program can be changed.
    pub check_clocks: fn() -> Result<(), String>,
    /// The system calls before which a thread can be held.
    pub holdable_calls: fn() -> Vec<&'static str>,
}

/// Values that override the `[settings]` of a system file.
type Settings = BTreeMap<String, String>;

impl Default for Machine {
    fn default() -> Machine {
        const REASON: &str = "this machine cannot start processes";
        let refuse = || Err(REASON.to_owned());
        Machine {
            read_program: |name, _| Err(PlanError::of_flags(format!("{name} is a program, and {REASON}"))),
            check_tun: |_| Err(REASON.to_owned()),
            best_disk: DiskKind::default,
            check_disk: |_| Err(REASON.to_owned()),
            check_slow_disks: refuse,
            check_threads: refuse,
            check_clocks: refuse,
            holdable_calls: Vec::new,
        }
    }
}
