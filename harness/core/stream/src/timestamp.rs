//! The timestamp that a program has written into a line.

use std::ops::Range;
use std::time::UNIX_EPOCH;

/// The length of a timestamp without its fraction.
const SECONDS_BYTES: usize = "2026-01-02T03:04:05".len();
/// A later timestamp is a part of the message.
const MAX_START: usize = 80;

/// A time such as `2026-01-02T03:04:05.678` or `2026/01/02 03:04:05,678`, taken as UTC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timestamp {
    /// Nanoseconds since the Unix epoch.
    pub unix_ns: u64,
    /// The bytes of the line that it takes.
    pub position: Range<usize>,
}

impl Timestamp {
    /// The first timestamp near the start of a line.
    pub fn find(line: &str) -> Option<Timestamp> {
        let mut starts = line.match_indices("20").map(|(at, _)| at).take_while(|at| *at < MAX_START);
        starts.find_map(|start| Timestamp::at(line, start))
    }

    fn at(line: &str, start: usize) -> Option<Timestamp> {
        let fraction = line.get(start + SECONDS_BYTES..)?.strip_prefix(['.', ',']).unwrap_or_default();
        let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
        let position = start..start + SECONDS_BYTES + digits + usize::from(digits > 0);
        let text = line[position.clone()].replace(',', ".").replace('/', "-");
        if !text.is_ascii() {
            return None;
        }
        let since_epoch = humantime::parse_rfc3339_weak(&text).ok()?.duration_since(UNIX_EPOCH).ok()?;
        Some(Timestamp { unix_ns: since_epoch.as_nanos().try_into().ok()?, position })
    }
}
