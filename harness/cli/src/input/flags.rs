//! The flags that define a plan, and their conversion back to a command line.

use std::time::Duration;

use clap::{Arg, Args, Command};
use rashomon_plan::PlanFile;
use rashomon_results::Shard;
use rashomon_run::TimeBudget;
use serde::Serialize;
use serde_json::{Value, json};

/// The fields of a plan file, and the flags whose meaning depends on the system.
#[derive(Clone, Debug, Args, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct PlanArguments {
    #[command(flatten)]
    #[serde(flatten)]
    pub(crate) fields: PlanFile,
    /// Change an option of the system, or of the workload: `workload.reads=90%`.
    ///
    /// See `rashomon list systems NAME`, `rashomon list workloads`, or the `[settings]` of a system file. May
    /// be given more than once.
    #[arg(long, value_name = "NAME=VALUE", help_heading = "System")]
    pub(crate) set: Vec<String>,
    /// Faults, such as kill,pause or all,-clock; see `rashomon list faults`.
    ///
    /// Also `none`, `default`, `packet` (all faults of single messages) and `all`. Default: as many of
    /// partition,kill,pause,power-off, and for a program stop, as fit into the time limit. A program with
    /// several nodes also gets reset and stall, unless the limit is at most 30s or faults follow a timer. A
    /// test is valid only if it has injected each fault that the list names. Of `all` and `default`, each run
    /// of `explore` chooses some.
    #[arg(long, value_name = "KINDS", help_heading = "Faults")]
    pub(crate) nemesis: Option<String>,
    /// The mean time between faults, such as `500ms`.
    ///
    /// Default: an eighth of the time limit, at most 1500ms. For programs, each fault by default waits until
    /// the system has reacted and recovered.
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time, help_heading = "Faults")]
    #[serde(with = "humantime_serde")]
    pub(crate) nemesis_interval: Option<Duration>,
    /// A plan file, in TOML or JSON. Flags override it.
    ///
    /// See `rashomon docs plans`. This can also be the `shrunk.json` of a simulation: `sim` repeats it
    /// exactly, and `test` injects its faults at the recorded times.
    #[arg(long, value_name = "FILE")]
    pub(crate) plan: Option<String>,
}

/// Which of the seeds to run.
#[derive(Debug, Args)]
pub(crate) struct ShardArguments {
    /// Run one of N equal parts of the seeds and systems, such as 2/4.
    #[arg(long, value_name = "I/N", default_value_t = Shard::WHOLE, hide_default_value = true)]
    pub(crate) shard: Shard,
}

/// How long a series of runs takes.
#[derive(Debug, Args)]
pub(crate) struct BudgetArguments {
    /// Run one seed after another for this long, and end within it.
    ///
    /// This includes the clean-up and the report. To end in time, the command leaves out seeds and faults.
    /// Only a recovery check that has begun may take longer. With --seeds, the command may end sooner.
    #[arg(long, value_name = "TIME", value_parser = rashomon_plan::parse_time)]
    pub(crate) budget: Option<Duration>,
}

impl BudgetArguments {
    /// The budget, which begins now.
    pub(crate) fn start(&self) -> TimeBudget {
        self.budget.map_or_default(TimeBudget::start)
    }

    pub(crate) fn is_set(&self) -> bool {
        self.budget.is_some()
    }

    /// The length as the flag takes it.
    pub(crate) fn text(&self) -> Option<String> {
        Some(humantime::format_duration(self.budget?).to_string().replace(' ', ""))
    }
}

impl PlanArguments {
    fn definition() -> Command {
        PlanArguments::augment_args(Command::new("plan"))
    }

    /// Converts these flags back into command-line arguments, without the name of the system.
    pub(crate) fn words(&self) -> Vec<String> {
        let fields = json!(self);
        let mut words = Vec::new();
        for flag in PlanArguments::definition().get_arguments() {
            let name = flag.get_id().as_str().replace('_', "-");
            push_words(flag, fields.get(&name).unwrap_or(&fields["measure"][&name]), &mut words);
        }
        words
    }
}

fn push_words(flag: &Arg, value: &Value, words: &mut Vec<String>) {
    let Some(name) = flag.get_long().map(|name| format!("--{name}")) else { return };
    let is_time = flag.get_value_names().is_some_and(|names| names[0] == "TIME");
    match value {
        Value::Null => {}
        Value::Bool(is_set) if !flag.get_action().takes_values() => words.extend(is_set.then_some(name)),
        Value::Array(values) => values.iter().for_each(|value| push_words(flag, value, words)),
        Value::String(time) if is_time => words.extend([name, time.replace(' ', "")]),
        Value::String(text) => words.extend([name, text.clone()]),
        other => words.extend([name, other.to_string()]),
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    #[test]
    fn every_flag_appears_in_the_command_that_repeats_a_run() {
        let command = PlanArguments::definition().no_binary_name(true);
        for name in command.get_arguments().filter_map(Arg::get_long) {
            let flag = format!("--{name}");
            let parsed = [None, Some("1s500ms"), Some("3"), Some("0.5"), Some("tun"), Some("ext4")]
                .into_iter()
                .find_map(|value| {
                    let words: Vec<&str> = [flag.as_str()].into_iter().chain(value).collect();
                    Some((command.clone().try_get_matches_from(&words).ok()?, words))
                });
            let (matches, words) = parsed.unwrap_or_else(|| panic!("add a sample value for {flag}"));
            assert_eq!(PlanArguments::from_arg_matches(&matches).unwrap().words(), words);
        }
    }
}
