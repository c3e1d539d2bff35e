//! The command that repeats a run, as words. Results store its text.

use std::fmt;
use std::path::Path;

use rashomon_core::OrderBy;
use rashomon_core::shell::{join_command, quoted};

/// The flags that change how a run ends, and are no part of its plan.
const JUDGING_FLAGS: [&str; 2] = ["--no-known", "--full-length"];

/// A command for a shell: a program, its verb, and the systems and flags after that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLine {
    words: Vec<String>,
    /// The file from which the command reads its standard input.
    input: Option<String>,
}

impl CommandLine {
    /// A command without arguments.
    pub fn new(program: &str, verb: &str) -> CommandLine {
        CommandLine::default().with([program, verb])
    }

    /// Reads the text that a result has stored. `None` if a quote is not closed.
    pub fn parse(text: &str) -> Option<CommandLine> {
        let words = shlex::split(text)?;
        Some(match &words[..] {
            [words @ .., redirect, file] if redirect == "<" => {
                CommandLine { words: words.to_vec(), input: Some(file.clone()) }
            }
            _ => CommandLine { words, input: None },
        })
    }

    /// Appends arguments.
    pub fn with(mut self, words: impl IntoIterator<Item = impl Into<String>>) -> CommandLine {
        self.words.extend(words.into_iter().map(Into::into));
        self
    }

    /// Appends a flag without a value, if it `is_set`.
    pub fn with_switch(self, flag: &str, is_set: bool) -> CommandLine {
        self.with(is_set.then_some(flag))
    }

    /// Appends a flag once for each of these values.
    pub fn with_each(self, flag: &str, values: impl IntoIterator<Item = impl ToString>) -> CommandLine {
        self.with(values.into_iter().flat_map(|value| [flag.to_owned(), value.to_string()]))
    }

    /// Appends a flag with its value.
    pub fn with_flag(self, flag: &str, value: impl fmt::Display) -> CommandLine {
        self.with_each(flag, [value])
    }

    /// Appends the words of `other`.
    pub fn followed_by(self, other: &CommandLine) -> CommandLine {
        self.with(&other.words)
    }

    /// Lets the command read this file as its standard input.
    pub fn with_input(self, file: &Path) -> CommandLine {
        CommandLine { input: Some(file.display().to_string()), ..self }
    }

    /// All words, without quotes.
    pub fn words(&self) -> &[String] {
        &self.words
    }

    /// The name of Rashomon's binary. `None` for the command of a test in Rust, which runs Cargo.
    pub fn program(&self) -> Option<&str> {
        self.words.first().map(String::as_str).filter(|word| !word.contains('=') && *word != "cargo")
    }

    /// The word after the program, such as `sim`.
    pub fn verb(&self) -> Option<&str> {
        self.words.get(1).map(String::as_str)
    }

    /// The same command with another workload.
    pub fn with_workload(mut self, workload: &str) -> CommandLine {
        if let Some(position) = self.words.iter().position(|word| word == "--workload") {
            self.words.drain(position..self.words.len().min(position + 2));
        }
        self.with_flag("--workload", workload)
    }

    /// The `test` that takes its plan from these arguments, and judges its run as this command does.
    pub fn test_of<'a>(&self, arguments: impl IntoIterator<Item = &'a str>) -> Option<CommandLine> {
        let judging = self.words.iter().filter(|word| JUDGING_FLAGS.contains(&word.as_str()));
        Some(CommandLine::new(self.program()?, "test").with(arguments).with(judging))
    }

    /// The `test` that replays the run in this folder.
    pub fn replaying(&self, folder: &str) -> Option<CommandLine> {
        self.test_of(["--replay", folder])
    }

    /// Runs the same seed until it fails, at most so many `times`.
    pub fn until_failure(self, times: u32) -> CommandLine {
        self.with_flag("--times", times).with(["--until-failure"])
    }
}

/// A stored command in a form that does not depend on the order of its flags. It has the words before the
/// first flag, and then each flag with its values.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CommandKey(Vec<Vec<String>>);

impl CommandKey {
    pub(crate) fn of(text: &str) -> CommandKey {
        let words = shlex::split(text).unwrap_or_else(|| vec![text.to_owned()]);
        let mut groups: Vec<Vec<String>> =
            words.chunk_by(|_, next| !next.starts_with("--")).map(<[String]>::to_vec).collect();
        // The values of a repeated flag keep their order, since a later one may replace an earlier one.
        if let Some((_, flags)) = groups.split_first_mut() {
            flags.order_by(|one, other| one[0].cmp(&other[0]));
        }
        CommandKey(groups)
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join_command(&self.words))?;
        self.input.iter().try_for_each(|file| write!(f, " < {}", quoted(file)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_survives_its_text() {
        let command =
            CommandLine::new("my rashomon", "shell").with(["it's.toml"]).with_input("a b/script".as_ref());
        assert_eq!(command.to_string(), r"'my rashomon' shell 'it'\''s.toml' < 'a b/script'");
        assert_eq!(CommandLine::parse(&command.to_string()), Some(command));
    }

    #[test]
    fn a_flag_within_a_quoted_value_is_no_flag() {
        let command =
            CommandLine::parse("rashomon test kv.toml --set 'args=-v --no-known --workload x'").unwrap();
        assert_eq!(command.replaying("run").unwrap().to_string(), "rashomon test --replay run");
        assert_eq!(command.clone().with_workload("set"), command.with(["--workload", "set"]));
    }

    #[test]
    fn only_the_order_of_different_flags_is_ignored() {
        let key = |flags: &str| CommandKey::of(&format!("rashomon sim {flags}"));
        assert_eq!(
            key("raft --seeds 5 --keep-going --set a=1"),
            key("raft --set a=1 --keep-going --seeds 5")
        );
        assert_ne!(key("raft --seed 1 --seeds 5"), key("raft --seed 5 --seeds 1"));
        assert_ne!(key("raft --set a=1 --set a=2"), key("raft --set a=2 --set a=1"));
        assert_ne!(key("raft zab"), key("zab raft"));
    }

    #[test]
    fn a_test_in_rust_has_no_program_of_ours() {
        assert_eq!(CommandLine::parse("RASHOMON_SEED=3 cargo test").unwrap().program(), None);
    }
}
