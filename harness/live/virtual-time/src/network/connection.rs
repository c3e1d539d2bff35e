//! One end of a connection. It moves bytes between the protocol and our end of the program's pair of sockets.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::{Errno, Result};
use rustix::net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown};
use smoltcp::socket::tcp::State;

use super::options::Options;
use super::stack::{ACK_DELAY, Ends, Protocol, Stack};

/// While a socket connects, it has sent this many bytes to our end, so that it is not writable.
pub(super) const BALLAST: usize = 64 << 10;
/// How long Linux tries to open a connection.
const OPENING: Duration = Duration::from_secs(127);
/// How long Linux waits for the end of the peer's data, after the program has closed its socket.
const ORPHAN: Duration = Duration::from_mins(1);

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each direction has its own states")]
pub(super) struct Connection {
    pub(super) ends: Ends,
    pub(super) end: OwnedFd,
    protocol: Protocol,
    pub(super) is_opening: bool,
    /// Whether our end has [`BALLAST`].
    has_ballast: bool,
    /// Whether the program may have written something.
    pub(super) may_have_output: bool,
    /// Whether the program can neither send nor get anything more.
    pub(super) is_orphan: bool,
    /// Whether the peer has sent all its data.
    has_all_input: bool,
    /// The data that has arrived, and for which the program's socket has no room yet.
    input: Vec<u8>,
    /// The last packet of the peer, or the later time since which it owes an answer.
    silent_since: Duration,
}

/// What a connection needs to know besides its own state.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) now: Duration,
    pub(super) options: &'a Options,
    /// How long the machine retransmits a packet before it gives up.
    pub(super) retry_limit: Duration,
}

/// What has become of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It must advance again at this time, or when something happens.
    Continues(Option<Duration>),
    /// It is over, perhaps with an error for the program.
    Ended(Option<Errno>),
}

impl Connection {
    pub(super) fn new(ends: Ends, end: OwnedFd, protocol: Protocol, now: Duration) -> Connection {
        Connection {
            ends,
            end,
            has_ballast: protocol.socket().state() == State::SynSent,
            protocol,
            is_opening: true,
            may_have_output: true,
            is_orphan: false,
            has_all_input: false,
            input: Vec::new(),
            silent_since: now,
        }
    }

    /// Whether data waits until the program has read something.
    pub(super) fn is_blocked(&self) -> bool {
        !self.input.is_empty()
    }

    /// Whether both sides have closed it, and this one first.
    pub(super) fn is_in_time_wait(&self) -> bool {
        self.protocol.socket().state() == State::TimeWait
    }

    /// Takes a packet if there is one, and does all that is due.
    pub(super) fn advance(
        &mut self,
        stack: &mut Stack,
        packet: Option<&[u8]>,
        context: Context<'_>,
    ) -> Result<Outcome> {
        let Context { now, options, .. } = context;
        if let Some(packet) = packet {
            self.silent_since = now;
            stack.receive(now, packet, Some(&mut self.protocol));
        } else if self.expiry(context).is_some_and(|expiry| expiry <= now) {
            return Ok(Outcome::Ended(Some(Errno::TIMEDOUT)));
        }
        let was_answered = !self.awaits_answer();
        let state = self.protocol.socket().state();
        match state {
            State::Closed | State::Listen if self.is_opening => {
                return Ok(Outcome::Ended(Some(Errno::CONNREFUSED)));
            }
            State::SynSent | State::SynReceived if self.is_orphan => return Ok(Outcome::Ended(None)),
            State::SynSent | State::SynReceived => {}
            _ => {
                self.is_opening = false;
                if self.exchange(stack, context)? {
                    self.protocol.socket_mut().abort();
                    stack.send(now, &mut self.protocol);
                    return Ok(Outcome::Ended(None));
                }
            }
        }
        if was_answered && self.awaits_answer() {
            self.silent_since = now;
        }
        let keepalive =
            options.keepalive().map(|keepalive| (self.silent_since + keepalive.idle, keepalive.interval));
        self.protocol.set_probes(keepalive.filter(|(first, _)| *first <= now).map(|(_, interval)| interval));
        stack.send(now, &mut self.protocol);
        let next_packet = stack.deadline(now, &self.protocol);
        // No other connection gets the same ports soon, so `TimeWait` need only send its last
        // acknowledgement.
        let is_over = state == State::Closed
            || state == State::TimeWait && next_packet.is_none_or(|next| next > now + 2 * ACK_DELAY);
        Ok(match (is_over, self.has_all_input) {
            (true, false) => Outcome::Ended(Some(Errno::CONNRESET)),
            (true, true) if !self.is_blocked() => Outcome::Ended(None),
            _ => {
                let first_probe = keepalive.map(|(first, _)| first).filter(|first| *first > now);
                Outcome::Continues(
                    [next_packet, first_probe, self.expiry(context)].into_iter().flatten().min(),
                )
            }
        })
    }

    /// Moves data in both directions. Returns whether the connection must be reset.
    fn exchange(&mut self, stack: &mut Stack, context: Context<'_>) -> Result<bool> {
        if std::mem::take(&mut self.has_ballast) {
            recv(&self.end, &mut vec![0; BALLAST][..], RecvFlags::DONTWAIT)?;
        }
        let resets = self.take_output(context.options)? | self.give_input()?;
        if resets {
            // A real socket would have sent the data before its close.
            stack.send(context.now, &mut self.protocol);
        }
        Ok(resets)
    }

    /// Returns whether the program has closed its socket in a way that resets the connection.
    fn take_output(&mut self, options: &Options) -> Result<bool> {
        let socket = self.protocol.socket_mut();
        while self.may_have_output && socket.can_send() {
            let read = socket.send(|room| {
                let count = recv(&self.end, room, RecvFlags::DONTWAIT).map(|(count, _)| count);
                (count.unwrap_or(0), count)
            });
            match read.expect("the socket can send") {
                Ok(0) if self.is_orphan && options.resets_at_close() => return Ok(true),
                Ok(0) => socket.close(),
                Ok(_) => {}
                Err(Errno::AGAIN) => self.may_have_output = false,
                // It had unread data.
                Err(Errno::CONNRESET) => return Ok(true),
                Err(other) => return Err(other),
            }
        }
        Ok(false)
    }

    /// Returns whether data has arrived for a socket that is closed.
    fn give_input(&mut self) -> Result<bool> {
        let socket = self.protocol.socket_mut();
        let has_end =
            matches!(socket.state(), State::CloseWait | State::LastAck | State::Closing | State::TimeWait);
        self.has_all_input |= has_end;
        loop {
            // The protocol discards its buffer soon after the end.
            let takes_more = self.input.is_empty() || self.has_all_input;
            while takes_more && socket.can_recv() {
                let take = |data: &mut [u8]| (data.len(), self.input.extend_from_slice(data));
                socket.recv(take).expect("the socket has data");
            }
            if self.input.is_empty() {
                return if self.has_all_input { shutdown(&self.end, Shutdown::Write) } else { Ok(()) }
                    .map(|()| false);
            }
            match send(&self.end, &self.input, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(self.input.drain(..count)),
                Err(Errno::AGAIN) => return Ok(false),
                Err(Errno::PIPE | Errno::CONNRESET) if self.is_orphan => return Ok(true),
                // The program has only shut down its input.
                Err(Errno::PIPE) => self.input.clear(),
                Err(other) => return Err(other),
            }
        }
    }

    /// Whether the peer has yet to acknowledge something.
    fn awaits_answer(&self) -> bool {
        let socket = self.protocol.socket();
        socket.send_queue() > 0 || matches!(socket.state(), State::FinWait1 | State::Closing | State::LastAck)
    }

    /// When the connection gives up, unless the peer answers.
    fn expiry(&self, Context { options, retry_limit, .. }: Context<'_>) -> Option<Duration> {
        let silence = match self.protocol.socket().state() {
            State::Closed | State::TimeWait => None,
            _ if self.is_opening => Some(options.user_timeout().unwrap_or(OPENING)),
            _ if self.awaits_answer() => Some(options.user_timeout().unwrap_or(retry_limit)),
            _ if self.is_orphan => Some(ORPHAN),
            _ => options.keepalive().map(|keepalive| keepalive.idle + keepalive.interval * keepalive.probes),
        };
        silence.map(|silence| self.silent_since + silence)
    }
}
