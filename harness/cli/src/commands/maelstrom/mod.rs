//! `rashomon maelstrom test`: translates the flags of Maelstrom into those of `rashomon test`.

pub(crate) mod flags;

use std::path::Path;

use clap::{Args, Command, FromArgMatches};
use rashomon_core::Shown;
use rashomon_core::generator::MixOption;
use rashomon_core::shell::quoted;
use rashomon_plan::maelstrom::{self, Workload};
use rashomon_plan::registry::unknown;
use rashomon_results::CommandLine;
use rashomon_user_text::secrets;

use self::flags::MaelstromTestArguments;
use super::test::{self, TestArguments};
use crate::exit::{CommandError, Exit};

pub(crate) fn test(arguments: &MaelstromTestArguments) -> Result<Exit, CommandError> {
    let command = translated(arguments).map_err(|error| CommandError::usage(&error))?;
    let definition = TestArguments::augment_args(Command::new("test").no_binary_name(true));
    let parsed = definition
        .try_get_matches_from(command.words())
        .and_then(|found| TestArguments::from_arg_matches(&found));
    let mut test = parsed.map_err(|error| CommandError::usage(&error))?;
    test.plan.fields.measure = arguments.limits;
    test.output = arguments.output.clone();
    test.shown = Shown {
        stderr: arguments.log_stderr,
        sent: arguments.log_net_send,
        received: arguments.log_net_recv,
    };
    test::run(&test)
}

/// The arguments of `rashomon test` for the same plan.
fn translated(arguments: &MaelstromTestArguments) -> Result<CommandLine, String> {
    let workload = maelstrom::workload(&arguments.workload).ok_or_else(|| {
        unknown("workload", &arguments.workload, maelstrom::WORKLOADS.iter().map(|known| known.alias))
    })?;
    check_flags(arguments, workload)?;
    let time = |time| humantime::format_duration(time).to_string().replace(' ', "");
    let settings = [
        ("arguments", program_arguments(&arguments.arguments)),
        ("latency", (arguments.latency > 0).then(|| format!("{}ms", arguments.latency))),
        ("latency-dist", (arguments.latency > 0).then(|| arguments.latency_dist.clone())),
        ("topology", arguments.topology.clone()),
        ("settle", workload.settles.then(|| time(arguments.settle))),
        ("strict", Some(true.to_string())),
    ];
    // Maelstrom's checker of echoes takes each one without a reply for an error.
    let availability = match workload.name {
        "echo" => Some("total".to_owned()),
        _ => arguments.availability.map(|share| share.to_string()),
    };
    let options = [
        (MixOption::Keys, arguments.key_count),
        (MixOption::TransactionLength, arguments.max_txn_length),
        // Half of the operations on a key write.
        (MixOption::KeyLifetime, arguments.max_writes_per_key.map(|writes| writes * 2)),
    ];
    let settings = settings.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    let options = options
        .into_iter()
        .filter_map(|(option, value)| Some(format!("workload.{}={}", option.name(), value?)));
    Ok(CommandLine::default()
        .with([executable(&arguments.bin)?])
        .with_flag("--workload", workload.name)
        .with_flag("--nodes", arguments.node_count)
        .with_flag("--rate", arguments.rate)
        .with_flag("--concurrency", arguments.concurrency.clients(arguments.node_count.into()))
        .with_flag("--time-limit", time(arguments.time_limit))
        .with([format!("--nemesis={}", arguments.nemesis)])
        .with_flag("--nemesis-interval", time(arguments.nemesis_interval))
        .with_each("--isolation", arguments.consistency_models)
        .with_each("--availability", availability)
        .with_each("--set", settings.chain(options))
        .with_each("--seed", arguments.seed)
        .with_each("--seeds", arguments.seeds)
        .with_each("--baseline", arguments.baseline.as_ref().map(|folder| folder.display())))
}

/// Refuses a flag that does not apply to the workload.
fn check_flags(arguments: &MaelstromTestArguments, workload: Workload) -> Result<(), String> {
    if arguments.topology.is_some() && workload.name != "broadcast" {
        return Err(format!("--topology is for the workload broadcast; {} has none", workload.alias));
    }
    let has_transactions = workload.alias.starts_with("txn-");
    let transactions = ("transactions", has_transactions);
    let and_kafka = ("transactions and kafka", has_transactions || workload.name == "kafka");
    let flags = [
        ("--consistency-models", arguments.consistency_models.is_some(), transactions),
        ("--key-count", arguments.key_count.is_some(), and_kafka),
        ("--max-txn-length", arguments.max_txn_length.is_some(), transactions),
        ("--max-writes-per-key", arguments.max_writes_per_key.is_some(), and_kafka),
    ];
    match flags.iter().find(|(_, is_given, (_, applies))| *is_given && !applies) {
        Some((flag, _, (purpose, _))) => {
            Err(format!("{flag} is for {purpose}, and not for the workload {}", workload.alias))
        }
        None => Ok(()),
    }
}

/// The program as the name of a system. With its folder, it is never that of a built-in one.
fn executable(bin: &Path) -> Result<String, String> {
    let wrong = |reason: &str| format!("--bin {}: {reason}", bin.display());
    if !bin.is_file() {
        return Err(wrong("there is no such file"));
    }
    let path = bin.to_str().ok_or_else(|| wrong("its path is not valid UTF-8"))?;
    Ok(if path.contains('/') && !path.starts_with('-') { path.to_owned() } else { format!("./{path}") })
}

/// The words after `--` as the value of the setting `arguments`. Their secrets become placeholders.
fn program_arguments(given: &[String]) -> Option<String> {
    // In the command of a node, a single brace would begin a placeholder.
    let words = given.iter().map(|word| quoted(&word.replace('{', "{{").replace('}', "}}")));
    (!given.is_empty()).then(|| secrets::conceal_setting("arguments", &words.collect::<Vec<_>>().join(" ")))
}
