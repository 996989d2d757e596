//! A subset of a long history, expanded into [`Operation`](crate::history::Operation)s for an explanation.

use std::io::Read;

use super::{Plain, Table};
use crate::history::formats::{Imported, Options};

/// Some of a history's operations.
#[derive(Debug)]
pub struct Part {
    /// The operations, as the general reader returns them.
    pub history: Imported,
    /// The index of each in the whole history.
    pub numbers: Vec<usize>,
}

impl Table {
    /// The indices of the rows on some keys.
    pub fn on_keys(&self, keys: &[u32]) -> Vec<usize> {
        let mut wanted = vec![false; self.keys.len().max(1)];
        for key in keys {
            wanted.get_mut(*key as usize).into_iter().for_each(|wanted| *wanted = true);
        }
        (0..self.rows.len()).filter(|at| wanted[self.rows[*at].key as usize]).collect()
    }
}

/// The operations on some keys of a history of registers that [`read`](super::read) returned. `keys` are their numbers
/// in it. `None` if there is no such key. The text and the options are not needed, and are ignored.
pub fn on_keys(_from: &mut dyn Read, _options: &Options, plain: &Plain, keys: &[u32]) -> Option<Part> {
    let table = plain.table.as_ref().filter(|_| keys.iter().all(|key| (*key as usize) < plain.keys))?;
    let numbers = table.on_keys(keys);
    let operations = numbers.iter().map(|at| table.operation(&table.rows[*at])).collect();
    Some(Part { history: Imported { operations, ..plain.examples.clone() }, numbers })
}
