//! The host names of a program's nodes, and their resolution on each machine of the `tun` network.
//!
//! A machine has the names in `/etc/hosts`, and a DNS server at 127.0.0.11 as a container of Docker does.
//! Names are fixed for a run: they also resolve while a node is down or cut off.

mod dns;

use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rashomon_core::SmallMap;
use rashomon_linux::mount::mount_private;
use rashomon_linux::namespace;
use rashomon_process::logging::OrLog;
use rashomon_system_file::NodeContext;
use rustix::mount::{UnmountFlags, mount_bind, unmount};

pub use dns::Server;

const SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
/// The content of a node's `/etc/resolv.conf`.
pub const RESOLV_CONF: &str = "nameserver 127.0.0.11\noptions ndots:0\n";

/// The names of each address, its host name first. Names are in lower case.
#[derive(Clone, Debug, Default)]
pub struct Names(SmallMap<Ipv4Addr, Vec<String>>);

impl Names {
    /// The names of these nodes.
    pub fn of<'a>(nodes: impl Iterator<Item = NodeContext<'a>>) -> Names {
        let mut names = Names::default();
        nodes.for_each(|context| names.add(context.addresses[&context.node], context.names()));
        names
    }

    fn add(&mut self, address: Ipv4Addr, names: impl IntoIterator<Item = String>) {
        let own = self.0.entry(address).or_default();
        for name in names.into_iter().map(|name| name.to_ascii_lowercase()) {
            if !own.contains(&name) {
                own.push(name);
            }
        }
    }

    fn addresses(&self, name: &str) -> Vec<Ipv4Addr> {
        self.0
            .iter()
            .filter(|(_, names)| names.iter().any(|own| own == name))
            .map(|(address, _)| *address)
            .collect()
    }

    /// The text of `/etc/hosts` for a container. A name with several addresses is left to DNS, since a
    /// resolver would take only the first from the file. The container's own host name is always there.
    pub fn hosts_of_container(&self, own: Ipv4Addr) -> String {
        self.hosts(|address, position, name| {
            (address, position) == (own, 0) || self.addresses(name).len() == 1
        })
    }

    fn hosts(&self, includes: impl Fn(Ipv4Addr, usize, &str) -> bool) -> String {
        let mut text = "127.0.0.1 localhost\n".to_owned();
        for (address, names) in &self.0 {
            let names =
                names.iter().enumerate().filter(|(position, name)| includes(*address, *position, name));
            let names: Vec<&str> = names.map(|(_, name)| name.as_str()).collect();
            writeln!(text, "{address} {}", names.join(" ")).expect("a string has room");
        }
        text
    }

    /// Sets the host name, `/etc/hosts` and `/etc/resolv.conf` in the namespaces of the calling thread, and
    /// returns a socket for the DNS server there. `scratch` is any folder; it serves as a temporary mount
    /// point, and stays unchanged. Unless it `has_ipv6`, `localhost` does not resolve to `::1`.
    pub fn install(&self, host_name: Option<&str>, has_ipv6: bool, scratch: &Path) -> io::Result<UdpSocket> {
        if let Some(name) = host_name {
            namespace::set_host_name(name)?;
        }
        // The resolver of this machine may ask a local service instead of DNS, so the file has all names.
        let mut hosts = self.hosts(|_, _, _| true);
        let inherited = fs::read_to_string("/etc/hosts").unwrap_or_default();
        hosts.extend(inherited.split_inclusive('\n').filter(|line| has_ipv6 || !line.starts_with("::1")));
        mount_private(scratch)?;
        for (name, text) in [("hosts", hosts.as_str()), ("resolv.conf", RESOLV_CONF)] {
            let file = scratch.join(name);
            fs::write(&file, text)?;
            fs::set_permissions(&file, Permissions::from_mode(0o644))?;
            // Either file is enough to resolve names.
            mount_bind(&file, Path::new("/etc").join(name)).or_log(format_args!("replacing /etc/{name}"));
        }
        unmount(scratch, UnmountFlags::DETACH)?;
        dns::bind(SERVER)
    }
}
