//! The grammar of targets, which plans, the shell and `--target` share.
//!
//! ```text
//! shape  = name of a shape | target { "|" target }
//! target = { keyword | node | role | share "of" role }
//! share  = "one" | number | "minority" | "majority" | "all"
//! ```

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use serde_json::json;

use crate::{Link, NodeId, ParseError, Roles, SmallSet, Value, unknown};

/// Which nodes a fault targets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Target {
    /// One node, at random.
    #[default]
    One,
    /// The largest number of nodes that still leaves a majority, also of each group of replicas.
    Minority,
    /// The smallest number of nodes that is a majority.
    Majority,
    /// Every node.
    All,
    /// The running node that reported the highest term as leader; one at random if there is none.
    Leader,
    /// A running node that has the same role as the leader, and is not the leader.
    Follower,
    /// The node whose probe triggered the fault.
    Source,
    /// All clients: the links between them and every node. Only for faults of the network.
    Clients,
    /// The smallest group of nodes that the active partitions have cut off.
    SmallerSide,
    /// The nodes outside that group.
    LargerSide,
    /// Every node that plays this role. Until [`Target::with_node_ids`], it may be a node such as `worker-2`.
    Role(String),
    /// Some nodes of this role, at random.
    Part(Share, String),
    /// These nodes.
    Nodes(Vec<NodeId>),
    /// The nodes of several targets, none of which is a list.
    List(Vec<Target>),
}

/// How many nodes of a group a target chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    /// This many.
    Count(u16),
    /// As many as leave a majority, but at least one.
    Minority,
    /// The smallest majority.
    Majority,
}

/// How the links are cut.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// Separates one node from the others.
    One,
    /// The smaller and the larger half, in order of their numbers.
    Halves,
    /// The smaller and the larger half, at random.
    #[default]
    RandomHalves,
    /// Separates a random minority, which includes the leader if there is one.
    Minority,
    /// Every node reaches a majority, but no two reach the same majority.
    MajorityRing,
    /// Two halves that share one node.
    Bridge,
    /// Separates the leader from the others.
    Leader,
    /// Separates one follower from the other nodes.
    Follower,
    /// One node receives and cannot send, or sends and cannot receive.
    OneWay,
    /// Separates a single side from the other nodes, or several sides from each other. A node that is on two
    /// sides reaches both, and a node on none of several sides reaches all.
    Sides(Vec<Target>),
    /// Exactly these links, each in one direction.
    Links(Vec<Link>),
}

impl Share {
    /// The number of nodes in a group of this size.
    pub(super) fn of(self, size: usize) -> usize {
        let majority = size / 2 + 1;
        match self {
            Share::Count(count) => count.into(),
            Share::Minority => size.saturating_sub(majority).max(1),
            Share::Majority => majority,
        }
    }
}

impl Target {
    /// The targets that are one fixed word.
    pub const KEYWORDS: [(Target, &'static str); 10] = [
        (Target::Leader, "leader"),
        (Target::Follower, "follower"),
        (Target::One, "one"),
        (Target::Minority, "minority"),
        (Target::Majority, "majority"),
        (Target::All, "all"),
        (Target::Clients, "clients"),
        (Target::Source, "source"),
        (Target::SmallerSide, "smaller-side"),
        (Target::LargerSide, "larger-side"),
    ];

    /// The simplest target with the nodes of all `parts`.
    fn list(mut parts: Vec<Target>) -> Target {
        if parts.len() == 1 {
            return parts.remove(0);
        }
        let ids = |part: &Target| match part {
            Target::Nodes(nodes) => Some(nodes.clone()),
            Target::Clients => Some(vec![NodeId::CLIENTS]),
            _ => None,
        };
        let nodes: Option<Vec<Vec<NodeId>>> = parts.iter().map(ids).collect();
        let Some(mut nodes) = nodes.map(|nodes| nodes.concat()) else { return Target::List(parts) };
        let mut seen = SmallSet::new();
        nodes.retain(|node| seen.insert(*node));
        Target::Nodes(nodes)
    }

    /// The targets of a list, or else this one.
    pub fn parts(&self) -> &[Target] {
        if let Target::List(parts) = self { parts } else { std::slice::from_ref(self) }
    }

    /// Replaces each of the [parts](Self::parts).
    pub(super) fn map(&self, replace: &impl Fn(&Target) -> Target) -> Target {
        Target::list(self.parts().iter().map(replace).collect())
    }

    /// How many nodes the target asks for. A whole role or side counts as none, since it has no fixed number.
    pub fn size(&self, roles: &Roles) -> usize {
        match self {
            Target::One | Target::Leader | Target::Follower | Target::Source => 1,
            Target::Minority => Share::Minority.of(roles.fault_targets().len()),
            Target::Majority => Share::Majority.of(roles.fault_targets().len()),
            Target::Part(share, role) => share.of(roles.nodes(role).len()),
            Target::Nodes(nodes) => nodes.len(),
            Target::List(parts) => parts.iter().map(|part| part.size(roles)).sum(),
            Target::All | Target::Clients | Target::SmallerSide | Target::LargerSide | Target::Role(_) => 0,
        }
    }

    /// Whether the target chooses its nodes at random.
    pub(super) fn is_random(&self) -> bool {
        matches!(
            self,
            Target::One | Target::Minority | Target::Majority | Target::Follower | Target::Part(..)
        )
    }

    /// The role whose nodes this target names or chooses from.
    pub fn role(&self) -> Option<&str> {
        if let Target::Role(role) | Target::Part(_, role) = self { Some(role) } else { None }
    }

    /// Replaces names such as `worker-2` by the ids of their nodes.
    pub fn with_node_ids(&self, roles: &Roles) -> Target {
        let node = |name: &str| {
            let (role, number) = name.rsplit_once('-').filter(|_| roles.nodes(name).is_empty())?;
            roles.nodes(role).get(number.parse::<usize>().ok()?.checked_sub(1)?).copied()
        };
        self.map(&|part| match part {
            Target::Role(name) if let Some(node) = node(name) => Target::Nodes(vec![node]),
            other => other.clone(),
        })
    }

    /// Checks that each role of the target exists, and has enough nodes.
    pub fn check_roles(&self, roles: &Roles) -> Result<(), String> {
        for part in self.with_node_ids(roles).parts() {
            let Some(name) = part.role() else { continue };
            let Some((_, nodes)) = roles.iter().find(|(role, _)| role.name == name) else {
                let names = || roles.iter().map(|(role, _)| role.name.as_str());
                let has_node =
                    |role: &&str| name.strip_prefix(role).is_some_and(|rest| rest.starts_with('-'));
                let is_single_word = matches!(part, Target::Role(_));
                if is_single_word && let Some(role) = names().filter(has_node).max_by_key(|role| role.len()) {
                    let count = roles.nodes(role).len();
                    return Err(format!(
                        "there is no `{name}`: the last node of that role is `{role}-{count}`"
                    ));
                }
                let keywords = Target::KEYWORDS.into_iter().map(|(_, word)| word);
                let keywords = keywords.filter(|word| is_single_word && *word != name);
                return Err(unknown("target", name, names().chain(keywords)));
            };
            if matches!(part, Target::Part(share, _) if share.of(nodes.len()) > nodes.len()) {
                return Err(format!("`{part}` needs more nodes: the role has {}", nodes.len()));
            }
        }
        Ok(())
    }

    fn of_word(word: &str) -> Target {
        match (Target::KEYWORDS.into_iter().find(|(_, own)| *own == word), word.parse()) {
            (Some((target, _)), _) => target,
            (None, Ok(node)) => Target::Nodes(vec![node]),
            (None, Err(_)) => Target::Role(word.to_owned()),
        }
    }

    fn of_share(share: &str, role: &str) -> Result<Target, ParseError> {
        let share = match (share, share.parse()) {
            ("all", _) => return Ok(Target::Role(role.to_owned())),
            ("one", _) => Share::Count(1),
            ("minority", _) => Share::Minority,
            ("majority", _) => Share::Majority,
            (_, Ok(count @ 1..)) => Share::Count(count),
            _ => {
                return Err(ParseError(format!(
                    "`{share} of {role}` must begin with one, a number above 0, minority, majority or all"
                )));
            }
        };
        Ok(Target::Part(share, role.to_owned()))
    }
}

impl FromStr for Target {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Target, ParseError> {
        if text.contains('|') {
            return Err(ParseError(format!("`{text}` has several sides, which only a partition can have")));
        }
        let words: Vec<&str> = text.split_whitespace().collect();
        let mut rest = &words[..];
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let (part, length) = match rest {
                [share, "of", role, ..] => (Target::of_share(share, role)?, 3),
                [_, "of"] => return Err(ParseError(format!("`{text}` lacks a role after `of`"))),
                _ => (Target::of_word(rest[0]), 1),
            };
            parts.push(part);
            rest = &rest[length..];
        }
        Ok(Target::list(parts))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // A role may have the name of a keyword or of a shape.
            Target::Role(role) if Shape::named(role).is_some() || Target::of_word(role) != *self => {
                write!(f, "all of {role}")
            }
            Target::Role(role) => f.write_str(role),
            Target::Part(Share::Count(1), role) => write!(f, "one of {role}"),
            Target::Part(Share::Count(count), role) => write!(f, "{count} of {role}"),
            Target::Part(Share::Minority, role) => write!(f, "minority of {role}"),
            Target::Part(Share::Majority, role) => write!(f, "majority of {role}"),
            Target::Nodes(nodes) => f.write_str(&joined(nodes, " ")),
            Target::List(parts) => f.write_str(&joined(parts, " ")),
            keyword => f.write_str(name_in(&Target::KEYWORDS, keyword)),
        }
    }
}

impl Shape {
    /// The shapes that a random partition chooses from, with their names.
    pub const NAMED: [(Shape, &'static str); 8] = [
        (Shape::One, "one"),
        (Shape::Minority, "minority"),
        (Shape::Halves, "halves"),
        (Shape::RandomHalves, "random-halves"),
        (Shape::MajorityRing, "majority-ring"),
        (Shape::Bridge, "bridge"),
        (Shape::Leader, "leader"),
        (Shape::OneWay, "one-way"),
    ];

    /// A partition whose sides are these nodes.
    pub fn of_groups(groups: impl IntoIterator<Item = Vec<NodeId>>) -> Shape {
        Shape::Sides(groups.into_iter().map(Target::Nodes).collect())
    }

    /// The parts of all targets that the shape names.
    pub fn targets(&self) -> Vec<Target> {
        match self {
            Shape::Leader => vec![Target::Leader],
            Shape::Follower => vec![Target::Follower],
            Shape::Sides(sides) => sides.iter().flat_map(Target::parts).cloned().collect(),
            _ => Vec::new(),
        }
    }

    fn named(name: &str) -> Option<Shape> {
        let mut all = Shape::NAMED.into_iter().chain([(Shape::Follower, "follower")]);
        all.find(|(_, own)| *own == name).map(|(shape, _)| shape)
    }
}

impl FromStr for Shape {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Shape, ParseError> {
        match Shape::named(text.trim()) {
            Some(shape) => Ok(shape),
            None => text.split('|').map(str::parse).collect::<Result<_, _>>().map(Shape::Sides),
        }
    }
}

fn joined(items: &[impl ToString], separator: &str) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(separator)
}

fn name_in<T: PartialEq>(names: &[(T, &'static str)], wanted: &T) -> &'static str {
    names.iter().find(|(value, _)| value == wanted).expect("each variant without fields has a name").1
}

impl Serialize for Target {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Target {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Target, D::Error> {
        text_of(&Value::deserialize(deserializer)?).and_then(str::parse).map_err(de::Error::custom)
    }
}

impl Serialize for Shape {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Shape::Links(links) => json!({ "links": links }).serialize(serializer),
            Shape::Sides(sides) => serializer.serialize_str(&joined(sides, " | ")),
            Shape::Follower => Target::Follower.serialize(serializer),
            named => serializer.serialize_str(name_in(&Shape::NAMED, named)),
        }
    }
}

impl<'de> Deserialize<'de> for Shape {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Shape, D::Error> {
        let value = Value::deserialize(deserializer)?;
        match only_entry(&value) {
            Some(("links", links)) => Vec::deserialize(links).map(Shape::Links).map_err(de::Error::custom),
            _ => text_of(&value).and_then(str::parse).map_err(de::Error::custom),
        }
    }
}

/// The text of a target in a document.
fn text_of(value: &Value) -> Result<&str, ParseError> {
    value.as_str().ok_or_else(|| {
        ParseError(format!(r#"{value} is no target; write one like "all of db", "n1 n2" or "n1 n2 | n3""#))
    })
}

fn only_entry(value: &Value) -> Option<(&str, &Value)> {
    let table = value.as_object().filter(|table| table.len() == 1)?;
    table.iter().next().map(|(key, value)| (key.as_str(), value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RoleInfo;

    fn roles() -> Roles {
        let roles = [RoleInfo { at_most: 1, ..RoleInfo::new("db", "") }, RoleInfo::new("worker", "")];
        Roles::assign(&roles, &NodeId::first(4)).unwrap()
    }

    #[test]
    fn a_target_is_written_as_it_was_read() {
        let keywords = Target::KEYWORDS.map(|(_, word)| word);
        let others =
            ["n1 n4", "n2 clients", "db", "one of db", "2 of db", "majority of db", "leader 2 of db n3"];
        for text in keywords.into_iter().chain(others).chain(["all of leader", "all of bridge", ""]) {
            assert_eq!(text.parse::<Target>().unwrap().to_string(), text);
        }
        for text in
            ["bridge", "follower", "db", "all of bridge", "n1 n2 | n3", "leader | one of db | clients"]
        {
            assert_eq!(json!(text.parse::<Shape>().unwrap()), text);
        }
    }

    #[test]
    fn only_links_are_a_table() {
        assert!(Shape::deserialize(json!({"links": [{"from": "n1", "to": "n2"}]})).is_ok());
        let error = Shape::deserialize(json!({"groups": [["n1", "n2"], ["n3"]]})).unwrap_err();
        assert!(error.to_string().contains("n1 n2 | n3"), "{error}");
        assert!(Target::deserialize(json!({"role": "db"})).is_err());
    }

    #[test]
    fn a_wrong_target_is_explained() {
        let check = |text: &str| text.parse::<Target>().map_err(|error| error.0)?.check_roles(&roles());
        for (text, reason) in [
            ("wroker", "did you mean `worker`?"),
            ("laeder", "did you mean `leader`?"),
            ("worker-4", "the last node of that role is `worker-3`"),
            ("4 of worker", "the role has 3"),
            ("0 of worker", "a number above 0"),
            ("one of", "lacks a role"),
            ("one of worker-1", "unknown target"),
            ("n1 | n2", "only a partition"),
        ] {
            assert!(check(text).is_err_and(|error| error.contains(reason)), "{text}: {:?}", check(text));
        }
        assert_eq!(check("db worker-3 3 of worker"), Ok(()));
    }

    #[test]
    fn a_node_is_named_by_its_role_and_number() {
        let target: Target = "worker-2 db-1".parse().unwrap();
        assert_eq!(target.with_node_ids(&roles()), Target::Nodes(vec![NodeId(3), NodeId(1)]));
    }
}
