//! `[tests]`: the test suite that a system already has.

use std::time::Duration;

use rashomon_core::TestCommand;
use rashomon_user_text::fields::{Field, ProgramError};
use rustix::fs::OFlags;

use super::commands::CommandTemplate;
use super::roles::{self, Role};

/// The folder in which an image has its test templates for Antithesis.
const TEMPLATES: &str = "opt/antithesis/test/v1";

/// The commands of `[tests]`. At least one of `load` and `verify` is set.
#[derive(Clone, Debug)]
pub struct TestSuite {
    load: Option<CommandTemplate>,
    verify: Option<CommandTemplate>,
    /// The position of the role in whose image the commands run; `None` for this machine.
    pub role: Option<usize>,
    /// How long a command may take.
    pub timeout: Duration,
}

impl TestSuite {
    pub(super) fn read(field: &Field, all: &[Role]) -> Result<TestSuite, ProgramError> {
        let mut table = field.table("[tests]")?.with(&super::keys::TESTS);
        table.check_names()?;
        let names: Vec<&str> = all.iter().map(|role| role.name.as_str()).collect();
        let role = table.read("in", |field| match roles::position(field, &names)? {
            role if all[role].launch.container().is_some() => Ok(role),
            _ => Err(field.error("that role has no image; without `in`, the commands run on this machine")),
        })?;
        let command = |field: &Field| {
            let words =
                rashomon_user_text::split_command(field.raw()?).map_err(|reason| field.error(reason))?;
            // Reject shell operators. No shell runs the command, so in `a && b` the test `b` would silently
            // become an argument of `a`.
            let is_operator = |word: &&String| {
                ["&&", "||", "|", "&", ">", ">>", "2>&1"].contains(&word.as_str())
                    || word.ends_with(';') && !word.contains(char::is_whitespace)
            };
            if let Some(word) = words.iter().find(is_operator) {
                return Err(field.error(format!("`{word}` needs a shell: write `sh -c '...'`")));
            }
            let mut command = CommandTemplate::read(field)?;
            let launch = role.map(|role| &all[role].launch);
            if let Some((container, process)) = launch.and_then(|own| own.container().zip(own.process())) {
                command.words.splice(..0, container.wrapper(&process.command));
                command.missing = None;
            }
            command.missing.take().map_or(Ok(command), Err)
        };
        let (load, verify) = (table.read("load", command)?, table.read("verify", command)?);
        if load.is_none() && verify.is_none() {
            return Err(table.error("[tests] needs `load`, `verify`, or both"));
        }
        Ok(TestSuite { load, verify, role, timeout: table.need("timeout")?.duration()? })
    }

    /// One of its commands, if the file has it.
    pub fn command(&self, command: TestCommand) -> Option<&CommandTemplate> {
        match command {
            TestCommand::Load => self.load.as_ref(),
            TestCommand::Verify => self.verify.as_ref(),
        }
    }
}

/// A note about the roles that have test templates for Antithesis, unless the suite runs some of them.
pub(super) fn unused_templates(roles: &[Role], suite: Option<&TestSuite>) -> Option<String> {
    let commands = suite.into_iter().flat_map(|suite| suite.load.iter().chain(&suite.verify));
    let is_used = commands.flat_map(|own| &own.words).any(|word| word.expand(|_| "").contains(TEMPLATES));
    let has_templates = |role: &&Role| {
        role.launch
            .container()
            .is_some_and(|container| container.image.open(TEMPLATES.as_ref(), OFlags::DIRECTORY).is_ok())
    };
    let names: Vec<&str> = roles.iter().filter(has_templates).map(|role| role.name.as_str()).collect();
    let first = names.first().filter(|_| !is_used)?;
    Some(format!(
        "the Antithesis test templates in /{TEMPLATES} of {} were not run. [tests] with `in = \"{first}\"` can \
         run them as `load` and `verify`",
        names.join(", ")
    ))
}
