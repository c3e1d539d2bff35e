//! The calls that set and read the options of an emulated socket.

use libc::{IPPROTO_IP, IPPROTO_TCP, SOL_SOCKET};
use rustix::io::Errno;

use super::{address, tcp};
use crate::Scheduler;
use crate::calls::{Begun, Call, returns};
use crate::network::Phase;
use crate::threads::Answer;

/// More bytes than any option has.
const MAX_VALUE: usize = 256;

pub(in crate::calls) fn setsockopt(scheduler: &mut Scheduler, call: Call) -> Begun {
    let (level, name) = (call.int(1), call.int(2));
    // The scheduler reads the timeout of a read from the Unix socket.
    let is_emulated = (level, name) != (SOL_SOCKET, libc::SO_RCVTIMEO);
    let Some((id, _)) = tcp::find(scheduler, call)?.filter(|_| is_emulated) else {
        return Ok(Answer::Pass.into());
    };
    // These would change what reads and writes do.
    if matches!(
        (level, name),
        (IPPROTO_TCP, libc::TCP_ULP | libc::TCP_FASTOPEN_CONNECT) | (SOL_SOCKET, libc::SO_ZEROCOPY)
    ) {
        return Ok(Answer::Fail(Errno::NOPROTOOPT).into());
    }
    let length =
        usize::try_from(call.int(4)).ok().filter(|length| *length <= MAX_VALUE).ok_or(Errno::INVAL)?;
    let (value, now) = (call.read(call.argument(3), length)?, scheduler.clock.now());
    scheduler.network().socket(id).options.set(level, name, value);
    scheduler.network().advance(id, None, now)?;
    returns(0)
}

pub(in crate::calls) fn getsockopt(scheduler: &mut Scheduler, call: Call) -> Begun {
    let (level, name) = (call.int(1), call.int(2));
    let Some((id, file)) = tcp::find(scheduler, call)? else { return Ok(Answer::Pass.into()) };
    let number = |number: i32| number.to_ne_bytes().to_vec();
    let socket = scheduler.network().socket(id);
    let value = match (level, name) {
        _ if let Some(value) = socket.options.get(level, name) => value.to_vec(),
        (SOL_SOCKET, libc::SO_ERROR) => {
            number(tcp::take_error(scheduler, id, &file)?.map_or(0, Errno::raw_os_error))
        }
        (SOL_SOCKET, libc::SO_DOMAIN) => number(if socket.is_ipv6 { libc::AF_INET6 } else { libc::AF_INET }),
        (SOL_SOCKET, libc::SO_PROTOCOL) => number(IPPROTO_TCP),
        (SOL_SOCKET, libc::SO_ACCEPTCONN) => number((socket.phase() == Phase::Listening).into()),
        (SOL_SOCKET, _) => return Ok(Answer::Pass.into()),
        (IPPROTO_IP, libc::IP_OPTIONS) => Vec::new(),
        (IPPROTO_TCP, libc::TCP_INFO) => info(socket.phase()),
        _ => number(socket.options.number(level, name)),
    };
    let count = address::report(call, 3, &value)?;
    call.write(call.argument(4), &(count as u32).to_ne_bytes())?;
    returns(0)
}

/// A `tcp_info` that has only the state, as `net/tcp_states.h` numbers it.
fn info(phase: Phase) -> Vec<u8> {
    let mut info = vec![0; MAX_VALUE];
    info[0] = match phase {
        Phase::Connected => 1,
        Phase::Connecting => 2,
        Phase::Unused | Phase::Ended => 7,
        Phase::Listening => 10,
    };
    info
}
