//! Probe bursts, which measure a link's loss, duplication, latency, reordering and corruption.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
pub use duress_deploy_api::links::{BurstResult, BurstSpec};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{MsgFlags, SockaddrIn, recvmsg};
use nix::sys::time::TimeSpec;
use rand::Rng as _;

use crate::probe::{Prober, arrival, since_epoch};

/// The largest datagram that is not fragmented on Ethernet.
const MAX_SIZE: usize = 1472;
/// The smallest datagram that stays identifiable with one bit flipped.
const MIN_SIZE: usize = 48;
/// The number of datagrams sent between reads. They must fit in a socket buffer.
const BATCH_SIZE: usize = 32;
/// How long to wait for a batch before sending more. Some datagrams may never arrive.
const CATCH_UP: Duration = Duration::from_millis(2);
/// The maximum number of datagrams per link.
const MAX_COUNT: u32 = 100_000;

/// The state of a burst on one link.
struct LinkBurst {
    from: usize,
    to: usize,
    result: BurstResult,
    sent_at: Vec<Duration>,
    intact: u32,
    last: Option<u32>,
}

impl Prober {
    /// Sends a burst of numbered datagrams over each link `(from, to)`, given as host indices, and returns the results
    /// in the same order. Blocks until every datagram has arrived once or the wait expires, so late duplicates may be
    /// missed. Bursts and probe rounds are serialized.
    ///
    /// A datagram that fails to send counts as lost.
    ///
    /// # Panics
    /// If a link is not between two different hosts of this prober.
    pub fn send_burst(&self, links: &[(usize, usize)], spec: &BurstSpec) -> Vec<BurstResult> {
        let round = self.next_round();
        let count = spec.count.min(MAX_COUNT);
        let size = spec.size.clamp(MIN_SIZE, MAX_SIZE);
        let number = *round;
        let mut bursts: Vec<LinkBurst> = links
            .iter()
            .map(|&(from, to)| {
                assert!(from != to && from.max(to) < self.hosts.len(), "link {from} to {to} is not between two hosts");
                let result =
                    BurstResult { sent: count, latencies: vec![None; count as usize], ..BurstResult::default() };
                LinkBurst { from, to, result, sent_at: Vec::new(), intact: 0, last: None }
            })
            .collect();
        let began = Instant::now();
        let mut unread = 0;
        for sequence in 0..count {
            for index in 0..bursts.len() {
                let burst = &mut bursts[index];
                let datagram = encode(number, burst.from, burst.to, sequence, size);
                burst.sent_at.push(since_epoch());
                let address = self.hosts[burst.to].address();
                if let Err(error) = self.hosts[burst.from].send_to(&datagram, address) {
                    tracing::debug!(from = self.hosts()[burst.from], %error, "cannot send a datagram of a probe burst");
                }
                unread += 1;
                if unread >= BATCH_SIZE {
                    unread = 0;
                    self.collect(&mut bursts, number, size, Instant::now() + CATCH_UP);
                }
            }
            if !spec.every.is_zero() {
                // Duplicates and late datagrams can arrive at any time, so wait even if none is missing.
                let next = began + spec.every * (sequence + 1);
                self.collect(&mut bursts, number, size, next);
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
            }
        }
        self.collect(&mut bursts, number, size, Instant::now() + spec.wait);
        bursts.into_iter().map(|burst| burst.result).collect()
    }

    /// Receives until the deadline, or until every datagram sent so far has arrived.
    fn collect(&self, bursts: &mut [LinkBurst], round: u64, size: usize, deadline: Instant) {
        let listening: std::collections::BTreeSet<usize> = bursts.iter().map(|burst| burst.to).collect();
        let mut waited_on: Vec<_> =
            listening.iter().map(|host| PollFd::new(self.hosts[*host].socket.as_fd(), PollFlags::POLLIN)).collect();
        loop {
            let complete = bursts.iter().all(|burst| burst.is_complete());
            let left = deadline.saturating_duration_since(Instant::now());
            let left = if complete { Duration::ZERO } else { left };
            match ppoll(&mut waited_on, Some(TimeSpec::from_duration(left)), None) {
                Ok(0) if left.is_zero() => return,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => {
                    tracing::error!(%error, "cannot wait for a probe burst");
                    return;
                }
            }
            for (host, polled) in listening.iter().zip(&waited_on) {
                if polled.any() == Some(true) {
                    self.receive(*host, bursts, round, size);
                }
            }
        }
    }

    fn receive(&self, host: usize, bursts: &mut [LinkBurst], round: u64, size: usize) {
        let mut buffer = [0; MAX_SIZE + 1];
        let mut control = nix::cmsg_space!(TimeSpec);
        for _ in 0..2 * BATCH_SIZE {
            let mut parts = [io::IoSliceMut::new(&mut buffer)];
            let socket = self.hosts[host].socket.as_raw_fd();
            let received = recvmsg::<SockaddrIn>(socket, &mut parts, Some(&mut control), MsgFlags::MSG_DONTWAIT);
            let Ok(message) = received else { return };
            let length = message.bytes;
            let at = arrival(message.cmsgs());
            let sender = message.address.map(|address| IpAddr::from(address.ip()));
            let burst = bursts
                .iter_mut()
                .find(|burst| burst.to == host && Some(self.hosts[burst.from].address().ip()) == sender);
            if let Some(burst) = burst
                && length == size
            {
                burst.record_arrival(&buffer[..length], round, at);
            }
        }
    }
}

impl LinkBurst {
    /// Whether every datagram sent so far has arrived.
    fn is_complete(&self) -> bool {
        self.intact as usize >= self.sent_at.len()
    }

    fn record_arrival(&mut self, bytes: &[u8], round: u64, at: Duration) {
        let claimed = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]);
        let wrong_bits = |sequence: u32| {
            let expected = encode(round, self.from, self.to, sequence, bytes.len());
            expected.iter().zip(bytes).map(|(a, b)| (a ^ b).count_ones()).sum::<u32>()
        };
        if wrong_bits(claimed) != 0 {
            // The flipped bit may be in the payload or in the sequence number.
            let candidates = (0..32).map(|bit| claimed ^ (1 << bit)).chain([claimed]);
            let damaged =
                candidates.into_iter().any(|sequence| sequence < self.result.sent && wrong_bits(sequence) == 1);
            self.result.damaged += u32::from(damaged);
            return;
        }
        let (Some(latency), Some(sent)) =
            (self.result.latencies.get_mut(claimed as usize), self.sent_at.get(claimed as usize))
        else {
            return;
        };
        if latency.is_some() {
            self.result.copies += 1;
            return;
        }
        *latency = Some(at.saturating_sub(*sent));
        self.intact += 1;
        self.result.overtaken += u32::from(self.last.is_some_and(|last| last > claimed));
        self.last = self.last.max(Some(claimed));
        let began = self.sent_at.first().copied().unwrap_or(at);
        self.result.took = self.result.took.max(at.saturating_sub(began));
    }
}

/// Encodes a datagram: its sequence number, followed by a unique pseudorandom payload.
fn encode(round: u64, from: usize, to: usize, sequence: u32, size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    let (number, filler) = bytes.split_at_mut(size_of::<u32>());
    number.copy_from_slice(&sequence.to_le_bytes());
    Seed(round).decide(&[from as u64, to as u64, u64::from(sequence)]).stream().fill_bytes(filler);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn burst() -> LinkBurst {
        let result = BurstResult { sent: 10, latencies: vec![None; 10], ..BurstResult::default() };
        let sent_at = vec![Duration::from_secs(1); 10];
        LinkBurst { from: 0, to: 1, result, sent_at, intact: 0, last: None }
    }

    #[test]
    fn classifies_arrivals() {
        let mut burst = burst();
        let datagram = |number| encode(7, 0, 1, number, 100);
        let at = Duration::from_secs(2);
        burst.record_arrival(&datagram(0), 7, at);
        burst.record_arrival(&datagram(3), 7, at + Duration::from_millis(5));
        burst.record_arrival(&datagram(2), 7, at);
        burst.record_arrival(&datagram(0), 7, at);
        assert_eq!((burst.result.arrived(), burst.result.copies, burst.result.overtaken), (3, 1, 1));
        assert_eq!(burst.result.took, Duration::from_millis(1005));
        assert_eq!(burst.result.latency(1.0), Some(Duration::from_millis(1005)));

        // Every single-bit error is detected. Unrelated datagrams are ignored.
        for bit in 0..800 {
            let mut bytes = datagram(5);
            bytes[bit / 8] ^= 1 << (bit % 8);
            burst.record_arrival(&bytes, 7, at);
        }
        assert_eq!(burst.result.damaged, 800);
        burst.record_arrival(&datagram(10), 7, at);
        burst.record_arrival(&encode(6, 0, 1, 5, 100), 7, at);
        burst.record_arrival(&encode(7, 1, 0, 5, 100), 7, at);
        burst.record_arrival(&[0; 100], 7, at);
        assert_eq!((burst.result.arrived(), burst.result.damaged), (3, 800));
    }
}
