//! The socket options that a program has set.

use std::collections::BTreeMap;

use libc::{IPPROTO_TCP, SOL_SOCKET};

use super::tcp::{DEFAULT_BUFFER, SECOND, Settings};
use crate::syscalls::socket_timeout;

/// The values by level and name, as `getsockopt` returns them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options(BTreeMap<(i32, i32), Vec<u8>>);

impl Options {
    pub(crate) fn get(&self, level: i32, name: i32) -> Option<&[u8]> {
        self.0.get(&(level, name)).map(Vec::as_slice)
    }

    pub(super) fn set(&mut self, level: i32, name: i32, value: Vec<u8>) {
        self.0.insert((level, name), value);
    }

    /// The value of an integer option, if it has been set.
    pub(crate) fn number(&self, level: i32, name: i32) -> Option<u32> {
        self.get(level, name)?.first_chunk().map(|bytes| u32::from_ne_bytes(*bytes))
    }

    pub(crate) fn is_on(&self, level: i32, name: i32) -> bool {
        self.number(level, name).is_some_and(|value| value != 0)
    }

    /// `SO_SNDBUF` or `SO_RCVBUF`, in bytes.
    pub(crate) fn buffer(&self, name: i32) -> u32 {
        self.number(SOL_SOCKET, name).unwrap_or(DEFAULT_BUFFER as u32)
    }

    /// `SO_SNDTIMEO` or `SO_RCVTIMEO`, in nanoseconds.
    pub(crate) fn timeout(&self, name: i32) -> Option<u64> {
        let [seconds, micros] = *self.get(SOL_SOCKET, name)?.as_chunks().0.first_chunk()?;
        socket_timeout(u64::from_ne_bytes(seconds), u64::from_ne_bytes(micros))
    }

    /// The number of bytes from which a stream is readable.
    pub(crate) fn low_water(&self) -> usize {
        self.number(SOL_SOCKET, libc::SO_RCVLOWAT).unwrap_or(1).clamp(1, self.buffer(libc::SO_RCVBUF) / 2) as usize
    }

    /// Whether `SO_LINGER` is on with a time of zero.
    pub(super) fn resets_on_close(&self) -> bool {
        self.is_on(SOL_SOCKET, libc::SO_LINGER)
            && self.get(SOL_SOCKET, libc::SO_LINGER).is_some_and(|value| value.ends_with(&[0; 4]))
    }

    /// The settings of a connection. The defaults are those of tcp(7).
    pub(super) fn settings(&self) -> Settings {
        let tcp = |name, default| self.number(IPPROTO_TCP, name).unwrap_or(default);
        let seconds = |name, default| u64::from(tcp(name, default)) * SECOND;
        let keep_alive =
            (seconds(libc::TCP_KEEPIDLE, 7200), seconds(libc::TCP_KEEPINTVL, 75), tcp(libc::TCP_KEEPCNT, 9));
        Settings {
            keep_alive: self.is_on(SOL_SOCKET, libc::SO_KEEPALIVE).then_some(keep_alive),
            user_timeout: Some(seconds(libc::TCP_USER_TIMEOUT, 0) / 1000).filter(|limit| *limit > 0),
            syn_retries: tcp(libc::TCP_SYNCNT, 6),
            receive_buffer: self.buffer(libc::SO_RCVBUF).into(),
        }
    }
}
