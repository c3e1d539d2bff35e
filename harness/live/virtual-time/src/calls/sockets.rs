//! A program may have pairs of sockets, but no connection to anything outside of it.

use rustix::io::Errno;

use super::{Begun, Call, unsupported};
use crate::Scheduler;
use crate::threads::Answer;

const NETWORK: &str = "a socket";

pub(super) fn socket(_: &mut Scheduler, call: Call) -> Begun {
    match call.int(0) {
        // Runtimes create sockets only to find out which families and interfaces exist.
        libc::AF_INET | libc::AF_INET6 | libc::AF_UNIX => Ok(Answer::Execute.into()),
        _ => Ok(Answer::Fail(Errno::AFNOSUPPORT).into()),
    }
}

pub(super) fn connect(_: &mut Scheduler, call: Call) -> Begun {
    // The C library looks for its cache of users and hosts, which must not make machines differ.
    const CACHE: &[u8] = b"/nscd/socket";
    let length = (call.int(2) as usize).min(size_of::<libc::sockaddr_un>());
    let address = call.read(call.argument(1), length)?;
    let path = address.strip_prefix(&(libc::AF_UNIX as u16).to_ne_bytes());
    let path = path.and_then(|path| path.split(|byte| *byte == 0).next());
    // Libraries try servers that they can do without, such as `uuidd`.
    if path.is_some_and(|path| path.ends_with(CACHE) || !call.reach(libc::AT_FDCWD, path).exists()) {
        return Ok(Answer::Fail(Errno::NOENT).into());
    }
    unsupported(NETWORK)
}

pub(super) fn sendto(_: &mut Scheduler, call: Call) -> Begun {
    send(call.argument(4))
}

/// `sendmsg` and `sendmmsg`.
pub(super) fn sendmsg(_: &mut Scheduler, call: Call) -> Begun {
    let [receiver] = call.read_words(call.argument(1))?;
    send(receiver)
}

/// A datagram with the address of a receiver needs no connection.
fn send(receiver: u64) -> Begun {
    if receiver == 0 { Ok(Answer::Pass.into()) } else { unsupported(NETWORK) }
}

pub(super) fn bind(_: &mut Scheduler, _: Call) -> Begun {
    unsupported(NETWORK)
}
