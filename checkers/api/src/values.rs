//! Interns history values as small integers, which searches can compare and copy cheaply.

use std::collections::HashMap;

use duress_core::history::{Conventions, NilRead, Value};

use crate::initial::spellings;
use crate::nil_reads::Reads;

/// Non-negative integers below this bound use a direct lookup table.
const TABLE_LIMIT: i64 = 1 << 22;

/// Assigns IDs to values in order of first use, starting at 1. Zero is `nil`.
pub struct ValueInterner {
    nil_read: NilRead,
    /// Counts of the reads passed to [`ValueInterner::intern_read`].
    pub reads: Reads,
    table: Vec<u32>,
    others: HashMap<Value, u32>,
    last: u32,
}

/// The ID of `nil`.
pub const NIL: u32 = 0;

impl ValueInterner {
    /// Creates an empty interner for a history with these conventions.
    pub fn new(conventions: Conventions) -> ValueInterner {
        ValueInterner {
            nil_read: conventions.nil_read,
            reads: Reads::default(),
            table: Vec::new(),
            others: HashMap::new(),
            last: NIL,
        }
    }

    /// Interns a value read as part of a larger result. Returns `None` for a discarded `nil` read.
    #[inline]
    pub fn intern_read(&mut self, value: &Value) -> Option<u32> {
        if value.is_nil() && self.nil_read == NilRead::Unknown {
            self.reads.discarded += 1;
            return None;
        }
        self.reads.used += 1;
        Some(self.intern(value))
    }

    /// The IDs of all interned spellings of `name`, such as `x`, `"x"` and `:x`. Interns `name` if there are none.
    pub fn ids_for_name(&mut self, name: &Value) -> Vec<u32> {
        let ids: Vec<u32> = spellings(name).iter().filter_map(|name| self.lookup(name)).collect();
        if ids.is_empty() { vec![self.intern(name)] } else { ids }
    }

    /// The ID of an already interned value.
    fn lookup(&self, value: &Value) -> Option<u32> {
        match value {
            Value::Nil => Some(NIL),
            Value::Int(int @ 0..TABLE_LIMIT) => self.table.get(*int as usize).copied().filter(|id| *id != NIL),
            other => self.others.get(other).copied(),
        }
    }

    /// Interns a value. Equal values have equal IDs.
    #[inline]
    pub fn intern(&mut self, value: &Value) -> u32 {
        match value {
            Value::Nil => NIL,
            Value::Int(int @ 0..TABLE_LIMIT) => {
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
                if let Some(id) = self.others.get(other) {
                    return *id;
                }
                self.last += 1;
                self.others.insert(other.clone(), self.last);
                self.last
            }
        }
    }
}

/// The sentinel for a missing call.
pub const NONE: u32 = u32::MAX;

/// Elements below this multiple of the call count use a direct lookup table.
const SPARSITY: usize = 2;

/// Maps integer values to item indices.
pub struct ItemIndex {
    table: Vec<u32>,
    others: HashMap<i64, u32>,
}

impl ItemIndex {
    /// An index for this many calls. Every slot starts as [`NONE`].
    pub fn new(calls: usize) -> ItemIndex {
        ItemIndex { table: vec![NONE; calls * SPARSITY + 64], others: HashMap::new() }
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
