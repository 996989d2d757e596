//! Dense numbers for keys and processes.

use std::collections::HashMap;

/// Values below this are looked up in a table, and others in a hash map.
const MAX_TABLE: u32 = 1 << 22;

/// Numbers values from 0, in order of first appearance.
#[derive(Default)]
pub(super) struct Numbering {
    /// For each value: 1 more than its number, or 0 if it has none.
    table: Vec<u32>,
    large: HashMap<u32, u32>,
    values: Vec<u32>,
}

impl Numbering {
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    #[inline]
    pub(super) fn get(&self, value: u32) -> Option<u32> {
        match self.table.get(value as usize) {
            Some(slot) => slot.checked_sub(1),
            None => self.large.get(&value).copied(),
        }
    }

    /// The number of a value, which gets the next free one if it is new.
    #[inline]
    pub(super) fn number(&mut self, value: u32) -> u32 {
        self.get(value).unwrap_or_else(|| self.insert(value))
    }

    #[cold]
    fn insert(&mut self, value: u32) -> u32 {
        let number = self.values.len() as u32;
        self.values.push(value);
        if value < MAX_TABLE {
            self.table.resize(self.table.len().max(value as usize + 1), 0);
            self.table[value as usize] = number + 1;
        } else {
            self.large.insert(value, number);
        }
        number
    }

    #[inline]
    pub(super) fn value(&self, number: u32) -> u32 {
        self.values[number as usize]
    }

    /// The values, indexed by their numbers.
    pub(super) fn into_values(self) -> Vec<u32> {
        self.values
    }
}
