//! The calls that open and use the connections of a guest.

use std::net::SocketAddrV4;
use std::os::fd::{AsFd, OwnedFd};

use rashomon_process::guest::network_namespace;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat};
use rustix::io::{Errno, Result, ioctl_fionbio, ioctl_fionread};
use rustix::net::sockopt::{Timeout, set_socket_timeout, socket_error, socket_timeout};

use super::address::{self, Address};
use crate::calls::descriptors::{Watch, await_input};
use crate::calls::{Begun, Call, Refusal, returns};
use crate::network::{MachineId, Network, Phase, SocketId};
use crate::threads::{Answer, Awaited, Interruption, Wait};
use crate::{Obstacle, Scheduler};

/// A Unix socket has room for few writes, however small they are. So the network takes them after this many.
const MAX_WAITING_WRITES: u64 = 64;

/// A call for a socket whose result is decided only when its thread has its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Completion {
    /// With the flags of the new socket.
    Accept(i32),
    Connect,
    Read(SocketId),
    Write(SocketId),
}

impl Scheduler {
    pub(crate) fn network(&mut self) -> &mut Network {
        self.network.as_mut().expect("only a guest has machines and connections")
    }

    /// The machine on which a call is made.
    pub(crate) fn machine_of(&mut self, call: Call) -> std::result::Result<MachineId, Obstacle> {
        let namespace = network_namespace(&format!("/proc/{}", call.thread))?;
        Ok(self.network().machine_of(namespace))
    }

    /// Lets the network notice what has happened so far, such as the close of a listener.
    pub(crate) fn update_network(&mut self) -> Result<()> {
        let now = self.clock.now();
        self.network.as_mut().map_or(Ok(()), |network| network.transfer(now))
    }
}

/// The socket in the first argument with a copy of its descriptor, if it is emulated.
pub(in crate::calls) fn find(scheduler: &Scheduler, call: Call) -> Result<Option<(SocketId, OwnedFd)>> {
    let Some(network) = &scheduler.network else { return Ok(None) };
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let status = fstat(&file)?;
    let is_socket = FileType::from_raw_mode(status.st_mode) == FileType::Socket;
    Ok(network.find_socket(status.st_ino).filter(|_| is_socket).map(|id| (id, file)))
}

fn is_blocking(file: &OwnedFd) -> Result<bool> {
    Ok(!fcntl_getfl(file)?.contains(OFlags::NONBLOCK))
}

/// Gives the program its end of a socket, with the flags of `socket`. Returns the number of the descriptor.
fn hand_over(scheduler: &Scheduler, call: Call, file: &OwnedFd, flags: i32) -> Result<Answer> {
    ioctl_fionbio(file, flags & libc::SOCK_NONBLOCK != 0)?;
    let number =
        scheduler.observer.add_descriptor(call.pending, file.as_fd(), flags & libc::SOCK_CLOEXEC != 0)?;
    Ok(Answer::Return(number.into()))
}

pub(super) fn socket(scheduler: &mut Scheduler, call: Call) -> Begun {
    // Go tries Multipath TCP first.
    if !matches!(call.int(2), 0 | libc::IPPROTO_TCP) {
        return Ok(Answer::Fail(Errno::PROTONOSUPPORT).into());
    }
    let machine = scheduler.machine_of(call)?;
    let (_, file) = scheduler.network().open(machine, call.int(0) == libc::AF_INET6)?;
    Ok(hand_over(scheduler, call, &file, call.int(1))?.into())
}

/// An address for TCP. `error` is the answer to one that no machine has.
fn internet(address: &Address, error: Errno) -> Result<SocketAddrV4> {
    match address {
        Address::Internet(address) => Ok(*address),
        Address::Foreign => Err(error),
        Address::Path(_) | Address::Other => Err(Errno::AFNOSUPPORT),
    }
}

pub(super) fn bind(scheduler: &mut Scheduler, id: SocketId, address: &Address) -> Begun {
    scheduler.update_network()?;
    let (address, now) = (internet(address, Errno::ADDRNOTAVAIL)?, scheduler.clock.now());
    scheduler.network().bind_unless_recently_used(id, address, now)?;
    returns(0)
}

pub(in crate::calls) fn listen(scheduler: &mut Scheduler, call: Call) -> Begun {
    let Some((id, _)) = find(scheduler, call)? else {
        let has_network = scheduler.network.is_some();
        return if has_network {
            Ok(Answer::Execute.into())
        } else {
            crate::calls::unsupported(super::NETWORK)
        };
    };
    scheduler.update_network()?;
    scheduler.network().listen(id, call.argument(1) as u32)?;
    returns(0)
}

pub(super) fn connect(
    scheduler: &mut Scheduler,
    call: Call,
    mut id: SocketId,
    mut file: OwnedFd,
    address: &Address,
) -> Begun {
    let (peer, is_blocking) = (internet(address, Errno::NETUNREACH)?, is_blocking(&file)?);
    if let Some(error) = take_error(scheduler, id, &file)? {
        return Ok(Answer::Fail(error).into());
    }
    let socket = scheduler.network().socket(id);
    if socket.phase() == Phase::Ended && socket.peer.is_none() {
        // Linux lets a socket try again, but our end is closed by now.
        (id, file) = scheduler.network().open_like(id)?;
        ioctl_fionbio(&file, !is_blocking)?;
        scheduler.observer.set_descriptor(call.pending, file.as_fd(), Some(call.int(0)), true)?;
    }
    let now = scheduler.clock.now();
    let progress = match scheduler.network().socket(id).phase() {
        Phase::Unused => scheduler.network().connect(id, &file, peer, now).map(|()| Errno::INPROGRESS)?,
        Phase::Connecting => Errno::ALREADY,
        Phase::Listening | Phase::Connected | Phase::Ended => return Ok(Answer::Fail(Errno::ISCONN).into()),
    };
    Ok(if is_blocking {
        await_room(scheduler, id, file, Completion::Connect, progress)
    } else {
        Answer::Fail(progress).into()
    })
}

/// Waits until a socket is writable. If it has a timeout for that, the call then fails with `late`.
fn await_room(
    scheduler: &mut Scheduler,
    id: SocketId,
    file: OwnedFd,
    completion: Completion,
    late: Errno,
) -> Wait {
    let timeout = scheduler.network().socket(id).options.send_timeout();
    let interruption = if timeout.is_some() { Interruption::Fails } else { Interruption::Restarts };
    let deadline = timeout.map(|time| scheduler.clock.after(time));
    let wait = Wait::new(Awaited::Descriptors(vec![Watch::writable(file)]), deadline, interruption);
    Wait { at_deadline: Answer::Fail(late), when_ready: Answer::Complete(completion), ..wait }
}

pub(in crate::calls) fn accept(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_connection(scheduler, call, 0)
}

pub(in crate::calls) fn accept4(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_connection(scheduler, call, call.int(3))
}

fn await_connection(scheduler: &mut Scheduler, call: Call, flags: i32) -> Begun {
    match find(scheduler, call)? {
        Some((id, _)) if scheduler.network().socket(id).phase() != Phase::Listening => {
            Err(Errno::INVAL.into())
        }
        Some((_, file)) => await_input(scheduler, file, true, 0, Answer::Complete(Completion::Accept(flags))),
        None => {
            await_input(scheduler, scheduler.descriptor(call.process, call.int(0))?, true, 0, Answer::Execute)
        }
    }
}

/// A read with these flags of `recv`.
pub(in crate::calls) fn read(scheduler: &mut Scheduler, id: SocketId, file: OwnedFd, flags: i32) -> Begun {
    if matches!(scheduler.network().socket(id).phase(), Phase::Unused | Phase::Listening) {
        return Ok(Answer::Fail(Errno::NOTCONN).into());
    }
    await_input(scheduler, file, true, flags, Answer::Complete(Completion::Read(id)))
}

/// A write with these flags of `send`.
pub(in crate::calls) fn write(scheduler: &mut Scheduler, id: SocketId, file: OwnedFd, flags: i32) -> Begun {
    if let Some(error) = take_error(scheduler, id, &file)? {
        return Ok(Answer::Fail(error).into());
    }
    let may_wait = flags & libc::MSG_DONTWAIT == 0 && is_blocking(&file)?;
    let writes = &mut scheduler.network().socket(id).writes;
    *writes += 1;
    if writes.is_multiple_of(MAX_WAITING_WRITES) {
        scheduler.update_network()?;
    }
    Ok(match scheduler.network().socket(id).phase() {
        Phase::Unused | Phase::Listening => Answer::Fail(Errno::PIPE).into(),
        Phase::Connecting if !may_wait => Answer::Fail(Errno::AGAIN).into(),
        Phase::Connecting | Phase::Connected if may_wait => {
            await_room(scheduler, id, file, Completion::Write(id), Errno::AGAIN)
        }
        Phase::Connecting | Phase::Connected | Phase::Ended => Answer::Pass.into(),
    })
}

/// Takes the error of a socket, which a program gets only once.
pub(super) fn take_error(scheduler: &mut Scheduler, id: SocketId, file: &OwnedFd) -> Result<Option<Errno>> {
    let error = scheduler.network().socket(id).error.take();
    if error.is_some() {
        // The Unix socket has an error of its own if we have left some of its data unread.
        let _ = socket_error(file)?;
    }
    Ok(error)
}

/// The answer to a call whose wait is over.
pub(in crate::calls) fn complete(
    scheduler: &mut Scheduler,
    call: Call,
    completion: Completion,
) -> std::result::Result<Answer, Refusal> {
    if let Completion::Read(id) | Completion::Write(id) = completion
        && !scheduler.network().has_error(id)
    {
        return Ok(Answer::Execute);
    }
    // Another thread may have closed the descriptor.
    let (id, file) = find(scheduler, call)?.ok_or(Errno::BADF)?;
    Ok(match completion {
        Completion::Accept(flags) => {
            // It may also have shut the listener down, to end this wait.
            scheduler.update_network()?;
            let Some((id, accepted)) = scheduler.network().accept(id, &file)? else {
                return Ok(Answer::Fail(Errno::AGAIN));
            };
            let socket = scheduler.network().socket(id);
            if let Some(peer) = socket.peer.filter(|_| call.pointer(1).is_some()) {
                address::report(call, 1, &address::encode(peer, socket.is_ipv6))?;
            }
            // The Unix socket keeps this option.
            set_socket_timeout(&accepted, Timeout::Recv, socket_timeout(&file, Timeout::Recv)?)?;
            hand_over(scheduler, call, &accepted, flags)?
        }
        Completion::Connect => take_error(scheduler, id, &file)?.map_or(Answer::Return(0), Answer::Fail),
        // The data that has arrived comes before the error.
        Completion::Read(_) if ioctl_fionread(&file)? > 0 => Answer::Execute,
        Completion::Read(_) | Completion::Write(_) => {
            take_error(scheduler, id, &file)?.map_or(Answer::Execute, Answer::Fail)
        }
    })
}

pub(in crate::calls) fn getsockname(scheduler: &mut Scheduler, call: Call) -> Begun {
    let Some((id, _)) = find(scheduler, call)? else { return Ok(Answer::Pass.into()) };
    let socket = scheduler.network().socket(id);
    address::report(call, 1, &address::encode(socket.local, socket.is_ipv6))?;
    returns(0)
}

pub(in crate::calls) fn getpeername(scheduler: &mut Scheduler, call: Call) -> Begun {
    let Some((id, _)) = find(scheduler, call)? else { return Ok(Answer::Pass.into()) };
    let socket = scheduler.network().socket(id);
    let Some(peer) = socket.peer.filter(|_| socket.phase() != Phase::Connecting) else {
        return Ok(Answer::Fail(Errno::NOTCONN).into());
    };
    address::report(call, 1, &address::encode(peer, socket.is_ipv6))?;
    returns(0)
}
