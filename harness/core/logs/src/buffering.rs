//! Output that a program holds in a buffer, where a kill loses it.
//!
//! If a scenario reads a node's log, the node is started with [`LINE_BUFFERED`]. That reaches Python and C's stdio. Any
//! other buffer shows when it overflows, because the program then writes a block that ends in the middle of a line.

use std::time::Duration;

use duress_core::history::{Event, EventKind, Fact, Host, Value};

/// The environment variable that, with the value `1`, makes a backend start a program with line-buffered output.
pub const LINE_BUFFERED: &str = "DURESS_LINE_BUFFERED";

const FACT: &str = "buffered-output";
/// The smallest usual buffer, which is musl's. Most have 4 or 8 KiB.
const MIN_BLOCK_BYTES: usize = 1 << 10;
/// A program that writes one line in several calls finishes it within this time.
pub const MAX_LINE_DELAY: Duration = Duration::from_millis(250);

/// Watches how the log of one incarnation grows.
#[derive(Clone, Copy, Debug, Default)]
pub struct BlockDetector {
    /// When a block ended in the middle of a line, if nothing has arrived since.
    cut_at: Option<Duration>,
    is_buffered: bool,
}

impl BlockDetector {
    /// Notes a read of `bytes` at the time `now`. `is_in_line` says whether the log now ends in the middle of a line.
    pub fn read(&mut self, bytes: usize, is_in_line: bool, now: Duration) {
        if bytes > 0 {
            self.cut_at = (is_in_line && bytes >= MIN_BLOCK_BYTES).then_some(now);
        } else {
            // Only an empty read shows that the program was late, and not the reader.
            self.is_buffered |= self.cut_at.is_some_and(|at| now.saturating_sub(at) >= MAX_LINE_DELAY);
        }
    }

    /// Whether the log ends with a block that cuts a line.
    pub fn is_cut(&self) -> bool {
        self.cut_at.is_some()
    }

    /// Whether the program has left a cut line unfinished, for long or for good.
    pub fn is_buffered(&self) -> bool {
        self.is_buffered || self.is_cut()
    }
}

/// An incarnation that wrote its log in blocks, so that its last lines may be missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BufferedOutput {
    /// The node.
    pub node: Host,
    /// The number of the node's start, from 1.
    pub incarnation: u64,
}

impl BufferedOutput {
    /// The observation as it is stored in a history.
    pub fn to_fact(&self) -> Fact {
        let incarnation = Value::Int(self.incarnation.try_into().unwrap_or(i64::MAX));
        Fact { node: self.node.clone(), what: FACT.into(), value: Value::record([("incarnation", incarnation)]) }
    }

    /// All such incarnations in a history.
    pub fn all(events: &[Event]) -> impl Iterator<Item = BufferedOutput> {
        events.iter().filter_map(|event| match &event.kind {
            EventKind::Fact(Fact { node, what, value }) if what == FACT => {
                Some(BufferedOutput { node: node.clone(), incarnation: value.get("incarnation")?.as_u64()? })
            }
            _ => None,
        })
    }
}
