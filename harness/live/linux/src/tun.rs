//! A TUN device: a network interface whose packets a program reads and writes.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;

use rustix::ioctl::{Opcode, Updater, ioctl, opcode};
use rustix::net::{AddressFamily, SocketType, socket};

use crate::doing;

/// Maximum packet size, as with jumbo frames in a data centre. A message of a reference system fits into one
/// packet.
pub const MTU: i32 = 9000;
/// How many packets may wait until the switch reads them. The kernel drops and counts further ones.
const QUEUE: i32 = 5000;

const SET_INTERFACE: Opcode = opcode::write::<i32>(b'T', 202);
const SET_ADDRESS: Opcode = 0x8916;
const SET_NETMASK: Opcode = 0x891c;
const SET_MTU: Opcode = 0x8922;
const SET_QUEUE: Opcode = 0x8943;
const GET_FLAGS: Opcode = 0x8913;
const SET_FLAGS: Opcode = 0x8914;

/// Packets are IP packets, without a header in front.
const TUN_WITHOUT_HEADER: i16 = 0x1001;
const UP: i16 = 1;

/// The kernel's `struct ifreq`: an interface and a value.
#[repr(C)]
#[derive(Debug)]
struct InterfaceRequest {
    name: [u8; 16],
    value: [u8; 24],
}

impl InterfaceRequest {
    fn new(name: &str, value: &[u8]) -> InterfaceRequest {
        let mut request = InterfaceRequest { name: [0; 16], value: [0; 24] };
        request.name[..name.len()].copy_from_slice(name.as_bytes());
        request.value[..value.len()].copy_from_slice(value);
        request
    }

    /// An address, as a `struct sockaddr_in`.
    fn address(name: &str, address: Ipv4Addr) -> InterfaceRequest {
        let mut value = [0; 8];
        value[..2].copy_from_slice(&AddressFamily::INET.as_raw().to_ne_bytes());
        value[4..].copy_from_slice(&address.octets());
        InterfaceRequest::new(name, &value)
    }

    fn send<const OPCODE: Opcode>(&mut self, to: impl AsFd) -> io::Result<()> {
        #[expect(unsafe_code, reason = "rustix has no function for network interfaces")]
        // SAFETY: All opcodes of this module read or write a `struct ifreq`.
        unsafe {
            Ok(ioctl(to, Updater::<OPCODE, InterfaceRequest>::new(self))?)
        }
    }
}

/// Creates the interface `eth0` in the network namespace of the calling thread, and brings it and `lo` up.
///
/// Its packets can be read and written from any thread, without waiting.
pub fn create(address: Ipv4Addr) -> io::Result<File> {
    const NONBLOCK: i32 = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    let device = File::options()
        .read(true)
        .write(true)
        .custom_flags(NONBLOCK)
        .open("/dev/net/tun")
        .map_err(|error| unavailable(&error))?;
    InterfaceRequest::new("eth0", &TUN_WITHOUT_HEADER.to_ne_bytes())
        .send::<SET_INTERFACE>(&device)
        .map_err(doing("creating a TUN device"))?;
    let control = socket(AddressFamily::INET, SocketType::DGRAM, None)?;
    InterfaceRequest::address("eth0", address).send::<SET_ADDRESS>(&control)?;
    InterfaceRequest::address("eth0", Ipv4Addr::new(255, 255, 255, 0)).send::<SET_NETMASK>(&control)?;
    InterfaceRequest::new("eth0", &MTU.to_ne_bytes()).send::<SET_MTU>(&control)?;
    // In a user namespace this is not allowed. Then the queue keeps its default length of 500.
    if let Err(error) = InterfaceRequest::new("eth0", &QUEUE.to_ne_bytes()).send::<SET_QUEUE>(&control) {
        tracing::warn!("enlarging the queue of a TUN device: {error}");
    }
    bring_up(&control, "lo")?;
    bring_up(&control, "eth0")?;
    Ok(device)
}

/// Gives `lo` the packet size of `eth0`, in the network namespace of the calling thread. TCP takes the size
/// of its segments from `lo` even if a translated address then leads them through `eth0`.
pub fn limit_loopback() -> io::Result<()> {
    let control = socket(AddressFamily::INET, SocketType::DGRAM, None)?;
    InterfaceRequest::new("lo", &MTU.to_ne_bytes()).send::<SET_MTU>(&control)
}

/// Adds advice to an error from opening `/dev/net/tun`.
fn unavailable(error: &io::Error) -> io::Error {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "run as root, or let every user open it: `chmod 0666 /dev/net/tun`"
        }
        _ => "load the kernel's module with `modprobe tun`; a container gets it by `--device /dev/net/tun`",
    };
    io::Error::new(error.kind(), format!("/dev/net/tun cannot be opened: {error}; {remedy}"))
}

fn bring_up(control: impl AsFd, name: &str) -> io::Result<()> {
    let mut request = InterfaceRequest::new(name, &[]);
    request.send::<GET_FLAGS>(&control)?;
    let flags = i16::from_ne_bytes([request.value[0], request.value[1]]) | UP;
    InterfaceRequest::new(name, &flags.to_ne_bytes()).send::<SET_FLAGS>(&control)
}
