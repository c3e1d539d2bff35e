//! Replacements for `getrandom` and `syscall`. The linker prefers them to those of libc.
//!
//! Allocators and locks call `syscall` too, so this code neither allocates nor locks.

#![expect(unsafe_code, reason = "it replaces functions of libc")]

use std::arch::asm;
use std::cell::Cell;

use libc::{c_long, c_uint};
use rashomon_core::Seed;

use crate::SEED;

/// Requests of at least this many bytes share one counter.
const LONG_REQUEST: usize = 65;
/// The kernel returns an error as a negative number, down to this one.
const LOWEST_ERROR: c_long = -4095;

thread_local! {
    /// The number of requests so far, by length. Some crates ask once per process, and so only in the first
    /// run. With one counter for all lengths, that would change the later draws of that run.
    static REQUESTS: [Cell<u64>; LONG_REQUEST + 1] = const { [const { Cell::new(0) }; LONG_REQUEST + 1] };
}

/// The bytes for the next request of this length.
fn draw(seed: Seed, length: usize) -> impl Iterator<Item = u8> {
    let number = REQUESTS.with(|requests| {
        let counter = &requests[length.min(LONG_REQUEST)];
        counter.replace(counter.get() + 1)
    });
    let seed = seed.split_number(length as u64).split_number(number);
    (0..).flat_map(move |word| seed.split_number(word).0.to_le_bytes()).take(length)
}

/// The standard library calls this, and so does the crate `getrandom` from version 0.3 on.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
    // SAFETY: the caller provides `length` writable bytes.
    unsafe { syscall(libc::SYS_getrandom, buffer as usize, length, flags as usize, 0, 0, 0) as isize }
}

/// Earlier versions of that crate call this, and so does rand 0.8.
///
/// The original is variadic. Both architectures pass variadic integers like fixed ones, and the kernel
/// ignores those that a call does not have.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: usize,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    if number == libc::SYS_getrandom
        && let Some(seed) = SEED.get()
    {
        for (offset, byte) in draw(seed, second).enumerate() {
            // SAFETY: the first two arguments of `getrandom` are a writable buffer and its length.
            unsafe { (first as *mut u8).add(offset).write(byte) };
        }
        return second as c_long;
    }
    let result: c_long;
    // SAFETY: this is the kernel's calling convention, and the caller is responsible for the arguments.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") first, in("rsi") second, in("rdx") third,
            in("r10") fourth, in("r8") fifth, in("r9") sixth,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
        #[cfg(target_arch = "aarch64")]
        asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") first => result,
            in("x1") second, in("x2") third, in("x3") fourth, in("x4") fifth, in("x5") sixth,
            options(nostack),
        );
    }
    if (LOWEST_ERROR..0).contains(&result) {
        // SAFETY: the location of `errno` is valid for as long as its thread runs.
        unsafe { *libc::__errno_location() = -result as i32 };
        return -1;
    }
    result
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tests check what other threads get")]
mod tests {
    use std::hash::{BuildHasher, RandomState};

    use super::*;
    use crate::seeded;

    fn hash() -> u64 {
        RandomState::new().hash_one(0)
    }

    fn bytes<const N: usize>() -> [u8; N] {
        let mut bytes = [0; N];
        // SAFETY: the buffer has this length.
        let length = unsafe { libc::syscall(libc::SYS_getrandom, bytes.as_mut_ptr(), N, 0) };
        assert_eq!(length, N as c_long);
        bytes
    }

    #[test]
    fn hashers_and_system_calls_follow_the_seed() {
        assert_eq!(seeded(Seed(1), hash), seeded(Seed(1), hash));
        assert_ne!(seeded(Seed(1), hash), seeded(Seed(2), hash));
        assert_eq!(seeded(Seed(1), bytes::<99>), seeded(Seed(1), bytes::<99>));
        seeded(Seed(1), || assert_ne!(bytes::<32>(), bytes::<32>()));
    }

    /// It looks the function up at run time, so the executable must export ours.
    #[test]
    fn the_crate_getrandom_follows_the_seed() {
        let draw = |seed| seeded(Seed(seed), || getrandom::u64().unwrap());
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }

    #[test]
    fn a_request_of_another_length_changes_nothing() {
        let after_another = || {
            bytes::<64>();
            bytes::<32>()
        };
        assert_eq!(seeded(Seed(1), after_another), seeded(Seed(1), bytes::<32>));
    }

    #[test]
    fn other_threads_keep_real_entropy() {
        let during = || seeded(Seed(1), || std::thread::spawn(hash).join().unwrap());
        assert_ne!(during(), during());
        let after = || {
            seeded(Seed(1), hash);
            bytes::<32>()
        };
        assert_ne!(std::thread::spawn(after).join().unwrap(), std::thread::spawn(after).join().unwrap());
    }

    #[test]
    fn other_system_calls_keep_their_errors() {
        // SAFETY: no descriptor has this number.
        assert_eq!(unsafe { libc::syscall(libc::SYS_close, -1) }, -1);
        assert_eq!(std::io::Error::last_os_error().raw_os_error(), Some(libc::EBADF));
    }
}
