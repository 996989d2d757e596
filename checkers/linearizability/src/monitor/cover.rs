//! Intervals during which a container is definitely non-empty.

use super::ElementSpan;

/// Finds a call that reported an empty container although some element was definitely present throughout.
pub(super) fn nonempty(items: &[ElementSpan], empties: &[(usize, u64, u64)]) -> Option<(Vec<usize>, &'static str)> {
    if empties.is_empty() {
        return None;
    }
    let mut present: Vec<(u64, u64)> = items
        .iter()
        .filter(|item| item.is_definitely_present())
        .map(|item| (item.insert_to, item.remove_from))
        .collect();
    present.sort_unstable();
    let mut spans: Vec<(u64, u64)> = Vec::new();
    for (from, to) in present {
        match spans.last_mut() {
            Some(last) if from < last.1 => last.1 = last.1.max(to),
            _ => spans.push((from, to)),
        }
    }
    for (call, from, to) in empties {
        let before = spans.partition_point(|span| span.0 < *from);
        if before.checked_sub(1).is_some_and(|at| spans[at].1 > *to) {
            let covering = chain(items, *from, *to);
            let calls = covering.iter().flat_map(ElementSpan::calls).chain([*call]).collect();
            return Some((calls, "a non-empty container was reported as empty"));
        }
    }
    None
}

/// The fewest items whose presence intervals cover `from..=to`, or as long a prefix of it as possible.
pub(super) fn chain(items: &[ElementSpan], from: u64, to: u64) -> Vec<ElementSpan> {
    let mut present: Vec<&ElementSpan> =
        items.iter().filter(|item| item.is_definitely_present() && item.remove_from > from).collect();
    present.sort_unstable_by_key(|item| item.insert_to);
    let mut chain: Vec<ElementSpan> = Vec::new();
    let mut reached = from;
    let mut next = present.into_iter().peekable();
    while reached < to || chain.is_empty() {
        let mut best: Option<&ElementSpan> = None;
        while let Some(item) = next.next_if(|item| item.insert_to < reached) {
            best = best.filter(|best| best.remove_from >= item.remove_from).or(Some(item));
        }
        match best.filter(|best| best.remove_from > reached) {
            Some(best) => {
                reached = best.remove_from;
                chain.push(*best);
            }
            None => break,
        }
    }
    chain
}
