//! What a program learns about its machine: entropy, cores, and features of the kernel.

use rand::RngExt;
use rustix::io::Errno;

use super::{Begun, Call, returns};
use crate::Scheduler;
use crate::threads::Answer;

/// The most random bytes that one call returns. Linux before 5.18 has the same limit.
const MAX_RANDOM: u64 = (32 << 20) - 1;

pub(super) fn getrandom(scheduler: &mut Scheduler, call: Call) -> Begun {
    fill_randomly(scheduler, call, call.argument(0), call.argument(1))
}

pub(super) fn fill_randomly(scheduler: &mut Scheduler, call: Call, address: u64, length: u64) -> Begun {
    let mut bytes = vec![0_u8; length.min(MAX_RANDOM) as usize];
    scheduler.entropy.fill(&mut bytes[..]);
    call.write(address, &bytes)?;
    returns(bytes.len() as i64)
}

/// Shows one core. With more, runtimes spin while they wait for a thread that cannot run.
pub(super) fn sched_getaffinity(_: &mut Scheduler, call: Call) -> Begun {
    let cores = 1_u64.to_ne_bytes();
    if (call.int(1) as usize) < cores.len() {
        return Err(Errno::INVAL.into());
    }
    call.write(call.argument(2), &cores)?;
    returns(cores.len() as i64)
}

/// Restartable sequences would show the real core. The C library works without them.
pub(super) fn rseq(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Fail(Errno::NOSYS).into())
}

/// A ring would wait in real time. Many machines have none, so runtimes such as Node.js only try it.
pub(super) fn io_uring_setup(scheduler: &mut Scheduler, _: Call) -> Begun {
    scheduler.refused = Some("io_uring");
    Ok(Answer::Fail(Errno::NOSYS).into())
}
