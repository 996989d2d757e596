//! Socket options. Keep-alive, timeouts, lingering and address reuse take effect; tuning options are only stored.

use std::collections::BTreeMap;

use libc::{IPPROTO_IP, IPPROTO_TCP, SOL_SOCKET};
use nix::errno::Errno;

use super::packet::MTU;
use super::tcp::{MSS, SECOND, Timeouts};

/// Linux's default size of a socket buffer, in bytes.
pub(crate) const DEFAULT_BUFFER: i32 = 212_992;
const MAX_BUFFER: i32 = 4 << 20;

/// The options that a program has set, by level and name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options(BTreeMap<(i32, i32), Vec<u8>>);

fn default_value(level: i32, name: i32) -> Result<Vec<u8>, Errno> {
    let number = match (level, name) {
        (SOL_SOCKET, libc::SO_LINGER) => return Ok(vec![0; 8]),
        (IPPROTO_TCP, libc::TCP_CONGESTION) => return Ok(b"reno\0".to_vec()),
        (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => DEFAULT_BUFFER,
        (SOL_SOCKET, libc::SO_RCVLOWAT | libc::SO_SNDLOWAT) => 1,
        (IPPROTO_IP, libc::IP_TTL) => 64,
        (IPPROTO_IP, libc::IP_MTU) => MTU as i32,
        (IPPROTO_TCP, libc::TCP_MAXSEG) => MSS as i32,
        (IPPROTO_TCP, libc::TCP_KEEPIDLE) => 7200,
        (IPPROTO_TCP, libc::TCP_KEEPINTVL) => 75,
        (IPPROTO_TCP, libc::TCP_KEEPCNT) => 9,
        (SOL_SOCKET, libc::SO_REUSEADDR | libc::SO_REUSEPORT | libc::SO_KEEPALIVE | libc::SO_BROADCAST)
        | (SOL_SOCKET, libc::SO_OOBINLINE | libc::SO_PRIORITY | libc::SO_DONTROUTE | libc::SO_MARK)
        | (IPPROTO_IP, libc::IP_TOS | libc::IP_RECVERR | libc::IP_MTU_DISCOVER | libc::IP_BIND_ADDRESS_NO_PORT)
        | (IPPROTO_IP, libc::IP_MULTICAST_ALL | libc::IP_MULTICAST_TTL | libc::IP_MULTICAST_LOOP)
        | (IPPROTO_TCP, libc::TCP_NODELAY | libc::TCP_CORK | libc::TCP_QUICKACK | libc::TCP_USER_TIMEOUT)
        | (IPPROTO_TCP, libc::TCP_DEFER_ACCEPT | libc::TCP_FASTOPEN | libc::TCP_NOTSENT_LOWAT | libc::TCP_SYNCNT) => 0,
        _ => return Err(Errno::ENOPROTOOPT),
    };
    Ok(number.to_ne_bytes().to_vec())
}

impl Options {
    pub(crate) fn get(&self, level: i32, name: i32) -> Result<Vec<u8>, Errno> {
        self.0.get(&(level, name)).map_or_else(|| default_value(level, name), |value| Ok(value.clone()))
    }

    pub(crate) fn set(&mut self, level: i32, name: i32, value: &[u8]) -> Result<(), Errno> {
        let size = default_value(level, name)?.len();
        let number = value.first_chunk().map(|bytes| i32::from_ne_bytes(*bytes)).ok_or(Errno::EINVAL);
        let stored = match (level, name) {
            (IPPROTO_TCP, libc::TCP_CONGESTION) => value.to_vec(),
            (IPPROTO_IP, _) if value.len() == 1 => i32::from(value[0]).to_ne_bytes().to_vec(),
            (SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => {
                (2 * number?.clamp(2304, MAX_BUFFER)).to_ne_bytes().to_vec()
            }
            (IPPROTO_TCP, libc::TCP_KEEPIDLE | libc::TCP_KEEPINTVL | libc::TCP_KEEPCNT)
                if !(1..=32_767).contains(&number?) =>
            {
                return Err(Errno::EINVAL);
            }
            _ => value.get(..size).ok_or(Errno::EINVAL)?.to_vec(),
        };
        self.0.insert((level, name), stored);
        Ok(())
    }

    pub(super) fn number(&self, level: i32, name: i32) -> u32 {
        self.get(level, name).unwrap_or_default().first_chunk().map_or(0, |bytes| u32::from_ne_bytes(*bytes))
    }

    pub(super) fn is_on(&self, name: i32) -> bool {
        self.number(SOL_SOCKET, name) != 0
    }

    /// Whether `SO_LINGER` is on with a time of zero.
    pub(super) fn resets_on_close(&self) -> bool {
        self.is_on(libc::SO_LINGER) && self.get(SOL_SOCKET, libc::SO_LINGER).is_ok_and(|value| value.ends_with(&[0; 4]))
    }

    pub(super) fn timeouts(&self) -> Timeouts {
        let seconds = |name| u64::from(self.number(IPPROTO_TCP, name)) * SECOND;
        let probes = self.number(IPPROTO_TCP, libc::TCP_KEEPCNT);
        Timeouts {
            keep_alive: self
                .is_on(libc::SO_KEEPALIVE)
                .then(|| (seconds(libc::TCP_KEEPIDLE), seconds(libc::TCP_KEEPINTVL), probes)),
            user: Some(seconds(libc::TCP_USER_TIMEOUT) / 1000).filter(|limit| *limit > 0),
        }
    }
}
