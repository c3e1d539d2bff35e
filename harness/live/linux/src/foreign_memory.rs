//! Reads and writes the memory of another process. That needs the permission to trace it.

#![expect(unsafe_code, reason = "rustix has no `process_vm_readv`")]

use rustix::io::{Errno, Result};

use crate::last_errno;

/// Fills `bytes` from this address in the process of a thread.
pub fn read(thread: u32, address: u64, bytes: &mut [u8]) -> Result<()> {
    let own = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let foreign = range(address, bytes.len());
    // SAFETY: The kernel writes only to `bytes`, and checks the other address.
    let count =
        unsafe { libc::process_vm_readv(thread.cast_signed(), &raw const own, 1, &raw const foreign, 1, 0) };
    whole(count, bytes.len())
}

/// Writes `bytes` to this address in another process, in memory that the process itself may write to.
pub fn write(thread: u32, address: u64, bytes: &[u8]) -> Result<()> {
    let own = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let foreign = range(address, bytes.len());
    // SAFETY: The kernel only reads `bytes`, and checks the other address.
    let count =
        unsafe { libc::process_vm_writev(thread.cast_signed(), &raw const own, 1, &raw const foreign, 1, 0) };
    whole(count, bytes.len())
}

fn range(address: u64, length: usize) -> libc::iovec {
    libc::iovec { iov_base: std::ptr::without_provenance_mut(address as usize), iov_len: length }
}

fn whole(count: isize, length: usize) -> Result<()> {
    match usize::try_from(count) {
        Ok(count) if count == length => Ok(()),
        Ok(_) => Err(Errno::FAULT),
        Err(_) => Err(last_errno()),
    }
}
