//! Values of histories as small numbers, so that searches compare and copy words only.

use std::collections::HashMap;

use duress_core::history::{Conventions, NilRead, Value};

use crate::initial::spellings;
use crate::nil_reads::Reads;

/// Whole numbers from zero to below this are looked up in a table.
const TABLE: i64 = 1 << 22;

/// Numbers values in the order in which they are first met, from one; zero is `nil`.
pub struct Values {
    nil_read: NilRead,
    /// The reads that [`Values::tells`] was asked about.
    pub reads: Reads,
    table: Vec<u32>,
    others: HashMap<Value, u32>,
    last: u32,
}

/// The number of `nil`.
pub const NIL: u32 = 0;

impl Values {
    /// No values yet, of a history with these conventions.
    pub fn new(conventions: Conventions) -> Values {
        Values {
            nil_read: conventions.nil_read,
            reads: Reads::default(),
            table: Vec::new(),
            others: HashMap::new(),
            last: NIL,
        }
    }

    /// The number of a value that was read inside a larger result; `None` if it tells nothing.
    #[inline]
    pub fn tells(&mut self, value: &Value) -> Option<u32> {
        if value.is_nil() && self.nil_read == NilRead::Unknown {
            self.reads.discarded += 1;
            return None;
        }
        self.reads.used += 1;
        Some(self.number(value))
    }

    /// The numbers of all values so far that name the same thing: `x`, `"x"` and `:x` do. That of the
    /// value itself if none does.
    pub fn named(&mut self, name: &Value) -> Vec<u32> {
        let known: Vec<u32> = spellings(name).iter().filter_map(|name| self.known(name)).collect();
        if known.is_empty() { vec![self.number(name)] } else { known }
    }

    /// The number of a value that was met.
    fn known(&self, value: &Value) -> Option<u32> {
        match value {
            Value::Nil => Some(NIL),
            Value::Int(int @ 0..TABLE) => self.table.get(*int as usize).copied().filter(|number| *number != NIL),
            other => self.others.get(other).copied(),
        }
    }

    /// The number of a value; equal values have equal numbers.
    #[inline]
    pub fn number(&mut self, value: &Value) -> u32 {
        match value {
            Value::Nil => NIL,
            Value::Int(int @ 0..TABLE) => {
                let at = *int as usize;
                if self.table.len() <= at {
                    self.table.resize(at + 1, NIL);
                }
                if self.table[at] == NIL {
                    self.last += 1;
                    self.table[at] = self.last;
                }
                self.table[at]
            }
            other => {
                if let Some(known) = self.others.get(other) {
                    return *known;
                }
                self.last += 1;
                self.others.insert(other.clone(), self.last);
                self.last
            }
        }
    }
}

/// No call.
pub const NONE: u32 = u32::MAX;

/// Elements below this many times the calls are looked up in a table.
const SPARSITY: usize = 2;

/// Which item a value is.
pub struct Index {
    table: Vec<u32>,
    others: HashMap<i64, u32>,
}

impl Index {
    /// An index for this many calls. Every slot starts as [`NONE`].
    pub fn new(calls: usize) -> Index {
        Index { table: vec![NONE; calls * SPARSITY + 64], others: HashMap::new() }
    }

    /// The slot of a value.
    #[inline]
    pub fn slot(&mut self, value: i64) -> &mut u32 {
        match usize::try_from(value).ok().filter(|at| *at < self.table.len()) {
            Some(at) => &mut self.table[at],
            None => self.others.entry(value).or_insert(NONE),
        }
    }
}
