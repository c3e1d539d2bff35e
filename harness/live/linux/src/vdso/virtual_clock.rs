//! Lets all clocks of a program show a time that another process sets.
//!
//! The functions of `virtual_clock.s` replace those of the vDSO. They read a page of shared memory, so a
//! reading needs no system call.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::ptr::NonNull;
use std::sync::atomic::AtomicU64;

use rustix::fs::{MemfdFlags, SealFlags};
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};

use super::{JUMP, Vdso, go};
use crate::{foreign_memory, read_only};

/// The first reading of a program calls `clock_gettime` for this clock. The call must return a descriptor of
/// the [`ClockPage`].
pub const PAGE_REQUEST: u32 = super::MARK;
/// A bit for the id of each clock that shows the time of day. All others show the monotonic time.
pub const WALL_CLOCKS: u32 = 1 << libc::CLOCK_REALTIME
    | 1 << libc::CLOCK_REALTIME_COARSE
    | 1 << libc::CLOCK_REALTIME_ALARM
    | 1 << libc::CLOCK_TAI;

const PAGE: usize = 4096;

#[cfg(target_arch = "x86_64")]
mod code {
    core::arch::global_asm!(
        include_str!("virtual_clock.s"),
        page_request = const super::PAGE_REQUEST,
        wall_clocks = const super::WALL_CLOCKS,
    );

    unsafe extern "C" {
        #[link_name = "rashomon_virtual_begin"]
        static BEGIN: [u8; 0];
        #[link_name = "rashomon_virtual_clock_gettime"]
        static CLOCK_GETTIME: [u8; 0];
        #[link_name = "rashomon_virtual_gettimeofday"]
        static GETTIMEOFDAY: [u8; 0];
        #[link_name = "rashomon_virtual_time"]
        static TIME: [u8; 0];
        #[link_name = "rashomon_virtual_getcpu"]
        static GETCPU: [u8; 0];
        #[link_name = "rashomon_virtual_getrandom"]
        static GETRANDOM: [u8; 0];
        #[link_name = "rashomon_virtual_now"]
        static NOW: [u8; 0];
        #[link_name = "rashomon_virtual_end"]
        static END: [u8; 0];
    }

    pub(super) fn bytes() -> &'static [u8] {
        let (begin, length) = (&raw const BEGIN, (&raw const END).addr() - (&raw const BEGIN).addr());
        // SAFETY: The assembler placed both symbols around one read-only range of initialised bytes.
        unsafe { std::slice::from_raw_parts(begin.cast(), length) }
    }

    /// Where the function begins that returns the monotonic time in nanoseconds.
    pub(super) fn now() -> usize {
        (&raw const NOW).addr() - (&raw const BEGIN).addr()
    }

    /// The functions that are replaced, and where the code for each begins.
    pub(super) fn functions() -> Vec<(&'static str, usize)> {
        let offset = |symbol: *const [u8; 0]| symbol.addr() - (&raw const BEGIN).addr();
        vec![
            ("__vdso_clock_gettime", offset(&raw const CLOCK_GETTIME)),
            ("__vdso_gettimeofday", offset(&raw const GETTIMEOFDAY)),
            ("__vdso_time", offset(&raw const TIME)),
            ("__vdso_getcpu", offset(&raw const GETCPU)),
            ("__vdso_getrandom", offset(&raw const GETRANDOM)),
        ]
    }
}

#[cfg(not(target_arch = "x86_64"))]
mod code {
    pub(super) fn bytes() -> &'static [u8] {
        &[]
    }

    pub(super) fn now() -> usize {
        0
    }

    pub(super) fn functions() -> Vec<(&'static str, usize)> {
        Vec::new()
    }
}

/// What the clocks of a program show, in nanoseconds.
#[derive(Debug)]
#[repr(C)]
pub struct Readings {
    /// The monotonic time.
    pub now: AtomicU64,
    /// A thread that reads a later time calls `sched_yield` first.
    pub limit: AtomicU64,
    /// What the wall clock adds to the monotonic time.
    pub wall_offset: AtomicU64,
    /// How far each reading moves the clock.
    pub step: AtomicU64,
    /// How often the wall clock was read.
    pub wall_readings: AtomicU64,
}

/// [`Readings`] in memory that programs can map.
#[derive(Debug)]
pub struct ClockPage {
    file: File,
    readings: NonNull<Readings>,
}

// SAFETY: The mapping belongs to no thread, and has only atomic values.
unsafe impl Send for ClockPage {}

impl ClockPage {
    /// A page whose readings are zero.
    pub fn new() -> io::Result<ClockPage> {
        let file =
            File::from(rustix::fs::memfd_create("clock", MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING)?);
        file.set_len(PAGE as u64)?;
        // A program that cut the file short would crash this process.
        rustix::fs::fcntl_add_seals(&file, SealFlags::SHRINK)?;
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: The kernel chooses the address, so no other mapping is replaced.
        let address = unsafe { mmap(std::ptr::null_mut(), PAGE, access, MapFlags::SHARED, &file, 0)? };
        Ok(ClockPage { file, readings: NonNull::new(address.cast()).expect("no mapping begins at 0") })
    }

    /// The readings, which the programs change too.
    pub fn readings(&self) -> &Readings {
        // SAFETY: The page is mapped as long as `self` lives, and any bytes are valid readings.
        unsafe { self.readings.as_ref() }
    }
}

impl AsFd for ClockPage {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl Drop for ClockPage {
    fn drop(&mut self) {
        // SAFETY: No reference to the readings outlives `self`.
        let _ = unsafe { munmap(self.readings.as_ptr().cast(), PAGE) };
    }
}

/// The change of the vDSO that makes a program read a [`ClockPage`].
#[derive(Debug)]
pub struct Patch(Vdso);

impl Patch {
    /// Fits the patch to the vDSO of this machine. The error says why that is not possible.
    pub fn new() -> Result<Patch, String> {
        let mut functions = code::functions();
        let vdso = Vdso::with_room(code::bytes(), &functions).or_else(|_| {
            // Linux before 6.11 has no `getrandom` there.
            functions.pop();
            Vdso::with_room(code::bytes(), &functions)
        });
        vdso.map(Patch)
    }

    /// Patches the process of a thread, unless that was done since its last `exec`. Returns whether it has.
    /// It also replaces the random bytes that the kernel gives to a new program, and the
    /// function with which Go reads the processor's counter.
    ///
    /// No thread of the process may run meanwhile.
    pub fn install(&self, thread: u32, random: impl FnOnce() -> [u8; 16]) -> io::Result<bool> {
        let Patch(vdso) = self;
        let vector = fs::read(format!("/proc/{thread}/auxv"))?;
        let entry = |key: u64| {
            let mut pairs = vector.as_chunks::<8>().0.as_chunks::<2>().0.iter();
            let found = pairs.find(|[name, _]| u64::from_ne_bytes(*name) == key);
            found
                .map(|[_, value]| u64::from_ne_bytes(*value))
                .ok_or_else(|| io::Error::other("it has no vDSO"))
        };
        let begin = entry(libc::AT_SYSINFO_EHDR)?;
        let mut beginning = [0; JUMP];
        foreign_memory::read(thread, begin + vdso.functions[0].offset as u64, &mut beginning)?;
        if beginning == vdso.functions[0].jump {
            return Ok(false);
        }
        // The name of the program is the last text on its stack, and the kernel leaves a word free above it.
        let slot = (entry(libc::AT_EXECFN)? | (PAGE as u64 - 1)) - 7;
        let instructions = &code::bytes()[..code::bytes().len() - size_of_val(&slot)];
        let code = [instructions, &slot.to_ne_bytes()].concat();
        let jumps =
            vdso.functions.iter().map(|function| (begin + function.offset as u64, &function.jump[..]));
        let mut changes: Vec<(u64, &[u8])> = jumps.chain([(begin + vdso.room as u64, &code[..])]).collect();
        let (start, ticks) =
            (entry(libc::AT_ENTRY)?, go::ticks_from(begin + (vdso.room + code::now()) as u64));
        changes.extend(go::find_ticks(thread).map(|offset| (start.wrapping_add(offset), &ticks[..])));
        read_only::write(thread.cast_signed(), &changes)?;
        foreign_memory::write(thread, entry(libc::AT_RANDOM)?, &random())?;
        Ok(true)
    }
}
