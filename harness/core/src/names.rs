//! The names by which people know the nodes of a system with several roles.

use std::cell::RefCell;

use serde::{Deserialize, Serialize};

use crate::{NodeId, ParseError, Roles, SmallMap, unknown};

/// The name of each node: that of its role, or `worker-2` in a role of several nodes.
///
/// It is empty if nodes are known by their ids. Histories, schedules and folders always have the ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeNames(SmallMap<NodeId, String>);

type Parser = Box<dyn Fn(&str) -> Result<NodeId, ParseError>>;

thread_local! {
    /// The function that parses node names during [`NodeNames::with_parser`]. It is thread-local because
    /// serde cannot pass a context to the fields of a document.
    static PARSER: RefCell<Option<Parser>> = const { RefCell::new(None) };
}

impl NodeNames {
    /// The names in a cluster. There are none if it has one role, or if a name would be ambiguous.
    pub fn new(roles: &Roles) -> NodeNames {
        let mut names = SmallMap::new();
        for (role, nodes) in roles.iter() {
            for (node, number) in nodes.iter().zip(1..) {
                let name =
                    if nodes.len() > 1 { format!("{}-{number}", role.name) } else { role.name.clone() };
                if name.parse::<NodeId>().is_ok() || names.values().any(|other| *other == name) {
                    return NodeNames::default();
                }
                names.insert(*node, name);
            }
        }
        if roles.iter().count() > 1 { NodeNames(names) } else { NodeNames::default() }
    }

    /// Whether nodes are known by their ids.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each node that has a name, in order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.0.iter().map(|(node, name)| (*node, name.as_str()))
    }

    /// The name of a node, or else its id.
    pub fn of(&self, node: NodeId) -> String {
        self.0.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// Each id with its name: `n1 app, n2 db`. `None` if there are no names.
    pub fn legend(&self) -> Option<String> {
        let pairs: Vec<String> = self.iter().map(|(node, name)| format!("{node} {name}")).collect();
        (!pairs.is_empty()).then(|| pairs.join(", "))
    }

    /// The node with this name or id.
    pub fn parse(&self, text: &str) -> Result<NodeId, ParseError> {
        match self.iter().find(|(_, name)| *name == text) {
            Some((node, _)) => Ok(node),
            None if self.is_empty() => text.parse(),
            None => text
                .parse()
                .map_err(|_| ParseError(unknown("node", text, self.0.values().map(String::as_str)))),
        }
    }

    /// Replaces the ids in a message by names. Paths stay as they are, and so do indented lines, which quote
    /// logs.
    pub fn apply(&self, text: &str) -> String {
        let is_separator = |letter: char| !letter.is_alphanumeric() && !"_/".contains(letter);
        let word = |part: &str| {
            let word = part.trim_end_matches(is_separator);
            match word.parse().ok().and_then(|node| self.0.get(&node)) {
                Some(name) => name.clone() + &part[word.len()..],
                None => part.to_owned(),
            }
        };
        let line = |line: &str| {
            let is_kept = self.is_empty() || line.starts_with(' ');
            if is_kept { line.to_owned() } else { line.split_inclusive(is_separator).map(word).collect() }
        };
        text.split_inclusive('\n').map(line).collect()
    }
}

#[doc(hidden)]
impl NodeId {
    /// Calls `deserialize`. During the call, every [`NodeId`] in the document is parsed by `parser`, so a
    /// document can use names such as `db`.
    pub fn with_parser<T>(
        parser: impl Fn(&str) -> Result<NodeId, ParseError> + 'static,
        deserialize: impl FnOnce() -> T,
    ) -> T {
        let outer = PARSER.replace(Some(Box::new(parser)));
        let result = deserialize();
        PARSER.set(outer);
        result
    }

    pub(crate) fn from_document(text: &str) -> Result<NodeId, ParseError> {
        PARSER.with_borrow(|parser| parser.as_ref().map_or_else(|| text.parse(), |parser| parser(text)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RoleInfo;

    fn names(first: &'static str) -> NodeNames {
        let roles = [RoleInfo { at_most: 1, ..RoleInfo::new(first, "") }, RoleInfo::new("worker", "")];
        NodeNames::new(&Roles::assign(&roles, &NodeId::first(3)).unwrap())
    }

    #[test]
    fn names_replace_ids_except_in_paths_and_logs() {
        assert_eq!(
            names("db").apply("n1->n3: see nodes/n1/log, n12 or sn1\n  n1 starts\nthe log of n2"),
            "db->worker-2: see nodes/n1/log, n12 or sn1\n  n1 starts\nthe log of worker-1"
        );
        assert!(names("n2").is_empty() && names("worker-1").is_empty());
    }

    #[test]
    fn a_document_can_name_its_nodes() {
        let read = |text| serde_json::from_str::<Vec<NodeId>>(text);
        let named = |text| NodeId::with_parser(|name| names("db").parse(name), || read(text));
        assert_eq!(named(r#"["db", "n2", "worker-2"]"#).unwrap(), NodeId::first(3));
        assert!(named(r#"["worker-3"]"#).unwrap_err().to_string().contains("did you mean"));
        assert!(read(r#"["db"]"#).is_err());
    }
}
