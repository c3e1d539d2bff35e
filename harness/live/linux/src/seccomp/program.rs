//! Compiles rules to the BPF program of a filter.
//!
//! The crate `seccompiler` has neither notifications nor several actions in one filter, and `libseccomp`
//! needs a C library.

use std::io;
use std::mem::offset_of;

use libc::{SECCOMP_RET_ALLOW, seccomp_data, sock_filter, sock_fprog};

/// The architecture of the system calls, as `linux/audit.h` numbers it.
const ARCHITECTURE: u32 = if cfg!(target_arch = "x86_64") { 0xc000_003e } else { 0xc000_00b7 };

/// Selects system calls.
#[derive(Clone, Copy, Debug)]
pub struct Rule {
    /// The number of the system call.
    pub call: libc::c_long,
    /// The 0-based index of an argument, and a condition on its low 32 bits.
    pub argument: Option<(usize, Condition)>,
}

/// A condition on an argument.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    /// The argument has any of these bits set.
    AnyBit(u32),
    /// The argument equals this number.
    Equals(u32),
    /// The argument is greater than this number.
    Above(u32),
}

/// A filter in which the first matching rule decides. A call that matches no rule is allowed.
///
/// An action is one of the constants `SECCOMP_RET_*`.
pub(super) struct Program(Vec<sock_filter>);

impl Program {
    /// `foreign` is the action for the calls of another architecture, such as those of 32-bit programs.
    pub(super) fn new(foreign: u32) -> Program {
        Program(vec![
            load(offset_of!(seccomp_data, arch)),
            sock_filter { jt: 1, ..skip_unless(libc::BPF_JEQ, ARCHITECTURE, 0) },
            result(foreign),
            load(offset_of!(seccomp_data, nr)),
        ])
    }

    pub(super) fn add(&mut self, Rule { call, argument }: Rule, action: u32) {
        let Some((position, condition)) = argument else {
            self.0.extend([skip_unless(libc::BPF_JEQ, call as u32, 1), result(action)]);
            return;
        };
        let (comparison, number) = match condition {
            Condition::AnyBit(bits) => (libc::BPF_JSET, bits),
            Condition::Equals(number) => (libc::BPF_JEQ, number),
            Condition::Above(number) => (libc::BPF_JGT, number),
        };
        self.0.extend([
            skip_unless(libc::BPF_JEQ, call as u32, 4),
            // Both architectures are little-endian, so the low 32 bits come first.
            load(offset_of!(seccomp_data, args) + position * size_of::<u64>()),
            skip_unless(comparison, number, 1),
            result(action),
            load(offset_of!(seccomp_data, nr)),
        ]);
    }

    /// Adds a rule for all calls with a higher number than `last`.
    pub(super) fn add_calls_above(&mut self, last: u32, action: u32) {
        self.0.extend([skip_unless(libc::BPF_JGT, last, 1), result(action)]);
    }

    /// Installs the filter in this thread. Returns the result of `seccomp`, which depends on the flags.
    #[expect(unsafe_code, reason = "no safe wrapper of seccomp exists among the dependencies")]
    pub(super) fn install(&self, flags: libc::c_ulong) -> io::Result<i32> {
        let mut instructions = self.0.clone();
        instructions.push(result(SECCOMP_RET_ALLOW));
        let program = sock_fprog { len: instructions.len() as u16, filter: instructions.as_mut_ptr() };
        // Without `SPEC_ALLOW`, older kernels turn on a Spectre mitigation that slows down every filtered
        // process.
        let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: The kernel reads the instructions, which outlive the call.
        let result = unsafe {
            libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program)
        };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result as i32) }
    }
}

fn statement(code: u32, k: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k }
}

/// Continues with the next instruction if the comparison holds, and otherwise skips `count` instructions.
fn skip_unless(comparison: u32, number: u32, count: u8) -> sock_filter {
    sock_filter { jf: count, ..statement(libc::BPF_JMP | comparison | libc::BPF_K, number) }
}

fn load(offset: usize) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32)
}

fn result(action: u32) -> sock_filter {
    statement(libc::BPF_RET | libc::BPF_K, action)
}
