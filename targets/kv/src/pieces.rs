//! The sizes of the pieces in which logs, snapshots and scans travel.

/// Each piece has at least this fraction of the data, unless that exceeds the largest size.
const MAX_PIECES: usize = 4;

/// The size of a piece of `total` bytes or entries, for a configured `size` of at most `max`. Each piece takes a round
/// trip, so a small size is raised for a large total. A node that is far behind then still catches up in time.
pub(crate) fn piece_size(size: usize, max: usize, total: impl FnOnce() -> usize) -> usize {
    if size >= max { max } else { size.max(total() / MAX_PIECES).clamp(1, max) }
}
