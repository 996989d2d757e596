//! The wire format of a [link](super::link), its flow control and its reassembly. No IO.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

/// Payload bytes per datagram: small enough to avoid IP fragmentation on overlay networks.
pub(crate) const MAX_PAYLOAD: usize = 1200;
/// How many datagrams may be unacknowledged. They fit in Linux's default maximum receive buffer.
const WINDOW: usize = 128;
/// How long a datagram occupies the window without an acknowledgement.
const ACK_TIMEOUT: Duration = Duration::from_millis(300);
/// The same while the peer is silent. A cut link must discard its backlog, or the heal would deliver it.
const SILENT_ACK_TIMEOUT: Duration = Duration::from_millis(5);
/// How many incomplete batches a receiver keeps.
const MAX_INCOMPLETE: usize = 16;

/// One UDP datagram.
#[derive(Debug, PartialEq)]
pub(crate) enum Datagram<'a> {
    /// Part `index` of the `count` parts of a batch of lines. The parts have consecutive sequence numbers.
    Data { sequence: u64, index: u32, count: u32, wants_ack: bool, payload: &'a [u8] },
    /// The datagram with this sequence number has left the receive buffer.
    Ack(u64),
}

/// FNV-1a. Virtual interfaces skip the UDP checksum, and a corrupted message must be lost, not delivered.
fn checksum(bytes: &[u8]) -> [u8; 4] {
    bytes.iter().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)).to_be_bytes()
}

impl<'a> Datagram<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = match self {
            Datagram::Ack(sequence) => sequence.to_be_bytes().to_vec(),
            Datagram::Data { sequence, index, count, wants_ack, payload } => {
                let flag = [u8::from(*wants_ack)];
                [&sequence.to_be_bytes()[..], &index.to_be_bytes(), &count.to_be_bytes(), &flag, payload].concat()
            }
        };
        bytes.extend(checksum(&bytes));
        bytes
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Datagram<'a>> {
        let (bytes, _) = bytes.split_last_chunk().filter(|(bytes, sum)| checksum(bytes) == **sum)?;
        let (sequence, rest) = bytes.split_first_chunk()?;
        let sequence = u64::from_be_bytes(*sequence);
        if rest.is_empty() {
            return Some(Datagram::Ack(sequence));
        }
        let (index, rest) = rest.split_first_chunk()?;
        let (count, rest) = rest.split_first_chunk()?;
        let (flag, payload) = rest.split_first()?;
        let index = u32::from_be_bytes(*index);
        let count = u32::from_be_bytes(*count);
        (index < count).then_some(Datagram::Data { sequence, index, count, wants_ack: *flag != 0, payload })
    }
}

/// Keeps a sender from overflowing the receiver's socket buffer. Nothing is ever retransmitted.
#[derive(Debug, Default)]
pub(crate) struct Window {
    /// Sequence numbers and send times, oldest first.
    unacknowledged: VecDeque<(u64, Instant)>,
    /// A full window has timed out since the last acknowledgement.
    silent: bool,
}

impl Window {
    /// Takes a place in the window, and returns whether the datagram should ask for an acknowledgement.
    ///
    /// # Errors
    /// If the window is full: the time at which to try again, unless an acknowledgement comes first.
    pub(crate) fn admit(&mut self, sequence: u64, now: Instant) -> Result<bool, Instant> {
        if let Some((_, sent)) = self.unacknowledged.front().filter(|_| self.unacknowledged.len() >= WINDOW) {
            let expiry = *sent + if self.silent { SILENT_ACK_TIMEOUT } else { ACK_TIMEOUT };
            if expiry > now {
                return Err(expiry);
            }
            self.silent = true;
            self.unacknowledged.pop_front();
        }
        self.unacknowledged.push_back((sequence, now));
        Ok(sequence.is_multiple_of(WINDOW as u64 / 4))
    }

    pub(crate) fn acknowledge(&mut self, sequence: u64) {
        self.silent = false;
        self.unacknowledged.retain(|(waiting, _)| *waiting > sequence);
    }
}

/// Puts batches together from their parts, which faults may reorder, duplicate or drop.
#[derive(Debug, Default)]
pub(crate) struct Reassembly {
    /// The parts by index, under the sequence number of part 0.
    incomplete: BTreeMap<u64, BTreeMap<u32, Vec<u8>>>,
}

impl Reassembly {
    /// Adds a part, and returns the batch if that completes it.
    pub(crate) fn add(&mut self, sequence: u64, index: u32, count: u32, payload: &[u8]) -> Option<Vec<u8>> {
        let first = sequence.wrapping_sub(index.into());
        if !self.incomplete.contains_key(&first) && self.incomplete.len() >= MAX_INCOMPLETE {
            self.incomplete.pop_first();
        }
        let parts = self.incomplete.entry(first).or_default();
        parts.insert(index, payload.to_vec());
        if parts.len() < count as usize {
            return None;
        }
        Some(self.incomplete.remove(&first)?.into_values().collect::<Vec<_>>().concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_round_trip_and_corruption_is_detected() {
        let data = Datagram::Data { sequence: 7, index: 1, count: 2, wants_ack: true, payload: b"abc" };
        for datagram in [data, Datagram::Ack(9)] {
            let bytes = datagram.encode();
            assert_eq!(Datagram::decode(&bytes), Some(datagram));
            for bit in 0..bytes.len() * 8 {
                let mut corrupted = bytes.clone();
                corrupted[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(Datagram::decode(&corrupted), None, "bit {bit}");
            }
        }
    }

    #[test]
    fn a_batch_needs_all_of_its_parts_in_any_order() {
        let mut reassembly = Reassembly::default();
        assert_eq!(reassembly.add(12, 2, 3, b"c"), None);
        assert_eq!(reassembly.add(10, 0, 3, b"a"), None);
        assert_eq!(reassembly.add(10, 0, 3, b"a"), None);
        assert_eq!(reassembly.add(13, 0, 1, b"next"), Some(b"next".to_vec()));
        assert_eq!(reassembly.add(11, 1, 3, b"b"), Some(b"abc".to_vec()));
    }

    #[test]
    fn a_full_window_waits_for_an_ack_and_drains_quickly_if_none_comes() {
        let mut window = Window::default();
        let start = Instant::now();
        let size = WINDOW as u64;
        let fill = |window: &mut Window, from: u64, now| (from..from + size).all(|n| window.admit(n, now).is_ok());
        assert!(fill(&mut window, 0, start));
        assert_eq!(window.admit(size, start), Err(start + ACK_TIMEOUT));
        let later = start + ACK_TIMEOUT;
        assert!(fill(&mut window, size, later));
        assert_eq!(window.admit(2 * size, later), Err(later + SILENT_ACK_TIMEOUT));
        window.acknowledge(2 * size - 1);
        assert!(fill(&mut window, 2 * size, later));
        assert_eq!(window.admit(3 * size, later), Err(later + ACK_TIMEOUT));
    }
}
