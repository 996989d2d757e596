//! Checks the events that were delivered: each was written, arrives once, and arrives in order.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::{Operation, Outcome, Value};

use super::feed::{Change, Delivery, Feed, completed};
use super::findings::{Anomaly, Findings};

fn deliveries<'a>(feed: &'a Feed<'a>, subscriber: usize) -> impl Iterator<Item = &'a Delivery<'a>> {
    feed.subscriptions[&subscriber].iter().flat_map(|segment| &segment.deliveries)
}

/// Compares one subscriber's events with the writes, with real time and with their revisions.
pub(super) fn check_subscriber(operations: &[Operation], feed: &Feed<'_>, subscriber: usize, findings: &mut Findings) {
    let mut seen = BTreeMap::new();
    let mut previous: Option<&Delivery<'_>> = None;
    // The delivered change whose write was invoked last.
    let mut newest: Option<(&Change, &Delivery<'_>)> = None;
    for delivery in deliveries(feed, subscriber) {
        let value = delivery.event.value;
        let poll = delivery.poll;
        let mut add = |anomaly, shown: &[usize], detail: std::fmt::Arguments<'_>| {
            findings.add(anomaly, shown, format_args!("Subscriber {subscriber} received {value}{detail}."));
        };
        let Some(change) = feed.changes.get(value).filter(|change| change.invoked < completed(&operations[poll]))
        else {
            add(Anomaly::Unexpected, &[poll], format_args!(", which had not been written to its key"));
            continue;
        };
        if operations[change.write].outcome == Outcome::Fail {
            add(Anomaly::Unexpected, &[change.write, poll], format_args!(", although its write failed"));
        }
        if let Some(first) = seen.insert(value, poll) {
            add(Anomaly::Duplicated, &[change.write, first, poll], format_args!(" twice"));
            continue;
        }
        if let Some(previous) = previous.replace(delivery)
            && let Some((before, revision)) = previous.event.revision.zip(delivery.event.revision)
            && revision < before
        {
            add(
                Anomaly::Reordered,
                &[previous.poll, poll],
                format_args!(" at revision {revision}, after revision {before}"),
            );
        } else if let Some((later, early)) = newest.filter(|(later, _)| change.committed < later.invoked) {
            let shown = [change.write, later.write, early.poll, poll];
            add(Anomaly::Reordered, &shown, format_args!(" after {}, which was written later", early.event.value));
        }
        if newest.is_none_or(|(newest, _)| newest.invoked < change.invoked) {
            newest = Some((change, delivery));
        }
    }
}

/// Checks that revisions and values correspond one to one. Subscribers with ascending revisions then agree on the order.
pub(super) fn check_revisions(feed: &Feed<'_>, findings: &mut Findings) {
    let mut values = BTreeMap::new();
    for &Delivery { event, poll } in feed.subscriptions.keys().flat_map(|subscriber| deliveries(feed, *subscriber)) {
        let (Some(revision), value) = (event.revision, event.value) else { continue };
        let (first_value, first_poll) = *values.entry(revision).or_insert((value, poll));
        let known = feed.changes.get(value).and_then(|change| change.revision);
        if first_value != value {
            findings.add(
                Anomaly::Conflicting,
                &[first_poll, poll],
                format_args!("Revision {revision} was delivered with the values {first_value} and {value}."),
            );
        } else if let Some((other, other_poll)) = known.filter(|(other, _)| *other != revision) {
            findings.add(
                Anomaly::Conflicting,
                &[other_poll, poll],
                format_args!("The value {value} was delivered at revisions {other} and {revision}."),
            );
        }
    }
}

/// Checks that two subscribers received their common events in the same order.
pub(super) fn check_agreement(feed: &Feed<'_>, one: usize, other: usize, findings: &mut Findings) {
    let mut ranks: BTreeMap<&Value, (usize, usize)> = BTreeMap::new();
    for (rank, delivery) in deliveries(feed, other).enumerate() {
        ranks.entry(delivery.event.value).or_insert((rank, delivery.poll));
    }
    let mut seen = BTreeSet::new();
    let mut previous = None;
    for second in deliveries(feed, one).filter(|delivery| seen.insert(delivery.event.value)) {
        let Some(&(rank, poll)) = ranks.get(second.event.value) else { continue };
        if let Some((first, first_rank, first_poll)) = previous.replace((second, rank, poll))
            && rank < first_rank
        {
            let a = first.event.value;
            let b = second.event.value;
            findings.add(
                Anomaly::Reordered,
                &[first.poll, second.poll, first_poll, poll],
                format_args!("Subscribers {one} and {other} received {a} and {b} in opposite orders."),
            );
        }
    }
}
