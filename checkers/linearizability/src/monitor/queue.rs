//! The monitor for FIFO queues.

use super::{ElementSpan, NEVER};

/// Finds an element that was inserted strictly before another but removed strictly after it, or never. Together with
/// the common container rules this check is complete (ICALP 2015, §3).
pub(super) fn contradiction(items: &[ElementSpan]) -> Option<(Vec<usize>, &'static str)> {
    // Items are in the order of their insertions' invocations.
    let mut by_return: Vec<(u64, u32)> = items
        .iter()
        .enumerate()
        .filter(|(_, x)| x.insert_to != NEVER)
        .map(|(at, x)| (x.insert_to, at as u32))
        .collect();
    by_return.sort_unstable();
    let mut before = by_return.into_iter().peekable();
    // Among the elements inserted strictly before the current one, the one whose removal was invoked last.
    let mut latest: Option<&ElementSpan> = None;
    for item in items {
        while let Some((_, at)) = before.next_if(|(end, _)| *end < item.insert_from) {
            let other = &items[at as usize];
            latest = latest.filter(|latest| latest.remove_from >= other.remove_from).or(Some(other));
        }
        if let Some(first) = latest.filter(|first| first.remove_from > item.remove_to) {
            return Some((first.calls().chain(item.calls()).collect(), "elements were dequeued out of FIFO order"));
        }
    }
    None
}
