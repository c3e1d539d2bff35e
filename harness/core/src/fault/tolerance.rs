//! The complete list of reasons why a failure may not count as a violation.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A reason why a process exit or a missed deadline may not count as a violation.
///
/// Only the verdict function in `rashomon-verdict` applies these rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ToleranceRule {
    /// A program ends because it received its stop signal.
    AskedToStop,
    /// A program ends because it is no longer a member.
    LeftCluster,
    /// A program ends because one of its processes was killed.
    ChildKilled,
    /// A program gives up its start because one of its calls has failed.
    InterruptedStart,
    /// A program ends because its disk is full.
    FullDisk,
    /// A program ends because a sync has failed.
    FailedSync,
    /// A program refuses to start from a damaged file.
    RefusedDamagedFile,
    /// The system file allows the exit, and the first start or a fault may have caused it.
    RestartPolicy,
    /// The system file allows the exit, but the last fault was over, so the program may crash by itself.
    LateExit,
    /// A program may refuse requests because the test has sent more than usual.
    HeavyMix,
    /// A program may have found the damage later.
    DamagedFile,
    /// A timer may be waiting for a wall clock that was set back.
    ClockSetBack,
    /// A custom fault may still be active, since its `heal` has failed.
    FailedHeal,
    /// The machine was too busy or too slow for the timers of the system.
    Starvation,
}

/// The description of a rule that tolerates failures, for verdicts and for the reference page.
#[derive(Clone, Copy, Debug)]
pub struct ToleranceSpec {
    /// Whether the run can still be valid. Otherwise it is `unknown` at best.
    pub allows: bool,
    /// The failures that the rule tolerates.
    pub covers: &'static str,
    /// The period in which the rule applies.
    pub span: &'static str,
    /// The clause that a verdict prints.
    pub reason: &'static str,
}

impl ToleranceRule {
    /// The description.
    pub fn spec(self) -> ToleranceSpec {
        match self {
            ToleranceRule::AskedToStop => ToleranceSpec {
                allows: true,
                covers: "an exit status, the `stop-signal` or SIGTERM",
                span: "from the signal until `stop-timeout`",
                reason: "it was asked to stop",
            },
            ToleranceRule::LeftCluster => ToleranceSpec {
                allows: true,
                covers: "an exit status or SIGTERM",
                span: "from `leave` until 5 s after `join`",
                reason: "it was asked to leave the cluster",
            },
            ToleranceRule::ChildKilled => ToleranceSpec {
                allows: true,
                covers: "the end of the program that lost a process, unless its restart policy leaves \
                         it down",
                span: "for 5 s, or for up to 60 s if no other fault begins",
                reason: "one of its processes was killed, so this counts as a kill",
            },
            ToleranceRule::InterruptedStart => ToleranceSpec {
                allows: true,
                covers: "the end of a process whose start the fault has hit at a message point",
                span: "until that process is ready",
                reason: "a call had failed while it started",
            },
            ToleranceRule::FullDisk => ToleranceSpec {
                allows: true,
                covers: "the end of a process that ran during the fault",
                span: "until 5 s after the fault",
                reason: "its disk was full",
            },
            ToleranceRule::FailedSync => ToleranceSpec {
                allows: true,
                covers: "the end of a process that had a failed sync",
                span: "until 5 s after the fault",
                reason: "a sync had failed",
            },
            ToleranceRule::RefusedDamagedFile => ToleranceSpec {
                allows: true,
                covers: "the end of a process that has served no request, at most 5 s after it got ready",
                span: "until the file is restored",
                reason: "it may refuse to start from a damaged file",
            },
            ToleranceRule::RestartPolicy => ToleranceSpec {
                allows: true,
                covers: "the exits that `restart` names, if the node gets ready again",
                span: "in the first start, in a start that a fault hinders, or [after work](#restart-policies)",
                reason: "its restart policy allows that",
            },
            ToleranceRule::LateExit => ToleranceSpec {
                allows: false,
                covers: "the same exits",
                span: "at any other time after a fault",
                reason: "a fault may have broken a connection of the process",
            },
            ToleranceRule::HeavyMix => ToleranceSpec {
                allows: false,
                covers: "a failed recovery",
                span: "from the refusal of a [mix](mixes.md) until the program serves again",
                reason: "the program began to refuse requests under the load of the test",
            },
            ToleranceRule::DamagedFile => ToleranceSpec {
                allows: false,
                covers: "a later end of a process, or a failed recovery",
                span: "until the file is restored",
                reason: "a program may refuse to serve from a damaged file",
            },
            ToleranceRule::ClockSetBack => ToleranceSpec {
                allows: false,
                covers: "a failed recovery of a program that has read the wrong clock",
                span: "until the clock has caught up",
                reason: "a timer may be waiting for a clock that was set back",
            },
            ToleranceRule::FailedHeal => ToleranceSpec {
                allows: false,
                covers: "a failed recovery",
                span: "from a failed `heal` until the end of the run",
                reason: "a fault may still be active, since its `heal` failed",
            },
            ToleranceRule::Starvation => ToleranceSpec {
                allows: false,
                covers: "an exit, or a missed deadline or limit",
                span: "see [Time and verdicts](time.md#when-stalls-may-explain-a-failure)",
                reason: "the machine was too busy or too slow",
            },
        }
    }
}

impl fmt::Display for ToleranceRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
