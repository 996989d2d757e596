//! Checks deletions and replays against the events that any subscriber received.
//!
//! A deletion has no unique value, and deleting an absent key causes no event, so only its revision identifies it.

use std::collections::BTreeMap;
use std::fmt;

use duress_core::history::Value;

use super::feed::{Delivery, Feed, Segment};
use super::findings::{Anomaly, Findings};

struct Described<'a>(&'a Value);

impl fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_nil() { f.write_str("a deletion") } else { write!(f, "the value {}", self.0) }
    }
}

/// Reports the anomalies that the checks of unique values cannot see.
pub(super) fn check(feed: &Feed<'_>, findings: &mut Findings) {
    if !feed.has_deletions && feed.replays.is_empty() {
        return;
    }
    let lasting = feed.subscriptions.iter().flat_map(|(number, own)| own.iter().map(move |one| (*number, one, false)));
    let all: Vec<_> = lasting.chain(feed.replays.iter().map(|(number, one)| (*number, one, true))).collect();
    let mut known = BTreeMap::new();
    for delivery in all.iter().flat_map(|(_, segment, _)| &segment.events) {
        delivery.event.revision.into_iter().for_each(|revision| _ = known.entry(revision).or_insert(*delivery));
    }
    for (number, segment, is_replay) in all {
        let subject = match is_replay {
            true => format!("A replay from revision {}", segment.from),
            false => format!("Subscriber {number}"),
        };
        check_segment(feed, (&subject, segment), &known, &|value| is_replay || value.is_nil(), findings);
    }
}

/// Compares a segment with the `known` events. `is_unchecked` selects the values that no other check covers.
fn check_segment(
    feed: &Feed<'_>,
    (subject, segment): (&str, &Segment<'_>),
    known: &BTreeMap<i64, Delivery<'_>>,
    is_unchecked: &dyn Fn(&Value) -> bool,
    findings: &mut Findings,
) {
    let mut received = BTreeMap::new();
    for &Delivery { event, poll } in &segment.events {
        let Some(revision) = event.revision else { return };
        let first = known[&revision];
        let highest = received.last_key_value().map(|(highest, _)| *highest);
        let is_repeated = received.insert(revision, poll).is_some();
        let (anomaly, detail) = match () {
            () if !is_unchecked(event.value) && !is_unchecked(first.event.value) => continue,
            () if first.event.value != event.value => {
                (Anomaly::Conflicting, format!("where another poll returned {}", Described(first.event.value)))
            }
            () if !event.value.is_nil() && !feed.changes.contains_key(event.value) => {
                (Anomaly::Unexpected, "although it had not been written to its key".into())
            }
            () if is_repeated => (Anomaly::Duplicated, "for the second time".into()),
            () => match highest.filter(|highest| *highest > revision) {
                Some(highest) => (Anomaly::Reordered, format!("after revision {highest}")),
                None => continue,
            },
        };
        let value = Described(event.value);
        let example = format_args!("{subject} received {value} at revision {revision}, {detail}.");
        findings.add(anomaly, &[first.poll, poll], example);
    }
    for (revision, missed) in known.range(segment.from..) {
        let Some((next, poll)) = received.range(revision..).next() else { break };
        if next != revision && is_unchecked(missed.event.value) {
            let value = Described(missed.event.value);
            let example =
                format_args!("{subject} never received {value} at revision {revision}, but received revision {next}.");
            findings.add(Anomaly::Lost, &[missed.poll, *poll], example);
        }
    }
}
