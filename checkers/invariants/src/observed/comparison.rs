//! The rules that do not depend on the order of records: `agree`, `one_node_per` and `holds`.
//!
//! Nodes are compared within their shard. A fault that destroys data never excuses a conflict between two nodes, just
//! as it does not excuse a lost write.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use duress_checker_api::Run;
use smol_str::SmolStr;

use super::number::{Notation, Number};
use super::record::{Record, Scan, Violation};
use super::restarts::loses_data;
use super::rule::{Comparison, Operand};

/// Finds two records with the same `at` and another `value`, from two nodes or from one that changed its value.
pub(super) fn agree<'a>(run: &Run<'_>, records: &[&'a Record<'a>], value: &str, at: &[SmolStr]) -> Scan<'a> {
    // The first record of each key, and whether another node has confirmed it.
    let mut first = BTreeMap::new();
    for &record in records {
        let (earlier, is_confirmed) = first.entry((record.shard, record.key(at))).or_insert((record, false));
        *is_confirmed |= earlier.node != record.node;
        if earlier.get(value) == record.get(value) {
            continue;
        }
        if !*is_confirmed && loses_data(run, earlier, record) {
            *earlier = record;
            continue;
        }
        let reported = |one: &Record<'_>| format!("{} reported {} at {}", one.node, one.show(&[value]), one.time);
        let subject = if at.is_empty() { String::new() } else { format!("for {}, ", record.show(at)) };
        let summary = format!("{subject}{}, and {}", reported(earlier), reported(record));
        return Scan { violation: Some(Violation { summary, earlier: Some(earlier), record }), ..Scan::default() };
    }
    let mut scan = Scan::default();
    let is_confirmed = |record: &&&'a Record<'a>| first.get(&(record.shard, record.key(at))).is_some_and(|(_, is)| *is);
    records.iter().filter(is_confirmed).for_each(|record| scan.compare(record));
    scan
}

/// Finds two nodes that reported the same `key`.
pub(super) fn one_node_per<'a>(records: &[&'a Record<'a>], key: &[SmolStr]) -> Scan<'a> {
    let mut first = BTreeMap::new();
    let violation = records.iter().find_map(|&record| {
        let earlier = *first.entry((record.shard, record.key(key))).or_insert(record);
        (earlier.node != record.node).then(|| {
            let [a, b] = [earlier, record].map(|one| format!("{} at {}", one.node, one.time));
            Violation {
                summary: format!("{a} and {b} both reported {}", record.show(key)),
                earlier: Some(earlier),
                record,
            }
        })
    });
    let mut scan = Scan { violation, ..Scan::default() };
    records.iter().for_each(|record| scan.compare(record));
    scan
}

/// Finds a record in which a comparison is false. `==` and `!=` also compare two values that are not numbers.
pub(super) fn holds<'a>(records: &[&'a Record<'a>], comparison: &'a Comparison, notation: Notation) -> Scan<'a> {
    let Comparison { operands: [left, right], operator, accepted } = comparison;
    let accepts_text = left.is_name && right.is_name && matches!(*operator, "==" | "!=");
    let mut scan = Scan::default();
    for &record in records {
        scan.compare(record);
        // A number that is compared with a JSON number has no parts.
        let has_number = [left, right].iter().any(|operand| operand.is_name && record.is_number(&operand.text));
        let notation = if has_number && notation == Notation::Dotted { Notation::Decimal } else { notation };
        let mut texts = Scan::default();
        let reader = if accepts_text { &mut texts } else { &mut scan };
        let mut number = |operand: &'a Operand| match operand.is_name {
            true => reader.number(record, &operand.text, notation),
            false => Number::parse(&operand.text, notation).or_else(|| {
                reader.unreadable.get_or_insert((record, &operand.text));
                None
            }),
        };
        let order: Ordering = match (number(left), number(right)) {
            (Some(left), Some(right)) => left.cmp(&right),
            _ if accepts_text => record.get(&left.text).cmp(&record.get(&right.text)),
            _ => continue,
        };
        // The later records may still show that the values are not in this notation.
        if !accepted.contains(&order) && scan.violation.is_none() {
            let names: Vec<_> = [left, right].into_iter().filter(|one| one.is_name).map(|one| &one.text).collect();
            let node = record.node;
            let time = record.time;
            let values = record.show(&names);
            let summary = format!("`{} {operator} {}` is false on {node} at {time}: {values}", left.text, right.text);
            scan.violation = Some(Violation { summary, earlier: None, record });
        }
    }
    scan
}
