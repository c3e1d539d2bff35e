//! The configuration files of a node, which are Jinja templates.

use std::net::Ipv4Addr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use minijinja::syntax::SyntaxConfig;
use minijinja::value::{Enumerator, Object, ObjectRepr, Serde};
use minijinja::{AutoEscape, Environment, ErrorKind, UndefinedBehavior, Value};
use rashomon_core::NodeId;
use rashomon_user_text::fields::{Field, ProgramError, Scope};
use rashomon_user_text::{Template, secrets};
use serde::{Deserialize, Serialize};

use super::context::{NodeAddresses, NodeContext};
use super::definition::Program;
use super::file::Folder;
use super::file::keys::TEMPLATE;
use super::plain_paths::PlainPaths;

/// Maximum number of steps for rendering a template.
const FUEL: u64 = 1_000_000;

/// An entry of `files`.
#[derive(Clone, Debug)]
pub struct FileTemplate {
    /// Its path in the data folder.
    pub path: Template,
    /// The name of the template, unless the system file contains its text.
    pub name: Option<String>,
    text: String,
    /// The file that contains the template, with a line number if it is the system file.
    source: ProgramError,
    /// Whether the file is written only into an empty data folder, because the program modifies the file.
    pub once: bool,
    mode: u32,
}

impl FileTemplate {
    pub(super) fn read(field: &Field, folder: &Folder) -> Result<FileTemplate, ProgramError> {
        let path = field.parse_template(&field.name, &[])?;
        let example = path.expand(|name| if ["dir", "shared"].contains(&name) { "/" } else { "x" });
        if example.is_empty()
            || !Path::new(&example).components().all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(field.error("it must be a relative path inside {dir}"));
        }
        // A string is shorthand for `{ template = STRING }`.
        let empty = Field::of_json("", "", &serde_json::json!({}));
        let mut table = if field.is_table() { field } else { &empty }
            .table(format!("the template `{}`", field.name))?
            .with(&TEMPLATE);
        let template = if field.is_table() { table.take("template") } else { Some(field.clone()) };
        let (name, source, text) = match template {
            Some(name) => {
                let (origin, text) = folder.read(&name.checked_text()?).map_err(|error| name.error(error))?;
                (Some(name.checked_text()?), ProgramError { origin, line: None, reason: String::new() }, text)
            }
            None => (
                None,
                field.error(""),
                secrets::with_template_variables(table.need("text")?.raw()?).into_owned(),
            ),
        };
        let (once, mode) = (table.need("once")?.flag()?, table.need("mode")?);
        let bits = u32::from_str_radix(&mode.text()?, 8).ok().filter(|bits| *bits <= 0o777);
        let mode = bits.ok_or_else(|| mode.error("it is not a mode such as \"600\""))?;
        table.end()?;
        Ok(FileTemplate { path, name, text, source, once, mode })
    }

    /// Renders the file for a node.
    pub fn render(&self, context: NodeContext<'_>) -> Result<RenderedFile, ProgramError> {
        let mut jinja = Environment::new();
        jinja.set_undefined_behavior(UndefinedBehavior::Strict);
        jinja.set_auto_escape_callback(|_| AutoEscape::None);
        let syntax = SyntaxConfig::builder().keep_trailing_newline(true).build();
        jinja.set_syntax(syntax.expect("the default delimiters are valid"));
        jinja.set_fuel(Some(FUEL));
        // Booleans are written as in the system file.
        jinja.set_formatter(|out, state, value| match bool::try_from(value.clone()) {
            Ok(flag) => Ok(write!(out, "{flag}")?),
            Err(_) => minijinja::escape_formatter(out, state, value),
        });
        let text = jinja.render_str(&self.text, variables(context)).map_err(|error| {
            let line = error
                .line()
                .and_then(|line| self.text.lines().nth(line.saturating_sub(1)))
                .unwrap_or_default()
                .trim();
            let detail = match error.kind() {
                ErrorKind::OutOfFuel => format!(": a template may take at most {FUEL} steps"),
                _ => error.detail().map_or_default(|detail| format!(": {detail}")),
            };
            let line = rashomon_user_text::beginning(line.as_bytes());
            let reason =
                secrets::redact(&format!("{}{}{detail}, in `{line}`", self.source.reason, error.kind()));
            ProgramError { line: self.source.line.or(error.line()), reason, ..self.source.clone() }
        })?;
        Ok(RenderedFile { path: context.expand(&self.path).into(), text, mode: self.mode })
    }
}

/// Made-up addresses, for expanding placeholders before any node runs.
pub fn example_addresses(nodes: &[NodeId]) -> NodeAddresses {
    nodes.iter().map(|node| (*node, Ipv4Addr::new(10, 77, 0, node.0 as u8))).collect()
}

/// Renders every file, so that a mistake shows before anything runs. Marks the roles whose files name
/// `{shared}`.
pub(super) fn try_out(program: &mut Program) -> Result<(), ProgramError> {
    let nodes = program.node_ids(program.nodes);
    let addresses = example_addresses(&nodes);
    for node in nodes {
        let context = NodeContext {
            program,
            addresses: &addresses,
            run: Path::new("/"),
            plain: PlainPaths::NONE,
            node,
        };
        let files = context.role().files().iter().map(|file| file.render(context));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let (role, shared) = (context.position().0, context.value("shared"));
        program.roles[role].uses_shared |= files.iter().any(|file| file.text.contains(&shared));
    }
    Ok(())
}

/// A file for the data folder of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RenderedFile {
    /// Its path in that folder.
    pub path: PathBuf,
    /// Its contents.
    pub text: String,
    /// Its permissions.
    pub mode: u32,
}

/// A setting, as templates see it.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    name: String,
    value: Template,
    is_scalar: bool,
}

/// The settings that have a value. `scalars` names those that are numbers or flags.
pub(super) fn settings(scope: &Scope, scalars: &[String]) -> Vec<Setting> {
    let setting = |(name, value): (&String, &String)| {
        Some(Setting {
            name: name.clone(),
            value: scope.lenient(value).ok()?,
            is_scalar: scalars.contains(name),
        })
    };
    scope.settings.iter().filter_map(setting).collect()
}

type Variables = Vec<(String, Value)>;

/// The variables of a Jinja template: the placeholders, with `_` in place of `-`. If two variables have the
/// same name, the later definition wins.
fn variables(context: NodeContext<'_>) -> Value {
    let named = |name: &str, value: Value| (name.replace('-', "_"), value);
    let object = |variables: Variables| Value::from_pairs(variables);
    let of_node = |context: NodeContext<'_>| -> Variables {
        let texts =
            ["node", "ip", "dir", "shared", "role"].map(|name| named(name, context.value(name).into()));
        let others = [
            named("index", context.node.0.into()),
            named("role-index", (context.position().1 + 1).into()),
            named("role-index0", context.position().1.into()),
            named("peer", context.peer().into()),
        ];
        texts.into_iter().chain(others).collect()
    };
    let of_role = |role: &str| -> Variables {
        let lists =
            ["all", "peers"].map(|name| named(name, Value::from_object(NodeList(context.list(role, name)))));
        let first = ["first", "ip"].map(|name| named(name, context.list(role, name).concat().into()));
        let nodes = context.members(role).into_iter().map(|context| object(of_node(context))).collect();
        lists.into_iter().chain(first).chain([named("nodes", nodes)]).collect()
    };
    let setting = |setting: &Setting| {
        let text = context.expand(&setting.value);
        let scalar = text.parse::<serde_json::Value>().ok().filter(|_| setting.is_scalar);
        named(&setting.name, scalar.map_or_else(|| text.into(), |scalar| Serde(scalar).into()))
    };
    let settings: Variables = context.program.settings.iter().map(setting).collect();
    let roles: Variables =
        context.program.roles.iter().map(|role| named(&role.name, object(of_role(&role.name)))).collect();
    let groups = vec![
        named("settings", object(settings.clone())),
        named("roles", object(roles.clone())),
        named("env", Value::from_object(Secrets)),
    ];
    object([roles, of_role(&context.role().name), of_node(context), settings, groups].concat())
}

/// A list of nodes that a template can loop over. It is printed with commas, like the placeholder `{all}`.
#[derive(Debug)]
struct NodeList(Vec<String>);

impl Object for NodeList {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, index: &Value) -> Option<Value> {
        self.0.get(index.as_usize()?).map(Value::from)
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(self.0.len())
    }

    fn render(self: &Arc<Self>, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join(","))
    }
}

/// Gives templates the environment variables of the harness, and registers the values that they read as
/// secrets.
#[derive(Debug)]
struct Secrets;

impl Object for Secrets {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        secrets::read(name.as_str()?).ok().map(Value::from)
    }
}
