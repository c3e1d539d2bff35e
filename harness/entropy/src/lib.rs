//! Makes the entropy of one thread follow a seed, so that `HashMap` and `thread_rng` repeat.
//!
//! Both keep their state per thread, and seed it with the system call `getrandom`. So [`seeded`] starts a
//! fresh thread, and this crate replaces the two functions of libc that make this call. In all other threads
//! they pass their arguments to the kernel.
//!
//! This works on Linux, for x86-64 and ARM64. Elsewhere the thread gets the entropy of the operating system.

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
mod linux;

use std::cell::Cell;
use std::{panic, thread};

use rashomon_core::Seed;

/// The usual stack size of a main thread, in bytes.
const STACK_SIZE: usize = 8 << 20;

thread_local! {
    /// The seed of this thread's entropy. `None` for that of the operating system.
    static SEED: Cell<Option<Seed>> = const { Cell::new(None) };
}

/// Calls `run` in a fresh thread whose entropy follows `seed`, and waits for it. A panic is passed on.
pub fn seeded<T: Send>(seed: Seed, run: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_SIZE).spawn_scoped(scope, || {
            SEED.set(Some(seed.split("entropy")));
            run()
        });
        thread.expect("a thread can be started").join().unwrap_or_else(|cause| panic::resume_unwind(cause))
    })
}
