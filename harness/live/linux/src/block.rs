//! Attaches loop devices, and shuts down an ext4 file system as a power failure would.

#![expect(unsafe_code, reason = "no safe wrapper of these requests exists among the dependencies")]

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::path::PathBuf;

/// The device that finds a free loop device.
pub const LOOP_CONTROL: &str = "/dev/loop-control";
// Requests of `linux/loop.h` and `linux/fs.h`.
const LOOP_CTL_GET_FREE: libc::Ioctl = 0x4c82;
const LOOP_CONFIGURE: libc::Ioctl = 0x4c0a;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const SHUTDOWN: libc::Ioctl = 0x8004_587d_u32 as libc::Ioctl;
const WITH_JOURNAL: u32 = 1;
const WITHOUT_JOURNAL: u32 = 2;

fn succeeded(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// `struct loop_config` of `linux/loop.h`.
#[derive(Default)]
#[repr(C)]
struct LoopConfig {
    fd: u32,
    block_size: u32,
    info: LoopInfo,
    reserved: [u64; 8],
}

/// `struct loop_info64`. The 64-byte names are split in two, since only arrays of up to 32 elements implement
/// `Default`.
#[derive(Default)]
#[repr(C)]
struct LoopInfo {
    device: u64,
    inode: u64,
    real_device: u64,
    offset: u64,
    size_limit: u64,
    number: u32,
    encrypt_type: u32,
    encrypt_key_size: u32,
    flags: u32,
    file_name: [[u8; 32]; 2],
    crypt_name: [[u8; 32]; 2],
    encrypt_key: [u8; 32],
    init: [u64; 2],
}

const _: () = assert!(size_of::<LoopConfig>() == 304 && std::mem::offset_of!(LoopConfig, info.flags) == 60);

/// Attaches a loop device to a file. The kernel detaches it after its last use.
pub fn attach(image: &File) -> io::Result<(File, PathBuf)> {
    let control = OpenOptions::new().read(true).write(true).open(LOOP_CONTROL)?;
    let info = LoopInfo { flags: LO_FLAGS_AUTOCLEAR, ..LoopInfo::default() };
    let config = LoopConfig { fd: image.as_raw_fd().cast_unsigned(), info, ..LoopConfig::default() };
    loop {
        // SAFETY: this request has no argument.
        let number = succeeded(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE) })?;
        let path = PathBuf::from(format!("/dev/loop{number}"));
        let device = OpenOptions::new().read(true).write(true).open(&path)?;
        // SAFETY: the kernel reads a `struct loop_config` from the given address during the call.
        match succeeded(unsafe { libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE, &raw const config) }) {
            Ok(_) => return Ok((device, path)),
            // Another process has taken the device in the meantime.
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {}
            Err(error) => return Err(error),
        }
    }
}

/// Stops all writes of the ext4 file system that contains `file`, without writing data back.
pub fn shut_down(file: &File, commits_journal: bool) -> io::Result<()> {
    let flags = if commits_journal { WITH_JOURNAL } else { WITHOUT_JOURNAL };
    // SAFETY: the kernel reads a number from the given address during the call.
    succeeded(unsafe { libc::ioctl(file.as_raw_fd(), SHUTDOWN, &raw const flags) }).map(drop)
}
