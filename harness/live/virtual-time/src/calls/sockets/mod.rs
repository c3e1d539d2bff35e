//! Sockets. The TCP of a guest is emulated. All other sockets are real, and must not reach anything outside
//! of the simulation.

mod address;
pub(super) mod options;
pub(crate) mod tcp;

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use rustix::io::Errno;
use rustix::net::getpeername;

use super::{Begun, Call, Refusal, unsupported};
use crate::threads::Answer;
use crate::{Obstacle, Scheduler};
use address::Address;

const NETWORK: &str = "a socket";
/// The flags in the type of a socket.
const TYPE_FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

/// The file of a Unix socket: the device and the inode of its folder, and its name.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SocketFile(u64, u64, OsString);

impl SocketFile {
    fn at(path: &Path) -> Option<SocketFile> {
        let folder = path.parent()?.metadata().ok()?;
        Some(SocketFile(folder.dev(), folder.ino(), path.file_name()?.to_owned()))
    }
}

pub(super) fn socket(scheduler: &mut Scheduler, call: Call) -> Begun {
    let has_network = scheduler.network.is_some();
    match (call.int(0), call.int(1) & !TYPE_FLAGS) {
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM) if has_network => tcp::socket(scheduler, call),
        // Without a network, runtimes create sockets only to find out which families and interfaces exist.
        (libc::AF_INET | libc::AF_INET6 | libc::AF_UNIX, _) => Ok(Answer::Execute.into()),
        (libc::AF_NETLINK, _) if has_network => Ok(Answer::Execute.into()),
        _ => Ok(Answer::Fail(Errno::AFNOSUPPORT).into()),
    }
}

pub(super) fn bind(scheduler: &mut Scheduler, call: Call) -> Begun {
    if scheduler.network.is_none() {
        return unsupported(NETWORK);
    }
    let address = Address::read(call, call.argument(1), call.argument(2) as u32)?;
    if let Some((id, _)) = tcp::find(scheduler, call)? {
        return tcp::bind(scheduler, id, &address);
    }
    if let Address::Path(name) = address {
        let path = call.reach(libc::AT_FDCWD, &name);
        let new =
            SocketFile::at(&path).filter(|file| !path.exists() && !scheduler.socket_files.contains(file));
        scheduler.socket_files.extend(new);
    }
    Ok(Answer::Execute.into())
}

pub(super) fn connect(scheduler: &mut Scheduler, call: Call) -> Begun {
    let address = Address::read(call, call.argument(1), call.argument(2) as u32)?;
    if let Some((id, file)) = tcp::find(scheduler, call)? {
        return tcp::connect(scheduler, call, id, file, &address);
    }
    match address {
        Address::Path(name) => reach_path(scheduler, call, &name, Answer::Execute),
        _ if scheduler.network.is_none() => unsupported(NETWORK),
        // This sends no datagram yet. Programs do it to learn their own address.
        _ => Ok(Answer::Execute.into()),
    }
}

pub(super) fn sendto(scheduler: &mut Scheduler, call: Call) -> Begun {
    send(scheduler, call, [call.argument(4), call.argument(5)], call.int(3))
}

pub(super) fn sendmsg(scheduler: &mut Scheduler, call: Call) -> Begun {
    send(scheduler, call, call.read_words(call.argument(1))?, call.int(2))
}

pub(super) fn sendmmsg(scheduler: &mut Scheduler, call: Call) -> Begun {
    send(scheduler, call, call.read_words(call.argument(1))?, call.int(3))
}

/// A datagram with the address of a receiver needs no connection.
fn send(scheduler: &mut Scheduler, call: Call, [receiver, length]: [u64; 2], flags: i32) -> Begun {
    if receiver == 0 || length as u32 == 0 {
        return super::descriptors::send(scheduler, call, flags);
    }
    match Address::read(call, receiver, length as u32)? {
        _ if scheduler.network.is_none() => unsupported(NETWORK),
        Address::Path(name) => reach_path(scheduler, call, &name, Answer::Pass),
        Address::Internet(receiver) => {
            check_datagram(scheduler, call, receiver).map(|()| Answer::Pass.into())
        }
        Address::Foreign | Address::Other => Ok(Answer::Pass.into()),
    }
}

/// Refuses a write to a real socket that is connected to another machine.
pub(super) fn check_peer(scheduler: &mut Scheduler, call: Call, file: &OwnedFd) -> Result<(), Refusal> {
    let peer = getpeername(file).ok().flatten().and_then(|peer| SocketAddr::try_from(peer).ok());
    match peer.map(|peer| (peer.ip().to_canonical(), peer.port())) {
        Some((IpAddr::V4(ip), port)) => check_datagram(scheduler, call, SocketAddrV4::new(ip, port)),
        _ => Ok(()),
    }
}

/// The kernel delivers a datagram within a machine at once, such as a query for the name of a node.
fn check_datagram(scheduler: &mut Scheduler, call: Call, receiver: SocketAddrV4) -> Result<(), Refusal> {
    let machine = scheduler.machine_of(call)?;
    if scheduler.network().machine(machine).keeps(receiver) {
        return Ok(());
    }
    Err(Obstacle::Unsupported("UDP between machines").into())
}

/// Gives this answer to a call for the Unix socket with this name, if that belongs to the simulation.
fn reach_path(scheduler: &Scheduler, call: Call, name: &[u8], answer: Answer) -> Begun {
    // The C library looks for its cache of users and hosts, which must not make machines differ.
    const CACHE: &[u8] = b"/nscd/socket";
    let path = call.reach(libc::AT_FDCWD, name);
    // An abstract name belongs to a network namespace.
    let is_own =
        name.is_empty() || SocketFile::at(&path).is_some_and(|file| scheduler.socket_files.contains(&file));
    if is_own && scheduler.network.is_some() {
        return Ok(answer.into());
    }
    // Libraries try servers that they can do without, such as `uuidd`.
    if name.ends_with(CACHE) || !path.exists() {
        return Ok(Answer::Fail(Errno::NOENT).into());
    }
    if path.metadata().is_ok_and(|file| !file.file_type().is_socket()) {
        return Ok(Answer::Fail(Errno::CONNREFUSED).into());
    }
    let name = String::from_utf8_lossy(name).into_owned();
    Err(Obstacle::ForeignSocket(name).into())
}
