//! The system calls that are parked, and how each of them ends.
//!
//! A call that is not in [`TABLE`] goes straight to the kernel. If a thread sleeps in one, the program cannot
//! be simulated.

#![expect(clippy::unnecessary_wraps, reason = "all functions of the table have the same type")]

mod call;

pub(crate) mod descriptors;
mod environment;
pub(crate) mod files;
pub(crate) mod futex;
mod guest;
pub(crate) mod processes;
pub(crate) mod signals;
pub(crate) mod sockets;
mod status;
mod time;
pub(crate) mod timers;

use rashomon_linux::seccomp::{Condition, Rule};
use rustix::io::Errno;

use crate::threads::{Answer, Awaited, Rest, Wait};
use crate::{Obstacle, Scheduler};
pub(crate) use call::Call;
use call::TimeFormat;
pub(crate) use processes::patch;
use sockets::{options, tcp};

/// `clone`, `vfork` and `clone3`.
pub(crate) const FORKS: [i64; 3] = [56, 58, 435];
/// The calls in which a thread waits for room in a pipe or a pair of sockets: `write`, `writev`, `sendfile`,
/// `sendto` and `sendmsg`.
pub(crate) const WRITES: [i64; 5] = [1, 20, 40, 44, 46];

/// Why a call does not begin to wait.
enum Refusal {
    /// The real call would fail too.
    Fails(Errno),
    Obstacle(Obstacle),
}

impl Refusal {
    fn answer(self) -> Result<Answer, Obstacle> {
        match self {
            Refusal::Fails(errno) => Ok(Answer::Fail(errno)),
            Refusal::Obstacle(obstacle) => Err(obstacle),
        }
    }
}

impl From<Errno> for Refusal {
    fn from(errno: Errno) -> Refusal {
        match errno {
            Errno::FAULT
            | Errno::INVAL
            | Errno::BADF
            | Errno::ADDRINUSE
            | Errno::ADDRNOTAVAIL
            | Errno::AFNOSUPPORT
            | Errno::CONNREFUSED
            | Errno::NETUNREACH => Refusal::Fails(errno),
            _ => Refusal::Obstacle(errno.into()),
        }
    }
}

impl From<Obstacle> for Refusal {
    fn from(obstacle: Obstacle) -> Refusal {
        Refusal::Obstacle(obstacle)
    }
}

/// What a call waits for.
type Begun = Result<Wait, Refusal>;

struct Entry {
    /// The number on x86-64.
    number: i64,
    /// If set, the call is parked only if its first argument meets this condition.
    condition: Option<Condition>,
    begin: fn(&mut Scheduler, Call) -> Begun,
}

const fn entry(number: i64, begin: fn(&mut Scheduler, Call) -> Begun) -> Entry {
    Entry { number, condition: None, begin }
}

impl Entry {
    const fn only_if(self, condition: Condition) -> Entry {
        Entry { condition: Some(condition), ..self }
    }
}

/// Programs write their messages and logs to the standard streams, which needs no turn.
const NO_STANDARD_STREAM: Condition = Condition::Above(2);
const ARCH_SET_FS: u32 = 0x1002;

const TABLE: &[Entry] = &[
    entry(202, futex::futex),
    // Descriptors.
    entry(0, descriptors::read),
    entry(19, descriptors::readv),
    entry(45, descriptors::recvfrom),
    entry(47, descriptors::recvmsg),
    entry(275, descriptors::splice),
    entry(1, descriptors::write).only_if(NO_STANDARD_STREAM),
    entry(18, descriptors::write).only_if(NO_STANDARD_STREAM), // pwrite64
    entry(20, descriptors::write).only_if(NO_STANDARD_STREAM), // writev
    entry(74, descriptors::fsync),
    entry(75, descriptors::fsync), // fdatasync
    entry(7, descriptors::poll),
    entry(271, descriptors::ppoll),
    entry(23, descriptors::select),
    entry(270, descriptors::pselect6),
    entry(232, descriptors::epoll_wait),
    entry(281, descriptors::epoll_pwait),
    entry(441, descriptors::epoll_pwait2),
    // Files.
    entry(4, files::stat),
    entry(6, files::lstat),
    entry(5, files::fstat),
    entry(262, files::newfstatat),
    entry(332, files::extended_stat),
    entry(90, files::chmod),
    entry(91, files::fchmod),
    entry(268, files::touch_at), // fchmodat
    entry(280, files::touch_at), // utimensat
    entry(285, files::fallocate),
    // Time.
    entry(24, time::sched_yield),
    entry(35, time::nanosleep),
    entry(230, time::clock_nanosleep),
    entry(228, time::clock_gettime),
    entry(96, time::gettimeofday),
    entry(201, time::time),
    entry(100, time::times),
    entry(98, time::getrusage),
    // Timers.
    entry(37, timers::alarm),
    entry(36, timers::getitimer),
    entry(38, timers::setitimer),
    entry(222, timers::timer_create),
    entry(223, timers::timer_settime),
    entry(224, timers::timer_gettime),
    entry(225, timers::timer_getoverrun),
    entry(226, timers::timer_delete),
    entry(286, timers::timerfd_settime),
    entry(287, timers::timerfd_gettime),
    // Threads and processes.
    entry(56, processes::clone),
    entry(57, processes::fork),
    entry(58, processes::vfork),
    entry(435, processes::clone3),
    entry(60, processes::exit),
    entry(231, processes::exit_group),
    entry(61, processes::wait4),
    entry(247, processes::waitid),
    entry(158, processes::arch_prctl).only_if(Condition::Equals(ARCH_SET_FS)),
    // After `clone`, both threads run until their next parked call. Runtimes make one of these at once.
    entry(14, take_turn).only_if(Condition::Equals(libc::SIG_SETMASK.cast_unsigned())), // rt_sigprocmask
    entry(186, take_turn),                                                              // gettid
    entry(273, take_turn),                                                              // set_robust_list
    // Signals.
    entry(34, signals::pause),
    entry(130, signals::rt_sigsuspend),
    entry(128, signals::rt_sigtimedwait),
    entry(62, signals::send),  // kill
    entry(129, signals::send), // rt_sigqueueinfo
    entry(200, signals::send), // tkill
    entry(234, signals::send), // tgkill
    entry(297, signals::send), // rt_tgsigqueueinfo
    entry(424, signals::send), // pidfd_send_signal
    entry(282, signals::signalfd),
    entry(289, signals::signalfd), // signalfd4
    // The machine.
    entry(318, environment::getrandom),
    entry(204, environment::sched_getaffinity),
    entry(334, environment::rseq),
    entry(425, environment::io_uring_setup),
    // Sockets.
    entry(41, sockets::socket),
    entry(49, sockets::bind),
    entry(42, sockets::connect),
    entry(44, sockets::sendto),
    entry(46, sockets::sendmsg).only_if(NO_STANDARD_STREAM),
    entry(307, sockets::sendmmsg),
    entry(50, tcp::listen),
    entry(43, tcp::accept),
    entry(288, tcp::accept4),
    entry(51, tcp::getsockname),
    entry(52, tcp::getpeername),
    entry(54, options::setsockopt),
    entry(55, options::getsockopt),
];

/// The rules of the seccomp filter.
pub(crate) fn rules() -> Vec<Rule> {
    let rule = |entry: &Entry| Rule { call: entry.number, argument: entry.condition.map(|only| (0, only)) };
    TABLE.iter().map(rule).collect()
}

/// Lets a call take effect, as far as it does before its wait.
pub(crate) fn begin(scheduler: &mut Scheduler, call: Call) -> Result<Wait, Obstacle> {
    let entry = TABLE.iter().find(|entry| entry.number == call.pending.call);
    (entry.expect("the filter parks only the calls of the table").begin)(scheduler, call)
        .or_else(|refusal| refusal.answer().map(Wait::from))
}

/// The answer that the kernel gets, for one that depends on the moment of the turn.
pub(crate) fn decide(scheduler: &mut Scheduler, call: Call, answer: Answer) -> Result<Answer, Obstacle> {
    match answer {
        Answer::Signal => Ok(signals::deliver(scheduler, call)),
        Answer::Complete(completion) => tcp::complete(scheduler, call, completion).or_else(Refusal::answer),
        other => Ok(other),
    }
}

/// The answer to a call whose thread has its turn. `None` if the wait goes on.
pub(crate) fn finish(scheduler: &Scheduler, call: Call, wait: &Wait) -> Result<Option<Answer>, Obstacle> {
    let has_happened = match &wait.awaited {
        Awaited::Descriptors(watches) => descriptors::is_any_ready(watches)?,
        Awaited::Child(children) => children.can_be_reaped(scheduler, call.process),
        Awaited::Turn | Awaited::Futex(_) | Awaited::Signal(_) => false,
    };
    let answer = if has_happened {
        wait.when_ready
    } else if wait.has_expired(&scheduler.clock) {
        wait.at_deadline
    } else if let Some(answer) = signals::interruption(scheduler, call, wait)? {
        answer
    } else {
        return Ok(None);
    };
    let rest = wait.deadline.map_or_default(|deadline| scheduler.clock.until(deadline));
    // Like the kernel, this ignores a timeout in read-only memory.
    let _ = match wait.rest {
        Some(Rest::OfSleep(_)) if answer == wait.at_deadline => Ok(()),
        Some(Rest::OfSleep(address) | Rest::Timespec(address)) => {
            call.write_time(address, TimeFormat::Timespec, rest)
        }
        Some(Rest::Timeval(address)) => call.write_time(address, TimeFormat::Timeval, rest),
        None => Ok(()),
    };
    Ok(Some(answer))
}

/// A call that only ends the turn of its thread.
fn take_turn(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Execute.into())
}

/// The result of a call that has succeeded without a wait.
fn returns(value: i64) -> Begun {
    Ok(Answer::Return(value).into())
}

fn unsupported(what: &'static str) -> Begun {
    Err(Obstacle::Unsupported(what).into())
}
