//! The headings under which `--help` groups the flags of commands that run systems.

use clap::Command;

/// Each heading with its flags. Several commands share most flags, but declare them in different structs.
const HEADINGS: [(&str, &[&str]); 7] = [
    ("System", &["nodes", "bug", "black-box", "control", "option", "set"]),
    ("Workload", &["workload", "input", "isolation", "time-limit", "rate", "concurrency"]),
    ("Faults", &["nemesis", "nemesis-interval", "scenario", "liveness", "failover", "fabric"]),
    ("Repeating a run", &["seed", "plan", "replay", "schedule"]),
    (
        "How much to run",
        &["budget", "seeds", "times", "runs", "keep-going", "until-sure", "failed", "jobs", "shard"],
    ),
    ("Shrinking", &["shrink-time", "no-shrink"]),
    ("Output", &["out", "json", "junit", "summary", "pcap", "hold", "keep-data", "system-version"]),
];

/// Groups the flags of a command that takes a plan. The others have few flags.
pub(super) fn group(command: Command) -> Command {
    if !command.get_arguments().any(|flag| flag.get_long() == Some("plan")) {
        return command;
    }
    command.mut_args(|flag| {
        let name = flag.get_long().unwrap_or_default();
        match HEADINGS.iter().find(|(_, flags)| flags.contains(&name)) {
            Some((heading, _)) => flag.help_heading(*heading),
            None => flag,
        }
    })
}
