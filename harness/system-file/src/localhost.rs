//! Clusters that were written for one machine, whose nodes find each other at `localhost:PORT`.
//!
//! Each node has a localhost of its own. A port of it is *shared* if the system file gives that port to
//! exactly one node: `localhost:PORT` then leads to that node. Two rules keep other localhosts private:
//!
//! - The file must look like one for a single machine. The nodes of a role have different ports, or a port of
//!   one node is named with `localhost`.
//! - A node that is given the address of another node is expected to use it.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;

use rashomon_adapters::ClientProtocol;
use rashomon_core::{NodeId, SmallMap};
use rashomon_user_text::Template;

use crate::NodeContext;
use crate::file::commands::NodeCondition;

/// The placeholders that number the nodes.
const INDICES: [&str; 3] = ["index", "role-index", "role-index0"];
/// Lower numbers in a command are not taken for ports.
const FIRST_UNPRIVILEGED: u16 = 1024;

/// The shared ports of the localhost of a node, or of the clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedPorts {
    /// The ports at which others reach its localhost.
    pub own: Vec<u16>,
    /// The ports that lead to another node, each with the address of that node.
    pub remote: Vec<SocketAddrV4>,
}

/// The shared ports of each of these nodes that has any, and those of [`NodeId::CLIENTS`].
pub fn shared_ports(nodes: &[NodeContext<'_>]) -> SmallMap<NodeId, SharedPorts> {
    let mut by_port = SmallMap::<u16, Vec<NodeContext<'_>>>::new();
    for node in nodes {
        node.ports().into_iter().for_each(|port| by_port.entry(port).or_default().push(*node));
    }
    // A container keeps its localhost to itself, as with Docker.
    let is_command = |node: &NodeContext<'_>| node.process().is_some() && node.container().is_none();
    let owners: Vec<(u16, NodeContext<'_>)> = (by_port.into_iter())
        .filter(|(_, nodes)| nodes.len() == 1 && is_command(&nodes[0]))
        .map(|(port, nodes)| (port, nodes[0]))
        .collect();
    if !is_for_one_machine(nodes, &owners) {
        return SmallMap::new();
    }

    let address =
        |(port, owner): &(u16, NodeContext<'_>)| SocketAddrV4::new(owner.addresses[&owner.node], *port);
    let of_clients = SharedPorts { own: Vec::new(), remote: owners.iter().map(address).collect() };
    let mut all = SmallMap::from([(NodeId::CLIENTS, of_clients)]);
    for node in nodes.iter().filter(|node| is_command(node)) {
        let given = node.configuration();
        let mut ports = SharedPorts::default();
        let knows_peers = node.members(&node.role().name).iter().any(|peer| peer.is_named_in(&given));
        for owned @ (port, owner) in &owners {
            if owner.node == node.node {
                ports.own.extend((!knows_peers).then_some(*port));
            } else if !owner.is_named_in(&given) {
                ports.remote.push(address(owned));
            }
        }
        if ports != SharedPorts::default() {
            all.insert(node.node, ports);
        }
    }
    all
}

fn is_for_one_machine(nodes: &[NodeContext<'_>], owners: &[(u16, NodeContext<'_>)]) -> bool {
    let text: String = nodes.iter().map(|node| node.configuration() + &node.given_addresses()).collect();
    owners.iter().any(|(port, owner)| {
        owner.members(&owner.role().name).len() > 1
            || ["localhost", "127.0.0.1"].iter().any(|host| has_word(&text, &format!("{host}:{port}")))
    })
}

/// Whether `word` is in the text, and is not part of a longer name or number.
fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

impl<'a> NodeContext<'a> {
    /// The ports that the system file gives to this node: those in its addresses, and numbers such as
    /// `900{index}` in its commands.
    pub fn ports(self) -> BTreeSet<u16> {
        let addresses = self.given_addresses();
        let of_addresses = (addresses.split(':').skip(1))
            .filter_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
        let templates = self.launch_templates().chain(self.client_templates());
        of_addresses.chain(templates.flat_map(|template| self.numbered_ports(template))).collect()
    }

    fn numbered_ports(self, template: &Template) -> Vec<u16> {
        const MARK: &str = "\0";
        let value = |name: &str| {
            if INDICES.contains(&name) { MARK.to_owned() + &self.value(name) } else { " ".into() }
        };
        let text = template.expand(value);
        let numbers = text.split(|c: char| !c.is_ascii_digit() && !MARK.contains(c));
        let ports = numbers.filter(|number| number.contains(MARK)).map(|number| number.replace(MARK, ""));
        ports.filter_map(|port| port.parse().ok()).filter(|port| *port >= FIRST_UNPRIVILEGED).collect()
    }

    /// The addresses at which the file says that this node is reached, one in each line.
    fn given_addresses(self) -> String {
        let ready = match &self.role().ready {
            Some(NodeCondition::Tcp(url) | NodeCondition::Http(url, _)) => Some(url),
            Some(NodeCondition::Log(_) | NodeCondition::Command(_)) | None => None,
        };
        let templates = ready.into_iter().chain(&self.role().peer).chain(self.client_templates());
        templates.map(|template| self.expand(template) + "\n").collect()
    }

    /// All that the program of this node is given: its commands, its environment and its files.
    fn configuration(self) -> String {
        let files = self.role().files().iter().flat_map(|file| file.render(self)).map(|file| file.text);
        let texts = self.launch_templates().map(|template| self.expand(template)).chain(files);
        texts.map(|text| text + "\n").collect()
    }

    /// Whether a text has the IP address of this node, or one of its names with a port.
    fn is_named_in(self, text: &str) -> bool {
        let ports = self.ports();
        let has_port = |name: String| ports.iter().any(|port| has_word(text, &format!("{name}:{port}")));
        has_word(text, &self.value("ip")) || self.names().any(has_port)
    }

    fn launch_templates(self) -> impl Iterator<Item = &'a Template> {
        let commands = self.process().into_iter().flat_map(crate::ProcessSpec::commands);
        commands.flat_map(|command| &command.words).chain(self.role().env.iter().map(|(_, value)| value))
    }

    fn client_templates(self) -> &'a [Template] {
        match &self.program.client {
            _ if !self.role().clients => &[],
            // The harness has yet to find that port.
            client if client.needs_http_port() => &[],
            ClientProtocol::Adapter(adapter) => adapter.base().map_or(&[], std::slice::from_ref),
            ClientProtocol::Command(words) => words,
            ClientProtocol::Stdio | ClientProtocol::Maelstrom(_) | ClientProtocol::None => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::testing::parse;
    use crate::{PlainPaths, example_addresses};

    /// For each machine with shared ports: its name, its own ports, and after `>` those of others.
    fn shared(roles: &str, base: &str) -> String {
        let text = format!(
            "name = 'kv'\nworkloads = ['read-write']\n{roles}\n[client.http]\nbase = 'http://{base}'\n\
             read = {{ get = '/', value = '' }}\nwrite = {{ put = '/' }}"
        );
        let program = &parse(&text).unwrap();
        let addresses = &example_addresses(&program.node_ids(program.nodes));
        let context = |node: &NodeId| NodeContext {
            program,
            addresses,
            run: Path::new("/"),
            plain: PlainPaths::NONE,
            node: *node,
        };
        let nodes: Vec<_> = addresses.keys().map(context).collect();
        let line = |(node, ports): (NodeId, SharedPorts)| {
            let remote: Vec<u16> = ports.remote.iter().map(SocketAddrV4::port).collect();
            format!("{node} {:?}>{remote:?}", ports.own)
        };
        shared_ports(&nodes).into_iter().map(line).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_port_of_one_node_is_shared() {
        let node = "nodes = 2\n[node]\ncommand = 'sh --raft 700{role-index0} --join localhost:7000 --admin 6000'\n\
                    ready = 'tcp://{ip}:900{index}'";
        assert_eq!(
            shared(node, "{ip}:900{index}"),
            "n1 [7000, 9001]>[7001, 9002], n2 [7001, 9002]>[7000, 9001], clients []>[7000, 7001, 9001, 9002]"
        );
    }

    #[test]
    fn other_ports_stay_private() {
        let same_port = "nodes = 2\n[node]\ncommand = 'sh'\nready = 'tcp://localhost:9000'";
        assert_eq!(shared(same_port, "{ip}:8000"), "");

        let roles = |app: &str| {
            format!(
                "[roles.db]\ncommand = 'sh {{ip}}'\nready = 'tcp://{{ip}}:5432'\nclients = false\n\
                 [roles.app]\ncommand = 'sh {app}'\nready = 'tcp://{{ip}}:8000'"
            )
        };
        assert_eq!(shared(&roles(""), "{ip}:8000"), "");
        // The app has a connection pool of its own at the port of the database.
        for db in ["{db.ip}", "db:5432"] {
            let pooled = roles(&format!("{{ip}} --pool localhost:5432 --db {db}"));
            assert_eq!(shared(&pooled, "{ip}:8000"), "n1 []>[8000], clients []>[5432, 8000]");
        }
    }
}
