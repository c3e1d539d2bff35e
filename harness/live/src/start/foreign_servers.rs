//! Makes sure that no other server answers where clients will look for a node.
//!
//! The harness would take such a server for its node, and overwrite its data. On the `tun` network, each node
//! has ports of its own, but Unix sockets are files, which all networks share.
//!
//! Only the addresses that the system file names are tried. [`foreign_replies`](super::foreign_replies) finds
//! the others, but only if the workload has a read that the other server can answer without `setup`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::path::{Path, PathBuf};

use rashomon_backends::Nodes;
use rashomon_core::{FabricKind, NodeId, SmallMap, SmallSet, WorldError};
use rashomon_process::doing;
use rashomon_sandbox::probe;
use rashomon_system_file::{ClientProtocol, NodeCondition, NodeContext};
use rashomon_user_text::Template;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
/// A lower number in a command is a port only if it follows a host and a colon.
const FIRST_UNPRIVILEGED: u16 = 1024;

/// Reserves the addresses of a run against other runs, for which a port would look free while a node is down.
#[derive(Debug, Default)]
pub(crate) struct PortClaims {
    /// Sockets with abstract names. The kernel frees those names when the harness ends.
    _sockets: Vec<UnixDatagram>,
}

/// Returns an error if a server listens at an address of a node that the harness is about to start.
pub(crate) fn check_addresses(nodes: &Nodes, fabric: FabricKind) -> Result<PortClaims, WorldError> {
    let mut addresses = SmallMap::new();
    for context in nodes.contexts().filter(|context| context.process().is_some()) {
        let commands = commands(context);
        let folder = context.program.folder_in(context.run);
        let mut files =
            commands.iter().flat_map(|(key, words)| paths(words, &folder).map(move |path| (key, path)));
        if let Some((key, path)) = files.find(|(_, path)| is_open_socket(path)) {
            let advice = "Stop that server, or put the node's socket into {dir}";
            return Err(in_use(context.node, &path.display(), key, advice));
        }
        if fabric != FabricKind::Tun {
            for (key, address) in tcp_addresses(context, &commands) {
                addresses.entry(address).or_insert((context.node, key));
            }
        }
    }
    let claim = |(address, (node, key)): (SocketAddr, (NodeId, &str))| {
        let name = net::SocketAddr::from_abstract_name(format!("rashomon {address}"));
        match name.and_then(|name| UnixDatagram::bind_addr(&name)) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                let reason = format!(
                    "another run of Rashomon uses {address}, which {key} names. Without the `tun` network, such \
                     runs must take turns, as with `--jobs 1`"
                );
                Err(WorldError::Node { node, reason })
            }
            _ if probe::is_open(address) => {
                let advice = "Stop that server, or give the node another port. With `--fabric tun`, each node \
                              has ports of its own";
                Err(in_use(node, &address, key, advice))
            }
            claim => claim.map_err(doing(format!("reserving {address}"))),
        }
    };
    Ok(PortClaims { _sockets: addresses.into_iter().map(claim).collect::<Result<_, _>>()? })
}

fn in_use(node: NodeId, address: &dyn std::fmt::Display, key: &str, advice: &str) -> WorldError {
    let reason = format!(
        "another server already listens at {address}, which {key} names. The test would overwrite its data. {advice}"
    );
    WorldError::Node { node, reason }
}

/// The commands that talk to a node, each with its key in the system file.
fn commands(context: NodeContext<'_>) -> Vec<(&'static str, Vec<String>)> {
    // They may also talk to nodes that run already.
    if context.program.roles.iter().any(|role| role.launch.process().is_none()) {
        return Vec::new();
    }
    let words = |words: &[Template]| words.iter().map(|word| context.expand(word)).collect();
    let mut commands = Vec::new();
    if let (ClientProtocol::Command(client), true) = (&context.program.client, context.role().clients) {
        commands.push(("[client]", words(client)));
    }
    if let (Some(NodeCondition::Command(ready)), None) = (&context.role().ready, context.container()) {
        commands.push(("`ready`", words(&ready.words)));
    }
    commands
}

/// The addresses at which the system file expects a node, each with the key that names it.
fn tcp_addresses(
    context: NodeContext<'_>,
    commands: &[(&'static str, Vec<String>)],
) -> Vec<(&'static str, SocketAddr)> {
    let role = context.role();
    let mut found = Vec::new();
    if let (ClientProtocol::Adapter(adapter), true) = (&context.program.client, role.clients) {
        found.push(("[client]", probe::resolve(&context.expand(adapter.address()))));
    }
    if let Some(NodeCondition::Tcp(url) | NodeCondition::Http(url, _)) = &role.ready {
        found.push(("`ready`", probe::resolve(&context.expand(url))));
    }
    let texts =
        commands.iter().map(|(key, words)| (*key, words.join(" "))).chain([("`peer`", context.peer())]);
    found.extend(texts.map(|(key, text)| (key, addresses_in(&text))));
    found.into_iter().flat_map(|(key, all)| all.into_iter().map(move |address| (key, address))).collect()
}

/// The addresses in a command. A number is a port if it follows a host or an option such as `--port`. A port
/// without a host is at the hosts of the command, or at localhost.
fn addresses_in(command: &str) -> Vec<SocketAddr> {
    let command = command.replace("[::1]", "localhost");
    let words = tokens(&command);
    let mut hosts: Vec<IpAddr> = words.iter().flat_map(|word| host(word)).collect();
    if hosts.is_empty() {
        hosts.extend(LOCALHOST);
    }
    let mut found = SmallSet::new();
    for (before, word) in words.iter().zip(words.iter().skip(1)) {
        let Ok(port) = word.parse::<u16>() else { continue };
        let is_unprivileged = port >= FIRST_UNPRIVILEGED;
        let is_option = before.eq_ignore_ascii_case("-p") || before.to_ascii_lowercase().ends_with("port");
        let mut ips = host(before);
        if ips.is_empty() && is_unprivileged && is_option {
            ips.clone_from(&hosts);
        }
        if is_unprivileged || command.contains(&format!("{before}:{port}")) {
            found.extend(ips.into_iter().map(|ip| SocketAddr::new(ip, port)));
        }
    }
    found.into_iter().collect()
}

/// The names, numbers and options in a text.
fn tokens(text: &str) -> Vec<&str> {
    text.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c)).filter(|word| !word.is_empty()).collect()
}

/// The IP addresses that a word stands for.
fn host(word: &str) -> Vec<IpAddr> {
    if word == "localhost" { LOCALHOST.into() } else { word.parse().into_iter().collect() }
}

/// The files that the words of a command may name, as in `--socket=db.sock` or `unix:///run/db.sock`.
fn paths<'a>(words: &'a [String], folder: &'a Path) -> impl Iterator<Item = PathBuf> + 'a {
    let parts =
        words.iter().flat_map(|word| word.split(|c: char| c.is_whitespace() || "=:,;?'\"".contains(c)));
    words.iter().map(String::as_str).chain(parts).map(|name| folder.join(name).components().collect())
}

/// Whether a server listens at this Unix socket. One that accepts no more connections must not block the run.
fn is_open_socket(path: &Path) -> bool {
    let connect = || {
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let socket = rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        rustix::net::connect(socket, &SocketAddrUnix::new(path)?)
    };
    matches!(connect(), Ok(()) | Err(Errno::AGAIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ports_of_a_command_are_told_from_its_other_numbers() {
        for (command, expected) in [
            ("client http://localhost:80/a", "127.0.0.1:80 [::1]:80"),
            ("client --to=[::1]:7000", "127.0.0.1:7000 [::1]:7000"),
            ("client 127.1.2.1 7000 5000", "127.1.2.1:7000"),
            ("client --port=7000 --host 127.1.2.1 --timeout 5000", "127.1.2.1:7000"),
            ("sh -c redis-cli -p 7000 ping", "127.0.0.1:7000 [::1]:7000"),
            ("client 9000", ""),
            ("client 127.1.2.1 22 --timeout 5000 -p 4", ""),
        ] {
            let found = addresses_in(command);
            assert_eq!(
                found.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
                expected,
                "{command}"
            );
        }
    }
}
