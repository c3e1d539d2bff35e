//! The placeholders that the strings of a file can have.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use rashomon_core::unknown;

use crate::error::TemplateError;
use crate::secrets;
use crate::template::{Part, Template};

/// The placeholders whose values depend on the node.
pub const NODE_PLACEHOLDERS: [&str; 11] =
    ["index", "node", "ip", "dir", "shared", "role", "role-index", "role-index0", "peers", "all", "first"];
/// The suffixes that may follow the name of a role, as in `{db.all}`.
const OF_ROLE: [&str; 4] = ["all", "peers", "first", "ip"];
/// Maximum number of settings that one string may expand, so that settings that refer to each other cannot
/// loop.
const MAX_SETTINGS: usize = 200;

/// The names that placeholders in a file can refer to.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The file's own placeholders. Their values may contain other placeholders.
    pub settings: BTreeMap<String, String>,
    /// The names of the roles.
    pub roles: Vec<String>,
    /// The folder of the file.
    pub folder: PathBuf,
    /// Folders that are searched for programs before `PATH`.
    pub path: Vec<PathBuf>,
    /// The node placeholders, such as `{ip}`, that the parsed requests use.
    pub in_requests: RefCell<BTreeSet<String>>,
}

impl Scope {
    /// Every placeholder whose value is known once the nodes have addresses.
    pub fn node_placeholders(&self) -> Vec<String> {
        let of_roles = self.roles.iter().flat_map(|role| OF_ROLE.map(|name| format!("{role}.{name}")));
        NODE_PLACEHOLDERS.map(str::to_owned).into_iter().chain(of_roles).collect()
    }

    /// Parses a template. Braces that do not form a known placeholder are literal text.
    pub fn lenient(&self, text: &str) -> Result<Template, TemplateError> {
        self.resolve(self.split(text, &[]), &[]).map_err(TemplateError)
    }

    fn split(&self, text: &str, fields: &[&str]) -> Template {
        let of_nodes = self.node_placeholders();
        Template::parse_known(text, &|name| {
            name.starts_with("env.")
                || fields.contains(&name)
                || self.settings.contains_key(name)
                || of_nodes.iter().any(|known| known == name)
        })
    }

    /// Expands settings and environment variables. Any other placeholder must be a node placeholder or in
    /// `fields`.
    pub(super) fn resolve(&self, template: Template, fields: &[&str]) -> Result<Template, String> {
        let (mut left, mut parts, mut settings) = (template.0, Vec::new(), 0);
        left.reverse();
        let of_nodes = self.node_placeholders();
        while let Some(part) = left.pop() {
            let name = match part {
                Part::Placeholder(name) if !fields.contains(&name.as_str()) => name,
                other => {
                    parts.push(other);
                    continue;
                }
            };
            if let Some(variable) = name.strip_prefix("env.") {
                parts.push(Part::Text(secrets::read(variable).map_err(|error| error.to_string())?));
            } else if let Some(value) = self.settings.get(&name) {
                settings += 1;
                if settings > MAX_SETTINGS {
                    return Err(format!(
                        "the setting `{name}` contains itself, or more than {MAX_SETTINGS} others"
                    ));
                }
                left.extend(self.split(value, fields).0.into_iter().rev());
            } else if of_nodes.contains(&name) {
                if !fields.is_empty() {
                    self.in_requests.borrow_mut().insert(name.clone());
                }
                parts.push(Part::OfNode(name));
            } else {
                let others = of_nodes.iter().chain(self.settings.keys()).map(String::as_str);
                return Err(unknown("placeholder", &name, fields.iter().copied().chain(others)));
            }
        }
        Ok(Template(parts))
    }
}
