//! The layout of the help: commands grouped by task, flags under headings, and a short form for `-h`.

use std::fmt::Write;

use clap::Command;

const TASKS: [(&str, &[&str]); 6] = [
    ("Find bugs", &["test", "shell", "explore", "sim", "maelstrom"]),
    ("Investigate a failure", &["shrink", "exec", "heal"]),
    ("Measure and report", &["compare", "zoo", "merge", "report"]),
    ("Work with recorded histories", &["check", "convert", "generate"]),
    ("Describe your system", &["new", "schema"]),
    ("Get information", &["list", "docs", "doctor", "completions"]),
];

/// The help headings, each with the flags that appear under it unless they declare a heading themselves. They
/// are assigned here because several commands define these flags separately.
const HEADINGS: [(&str, &[&str]); 4] = [
    ("Comparison", &["target", "steady-time", "fault-time", "vary", "sim"]),
    ("Repeating a run", &["plan", "replay"]),
    (
        "How much to run",
        &[
            "budget",
            "seeds",
            "times",
            "until-failure",
            "keep-going",
            "full-length",
            "no-known",
            "no-shrink",
            "jobs",
            "shard",
        ],
    ),
    (
        "Output",
        &["out", "json", "junit", "summary", "baseline", "pcap", "no-trace", "keep-data", "system-version"],
    ),
];

/// The flags that `-h` shows for a command that takes a plan.
const COMMON: [&str; 14] = [
    "nodes",
    "bug",
    "set",
    "workload",
    "time-limit",
    "rate",
    "nemesis",
    "seed",
    "plan",
    "seeds",
    "only",
    "budget",
    "vary",
    "sim",
];

/// Lists the commands by task.
pub(crate) fn group_commands(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (task, names) in TASKS {
        writeln!(template, "\n{header}{task}:{header:#}").expect("writing to a string succeeds");
        for name in names {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            let about = about.expect("every command has a description");
            writeln!(template, "  {name:<12} {about}").expect("writing to a string succeeds");
        }
    }
    program.help_template(format!("{template}\n{header}Options:{header:#}\n{{options}}"))
}

/// Groups or shortens the flags of a command that takes a plan. The other commands have few flags.
pub(crate) fn group_flags(command: Command, is_short: bool) -> Command {
    if !command.get_arguments().any(|flag| flag.get_long() == Some("plan")) {
        return command;
    }
    let command = command.mut_args(|flag| {
        let Some(name) = flag.get_long() else { return flag };
        if is_short {
            let is_rare = !COMMON.contains(&name);
            return flag.help_heading(None).hide_short_help(is_rare);
        }
        match HEADINGS.iter().find(|(_, flags)| flags.contains(&name)) {
            Some((heading, _)) => flag.help_heading(*heading),
            None => flag,
        }
    });
    if is_short {
        command.after_help("--help shows all flags, their defaults, and examples.")
    } else {
        command
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::Arguments;

    #[test]
    fn every_command_is_listed_under_one_task() {
        let mut program = Arguments::definition(false);
        for command in program.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = command.get_name();
            assert_eq!(TASKS.iter().filter(|(_, names)| names.contains(&name)).count(), 1, "{name}");
        }
        let help = program.render_help().to_string();
        assert!(help.lines().all(|line| line.chars().count() <= 100), "{help}");
    }

    #[test]
    fn the_short_help_of_test_fits_a_screen() {
        let program = Arguments::definition(true).term_width(100);
        let help = program.try_get_matches_from(["rashomon", "test", "-h"]).unwrap_err().to_string();
        assert!(help.contains("--nemesis") && help.lines().count() <= 24, "{help}");
    }
}
