//! Whether this process can use the `tun` network, and what enables it.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::OnceLock;

use rashomon_linux::privileges::is_privileged;
use rashomon_linux::{doing, try_in_child};
use rashomon_process::Unsupported;
use rashomon_process::machine::{Isolation, Machine};
use rashomon_process::privileges::{Access, acquire};
use rustix::process::geteuid;

use super::connect;

/// Tries everything that the fabric needs: a network namespace with a device that carries packets, and a
/// process in a PID namespace. Like [`acquire`], it must be called while this process has a single thread.
pub fn try_out() -> io::Result<Access> {
    let access = acquire()?;
    let mut machine = Machine::start("check".to_owned(), Isolation::PidNamespace)?;
    let own = Ipv4Addr::new(10, 77, 0, 1);
    let other = Ipv4Addr::new(10, 77, 0, 2);
    let mut uplink = connect(&machine, own)?.wait()?;
    machine.run(move || UdpSocket::bind((own, 0))?.send_to(b"check", (other, 9)))?;
    uplink.expect_packet_for(other).map_err(doing("the TUN device does not pass packets on"))?;
    let mut process = machine.spawn(Command::new("true"), || {})?;
    let status = process.child.wait()?;
    machine.stop();
    if status.success() { Ok(access) } else { Err(io::Error::other(format!("`true` ended with {status}"))) }
}

/// Checks that the fabric would work after [`acquire`], without changing this process. `changes_user` says
/// whether a program has the key `user`. The first call must be made while this process has a single thread.
pub fn check(changes_user: bool) -> Result<(), Unsupported> {
    static RESULT: OnceLock<Result<Access, String>> = OnceLock::new();
    let result = RESULT.get_or_init(|| {
        if is_privileged() {
            try_out()
        } else {
            try_in_child(|| try_out().map(drop)).map(|()| Access::UserNamespace)
        }
        .map_err(|error| error.to_string())
    });
    if result.clone().map_err(Unsupported::Tun)? == Access::UserNamespace
        && changes_user
        && geteuid().is_root()
    {
        let reason = "root cannot switch to `user` in a user namespace; grant it SYS_ADMIN and NET_ADMIN, or run \
                      as an ordinary user";
        return Err(Unsupported::Tun(reason.to_owned()));
    }
    Ok(())
}
