//! Reports each failed writeback once to every descriptor, as Linux has done since 4.13; see fsync(2).

use nix::errno::Errno;

/// The failed writebacks of a file or a disk. Each descriptor keeps a cursor: the number that it knows of.
#[derive(Debug, Default)]
pub(crate) struct WritebackErrors {
    count: u64,
    latest: Option<Errno>,
    /// Whether any descriptor has been given the latest error.
    is_reported: bool,
}

impl WritebackErrors {
    pub(crate) fn record(&mut self, errno: Errno) {
        *self = WritebackErrors { count: self.count + 1, latest: Some(errno), is_reported: false };
    }

    /// The cursor of a new descriptor, which learns of an earlier error only if no other descriptor has.
    pub(crate) fn new_cursor(&self) -> u64 {
        if self.is_reported { self.count } else { 0 }
    }

    /// Fails if there was an error after the cursor, and advances the cursor.
    pub(crate) fn check(&mut self, cursor: &mut u64) -> nix::Result<()> {
        let Some(errno) = self.latest.filter(|_| *cursor < self.count) else { return Ok(()) };
        (*cursor, self.is_reported) = (self.count, true);
        Err(errno)
    }
}
