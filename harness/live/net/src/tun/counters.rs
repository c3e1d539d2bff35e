//! The kernel's counters for the network namespace of a machine.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::net::SocketAddr;

use procfs_core::net::{InterfaceDeviceStatus, TcpNetEntries, TcpState, UdpNetEntries};
use procfs_core::{FromRead, FromReadSI};
use rashomon_linux::doing;
use rashomon_process::guest::{self, Request};
use rashomon_process::sockets::SYSTEM;

/// The open files of `/proc/net` for one network namespace. They show the namespace in which they were
/// opened, whichever thread reads them.
#[derive(Debug)]
pub(crate) struct KernelCounters {
    dev: File,
    snmp: File,
    udp: File,
    udp6: Option<File>,
    /// The tables of IPv4 and, if the kernel has it, IPv6.
    tcp: Vec<File>,
    namespace: u64,
}

/// Packets that never reached a program of a machine, or never left the machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineCounters {
    /// Packets of the machine that the kernel dropped because the switch did not read them in time.
    pub unsent: u64,
    /// Packets to the machine that the kernel dropped because they were damaged.
    pub damaged: u64,
}

impl KernelCounters {
    /// Opens the counters of the calling thread's namespace.
    pub(super) fn open() -> io::Result<KernelCounters> {
        let open = |name| {
            File::open(format!("/proc/thread-self/net/{name}"))
                .map_err(doing("opening the network's counters"))
        };
        let tcp = [open("tcp")?].into_iter().chain(open("tcp6")).collect();
        Ok(KernelCounters {
            dev: open("dev")?,
            snmp: open("snmp")?,
            udp: open("udp")?,
            udp6: open("udp6").ok(),
            tcp,
            namespace: guest::network_namespace("/proc/thread-self")?,
        })
    }

    /// Reads the counters.
    pub(crate) fn read(&mut self) -> io::Result<MachineCounters> {
        Ok(parse(&text(&self.dev)?, &text(&self.snmp)?))
    }

    fn tcp_tables(&self) -> io::Result<Vec<String>> {
        if guest::is_active() {
            return Ok(vec![text(&Request::TcpTable(self.namespace).open()?)?]);
        }
        self.tcp.iter().map(text).collect()
    }

    /// The local and the remote port of each TCP connection that a process keeps open.
    pub(crate) fn open_connections(&self) -> io::Result<BTreeSet<[u16; 2]>> {
        let tables = self.tcp_tables()?.concat();
        let port = |address: &str| u16::from_str_radix(address.split_once(':')?.1, 16).ok();
        let ports = |line: &str| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            // A socket without a process has no inode.
            fields
                .get(9)
                .filter(|inode| **inode != "0")
                .and_then(|_| Some([port(fields[1])?, port(fields[2])?]))
        };
        Ok(tables.lines().filter_map(ports).collect())
    }

    /// The addresses at which TCP sockets listen, and those of all UDP sockets.
    pub(crate) fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        let mut addresses = Vec::new();
        for text in self.tcp_tables()? {
            let table = TcpNetEntries::from_read(text.as_bytes(), &SYSTEM).map_err(io::Error::other)?;
            let listening = table.0.into_iter().filter(|socket| socket.state == TcpState::Listen);
            addresses.extend(listening.map(|socket| socket.local_address));
        }
        for file in [&self.udp].into_iter().chain(&self.udp6) {
            let table =
                UdpNetEntries::from_read(text(file)?.as_bytes(), &SYSTEM).map_err(io::Error::other)?;
            addresses.extend(table.0.into_iter().map(|socket| socket.local_address));
        }
        Ok(addresses)
    }

    /// The table of UDP sockets.
    pub(crate) fn udp_sockets(&mut self) -> io::Result<String> {
        text(&self.udp)
    }
}

fn text(mut file: &File) -> io::Result<String> {
    file.rewind()?;
    let mut text = String::new();
    file.read_to_string(&mut text)?;
    Ok(text)
}

fn parse(dev: &str, snmp: &str) -> MachineCounters {
    let devices = InterfaceDeviceStatus::from_read(dev.as_bytes()).ok();
    let unsent = devices.and_then(|devices| Some(devices.0.get("eth0")?.sent_drop));
    // Each protocol has a line of names, and then one of numbers.
    let count = |protocol: &str, name: &str| {
        let mut lines = snmp.lines().filter_map(|line| line.strip_prefix(protocol)?.strip_prefix(':'));
        let position = lines.next()?.split_whitespace().position(|column| column == name)?;
        lines.next()?.split_whitespace().nth(position)?.parse::<u64>().ok()
    };
    let sum = |columns: &[(&str, &str)]| -> u64 {
        columns.iter().filter_map(|(protocol, name)| count(protocol, name)).sum()
    };
    let errors = sum(&[("Ip", "InHdrErrors"), ("Tcp", "InErrs"), ("Udp", "InErrors")]);
    // UDP errors include intact packets dropped for lack of buffer space.
    let overflows = sum(&[("Udp", "RcvbufErrors"), ("Udp", "MemErrors")]);
    MachineCounters { unsent: unsent.unwrap_or(0), damaged: errors.saturating_sub(overflows) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_and_damage_are_found_by_name() {
        let dev = "Inter-|   Receive                          |  Transmit\n \
                   face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop ...\n    \
                   lo:     168       2    0    9    0     0          0         0      168       2    0    9    0     0       0          0\n  \
                   eth0:    1228      13    0    0    0     0          0         0     1676      21    0    7    0     0       0          0\n";
        let snmp = "Ip: Forwarding DefaultTTL InReceives InHdrErrors\nIp: 2 64 100 4\n\
                    Tcp: RtoAlgorithm InErrs OutRsts InCsumErrors\nTcp: 1 5 0 5\n\
                    Udp: InDatagrams InErrors RcvbufErrors MemErrors\nUdp: 9 6 3 1\n\
                    UdpLite: InDatagrams InErrors\nUdpLite: 0 100\n";
        assert_eq!(parse(dev, snmp), MachineCounters { unsent: 7, damaged: 11 });
        assert_eq!(parse("", "Ip: InHdrErrors\n"), MachineCounters::default());
    }
}
