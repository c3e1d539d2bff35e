//! The options of a socket. All are stored, and a few have an effect.

use std::time::Duration;

use libc::{IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET};
use rashomon_core::SmallMap;

/// The options of TCP whose default in Linux is not 0.
const DEFAULTS: [(i32, i32); 4] =
    [(libc::TCP_KEEPIDLE, 7200), (libc::TCP_KEEPINTVL, 75), (libc::TCP_KEEPCNT, 9), (libc::TCP_MAXSEG, 8960)];

/// The value of each option that was set, by its level and its name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options(SmallMap<(i32, i32), Vec<u8>>);

/// How a connection finds out that a silent peer is gone.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keepalive {
    /// The silence before the first probe.
    pub(super) idle: Duration,
    pub(super) interval: Duration,
    pub(super) probes: u32,
}

impl Options {
    pub(crate) fn set(&mut self, level: i32, name: i32, value: Vec<u8>) {
        self.0.insert((level, name), value);
    }

    /// The value of an option, if it was set.
    pub(crate) fn get(&self, level: i32, name: i32) -> Option<&[u8]> {
        self.0.get(&(level, name)).map(Vec::as_slice)
    }

    /// The value of an option that is a number.
    pub(crate) fn number(&self, level: i32, name: i32) -> i32 {
        let default = DEFAULTS.iter().find(|(other, _)| level == IPPROTO_TCP && *other == name);
        let value = self.get(level, name).and_then(<[u8]>::first_chunk);
        value.map_or(default.map_or(0, |(_, value)| *value), |bytes| i32::from_ne_bytes(*bytes))
    }

    pub(super) fn reuses_address(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_REUSEADDR) != 0
    }

    pub(super) fn reuses_port(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_REUSEPORT) != 0
    }

    pub(super) fn is_ipv6_only(&self) -> bool {
        self.number(IPPROTO_IPV6, libc::IPV6_V6ONLY) != 0
    }

    /// Whether `close` resets the connection, because the socket lingers for no time.
    pub(super) fn resets_at_close(&self) -> bool {
        self.number(SOL_SOCKET, libc::SO_LINGER) != 0
            && self.get(SOL_SOCKET, libc::SO_LINGER).is_some_and(|linger| linger.ends_with(&[0; 4]))
    }

    /// How long data may stay without an acknowledgement, if the program has limited that.
    pub(super) fn user_timeout(&self) -> Option<Duration> {
        let milliseconds = u64::try_from(self.number(IPPROTO_TCP, libc::TCP_USER_TIMEOUT)).ok();
        milliseconds.filter(|count| *count > 0).map(Duration::from_millis)
    }

    /// How long a write may wait for room, if the program has limited that.
    pub(crate) fn send_timeout(&self) -> Option<Duration> {
        let [seconds, micros] = self.get(SOL_SOCKET, libc::SO_SNDTIMEO)?.as_chunks().0 else { return None };
        let [seconds, micros] = [*seconds, *micros].map(u64::from_ne_bytes);
        Some(Duration::from_secs(seconds).saturating_add(Duration::from_micros(micros)))
            .filter(|time| !time.is_zero())
    }

    pub(super) fn keepalive(&self) -> Option<Keepalive> {
        let positive = |name| self.number(IPPROTO_TCP, name).clamp(1, i16::MAX.into()).cast_unsigned();
        (self.number(SOL_SOCKET, libc::SO_KEEPALIVE) != 0).then(|| Keepalive {
            idle: Duration::from_secs(positive(libc::TCP_KEEPIDLE).into()),
            interval: Duration::from_secs(positive(libc::TCP_KEEPINTVL).into()),
            probes: positive(libc::TCP_KEEPCNT),
        })
    }
}
