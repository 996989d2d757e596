//! Decides whether some subset of a list of amounts has a given sum.
//!
//! The problem is NP-complete, so [`Amounts::has_sum`] takes a limit on its effort, and callers repeat it with growing
//! limits. Every answer is exact. After reducing the problem by its bounds and its common divisor, it uses one of:
//!
//! - a bit set of all sums up to the target, if the target is small;
//! - meet-in-the-middle (Horowitz and Sahni, JACM 1974): a table of the sums of the smallest amounts, and a depth-first
//!   search over the others that prunes by bounds and residues. The table holds ranges, so dense sums are compact.
//!
//! Amounts have at most 64 bits and fewer than 2^60 fit in memory, so no sum overflows 128 bits.

use std::collections::BTreeMap;

use duress_checker_api::Deadline;

/// The number of search steps between deadline checks.
const CLOCK_INTERVAL: usize = 1024;

/// The number of bit set words that take about as long as one search step.
const WORDS_PER_STEP: usize = 32;

/// The number of moduli whose residues prune the search.
const MAX_MODULI: usize = 4;

/// Bytes of the memory budget per range or residue. It covers the table while it doubles, and all residue maps.
const BYTES_PER_ENTRY: usize = 256;

/// The resources of one attempt.
#[derive(Clone, Copy)]
pub(super) struct Effort {
    /// The approximate number of steps of each stage, beyond a few per amount.
    pub(super) steps: usize,
    pub(super) memory_bytes: usize,
    pub(super) deadline: Deadline,
}

impl Effort {
    /// Whether a table with this many entries may double after `work` steps on `items` items.
    fn allows_growth(self, entries: usize, work: usize, items: usize) -> bool {
        entries <= self.memory_bytes / BYTES_PER_ENTRY && work <= self.max_steps(items) && !self.deadline.passed()
    }

    fn max_steps(self, items: usize) -> usize {
        self.steps.saturating_add(2 * items)
    }
}

/// Amounts that each may or may not count. Their subset sums are `lowest` plus the subset sums of `items`.
pub(super) struct Amounts {
    lowest: i128,
    /// Invariant: positive, ascending, and at most two are equal.
    items: Vec<u128>,
}

impl Amounts {
    pub(super) fn new(amounts: &[i128]) -> Amounts {
        let mut lowest = 0;
        let mut copies = BTreeMap::<u128, usize>::new();
        for amount in amounts.iter().copied().filter(|amount| *amount != 0) {
            // Leaving out a negative amount is the same as counting it and adding its magnitude.
            lowest += amount.min(0);
            *copies.entry(amount.unsigned_abs()).or_default() += 1;
        }
        let mut items = Vec::new();
        while let Some((item, count)) = copies.pop_first() {
            // As long as one copy remains, two others can be merged without losing a sum.
            let pairs = (count - 1) / 2;
            items.extend(std::iter::repeat_n(item, count - 2 * pairs));
            if pairs > 0 {
                *copies.entry(2 * item).or_default() += pairs;
            }
        }
        Amounts { lowest, items }
    }

    /// The lowest and the highest sum.
    pub(super) fn bounds(&self) -> (i128, i128) {
        (self.lowest, self.lowest + self.items.iter().sum::<u128>().cast_signed())
    }

    /// All sums as ascending ranges with gaps between them, or `None` if the effort does not suffice.
    pub(super) fn ranges(&self, effort: Effort) -> Option<Vec<(i128, i128)>> {
        let table = SumTable::new(&self.items, u128::MAX, effort);
        let shift = |(low, high): &(u128, u128)| (self.lowest + low.cast_signed(), self.lowest + high.cast_signed());
        (table.items == self.items.len()).then(|| table.ranges.iter().map(shift).collect())
    }

    /// Whether a subset has this sum, or `None` if the effort does not suffice.
    pub(super) fn has_sum(&self, sum: i128, effort: Effort) -> Option<bool> {
        let Ok(mut target) = u128::try_from(sum - self.lowest) else { return Some(false) };
        let mut items = &self.items[..];
        let mut total = self.items.iter().sum::<u128>();
        loop {
            let Some(complement) = total.checked_sub(target) else { return Some(false) };
            // A subset has the sum if and only if the other items have the complement.
            target = target.min(complement);
            match items {
                _ if target == 0 => return Some(true),
                [rest @ .., largest] if *largest > target => (items, total) = (rest, total - largest),
                _ => break,
            }
        }
        let divisor = items.iter().copied().fold(0, gcd);
        if !target.is_multiple_of(divisor) {
            return Some(false);
        }
        let items: Vec<u128> = items.iter().map(|item| item / divisor).collect();
        let target = target / divisor;
        let max_words = (effort.steps.saturating_mul(WORDS_PER_STEP) / items.len()).min(effort.memory_bytes / 8);
        match usize::try_from(target) {
            Ok(target) if target / 64 < max_words => search_bit_set(&items, target, effort.deadline),
            _ => search_depth_first(&items, target, effort),
        }
    }
}

fn gcd(mut a: u128, mut b: u128) -> u128 {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a
}

/// Computes every sum up to `target`, which no item exceeds.
fn search_bit_set(items: &[u128], target: usize, deadline: Deadline) -> Option<bool> {
    let mut sums = vec![0u64; target / 64 + 1];
    sums[0] = 1;
    for item in items {
        if deadline.passed() {
            return None;
        }
        let words = (item / 64) as usize;
        let bits = (item % 64) as u32;
        // Descending, so that no sum uses the item twice.
        for from in (0..sums.len() - words).rev() {
            let carry = if from > 0 && bits > 0 { sums[from - 1] >> (64 - bits) } else { 0 };
            sums[from + words] |= (sums[from] << bits) | carry;
        }
        if (sums[target / 64] >> (target % 64)) & 1 == 1 {
            return Some(true);
        }
    }
    Some(false)
}

/// Decides the items from the largest down, until the table covers the rest.
fn search_depth_first(items: &[u128], target: u128, effort: Effort) -> Option<bool> {
    let table = SumTable::new(items, target, effort);
    let residues: Vec<Residues> = moduli(items).map(|modulus| Residues::new(items, modulus, effort)).collect();
    let mut totals = vec![0];
    for (at, item) in items.iter().enumerate() {
        totals.push(totals[at] + item);
    }
    // Each goal asks whether the first `count` items have a subset with this sum.
    let mut goals = vec![(items.len(), target)];
    for step in 0..effort.max_steps(items.len()) {
        let Some((count, sum)) = goals.pop() else { return Some(false) };
        if step.is_multiple_of(CLOCK_INTERVAL) && effort.deadline.passed() {
            return None;
        }
        let Some(complement) = totals[count].checked_sub(sum) else { continue };
        let sum = sum.min(complement);
        if count <= table.items || sum == 0 {
            if table.contains(sum) {
                return Some(true);
            }
        } else if !residues.iter().any(|residues| residues.exclude(count, sum)) {
            match sum.checked_sub(items[count - 1]) {
                // Leaving the item out is tried first: it keeps the sum near half of the total, where sums are densest.
                Some(rest) => goals.extend([(count - 1, rest), (count - 1, sum)]),
                None => goals.push((items.partition_point(|item| *item <= sum).max(table.items), sum)),
            }
        }
    }
    None
}

/// The subset sums of the first items.
struct SumTable {
    /// The number of items covered.
    items: usize,
    /// Invariant: ascending, with gaps between them.
    ranges: Vec<(u128, u128)>,
}

impl SumTable {
    /// Covers as many items as the effort allows. Sums above `max_sum` may be missing.
    fn new(items: &[u128], max_sum: u128, effort: Effort) -> SumTable {
        let mut table = SumTable { items: 0, ranges: vec![(0, 0)] };
        let mut work = 0;
        for item in items {
            work += table.ranges.len();
            if !effort.allows_growth(table.ranges.len(), work, items.len()) || !table.add(*item, max_sum, effort) {
                break;
            }
        }
        table
    }

    /// Covers one more item. Returns false, and changes nothing, if the deadline passes.
    fn add(&mut self, item: u128, max_sum: u128, effort: Effort) -> bool {
        let mut merged: Vec<(u128, u128)> = Vec::with_capacity(2 * self.ranges.len());
        let mut without = self.ranges.iter().copied().peekable();
        let shifted = self.ranges.iter().map(|(low, high)| (low + item, high + item));
        let mut with = shifted.take_while(|(low, _)| *low <= max_sum).peekable();
        for step in 1..=2 * self.ranges.len() {
            let next = without.next_if(|range| with.peek().is_none_or(|other| range <= other));
            let Some((low, high)) = next.or_else(|| with.next()) else { break };
            match merged.last_mut() {
                Some(last) if low <= last.1 + 1 => last.1 = last.1.max(high),
                _ => merged.push((low, high)),
            }
            if step.is_multiple_of(CLOCK_INTERVAL) && effort.deadline.passed() {
                return false;
            }
        }
        *self = SumTable { items: self.items + 1, ranges: merged };
        true
    }

    fn contains(&self, sum: u128) -> bool {
        self.ranges.get(self.ranges.partition_point(|(_, high)| *high < sum)).is_some_and(|(low, _)| *low <= sum)
    }
}

/// The moduli under which neighboring items are most often congruent, such as 100 if most are round numbers. The choice
/// affects only the speed of the search.
fn moduli(items: &[u128]) -> impl Iterator<Item = u128> {
    let mut votes = BTreeMap::<u128, usize>::new();
    for window in items.windows(4) {
        *votes.entry(window.iter().map(|item| item - window[0]).fold(0, gcd)).or_default() += 1;
    }
    let mut votes: Vec<(u128, usize)> = votes.into_iter().filter(|(modulus, _)| *modulus > 1).collect();
    votes.sort_by_key(|(_, count)| *count);
    votes.into_iter().rev().take(MAX_MODULI).map(|(modulus, _)| modulus)
}

/// The residues of the subset sums of the first items.
struct Residues {
    modulus: u128,
    /// The number of items covered.
    items: usize,
    /// For each residue, the length of the shortest prefix of the items that has a subset with it.
    shortest: BTreeMap<u128, usize>,
}

impl Residues {
    /// Covers items until every residue occurs, or the effort is spent.
    fn new(items: &[u128], modulus: u128, effort: Effort) -> Residues {
        // Map entries cost more than ranges, and there are several maps.
        let share = 8 * MAX_MODULI;
        let effort = Effort { steps: effort.steps / share, memory_bytes: effort.memory_bytes / share, ..effort };
        let mut residues = Residues { modulus, items: 0, shortest: BTreeMap::from([(0, 0)]) };
        let mut work = 0;
        for item in items {
            let known = residues.shortest.len();
            if !item.is_multiple_of(modulus) {
                work += known;
                if known as u128 == modulus || !effort.allows_growth(known, work, items.len()) {
                    break;
                }
                let shifted: Vec<u128> = residues.shortest.keys().map(|residue| (residue + item) % modulus).collect();
                for residue in shifted {
                    residues.shortest.entry(residue).or_insert(residues.items + 1);
                }
            }
            residues.items += 1;
        }
        residues
    }

    /// Whether no subset of the first `count` items is congruent to `sum`.
    fn exclude(&self, count: usize, sum: u128) -> bool {
        count <= self.items && self.shortest.get(&(sum % self.modulus)).is_none_or(|shortest| *shortest > count)
    }
}
