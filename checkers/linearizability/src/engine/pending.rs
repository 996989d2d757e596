//! Pending (indeterminate) operations, which may take effect at any time after invocation, or never. Identical
//! operations form a class, and a configuration only counts how many of each class it has consumed.

use duress_core::history::registers::Action;

/// One class of identical pending operations.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingClass {
    pub(super) action: Action,
    /// The class's unique ID within the search.
    pub(super) serial: u32,
    /// The number of members invoked so far.
    pub(super) called: u16,
    /// The last event at which the class is useful.
    pub(super) until: u32,
}

/// How consumed pending operations are tracked. In an exploding search, most configurations differ only in these
/// counts, which rarely matter, so the result is first bounded from both sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Accounting {
    /// Among otherwise equal configurations, keep only one that consumed the fewest. Any prefix reached is
    /// linearizable.
    UnderApproximate,
    /// Pending operations are never consumed. Any failure is a real violation.
    OverApproximate,
    /// Track exact counts.
    Exact,
}

/// The live classes and the interned multisets of consumed operations. ID 0 is the empty multiset.
pub(super) struct PendingOps {
    pub(super) classes: Vec<Option<PendingClass>>,
    pub(super) accounting: Accounting,
    /// A row of counts, one for each class, for each multiset.
    rows: Vec<u16>,
    /// The sum of each row.
    sums: Vec<u32>,
    /// The length of a row.
    width: usize,
    /// Caches the result of adding one member of a class to a multiset.
    more: Vec<u32>,
    /// Open addressing: multisets by their rows; the length is a power of two.
    table: Vec<u32>,
    serials: u32,
}

/// No multiset.
const NONE: u32 = u32::MAX;

impl PendingOps {
    pub(super) fn new() -> PendingOps {
        let mut pending = PendingOps {
            classes: Vec::new(),
            accounting: Accounting::Exact,
            rows: Vec::new(),
            sums: Vec::new(),
            width: 0,
            more: Vec::new(),
            table: Vec::new(),
            serials: 0,
        };
        pending.reset();
        pending
    }

    /// Clears all classes and multisets.
    pub(super) fn reset(&mut self) {
        self.classes.clear();
        self.serials = 0;
        self.set_width(4);
    }

    /// Estimated bytes in use.
    pub(super) fn bytes(&self) -> usize {
        self.rows.len() * 4 + (self.more.len() + self.sums.len()) * 8 + self.table.len() * 4
    }

    /// The number of interned multisets.
    #[inline]
    pub(super) fn multisets(&self) -> usize {
        self.sums.len()
    }

    /// Whether there are no classes.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.classes.is_empty()
    }

    /// Records an invocation and returns the serial number of its class.
    pub(super) fn call(&mut self, action: Action, until: u32) -> u32 {
        if let Some(class) = self.classes.iter_mut().flatten().find(|class| class.action == action) {
            class.called = class.called.saturating_add(1);
            return class.serial;
        }
        self.serials += 1;
        let class = PendingClass { action, serial: self.serials - 1, called: 1, until };
        match self.classes.iter_mut().find(|class| class.is_none()) {
            Some(slot) => *slot = Some(class),
            None => self.classes.push(Some(class)),
        }
        if self.classes.len() > self.width {
            self.widen();
        }
        self.serials - 1
    }

    #[inline]
    fn row(&self, used: u32) -> &[u16] {
        &self.rows[used as usize * self.width..][..self.width]
    }

    /// Whether `used` leaves a member of the class unconsumed.
    #[inline]
    pub(super) fn has_unused(&self, used: u32, class: usize) -> bool {
        self.classes[class].is_some_and(|known| self.row(used)[class] < known.called)
    }

    /// The multiset `used` plus one member of the class.
    #[inline]
    pub(super) fn consume(&mut self, used: u32, class: usize) -> u32 {
        if self.accounting == Accounting::OverApproximate {
            return used;
        }
        let slot = used as usize * self.width + class;
        if self.more[slot] == NONE {
            let from = used as usize * self.width;
            self.rows.extend_from_within(from..from + self.width);
            let new = self.rows.len() - self.width;
            self.rows[new + class] += 1;
            self.more[slot] = self.intern_last_row();
        }
        self.more[slot]
    }

    /// Whether `a` is a sub-multiset of `b` under the current accounting.
    #[inline]
    pub(super) fn is_subset(&self, a: u32, b: u32) -> bool {
        if self.accounting == Accounting::UnderApproximate {
            return self.sums[a as usize] <= self.sums[b as usize];
        }
        // Compare without short-circuiting, so that the loop vectorizes.
        let more = || self.row(a).iter().zip(self.row(b)).fold(false, |more, (a, b)| more | (a > b));
        a == b || a == 0 || !more()
    }

    /// Drops the classes that are useless from `now` on. If this returns true, pass every live multiset through
    /// [`PendingOps::migrate`].
    pub(super) fn expire(&mut self, now: u32) -> bool {
        let mut any = false;
        for class in &mut self.classes {
            if class.is_some_and(|class| class.until < now) {
                *class = None;
                any = true;
            }
        }
        any
    }

    /// Clears the multisets, keeping the classes, and returns the old rows.
    pub(super) fn renew(&mut self) -> MultisetRows {
        let rows = MultisetRows { rows: std::mem::take(&mut self.rows), width: self.width };
        while self.classes.last().is_some_and(Option::is_none) {
            self.classes.pop();
        }
        self.set_width(self.width);
        rows
    }

    /// Re-interns a multiset from before [`PendingOps::renew`], omitting dropped classes.
    pub(super) fn migrate(&mut self, old: &MultisetRows, used: u32) -> u32 {
        if used == 0 {
            return 0;
        }
        let counts = &old.rows[used as usize * old.width..][..old.width.min(self.width)];
        for (class, count) in counts.iter().enumerate() {
            self.rows.push(if self.classes.get(class).is_some_and(Option::is_some) { *count } else { 0 });
        }
        self.rows.resize(self.rows.len() + self.width - counts.len(), 0);
        self.intern_last_row()
    }

    /// Makes rows twice as long. Multisets keep their numbers.
    fn widen(&mut self) {
        let old = MultisetRows { rows: std::mem::take(&mut self.rows), width: self.width };
        self.set_width(old.width * 2);
        for row in old.rows.chunks(old.width).skip(1) {
            self.rows.extend_from_slice(row);
            self.rows.resize(self.rows.len() + old.width, 0);
            self.intern_last_row();
        }
    }

    /// Leaves only the empty multiset.
    fn set_width(&mut self, width: usize) {
        self.width = width;
        self.rows.clear();
        self.rows.shrink_to(1 << 14);
        self.sums.clear();
        self.sums.shrink_to(1 << 12);
        self.more.clear();
        self.more.shrink_to(1 << 14);
        self.table.clear();
        self.table.shrink_to(1 << 12);
        self.table.resize(64, NONE);
        self.rows.resize(width, 0);
        self.intern_last_row();
    }

    /// Interns the last row, dropping it if it is a duplicate, and returns its ID.
    fn intern_last_row(&mut self) -> u32 {
        let last = self.rows.len() / self.width - 1;
        let mut at = hash(&self.rows[last * self.width..]) & (self.table.len() - 1);
        while self.table[at] != NONE {
            let known = self.table[at];
            if self.row(known) == self.row(last as u32) {
                self.rows.truncate(last * self.width);
                return known;
            }
            at = (at + 1) & (self.table.len() - 1);
        }
        self.table[at] = last as u32;
        self.sums.push(self.row(last as u32).iter().map(|count| u32::from(*count)).sum());
        self.more.resize(self.rows.len(), NONE);
        if last * 2 > self.table.len() {
            let mut table = vec![NONE; self.table.len() * 2];
            for (number, row) in self.rows.chunks(self.width).enumerate() {
                let mut at = hash(row) & (table.len() - 1);
                while table[at] != NONE {
                    at = (at + 1) & (table.len() - 1);
                }
                table[at] = number as u32;
            }
            self.table = table;
        }
        last as u32
    }
}

/// Multisets awaiting migration.
pub(super) struct MultisetRows {
    rows: Vec<u16>,
    width: usize,
}

fn hash(row: &[u16]) -> usize {
    let mixed = row
        .iter()
        .fold(0u64, |mixed, count| (mixed.rotate_left(23) ^ u64::from(*count)).wrapping_mul(0x9E37_79B9_7F4A_7C15));
    (mixed >> 32) as usize
}
