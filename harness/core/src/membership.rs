//! Changes of the membership of a cluster.

use crate::rpc::Body;
use crate::{NodeId, ParseError};

/// A request to a system to add or remove one node.
///
/// The change is sent as a client request: `{"type": "membership", "add": "n5"}` or
/// `{"type": "membership", "remove": "n2"}`. Systems that support it say so in their
/// [`SystemInfo`](crate::SystemInfo). They reply as soon as the membership is as requested and will stay so
/// until the next request, even if nothing had to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MembershipChange {
    /// Make the node a member.
    Add(NodeId),
    /// Remove the node from the members. Its process continues.
    Remove(NodeId),
}

impl std::fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.verb(), self.node())
    }
}

impl MembershipChange {
    const TYPE: &'static str = "membership";

    /// The node to add or remove.
    pub fn node(self) -> NodeId {
        match self {
            MembershipChange::Add(node) | MembershipChange::Remove(node) => node,
        }
    }

    fn verb(self) -> &'static str {
        match self {
            MembershipChange::Add(_) => "add",
            MembershipChange::Remove(_) => "remove",
        }
    }

    /// The request.
    pub fn body(self) -> Body {
        Body::from_iter([
            ("type".to_owned(), MembershipChange::TYPE.into()),
            (self.verb().to_owned(), self.node().to_string().into()),
        ])
    }

    /// Parses a request; `None` if it is of another type, an error if it is invalid.
    pub fn parse(body: &Body) -> Option<Result<MembershipChange, ParseError>> {
        if body.get("type")?.as_str()? != MembershipChange::TYPE {
            return None;
        }
        let node = |verb: &str| {
            body.get(verb).map(|node| serde_json::from_value(node.clone()).map_err(ParseError::from))
        };
        Some(match (node("add"), node("remove")) {
            (Some(node), None) => node.map(MembershipChange::Add),
            (None, Some(node)) => node.map(MembershipChange::Remove),
            (None, None) | (Some(_), Some(_)) => {
                Err(ParseError("a membership request takes `add` or `remove`".to_owned()))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_can_be_parsed_again() {
        for change in [MembershipChange::Add(NodeId(5)), MembershipChange::Remove(NodeId(2))] {
            assert_eq!(MembershipChange::parse(&change.body()), Some(Ok(change)));
            assert_eq!(change.body()["type"], "membership");
        }
        let parse = |text: &str| MembershipChange::parse(&serde_json::from_str(text).unwrap());
        assert_eq!(parse(r#"{"type":"read"}"#), None);
        assert_eq!(parse(r#"{"add":"n1"}"#), None);
        assert!(parse(r#"{"type":"membership"}"#).unwrap().is_err());
        assert!(parse(r#"{"type":"membership","add":"n1","remove":"n2"}"#).unwrap().is_err());
        assert!(parse(r#"{"type":"membership","add":"x"}"#).unwrap().is_err());
    }
}
