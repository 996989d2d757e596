//! The sending end of a reliable FIFO channel.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// The maximum number of items in one message.
const MAX_BATCH: usize = 64;

/// Numbers the items, and keeps each until the receiver has acknowledged it. One batch is in flight at a time.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Outbox<T> {
    /// The number of the first item in `unacknowledged`.
    first: u64,
    unacknowledged: VecDeque<T>,
    is_sending: bool,
}

impl<T: Copy> Outbox<T> {
    pub(super) fn new() -> Outbox<T> {
        Outbox { first: 0, unacknowledged: VecDeque::new(), is_sending: false }
    }

    pub(super) fn push(&mut self, item: T) {
        self.unacknowledged.push_back(item);
    }

    /// The number of the first item and the items to send now, if any.
    pub(super) fn next_batch(&mut self) -> Option<(u64, Vec<T>)> {
        let is_due = !self.is_sending && !self.unacknowledged.is_empty();
        self.is_sending |= is_due;
        is_due.then(|| (self.first, self.unacknowledged.iter().take(MAX_BATCH).copied().collect()))
    }

    /// Ends the batch in flight. `received` is the number of items that the receiver has in all, or 0 after a timeout.
    pub(super) fn acknowledge(&mut self, received: u64) {
        let count = received.saturating_sub(self.first).min(self.unacknowledged.len() as u64);
        self.unacknowledged.drain(..count as usize);
        (self.first, self.is_sending) = (self.first + count, false);
    }
}
