//! The commands, checks and custom faults of a system file.

use std::time::Duration;

use rashomon_adapters::{ClientProtocol, Tls};
use rashomon_core::FaultKind;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError};
use regex_lite::Regex;

use super::keys::{CONDITION, FAULT};
use super::roles::{self, Role};
use crate::user::User;

/// A command with placeholders.
#[derive(Clone, Debug)]
pub struct CommandTemplate {
    /// The program and its arguments.
    pub words: Vec<Template>,
    /// The file, line and key of the command, for error messages.
    pub place: String,
    /// The error to report if the command's program is not installed.
    pub(super) missing: Option<ProgramError>,
    /// A placeholder without quotes that is a whole word, and whose value has spaces.
    spaced_placeholder: Option<String>,
}

impl CommandTemplate {
    pub(super) fn read(field: &Field) -> Result<CommandTemplate, ProgramError> {
        Ok(CommandTemplate::new(field, field.command(&[])?))
    }

    /// One command, or a list of them.
    pub(super) fn read_list(field: &Field) -> Result<Vec<CommandTemplate>, ProgramError> {
        field.list().unwrap_or_else(|_| vec![field.clone()]).iter().map(CommandTemplate::read).collect()
    }

    /// Reads a command that does not run for a particular node. It may use `placeholders`, but no node
    /// placeholders.
    pub(super) fn read_global(field: &Field, placeholders: &[&str]) -> Result<CommandTemplate, ProgramError> {
        let words = field.command(placeholders)?;
        words.iter().try_for_each(|word| field.constant(word).map(drop))?;
        Ok(CommandTemplate::new(field, words))
    }

    /// A command of an image, which has no placeholders.
    pub(crate) fn literal(place: &str, words: &[String]) -> CommandTemplate {
        CommandTemplate {
            words: words.iter().map(|word| Template::literal(word)).collect(),
            place: place.to_owned(),
            missing: None,
            spaced_placeholder: None,
        }
    }

    pub(crate) fn new(field: &Field, words: Vec<Template>) -> CommandTemplate {
        CommandTemplate {
            missing: field.check_executable(&words[0]).err(),
            words,
            place: field.place(),
            spaced_placeholder: spaced_placeholder(field),
        }
    }

    /// Explains a failure of the command if its author may have expected a value to become several words.
    pub fn quoting_advice(&self) -> Option<String> {
        let placeholder = self.spaced_placeholder.as_ref()?;
        Some(format!(
            "{}: the value of `{placeholder}` has spaces, but is one argument, so the log shows it in quotes. \
             For several arguments, use a setting for each, or `sh -c 'exec PROGRAM {placeholder}'`",
            self.place
        ))
    }
}

fn spaced_placeholder(field: &Field) -> Option<String> {
    let text = field.raw().ok()?;
    let is_unquoted = |word: &str| text.split_whitespace().any(|other| other == word);
    let has_spaces = |word: &str| {
        field.parse_template(word, &[]).is_ok_and(|value| value.expand(|_| "").contains(char::is_whitespace))
    };
    let mut words = rashomon_user_text::split_command(text).ok()?.into_iter();
    words.find(|word| word.starts_with('{') && word.ends_with('}') && is_unquoted(word) && has_spaces(word))
}

/// A regular expression with placeholders, whose values match literally.
#[derive(Clone, Debug)]
pub struct Pattern {
    template: Template,
    /// The expression with a wildcard in place of each placeholder.
    pub(crate) example: Regex,
}

impl Pattern {
    pub(super) fn read(field: &Field) -> Result<Pattern, ProgramError> {
        let template = field.pattern()?;
        Ok(Pattern {
            example: Regex::new(&template.expand(|_| "(?:.*)")).map_err(|error| field.error(error))?,
            template,
        })
    }

    /// The names of its groups.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.example.capture_names().flatten()
    }

    pub(crate) fn expand(&self, value: impl Fn(&str) -> String) -> Regex {
        let text = self.template.expand(|name| format!("(?:{})", regex_lite::escape(&value(name))));
        Regex::new(&text).unwrap_or_else(|_| self.example.clone())
    }
}

/// A check that shows whether a node is ready, or whether it is the leader.
#[derive(Clone, Debug)]
pub enum NodeCondition {
    /// A URL answers with a status below 400.
    Http(Template, Option<Tls>),
    /// An address accepts connections.
    Tcp(Template),
    /// A line of output matches.
    Log(Pattern),
    /// A command exits with 0.
    Command(CommandTemplate),
}

impl NodeCondition {
    pub(super) fn read(field: &Field, client: &ClientProtocol) -> Result<NodeCondition, ProgramError> {
        let wrong = field.error("it must be \"http://...\", \"https://...\", \"tcp://...\", { log = \"REGEX\" } or { command = \"...\" }");
        if field.is_table() {
            let mut table = field.table(format!("`{}`", field.name))?.with(&CONDITION);
            let conditions =
                (table.read("log", Pattern::read)?, table.read("command", CommandTemplate::read)?);
            table.end()?;
            return conditions
                .0
                .map(NodeCondition::Log)
                .xor(conditions.1.map(NodeCondition::Command))
                .ok_or(wrong);
        }
        let url = field.template(&[])?;
        let tls = if let ClientProtocol::Adapter(adapter) = client { adapter.tls().cloned() } else { None };
        match url.expand(|_| "").split_once("://") {
            Some(("tcp", _)) => Ok(NodeCondition::Tcp(url)),
            Some(("http", _)) => Ok(NodeCondition::Http(url, None)),
            Some(("https", _)) => {
                Ok(NodeCondition::Http(url, Some(tls.map_or_else(|| Tls::public(field), Ok)?)))
            }
            _ => Err(wrong),
        }
    }
}

/// A table in `[faults]`.
#[derive(Clone, Debug)]
pub struct CustomFault {
    /// The name of the fault.
    pub kind: FaultKind,
    /// The position of the role whose nodes it targets; `None` for all.
    pub role: Option<usize>,
    /// The command that begins the fault.
    pub start: CommandTemplate,
    /// The command that succeeds once the fault has taken effect.
    pub confirm: Option<CommandTemplate>,
    /// The command that ends the fault.
    pub heal: Option<CommandTemplate>,
    /// Replaces the user of the role.
    pub user: Option<User>,
    /// How long each command may take.
    pub timeout: Duration,
}

impl CustomFault {
    fn targets(role: Option<usize>, all: &[Role]) -> impl Iterator<Item = &Role> {
        all.iter()
            .enumerate()
            .filter(move |(position, own)| role.map_or(own.faults, |role| role == *position))
            .map(|(_, role)| role)
    }

    /// The user of the fault's commands, if any of them runs on the host and not in a container.
    pub(crate) fn local_user(&self, roles: &[Role]) -> Option<&User> {
        self.user
            .as_ref()
            .filter(|_| CustomFault::targets(self.role, roles).any(|role| role.launch.container().is_none()))
    }

    pub(super) fn read(field: &Field, all: &[Role]) -> Result<CustomFault, ProgramError> {
        let name = super::plain_name(field, &field.name)?;
        // For nodes that run elsewhere, a custom fault may replace a built-in one.
        let is_taken =
            name.parse::<FaultKind>().is_ok() && all.iter().any(|role| role.launch.capabilities().supervised);
        if is_taken || ["none", "default", "packet", "all"].contains(&name.as_str()) {
            return Err(field.error("Rashomon has a fault of this name; choose another"));
        }
        let mut table = field.table(format!("[faults.{name}]"))?.with(&FAULT);
        let names: Vec<&str> = all.iter().map(|role| role.name.as_str()).collect();
        let role = table.read("role", |role| roles::position(role, &names))?;
        let read_user = |field: &Field| {
            let user = User::read(field)?;
            let mut containers = CustomFault::targets(role, all).filter_map(|role| role.launch.container());
            containers
                .try_for_each(|container| container.as_user(&user.name).map(drop))
                .map_err(|reason| field.error(reason))?;
            Ok(user)
        };
        let fault = CustomFault {
            kind: FaultKind::custom(&name).map_err(|error| field.error(error.to_string()))?,
            role,
            start: CommandTemplate::read(&table.need("start")?)?,
            confirm: table.read("confirm", CommandTemplate::read)?,
            heal: table.read("heal", CommandTemplate::read)?,
            user: table.read("user", read_user)?,
            timeout: table.need("timeout")?.duration()?,
        };
        table.end().map(|()| fault)
    }
}
