//! Classifies the changes that a subscriber did not receive.
//!
//! A change is lost only if it provably lies inside a segment: after its start, and before one of its events. The proof
//! uses the change's revision if any subscriber received it, and the real-time order of the writes otherwise.

use std::collections::BTreeSet;

use super::feed::{Change, Delivery, Feed, NEVER, Segment};
use super::findings::{Anomaly, Findings};

/// A segment, indexed for binary search.
struct Extent<'a> {
    from: i64,
    /// Writes that were invoked at this moment or later follow the segment's start.
    since: u64,
    /// Each delivery, with the highest revision and the latest invocation of a write up to it.
    progress: Vec<(Option<i64>, u64, Delivery<'a>)>,
}

impl<'a> Extent<'a> {
    fn new(feed: &Feed<'_>, segment: &Segment<'a>) -> Extent<'a> {
        let mut extent = Extent { from: segment.from, since: segment.since, progress: Vec::new() };
        let mut revision = None;
        let mut invoked = 0;
        for delivery in &segment.deliveries {
            let Some(change) = feed.changes.get(delivery.event.value) else { continue };
            (revision, invoked) = (revision.max(delivery.event.revision), invoked.max(change.invoked));
            extent.since = extent.since.min(change.committed);
            extent.progress.push((revision, invoked, *delivery));
        }
        extent
    }

    fn starts_before(&self, change: &Change) -> bool {
        change.revision.map_or(self.since <= change.invoked, |(revision, _)| self.from <= revision)
    }

    /// The first delivery that provably follows the change.
    fn successor(&self, change: &Change) -> Option<&Delivery<'a>> {
        let index = self.progress.partition_point(|(highest, invoked, _)| match change.revision {
            Some((revision, _)) => *highest <= Some(revision),
            None => *invoked < change.committed,
        });
        self.progress.get(index).map(|(.., delivery)| delivery)
    }
}

/// Accounts for every committed change. Those committed from the moment `markers_from` on may still be in transit.
pub(super) fn check(feed: &Feed<'_>, subscriber: usize, markers_from: u64, findings: &mut Findings) {
    let segments = &feed.subscriptions[&subscriber];
    let received: BTreeSet<_> =
        segments.iter().flat_map(|segment| &segment.deliveries).map(|delivery| delivery.event.value).collect();
    let extents = segments.iter().map(|segment| Extent::new(feed, segment));
    let extents: Vec<_> = extents.filter(|extent| !extent.progress.is_empty()).collect();
    // A subscriber that received no marker has not shown that the target still has the earlier changes.
    let has_marker =
        feed.changes.iter().any(|(value, change)| change.invoked >= markers_from && received.contains(value));
    for (value, change) in feed.changes.iter().filter(|(_, change)| change.committed != NEVER) {
        if received.contains(value) {
            findings.delivered += 1;
            findings.markers += usize::from(change.invoked >= markers_from);
            continue;
        }
        let started = &extents[..extents.partition_point(|extent| extent.starts_before(change))];
        let enclosing = started.last().filter(|extent| extent.starts_before(change));
        if let Some(Delivery { event, poll }) = enclosing.and_then(|extent| extent.successor(change)) {
            let later = event.value;
            let mut shown = vec![change.write, feed.changes[later].write, *poll];
            shown.extend(change.revision.map(|(_, witness)| witness));
            findings.add(
                Anomaly::Lost,
                &shown,
                format_args!("Subscriber {subscriber} never received {value}, but received the later change {later}."),
            );
        } else if extents.last().is_some_and(|last| last.successor(change).is_some()) {
            findings.skipped += 1;
        } else if change.committed < markers_from || !has_marker {
            findings.pending += 1;
        }
    }
}
