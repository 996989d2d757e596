//! Groups a history into one feed per key: its writes, and the events that each subscriber received.
//!
//! A *moment* is a position among the history's events. Writes and polls are named by their operation index.

use std::collections::BTreeMap;

use duress_core::history::{Function, Operation, Outcome, Value};

use crate::poll::{Batch, COMPACT, Event, Poll, START};

/// The moment of something that is not known to have happened.
pub(super) const NEVER: u64 = u64::MAX;

/// A write, and the evidence of when it took effect.
pub(super) struct Change {
    pub(super) write: usize,
    pub(super) invoked: u64,
    /// The moment of its acknowledgement or first delivery, whichever is earlier, or [`NEVER`].
    pub(super) committed: u64,
    /// Its revision, and the poll that first reported it.
    pub(super) revision: Option<(i64, usize)>,
}

/// An event, and the poll that returned it.
#[derive(Clone, Copy)]
pub(super) struct Delivery<'a> {
    pub(super) event: Event<'a>,
    pub(super) poll: usize,
}

/// A part of a subscription in which no event may be missing.
pub(super) struct Segment<'a> {
    /// The lowest revision that the segment covers.
    pub(super) from: i64,
    /// The segment covers the writes that were invoked at this moment or later.
    pub(super) since: u64,
    /// The events that have a value.
    pub(super) deliveries: Vec<Delivery<'a>>,
    /// All events, including deletions.
    pub(super) events: Vec<Delivery<'a>>,
}

/// The writes and subscriptions of one key.
#[derive(Default)]
pub(super) struct Feed<'a> {
    /// By the written value.
    pub(super) changes: BTreeMap<&'a Value, Change>,
    /// By subscriber.
    pub(super) subscriptions: BTreeMap<usize, Vec<Segment<'a>>>,
    /// The subscriptions that consist of one poll, each with its subscriber.
    pub(super) replays: Vec<(usize, Segment<'a>)>,
    pub(super) has_revisions: bool,
    pub(super) has_deletions: bool,
    /// The number of gaps that the server reported.
    pub(super) compactions: usize,
}

/// The index of an operation that cannot be checked, and the reason.
type Unsupported = (usize, &'static str);

/// A poll's index and request, and its result if it succeeded.
type ParsedPoll<'a> = (usize, Poll, Option<Batch<'a>>);

pub(super) fn completed(operation: &Operation) -> u64 {
    operation.completed.map_or(NEVER, |moment| moment.index)
}

pub(super) fn feeds(operations: &[Operation]) -> Result<Vec<Feed<'_>>, Unsupported> {
    let mut keys: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, operation) in operations.iter().enumerate() {
        keys.entry(&operation.op.key).or_default().push(index);
    }
    keys.values().map(|indices| Feed::new(operations, indices)).collect()
}

impl<'a> Feed<'a> {
    /// `indices` selects the operations on one key, and is not empty.
    fn new(operations: &'a [Operation], indices: &[usize]) -> Result<Feed<'a>, Unsupported> {
        let mut feed = Feed::default();
        let mut polls: BTreeMap<usize, Vec<ParsedPoll<'a>>> = BTreeMap::new();
        let mut has_revisions = None;
        for &index in indices {
            let operation = &operations[index];
            let is_ok = operation.outcome == Outcome::Ok;
            if operation.op.name() == COMPACT {
                continue;
            }
            if operation.op.f == Function::Write && operation.op.value.is_nil() {
                feed.has_deletions = true;
                continue;
            }
            if operation.op.f == Function::Write {
                let committed = if is_ok { completed(operation) } else { NEVER };
                let change = Change { write: index, invoked: operation.invoked.index, committed, revision: None };
                if feed.changes.insert(&operation.op.value, change).is_some() {
                    return Err((index, "the value was written before"));
                }
                continue;
            }
            let poll = Poll::from_op(&operation.op)
                .ok_or((index, "expected `write`, or `watch` with `subscriber` and `from`"))?;
            let batch = operation.result.as_ref().filter(|_| is_ok).and_then(Batch::parse);
            if is_ok && batch.is_none() {
                return Err((index, r#"expected a result like {"events": [[REVISION, VALUE]]}"#));
            }
            for event in batch.iter().flat_map(|batch| &batch.events) {
                if *has_revisions.get_or_insert(event.revision.is_some()) != event.revision.is_some() {
                    return Err((index, "only some events have a revision"));
                }
            }
            if poll.is_replay {
                let events = batch.iter().flat_map(|batch| &batch.events);
                let events = events.map(|&event| Delivery { event, poll: index }).collect();
                let segment = Segment { from: poll.from, since: NEVER, deliveries: Vec::new(), events };
                feed.replays.push((poll.subscriber, segment));
            } else {
                polls.entry(poll.subscriber).or_default().push((index, poll, batch));
            }
        }
        if polls.is_empty() {
            return Err((indices[0], "no subscriber watches the key"));
        }
        feed.has_revisions = has_revisions == Some(true);
        for (subscriber, polls) in polls {
            let segments = feed.segments(operations, polls)?;
            feed.subscriptions.insert(subscriber, segments);
        }
        Ok(feed)
    }

    /// Splits one subscriber's events at the gaps that are not the target's fault.
    fn segments(
        &mut self,
        operations: &[Operation],
        polls: Vec<ParsedPoll<'a>>,
    ) -> Result<Vec<Segment<'a>>, Unsupported> {
        let segment = |from, since| Segment { from, since, deliveries: Vec::new(), events: Vec::new() };
        let mut segments = Vec::new();
        // A feed with revisions replays its past. Any other feed starts when the subscription is confirmed.
        let mut current = self.has_revisions.then(|| segment(START, 0));
        let mut next = START;
        let mut previous_host = None;
        for (index, poll, batch) in polls {
            let operation = &operations[index];
            // Without revisions, the client cannot recover events that were in a lost reply or on another client host.
            let host = operation.client.as_ref().map(|client| &client.host);
            if !self.has_revisions && (operation.outcome == Outcome::Info || host != previous_host) {
                segments.extend(current.take());
            }
            previous_host = host;
            let Some(batch) = batch else { continue };
            if poll.from < next {
                return Err((index, "the subscriber asks for events that it has already received"));
            }
            // Polls are missing from the history, as in an excerpt.
            if poll.from > next {
                segments.extend(current.take());
            }
            let open = current.get_or_insert_with(|| segment(poll.from, completed(operation)));
            open.events.extend(batch.events.iter().map(|&event| Delivery { event, poll: index }));
            for &event in batch.events.iter().filter(|event| !event.value.is_nil()) {
                open.deliveries.push(Delivery { event, poll: index });
                if let Some(change) = self.changes.get_mut(event.value) {
                    change.committed = change.committed.min(completed(operation));
                    change.revision = change.revision.or(event.revision.map(|revision| (revision, index)));
                }
            }
            next = batch.after_events(poll.from);
            if let Some(oldest) = batch.compacted.filter(|oldest| *oldest > next) {
                next = oldest;
                self.compactions += 1;
                segments.extend(current.replace(segment(oldest, completed(operation))));
            }
        }
        segments.extend(current);
        Ok(segments)
    }
}
