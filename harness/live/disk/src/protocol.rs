//! The messages between the harness and the server.
//!
//! The server's standard input is a socket with lines of JSON in both directions. The first line has the
//! rules. Its standard output is a socket on which it receives the FUSE device of each mount, and the
//! stream of each snapshot.

use std::io::{self, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize};

use crate::{Event, Pattern, Phase, UserId};

/// `ioctl` requests without an argument, for processes that have the mount but no `Control`.
pub(crate) const IOCTL_START: u32 = 0xd7_01;
pub(crate) const IOCTL_SYNC: u32 = 0xd7_02;
pub(crate) const IOCTL_UNSUPPORTED_FALLOCATE: u32 = 0xd7_03;

/// A command for the server, which is sent with a [`UserId`]. The methods of `Control` document the variants.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Mount,
    ExpectStart(Phase),
    SetRoot(u32),
    MarkReady,
    MarkDown,
    DelaySyncs(Option<(Duration, Duration)>, u64),
    FailSyncs(bool),
    MarkFailedSync,
    Classes,
    Arm(Vec<Pattern>),
    Disarm,
    SuspendPoints(bool),
    Interrupt,
    Crash(Option<u64>),
    Snapshot(u64),
    LimitSpace(Option<u64>),
    Check,
    ProcessId,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    Reply(Reply),
    Event(UserId, Event),
}

pub(crate) type Reply = Result<serde_json::Value, String>;

pub(crate) fn send(mut socket: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    socket.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

pub(crate) fn send_descriptor(socket: impl AsFd, descriptor: impl AsFd) -> io::Result<()> {
    let (mut space, descriptors) =
        ([MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))], [descriptor.as_fd()]);
    let mut buffer = SendAncillaryBuffer::new(&mut space);
    buffer.push(SendAncillaryMessage::ScmRights(&descriptors));
    sendmsg(socket, &[IoSlice::new(&[0])], &mut buffer, SendFlags::NOSIGNAL)?;
    Ok(())
}

pub(crate) fn receive_descriptor(socket: impl AsFd) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut buffer = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut buffer, RecvFlags::CMSG_CLOEXEC)?;
    let descriptor = match buffer.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(mut descriptors)) => descriptors.next(),
        _ => None,
    };
    descriptor.ok_or_else(|| io::Error::other("the descriptor did not arrive"))
}
