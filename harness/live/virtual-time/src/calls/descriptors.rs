//! Calls that wait for descriptors. The harness polls copies of them, and lets the real call go on when it
//! will not wait any more.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rand::RngExt;
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat, fstatvfs, makedev};
use rustix::io::{Errno, Result, retry_on_intr};
use rustix::net::sockopt::{Timeout, socket_timeout};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};

use super::sockets::{self, tcp};
use super::{Begun, Call, environment};
use crate::clock::Deadline;
use crate::host::MAX_DATA;
use crate::threads::{Answer, Awaited, Interruption, Rest, Thread, Wait};
use crate::{Obstacle, Scheduler};

/// The longest delay of a sync, and of one in four writes to a file. Without delays, a kill would meet only
/// programs at rest.
const DISK_DELAY: Duration = Duration::from_millis(2);
/// More descriptors than Linux lets a process have by default.
const MAX_DESCRIPTORS: usize = 1 << 20;
/// The events that `poll` reports without being asked.
const FAILURES: PollFlags = PollFlags::ERR.union(PollFlags::HUP);

/// A copy of a program's descriptor, with the events that end a wait for it.
#[derive(Debug)]
pub(crate) struct Watch {
    file: OwnedFd,
    events: PollFlags,
}

impl Watch {
    pub(super) fn readable(file: OwnedFd) -> Watch {
        Watch { file, events: PollFlags::IN | FAILURES }
    }

    pub(super) fn writable(file: OwnedFd) -> Watch {
        Watch { file, events: PollFlags::OUT | FAILURES }
    }
}

impl Scheduler {
    /// A copy of a descriptor of a process.
    pub(super) fn descriptor(&self, process: u32, number: i32) -> Result<OwnedFd> {
        pidfd_getfd(&self.process(process).ok_or(Errno::SRCH)?.pidfd, number, PidfdGetfdFlags::empty())
    }

    fn disk_delay(&mut self, call: Call) -> Wait {
        self.end_dozes(call.process);
        let delay = self.choices.random_range(Duration::ZERO..DISK_DELAY);
        Wait { is_for_disk: true, ..Wait::delayed(Answer::Execute, self.clock.after(delay)) }
    }
}

/// Whether each of these descriptors is ready.
fn readiness<'a>(watches: impl Iterator<Item = &'a Watch> + Clone) -> Result<Vec<bool>> {
    let mut polled: Vec<PollFd<'_>> =
        watches.clone().map(|watch| PollFd::new(&watch.file, watch.events)).collect();
    retry_on_intr(|| rustix::event::poll(&mut polled, Some(&Timespec::default())))?;
    Ok(polled.iter().zip(watches).map(|(polled, watch)| polled.revents().intersects(watch.events)).collect())
}

pub(super) fn is_any_ready(watches: &[Watch]) -> Result<bool> {
    Ok(readiness(watches.iter())?.contains(&true))
}

/// Wakes the threads that wait for a descriptor that is ready. Returns whether there are any.
pub(crate) fn wake_ready(threads: &mut [Thread]) -> Result<bool> {
    let are_ready = readiness(threads.iter().flat_map(watches_of))?;
    let mut rest = &are_ready[..];
    for thread in threads {
        let own = rest.split_off(..watches_of(thread).len()).expect("each watch was polled");
        if let Some(wait) = thread.wait_mut() {
            wait.is_woken |= own.contains(&true);
        }
    }
    Ok(are_ready.contains(&true))
}

fn watches_of(thread: &Thread) -> &[Watch] {
    match thread.active_wait() {
        Some(Wait { awaited: Awaited::Descriptors(watches), .. }) => watches,
        _ => &[],
    }
}

pub(super) fn read(scheduler: &mut Scheduler, call: Call) -> Begun {
    receive(scheduler, call, 0, || Ok([call.argument(1), call.argument(2)]))
}

pub(super) fn readv(scheduler: &mut Scheduler, call: Call) -> Begun {
    // A read may fill less than all buffers.
    receive(scheduler, call, 0, || call.read_words(call.argument(1)))
}

pub(super) fn recvfrom(scheduler: &mut Scheduler, call: Call) -> Begun {
    receive(scheduler, call, call.int(3), || Err(Errno::INVAL))
}

pub(super) fn recvmsg(scheduler: &mut Scheduler, call: Call) -> Begun {
    receive(scheduler, call, call.int(2), || Err(Errno::INVAL))
}

/// Only an emulated socket needs this call to be parked, since it must report a reset.
pub(super) fn splice(scheduler: &mut Scheduler, call: Call) -> Begun {
    let Some((id, file)) = tcp::find(scheduler, call)? else { return Ok(Answer::Pass.into()) };
    let may_wait = call.argument(5) as u32 & libc::SPLICE_F_NONBLOCK == 0;
    tcp::read(scheduler, id, file, if may_wait { 0 } else { libc::MSG_DONTWAIT })
}

/// `buffer` returns the address and the length for random bytes.
fn receive(
    scheduler: &mut Scheduler,
    call: Call,
    flags: i32,
    buffer: impl Fn() -> Result<[u64; 2]>,
) -> Begun {
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let status = fstat(&file)?;
    match FileType::from_raw_mode(status.st_mode) {
        FileType::RegularFile | FileType::Directory => Ok(Answer::Pass.into()),
        // These are /dev/random and /dev/urandom.
        FileType::CharacterDevice if [makedev(1, 8), makedev(1, 9)].contains(&status.st_rdev) => {
            let [address, length] = buffer()?;
            environment::fill_randomly(scheduler, call, address, length)
        }
        FileType::Socket => match &scheduler.network {
            Some(network) if let Some(id) = network.find_socket(status.st_ino) => {
                tcp::read(scheduler, id, file, flags)
            }
            _ => await_input(scheduler, file, true, flags, Answer::Execute),
        },
        _ => await_input(scheduler, file, false, flags, Answer::Execute),
    }
}

/// Waits until a file is readable, unless its mode or these flags of `recv` forbid that.
pub(super) fn await_input(
    scheduler: &Scheduler,
    file: OwnedFd,
    is_socket: bool,
    flags: i32,
    answer: Answer,
) -> Begun {
    let mode = fcntl_getfl(&file)?;
    if mode & OFlags::ACCMODE == OFlags::WRONLY {
        return Err(Errno::BADF.into());
    }
    let may_wait = !mode.contains(OFlags::NONBLOCK) && flags & libc::MSG_DONTWAIT == 0;
    let timeout = if is_socket && may_wait { socket_timeout(&file, Timeout::Recv)? } else { None };
    let awaited = Awaited::Descriptors(vec![Watch::readable(file)]);
    if !may_wait {
        return Ok(Wait { at_deadline: answer, when_ready: answer, ..without_waiting(awaited) });
    }
    let interruption = if timeout.is_some() { Interruption::Fails } else { Interruption::Restarts };
    let wait = Wait::new(awaited, timeout.map(|time| scheduler.clock.after(time)), interruption);
    Ok(Wait { at_deadline: Answer::Fail(Errno::AGAIN), when_ready: answer, ..wait })
}

/// A call that only asks whether an event has happened. It is a short wait, so that polling lets time pass.
pub(super) fn without_waiting(awaited: Awaited) -> Wait {
    Wait { at_deadline: Answer::Execute, ..Wait::new(awaited, Some(Deadline::PAST), Interruption::Never) }
}

pub(super) fn write(scheduler: &mut Scheduler, call: Call) -> Begun {
    send(scheduler, call, 0)
}

/// A write with these flags of `send`.
pub(super) fn send(scheduler: &mut Scheduler, call: Call, flags: i32) -> Begun {
    let file = scheduler.descriptor(call.process, call.int(0))?;
    let status = fstat(&file)?;
    if let Some(network) = &mut scheduler.network
        && FileType::from_raw_mode(status.st_mode) == FileType::Socket
    {
        if let Some(id) = network.find_socket(status.st_ino) {
            return tcp::write(scheduler, id, file, flags);
        }
        if network.is_device(status.st_ino) {
            scheduler.update_network()?;
            return Ok(Answer::Pass.into());
        }
        sockets::check_peer(scheduler, call, &file)?;
    }
    if FileType::from_raw_mode(status.st_mode) != FileType::RegularFile || scheduler.is_harness(call.process)
    {
        return Ok(Answer::Pass.into());
    }
    super::files::note_write(scheduler, &status);
    if status.st_dev != scheduler.data.device {
        return Ok(Answer::Pass.into());
    }
    let disk = fstatvfs(&file)?;
    if (disk.f_blocks - disk.f_bfree) * disk.f_frsize > MAX_DATA {
        return Err(
            Obstacle::Limit(format!("the files of the nodes have more than {} MiB", MAX_DATA >> 20)).into()
        );
    }
    Ok(if scheduler.choices.random_ratio(1, 4) { scheduler.disk_delay(call) } else { Answer::Execute.into() })
}

pub(super) fn fsync(scheduler: &mut Scheduler, call: Call) -> Begun {
    if scheduler.is_harness(call.process) {
        return Ok(Answer::Pass.into());
    }
    scheduler.syncs += 1;
    Ok(scheduler.disk_delay(call))
}

pub(super) fn poll(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_list(scheduler, call, milliseconds(call.int(2)), Interruption::Fails)
}

pub(super) fn ppoll(scheduler: &mut Scheduler, call: Call) -> Begun {
    let wait = await_list(scheduler, call, call.timeout(2)?, with_mask(call, call.pointer(3))?)?;
    Ok(Wait { rest: call.pointer(2).map(Rest::Timespec), ..wait })
}

fn await_list(
    scheduler: &Scheduler,
    call: Call,
    timeout: Option<Duration>,
    interruption: Interruption,
) -> Begun {
    let count = usize::try_from(call.int(1)).ok().filter(|count| *count <= MAX_DESCRIPTORS);
    let mut list = call.read(call.argument(0), count.ok_or(Errno::INVAL)? * size_of::<libc::pollfd>())?;
    let mut watches = Vec::new();
    for entry in list.as_chunks_mut::<8>().0 {
        let [n0, n1, n2, n3, e0, e1, ..] = *entry;
        // A call that times out reports no events.
        entry[6..].fill(0);
        let number @ 0.. = i32::from_ne_bytes([n0, n1, n2, n3]) else { continue };
        let events = PollFlags::from_bits_retain(u16::from_ne_bytes([e0, e1])) | FAILURES;
        match scheduler.descriptor(call.process, number) {
            // The real call reports such a descriptor at once.
            Err(Errno::BADF) => return Ok(Answer::Execute.into()),
            file => watches.push(Watch { file: file?, events }),
        }
    }
    call.write(call.argument(0), &list)?;
    Ok(await_any(scheduler, watches, timeout, interruption))
}

pub(super) fn select(scheduler: &mut Scheduler, call: Call) -> Begun {
    let timeout = call.pointer(4).map(|address| call.read_words(address)).transpose()?;
    // Only this call accepts a fraction of more than a second.
    let timeout = timeout.map(|[seconds, micros]| match (seconds | micros).cast_signed() {
        0.. => Ok(Duration::from_secs(seconds).saturating_add(Duration::from_micros(micros))),
        _ => Err(Errno::INVAL),
    });
    let wait = await_sets(scheduler, call, timeout.transpose()?, Interruption::Fails)?;
    Ok(Wait { rest: call.pointer(4).map(Rest::Timeval), ..wait })
}

pub(super) fn pselect6(scheduler: &mut Scheduler, call: Call) -> Begun {
    let mask = call.pointer(5).map(|address| call.read_words(address)).transpose()?;
    let interruption = with_mask(call, mask.map(|[address]| address).filter(|address| *address != 0))?;
    let wait = await_sets(scheduler, call, call.timeout(4)?, interruption)?;
    Ok(Wait { rest: call.pointer(4).map(Rest::Timespec), ..wait })
}

fn await_sets(
    scheduler: &Scheduler,
    call: Call,
    timeout: Option<Duration>,
    interruption: Interruption,
) -> Begun {
    let count = usize::try_from(call.int(0)).map_err(|_| Errno::INVAL)?.min(MAX_DESCRIPTORS);
    let sets = [(1, PollFlags::IN | FAILURES), (2, PollFlags::OUT | PollFlags::ERR), (3, PollFlags::PRI)];
    let mut watches = Vec::new();
    for (position, events) in sets {
        let Some(address) = call.pointer(position) else { continue };
        let bits = call.read(address, count.div_ceil(8))?;
        for number in (0..count).filter(|number| bits[number / 8] >> (number % 8) & 1 == 1) {
            watches.push(Watch { file: scheduler.descriptor(call.process, number as i32)?, events });
        }
    }
    // The rest of the timeout is zero by then, so the real call only clears the sets.
    Ok(Wait { at_deadline: Answer::Execute, ..await_any(scheduler, watches, timeout, interruption) })
}

pub(super) fn epoll_wait(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_epoll(scheduler, call, milliseconds(call.int(3)), Interruption::Fails)
}

pub(super) fn epoll_pwait(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_epoll(scheduler, call, milliseconds(call.int(3)), with_mask(call, call.pointer(4))?)
}

pub(super) fn epoll_pwait2(scheduler: &mut Scheduler, call: Call) -> Begun {
    await_epoll(scheduler, call, call.timeout(3)?, with_mask(call, call.pointer(4))?)
}

fn await_epoll(
    scheduler: &Scheduler,
    call: Call,
    timeout: Option<Duration>,
    interruption: Interruption,
) -> Begun {
    let watch = Watch::readable(scheduler.descriptor(call.process, call.int(0))?);
    Ok(await_any(scheduler, vec![watch], timeout, interruption))
}

fn await_any(
    scheduler: &Scheduler,
    watches: Vec<Watch>,
    timeout: Option<Duration>,
    interruption: Interruption,
) -> Wait {
    let awaited = Awaited::Descriptors(watches);
    if timeout == Some(Duration::ZERO) {
        return without_waiting(awaited);
    }
    Wait::new(awaited, timeout.map(|time| scheduler.clock.after(time)), interruption)
}

/// A timeout in milliseconds. A negative one means none.
fn milliseconds(count: i32) -> Option<Duration> {
    u64::try_from(count).ok().map(Duration::from_millis)
}

/// What a signal does to a call that may have a set of blocked signals at this address.
fn with_mask(call: Call, address: Option<u64>) -> Result<Interruption> {
    let Some(address) = address else { return Ok(Interruption::Fails) };
    call.read_words(address).map(|[mask]| Interruption::Masked(mask))
}
