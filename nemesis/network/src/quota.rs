//! Counts the bytes of TCP connections that are to be reset at a limit. No I/O.
//!
//! Bytes are counted by sequence number, so retransmissions are free.

use std::collections::HashMap;

use crate::packet::stream::Segment;

/// The maximum number of connections tracked on one link. Beyond it, all counts start again.
const MAX_CONNECTIONS: usize = 1 << 16;

/// The progress of the connections on one directed link, by source and destination port.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas(HashMap<[u16; 2], Progress>);

#[derive(Clone, Copy, Debug)]
struct Progress {
    /// The sequence number after the last counted byte.
    next: u32,
    counted: u64,
}

impl Quotas {
    /// Counts a segment. If it exceeds its connection's `limit`, returns how many of its bytes are within the limit.
    pub(crate) fn exceeds(&mut self, segment: Segment, limit: u64) -> Option<u32> {
        if segment.is_syn_or_reset {
            self.0.remove(&segment.ports);
            return None;
        }
        if segment.length == 0 {
            return None;
        }
        if self.0.len() >= MAX_CONNECTIONS {
            self.0.clear();
        }
        let progress = self.0.entry(segment.ports).or_insert(Progress { next: segment.sequence, counted: 0 });
        let end = segment.sequence.wrapping_add(segment.length);
        let new = u64::try_from(end.wrapping_sub(progress.next) as i32).ok()?;
        match (progress.counted + new).saturating_sub(limit) {
            0 => {
                *progress = Progress { next: end, counted: progress.counted + new };
                None
            }
            excess => Some(u64::from(segment.length).saturating_sub(excess) as u32),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_byte_of_a_connection_once() {
        let mut quotas = Quotas::default();
        // Port, offset, length, SYN, result. The sequence numbers wrap around at offset 50.
        for (port, offset, length, syn, expected) in [
            (1, 0, 60, false, None),
            (1, 0, 60, false, None),
            (2, 0, 100, false, None),
            (2, 100, 0, false, None),
            (2, 100, 1, false, Some(0)),
            (1, 30, 40, false, None),
            (1, 0, 10, false, None),
            (1, 70, 50, false, Some(30)),
            (1, 120, 50, false, Some(0)),
            (1, 5000, 0, true, None),
            (1, 5001, 100, false, None),
        ] {
            let sequence = (u32::MAX - 49).wrapping_add(offset);
            let segment = Segment { ports: [port, 80], sequence, length, is_syn_or_reset: syn };
            assert_eq!(quotas.exceeds(segment, 100), expected, "{segment:?}");
        }
    }
}
