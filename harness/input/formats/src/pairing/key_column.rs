//! Recognizes an unused column that holds the keys, in records that seem to have none.
//!
//! Operations on several registers look like stale reads of one. A column is taken for the key if it explains such a
//! read, and if every read returns a value that was written with the same cell in that column.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::conventions::{echoes_argument, takes_no_argument};
use duress_core::history::{Function, Outcome, Value};
use smol_str::SmolStr;

use crate::record::{Record, normalized};
use crate::timestamp::ParsedTimestamp;

/// The number of records that are examined.
const MAX_RECORDS: usize = 20_000;
/// Columns that name the serving node. If one of them explains stale reads, the replicas have diverged.
const NODE_COLUMNS: [&str; 10] =
    ["node", "server", "host", "replica", "endpoint", "peer", "member", "instance", "region", "address"];

/// A read, or a write that may have happened.
struct Access {
    is_read: bool,
    value: Value,
    call: ParsedTimestamp,
    /// `None` if the write is indeterminate.
    returned: Option<ParsedTimestamp>,
    unused: BTreeMap<SmolStr, Value>,
}

/// The first records that have unused columns and no key.
#[derive(Default)]
pub(super) struct KeylessRecords(Vec<Access>);

impl KeylessRecords {
    pub(super) fn add(&mut self, record: &Record) {
        if record.key.is_some() || record.unused.is_empty() || self.0.len() >= MAX_RECORDS {
            return;
        }
        let is_read = takes_no_argument(&record.function);
        let value = match (&record.function, record.outcome, record.value.as_sequence()) {
            (_, Outcome::Ok, _) if is_read => &record.result,
            (_, Outcome::Fail, _) => return,
            (Function::Cas, _, Some([_, new])) => new,
            (function, ..) if echoes_argument(function) => &record.value,
            _ => return,
        };
        let returned = record.returned.filter(|_| record.outcome == Outcome::Ok);
        let unused = record.unused.iter().map(|(name, cell, _)| (name.clone(), cell.clone())).collect();
        self.0.push(Access { is_read, value: value.clone(), call: record.call, returned, unused });
    }

    /// The unused column that seems to hold the keys.
    pub(super) fn key_column(&self) -> Option<&SmolStr> {
        let is_node = |name: &str| NODE_COLUMNS.iter().any(|node| normalized(name).starts_with(node));
        self.0.first()?.unused.keys().find(|name| !is_node(name) && self.is_key(name).is_some())
    }

    fn is_key(&self, column: &str) -> Option<()> {
        let accesses: Vec<(&Access, &Value)> =
            self.0.iter().map(|access| Some((access, access.unused.get(column)?))).collect::<Option<_>>()?;
        let (reads, mut writes): (Vec<_>, Vec<_>) = accesses.into_iter().partition(|(access, _)| access.is_read);
        let written: BTreeSet<_> = writes.iter().map(|(write, key)| (*key, &write.value)).collect();
        let values: BTreeSet<_> = written.iter().map(|(_, value)| *value).collect();
        // A value whose write is not among the records is no evidence either way.
        let mut matched = reads.iter().filter(|(read, _)| values.contains(&read.value)).peekable();
        matched.peek()?;
        matched.all(|(read, key)| written.contains(&(*key, &read.value))).then_some(())?;

        writes.retain(|(write, _)| write.returned.is_some());
        writes.sort_by_key(|(write, _)| write.returned.map(ParsedTimestamp::scaled));
        let misses_other_key = |(read, key): &(&Access, &Value)| {
            let before = writes.partition_point(|(write, _)| write.returned.is_some_and(|at| at.is_before(read.call)));
            writes[..before].last().is_some_and(|(write, other)| other != key && write.value != read.value)
        };
        reads.iter().any(misses_other_key).then_some(())
    }
}
