//! The behaviours of the store, and what each implies for the verdict.

use rashomon_core::FaultKind::{
    self, BitFlip, Blackhole, FsyncError, FullDisk, Kill, KillChild, Partition, PowerOff, Reset, Restart,
    RollingRestart, RollingUpgrade, SlowDisk, Stall, Stop, Truncate, Wipe,
};

pub(crate) struct Row {
    pub(crate) name: &'static str,
    /// The first argument of the store.
    pub(crate) behaviour: &'static str,
    /// Lines that override the system file.
    pub(crate) overrides: &'static str,
    /// The faults to which the law does not apply.
    pub(crate) except: &'static [FaultKind],
    pub(crate) law: Law,
}

#[derive(Clone, Copy)]
pub(crate) enum Law {
    /// The run is valid, and its fault takes effect.
    Correct,
    /// The run is invalid for one of the reasons, whichever fault is added to the trigger. A reason is
    /// `CLASS` or `CLASS/ANOMALY`.
    Flawed { trigger: Option<FaultKind>, reasons: &'static [&'static str] },
}

/// The adaptive nemesis notices an outage before the checks at the end of the run do.
const UNREADABLE: &[&str] = &["liveness/unreadable", "liveness/slow-recovery"];
const UNWRITABLE: &[&str] = &["liveness/unwritable", "liveness/slow-recovery"];
const NOT_READY: &[&str] = &["liveness/not-ready", "liveness/slow-recovery"];

/// The store does not notice damage to this file, so the file is not restored at once.
const UNUSED_FILE: &str = "node.data-files = 'unused'";

/// The primary has no disk, so any fault that ends it loses data. The harness has to infer the leader.
const SPARED_PRIMARY: &str = "
[roles.primary]
faults = false
command = 'test-store in-memory {node} {ip} {dir} {ip}'
ready = 'tcp://{ip}:8000'
[roles.follower]
count = 3
command = 'test-store {behaviour} {node} {ip} {dir} {primary.ip}'
ready = 'tcp://{ip}:8000'
data-files = 'log'
leave = 'touch {node}.drained'
join = 'rm -f {node}.drained'";

pub(crate) const ROWS: &[Row] = &[
    correct("correct", "correct"),
    // A cache does not survive the end of its process, and does not use its disk.
    correct("cache", "in-memory").with("durable = false").except(&[
        Kill,
        KillChild,
        PowerOff,
        Restart,
        Wipe,
        Stop,
        RollingRestart,
        RollingUpgrade,
        BitFlip,
        Truncate,
        FsyncError,
        FullDisk,
        SlowDisk,
    ]),
    correct("404-at-start", "then-404-at-start"),
    correct("error-in-200", "error-in-200").with("expected-errors = '25%'"),
    correct("slow-within-timeout", "then-recovers-in-2s"),
    correct("status-on-stop", "status-on-stop"),
    correct("spared-role", "correct").with(SPARED_PRIMARY),
    flawed("dead", "then-unavailable", Some(Kill), UNREADABLE).with(UNUSED_FILE),
    flawed("never-ready", "then-never-listens", Some(Kill), NOT_READY),
    flawed("slow-recovery", "then-recovers-in-7s", Some(Kill), UNREADABLE),
    flawed("read-only", "then-read-only", Some(Kill), UNWRITABLE),
    // A wipe removes the damaged file.
    flawed("hangs-on-damage", "hangs-on-damage", Some(BitFlip), &["liveness"]).except(&[Wipe]),
    flawed("segfault-on-stop", "segfault-on-stop", Some(Stop), &["crash"]),
    flawed("abort-on-stop", "abort-on-stop", Some(Stop), &["crash"]),
    flawed("ignores-sigterm", "ignores-sigterm", Some(Stop), &["liveness/stop-timeout"])
        .with("node.stop-timeout = '500ms'"),
    flawed("segfault-later", "then-segfaults", Some(BitFlip), &["crash"]).with(UNUSED_FILE),
    flawed("segfault-supervised", "then-segfaults", Some(Kill), &["crash"]).with("restart = 'on-failure'"),
    flawed("lost-writes", "in-memory", Some(Kill), &["safety"]),
    flawed("no-fsync", "no-fsync", Some(PowerOff), &["safety"]),
    flawed("stale-reads", "stale-reads", Some(Partition), &["safety"]).with("defaults.both-sides = true"),
    flawed("no-reconnect", "no-reconnect", Some(Reset), &["liveness"]),
    flawed("gives-up-on-timeout", "no-reconnect", Some(Stall), &["liveness"]),
    flawed("no-timeout", "no-timeout", Some(Blackhole), &["liveness"]),
    flawed("write-outage", "write-outage", None, &["liveness/limit-exceeded"])
        .with("defaults.measure.max-outage = '2s'"),
];

const fn correct(name: &'static str, behaviour: &'static str) -> Row {
    Row { name, behaviour, overrides: "", except: &[], law: Law::Correct }
}

const fn flawed(
    name: &'static str,
    behaviour: &'static str,
    trigger: Option<FaultKind>,
    reasons: &'static [&'static str],
) -> Row {
    Row { law: Law::Flawed { trigger, reasons }, ..correct(name, behaviour) }
}

impl Row {
    const fn with(self, overrides: &'static str) -> Row {
        Row { overrides, ..self }
    }

    const fn except(self, except: &'static [FaultKind]) -> Row {
        Row { except, ..self }
    }

    pub(crate) fn spares_primary(&self) -> bool {
        self.overrides == SPARED_PRIMARY
    }

    pub(crate) fn trigger(&self) -> Option<FaultKind> {
        match self.law {
            Law::Correct => None,
            Law::Flawed { trigger, .. } => trigger,
        }
    }
}
