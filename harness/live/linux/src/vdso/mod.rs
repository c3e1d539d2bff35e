//! Skews the wall clock of a running program by patching its vDSO.
//!
//! The vDSO is a small library that the kernel maps into every process, and that reads the time without a
//! system call. The C library, Go and Java all use it. Its pages are copied on write, so a patch affects no
//! other process. [`Vdso::set`] copies the functions of `skewed_clock.s` into unused space after the
//! library's code, and patches each wall clock function to jump there.
//!
//! A forked process inherits the patch. After `exec`, a process has a new, unpatched vDSO.
//!
//! [`virtual_clock`] replaces all clocks in the same way.

#![expect(
    unsafe_code,
    reason = "the bytes of assembled code lie between symbols, which only unsafe code can read"
)]

mod go;
pub mod virtual_clock;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::fork::StoppedChild;
use crate::{read_only, tree};

/// Size of a jump instruction in bytes.
const JUMP: usize = 5;
/// Size of the mark in the parameters, in bytes.
const MARK_BYTES: usize = 8;
/// Maximum number of simultaneous strobes. A strobe makes a clock jump back and forth periodically.
pub const MAX_STROBES: usize = 4;

/// Marks a read of a skewed clock. The injected code passes this value as a third argument to
/// `clock_gettime`. The kernel ignores that argument, but a seccomp filter can see it.
pub const MARK: u32 = 0x7261_7368;

#[cfg(target_arch = "x86_64")]
mod code {
    core::arch::global_asm!(include_str!("skewed_clock.s"));

    unsafe extern "C" {
        #[link_name = "rashomon_vdso_begin"]
        static BEGIN: [u8; 0];
        #[link_name = "rashomon_vdso_clock_gettime"]
        static CLOCK_GETTIME: [u8; 0];
        #[link_name = "rashomon_vdso_gettimeofday"]
        static GETTIMEOFDAY: [u8; 0];
        #[link_name = "rashomon_vdso_time"]
        static TIME: [u8; 0];
        #[link_name = "rashomon_vdso_parameters"]
        static PARAMETERS: [u8; 0];
        #[link_name = "rashomon_vdso_end"]
        static END: [u8; 0];
    }

    /// The code with its parameters.
    pub(super) fn bytes() -> &'static [u8] {
        let (begin, length) = (&raw const BEGIN, (&raw const END).addr() - (&raw const BEGIN).addr());
        // SAFETY: the assembler placed both symbols around one read-only range of initialised bytes.
        unsafe { std::slice::from_raw_parts(begin.cast(), length) }
    }

    /// The functions of the vDSO that are replaced, and where the code for each begins.
    pub(super) fn functions() -> [(&'static str, usize); 3] {
        let offset = |symbol: *const [u8; 0]| symbol.addr() - (&raw const BEGIN).addr();
        [
            ("__vdso_clock_gettime", offset(&raw const CLOCK_GETTIME)),
            ("__vdso_gettimeofday", offset(&raw const GETTIMEOFDAY)),
            ("__vdso_time", offset(&raw const TIME)),
        ]
    }

    pub(super) fn parameters() -> usize {
        (&raw const PARAMETERS).addr() - (&raw const BEGIN).addr()
    }
}

#[cfg(not(target_arch = "x86_64"))]
mod code {
    pub(super) fn bytes() -> &'static [u8] {
        &[]
    }

    pub(super) fn functions() -> [(&'static str, usize); 0] {
        []
    }

    pub(super) fn parameters() -> usize {
        0
    }
}

/// The clock error, as `skewed_clock.s` reads it. Times are in nanoseconds of the true wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Parameters {
    /// How far the clock is ahead without drift and strobes.
    pub ahead: i64,
    /// When the drift began.
    pub since: i64,
    /// The nanoseconds that the clock gains per true nanosecond, as a fixed-point number with 32 fractional
    /// bits.
    pub drift: i64,
    /// When the phases of the strobes begin.
    pub epoch: i64,
    /// Each strobe's phase length, and how far the clock is ahead in every second phase.
    pub strobes: [Option<(i64, i64)>; MAX_STROBES],
}

impl Parameters {
    fn bytes(&self) -> Vec<u8> {
        let fixed = [i64::from(MARK), self.ahead, self.since, self.drift, self.epoch];
        let strobes = self.strobes.iter().flat_map(|strobe| <[i64; 2]>::from(strobe.unwrap_or((1, 0))));
        fixed.into_iter().chain(strobes).flat_map(i64::to_le_bytes).collect()
    }
}

/// The vDSO that the running kernel gives to every process of this architecture.
#[derive(Debug)]
pub struct Vdso {
    image: Vec<u8>,
    functions: Vec<Function>,
    /// The offset of the injected code.
    room: usize,
}

/// A function that is replaced.
#[derive(Debug)]
struct Function {
    offset: usize,
    /// The jump that overwrites the function's first bytes.
    jump: [u8; JUMP],
}

impl Vdso {
    /// Reads the vDSO of this process. The error says why clocks cannot be made wrong on this machine.
    pub fn read() -> Result<Vdso, String> {
        Vdso::with_room(code::bytes(), &code::functions())
    }

    /// Finds room for `code`. Each of the `functions` has the offset of its replacement in that code.
    fn with_room(code: &[u8], functions: &[(&str, usize)]) -> Result<Vdso, String> {
        if code.is_empty() {
            return Err("the clocks of programs can be changed on x86-64 only".to_owned());
        }
        let own = Mapping::find("/proc/self".as_ref())
            .map_err(|error| format!("this process has no vDSO: {error}"))?;
        let image =
            own.read().map_err(|error| format!("the vDSO of this process cannot be read: {error}"))?;
        let elf = Elf(&image);
        let room = elf.end().ok_or("the vDSO is not an ELF library")?.next_multiple_of(64);
        if room + code.len() > image.len() {
            return Err(format!("the vDSO has no room for {} bytes of code", code.len()));
        }
        let functions = functions.iter().map(|(name, code)| {
            let offset = elf.function(name).ok_or_else(|| format!("the vDSO has no function {name}"))?;
            let distance = (room + code) as i32 - (offset + JUMP) as i32;
            let mut jump = [0xe9, 0, 0, 0, 0];
            jump[1..].copy_from_slice(&distance.to_le_bytes());
            Ok(Function { offset, jump })
        });
        let functions = functions.collect::<Result<_, String>>()?;
        Ok(Vdso { image, functions, room })
    }

    /// Changes the clock of a child process, to find out whether this machine allows that.
    pub fn try_out(&self) -> io::Result<()> {
        self.set(StoppedChild::fork()?.pid(), Some(&Parameters::default()))
    }

    /// Sets the clock error of a process; `None` restores the true clock. Every thread of the process must be
    /// stopped.
    ///
    /// Returns an error if a thread is just entering one of the functions. Then nothing was changed, and the
    /// caller can try again. Injected code is never removed, since a thread may be executing it.
    pub fn set(&self, pid: i32, wanted: Option<&Parameters>) -> io::Result<()> {
        let mapping = self.mapping(pid)?;
        let is_changed = self.is_changed(&mapping)?;
        let parameters = wanted.copied().unwrap_or_default().bytes();
        let mut changes = Vec::new();
        if !is_changed && wanted.is_some() {
            if self.is_entered(pid, &mapping)? {
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, "a thread is just reading the time"));
            }
            changes.push((mapping.address(self.room), code::bytes()));
        }
        if is_changed || wanted.is_some() {
            changes.push((mapping.address(self.room + code::parameters()), &parameters));
        }
        for function in &self.functions {
            let beginning = if wanted.is_some() { &function.jump } else { self.original(function) };
            changes.push((mapping.address(function.offset), beginning));
        }
        read_only::write(pid, &changes)
    }

    /// Whether a process has the `wanted` clock error, or the true clock for `None`.
    pub fn shows(&self, pid: i32, wanted: Option<&Parameters>) -> io::Result<bool> {
        let mapping = self.mapping(pid)?;
        if !self.is_changed(&mapping)? {
            return Ok(wanted.is_none());
        }
        let Some(wanted) = wanted.map(Parameters::bytes) else { return Ok(false) };
        let mut current = vec![0; wanted.len()];
        mapping.memory.read_exact_at(&mut current, mapping.address(self.room + code::parameters()))?;
        // Skip the leading mark, which is cleared after the first read.
        Ok(current[MARK_BYTES..] == wanted[MARK_BYTES..])
    }

    /// Stops a process from passing [`MARK`] when it reads the clock. Only a single byte is written, so the
    /// process may keep running if [`read_only::write`] allows that.
    pub fn unmark(&self, pid: i32) -> io::Result<()> {
        let mapping = self.mapping(pid)?;
        let (address, mut mark) = (mapping.address(self.room + code::parameters()), [0]);
        mapping.memory.read_exact_at(&mut mark, address)?;
        if mark != [0] && self.is_changed(&mapping)? {
            read_only::write(pid, &[(address, &[0])])
        } else {
            Ok(())
        }
    }

    /// Finds the vDSO of a process, and checks that it matches `self`.
    fn mapping(&self, pid: i32) -> io::Result<Mapping> {
        let thread = tree::thread_folders(pid).next().ok_or(io::ErrorKind::NotFound)?;
        let mapping = Mapping::find(&thread)?;
        let image = mapping.read()?;
        let unchanged = |range: std::ops::Range<usize>| image.get(range.clone()) == self.image.get(range);
        let mut from = 0;
        let mut same = image.len() == self.image.len();
        let mut functions: Vec<&Function> = self.functions.iter().collect();
        functions.sort_unstable_by_key(|function| function.offset);
        for function in functions {
            same &= unchanged(from..function.offset);
            from = function.offset + JUMP;
        }
        if same && unchanged(from..self.room) {
            return Ok(mapping);
        }
        let reason = "its vDSO is not that of a 64-bit program, or another tool has changed it";
        Err(io::Error::new(io::ErrorKind::Unsupported, reason))
    }

    fn original(&self, function: &Function) -> &[u8] {
        &self.image[function.offset..function.offset + JUMP]
    }

    /// Whether any function begins with a jump.
    fn is_changed(&self, mapping: &Mapping) -> io::Result<bool> {
        for function in &self.functions {
            let mut beginning = [0; JUMP];
            mapping.memory.read_exact_at(&mut beginning, mapping.address(function.offset))?;
            if beginning != self.original(function) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a thread is stopped within the bytes that a jump will overwrite. That thread would resume in
    /// the middle of the new instruction.
    fn is_entered(&self, pid: i32, mapping: &Mapping) -> io::Result<bool> {
        for thread in tree::thread_folders(pid) {
            let state = std::fs::read_to_string(thread.join("syscall"))?;
            let counter = state.split_whitespace().last().and_then(|word| word.strip_prefix("0x"));
            // The file says `running` if the thread has not stopped yet.
            let Some(counter) = counter.and_then(|digits| u64::from_str_radix(digits, 16).ok()) else {
                return Ok(true);
            };
            let inside = |function: &Function| {
                let begin = mapping.address(function.offset);
                (begin + 1..begin + JUMP as u64).contains(&counter)
            };
            if self.functions.iter().any(inside) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The vDSO in the memory of a process.
#[derive(Debug)]
struct Mapping {
    memory: File,
    begin: u64,
    length: usize,
}

impl Mapping {
    fn find(folder: &Path) -> io::Result<Mapping> {
        let maps = std::fs::read(folder.join("maps"))?;
        let maps = String::from_utf8_lossy(&maps);
        let range = maps.lines().find(|line| line.ends_with("[vdso]")).and_then(|line| {
            let (begin, end) = line.split(' ').next()?.split_once('-')?;
            Some((u64::from_str_radix(begin, 16).ok()?, u64::from_str_radix(end, 16).ok()?))
        });
        let (begin, end) =
            range.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no vDSO is mapped"))?;
        let memory = File::open(folder.join("mem"))?;
        Ok(Mapping { memory, begin, length: (end - begin) as usize })
    }

    fn address(&self, offset: usize) -> u64 {
        self.begin + offset as u64
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let mut image = vec![0; self.length];
        self.memory.read_exact_at(&mut image, self.begin)?;
        Ok(image)
    }
}

/// A minimal parser for a 64-bit ELF library in memory.
struct Elf<'a>(&'a [u8]);

impl Elf<'_> {
    fn number<const BYTES: usize>(&self, offset: usize) -> Option<usize> {
        let bytes = self.0.get(offset..offset.checked_add(BYTES)?)?;
        let number = bytes.iter().rev().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
        usize::try_from(number).ok()
    }

    /// The offsets of its program headers with this type.
    fn headers(&self, wanted: usize) -> impl Iterator<Item = usize> {
        let (table, count) = (self.number::<8>(32).unwrap_or(0), self.number::<2>(56).unwrap_or(0));
        (0..count)
            .map(move |index| table + index * 56)
            .filter(move |header| self.number::<4>(*header) == Some(wanted))
    }

    /// The end offset of the loaded code and data.
    fn end(&self) -> Option<usize> {
        const PT_LOAD: usize = 1;
        self.headers(PT_LOAD)
            .filter_map(|header| Some(self.number::<8>(header + 16)? + self.number::<8>(header + 40)?))
            .max()
    }

    /// The value of an entry of the dynamic section.
    fn dynamic(&self, tag: usize) -> Option<usize> {
        const PT_DYNAMIC: usize = 2;
        let section = self.headers(PT_DYNAMIC).next()?;
        let (begin, size) = (self.number::<8>(section + 16)?, self.number::<8>(section + 40)?);
        let entry = (begin..begin + size).step_by(16).find(|entry| self.number::<8>(*entry) == Some(tag))?;
        self.number::<8>(entry + 8)
    }

    /// The address of a function that it exports.
    fn function(&self, name: &str) -> Option<usize> {
        const DT_STRTAB: usize = 5;
        const DT_SYMTAB: usize = 6;
        let (names, symbols) = (self.dynamic(DT_STRTAB)?, self.dynamic(DT_SYMTAB)?);
        // The symbol table ends where the string table begins, since the linker places them next to each
        // other.
        let symbol = (symbols..names).step_by(24).find(|symbol| {
            let begin = self.number::<4>(*symbol).map(|offset| names + offset);
            let rest = begin.and_then(|begin| self.0.get(begin..)).unwrap_or_default();
            rest.strip_prefix(name.as_bytes()).is_some_and(|rest| rest.first() == Some(&0))
        })?;
        self.number::<8>(symbol + 8)
    }
}
