//! Reconstructs each key's log, and finds messages that are duplicated, lost or visible too early.

use std::collections::BTreeMap;

use duress_checker_api::Run;
use duress_core::history::{Outcome, Value};

use super::parse::{KafkaOperation, Message};
use super::{Anomalies, Severity};
use crate::describe::describe_op;
use crate::operations::end;

/// The evidence about one message. Operations are indices into the history.
#[derive(Default)]
struct MessageRecord {
    /// The operations that sent it.
    senders: Vec<usize>,
    /// The first successful operation that polled it.
    poller: Option<usize>,
    /// The first offset reported for it, and the operation that reported it.
    offset: Option<(i64, usize)>,
}

#[derive(Default)]
struct Log<'h> {
    /// The first message reported at each offset, and the operation that reported it.
    by_offset: BTreeMap<i64, (&'h Value, usize)>,
    messages: BTreeMap<&'h Value, MessageRecord>,
}

/// The logs of all keys.
pub(super) struct Logs<'h> {
    history: &'h Run<'h>,
    steps: &'h [KafkaOperation<'h>],
    by_key: BTreeMap<&'h Value, Log<'h>>,
    /// Whether each operation's sends are known to have committed.
    committed: Vec<bool>,
}

impl<'h> Logs<'h> {
    /// Merges all reported offsets. Finds `inconsistent-offsets` and `duplicate`.
    pub(super) fn build(history: &'h Run<'h>, steps: &'h [KafkaOperation<'h>], anomalies: &mut Anomalies) -> Logs<'h> {
        let mut logs = Logs { history, steps, by_key: BTreeMap::new(), committed: Vec::new() };
        for (at, step) in steps.iter().enumerate() {
            for message in &step.sent {
                logs.record_mut(message).senders.push(at);
            }
            for message in step.polled.iter().filter(|_| history.operations[at].outcome == Outcome::Ok) {
                logs.record_mut(message).poller.get_or_insert(at);
            }
        }
        for (at, step) in steps.iter().enumerate() {
            // A message that was sent again may have become visible through the other attempt.
            let proves_commit = |message: &Message<'_>| {
                logs.record(message).is_some_and(|record| record.poller.is_some()) && logs.sender(message) == Some(at)
            };
            let committed = match logs.outcome(at) {
                Outcome::Ok => true,
                Outcome::Info => step.sent.iter().any(proves_commit),
                Outcome::Fail => false,
            };
            logs.committed.push(committed);
            for message in step.sent.iter().filter(|_| committed).chain(&step.polled) {
                logs.record_offset(message, at, anomalies);
            }
        }
        logs
    }

    fn outcome(&self, at: usize) -> Outcome {
        self.history.operations[at].outcome
    }

    fn describe(&self, at: usize) -> String {
        describe_op(&self.history.operations[at])
    }

    fn record(&self, message: &Message<'_>) -> Option<&MessageRecord> {
        self.by_key.get(message.key)?.messages.get(message.value)
    }

    fn record_mut(&mut self, message: &Message<'h>) -> &mut MessageRecord {
        self.by_key.entry(message.key).or_default().messages.entry(message.value).or_default()
    }

    fn record_offset(&mut self, message: &Message<'h>, at: usize, anomalies: &mut Anomalies) {
        let Message { key, offset: Some(offset), value, .. } = *message else { return };
        let (held, by) = *self.by_key.entry(key).or_default().by_offset.entry(offset).or_insert((value, at));
        if held != value {
            anomalies.invalid("inconsistent-offsets", &[by, at], || {
                let first = self.describe(by);
                let second = self.describe(at);
                format!("Offset {offset} of {key} holds {held} and {value}: {first} and {second}.")
            });
        }
        let (earlier, by) = *self.record_mut(message).offset.get_or_insert((offset, at));
        if earlier != offset {
            anomalies.invalid("duplicate", &[by, at], || {
                let first = self.describe(by);
                let second = self.describe(at);
                format!("{value} of {key} is at offsets {earlier} and {offset}: {first} and {second}.")
            });
        }
    }

    /// The offset of a message according to any poll or committed send.
    pub(super) fn offset(&self, message: &Message<'_>) -> Option<i64> {
        Some(self.record(message)?.offset?.0)
    }

    /// The lowest offset strictly between two others that is known to hold a message. Requires `after < before`.
    pub(super) fn offset_between(&self, key: &Value, after: i64, before: i64) -> Option<i64> {
        Some(*self.by_key.get(key)?.by_offset.range(after + 1..before).next()?.0)
    }

    /// The operation that sent a message, unless several attempts may have.
    pub(super) fn sender(&self, message: &Message<'_>) -> Option<usize> {
        let mut possible = self.record(message)?.senders.iter().filter(|at| self.outcome(**at) != Outcome::Fail);
        possible.next().copied().filter(|_| possible.next().is_none())
    }

    fn records(&self) -> impl Iterator<Item = (&'h Value, &'h Value, &MessageRecord)> {
        self.by_key.iter().flat_map(|(key, log)| log.messages.iter().map(|(value, record)| (*key, *value, record)))
    }

    fn acknowledged_by(&self, record: &MessageRecord) -> Option<usize> {
        record.senders.iter().copied().find(|at| self.outcome(*at) == Outcome::Ok)
    }

    /// How many messages were acknowledged, and how many were polled.
    pub(super) fn totals(&self) -> (usize, usize) {
        let records = || self.records().map(|(.., record)| record);
        (records().filter_map(|r| self.acknowledged_by(r)).count(), records().filter_map(|r| r.poller).count())
    }

    /// Finds `aborted-read` and `precommitted-read`.
    pub(super) fn check_polls(&self, anomalies: &mut Anomalies) {
        for (key, value, record) in self.records() {
            let Some(poller) = record.poller else { continue };
            if record.senders.iter().all(|at| self.outcome(*at) == Outcome::Fail) {
                let reason = if record.senders.is_empty() { "that was never sent" } else { "whose send had failed" };
                let core: Vec<usize> = record.senders.iter().copied().take(1).chain([poller]).collect();
                anomalies.invalid("aborted-read", &core, || {
                    format!("{value} was polled from {key}, {reason}: {}.", self.describe(poller))
                });
            }
        }
        for (at, step) in self.steps.iter().enumerate().filter(|(_, step)| !step.sent.is_empty()) {
            let is_own = |message: &&Message<'_>| {
                self.record(message).is_some_and(|record| record.senders == [at]) || self.sender(message) == Some(at)
            };
            if let Some(Message { key, value, .. }) = step.polled.iter().find(is_own) {
                anomalies.invalid("precommitted-read", &[at], || {
                    format!("A transaction polled its own uncommitted {value} from {key}: {}.", self.describe(at))
                });
            }
        }
    }

    /// Finds `lost-write` and `unseen`.
    pub(super) fn check_sends(&self, empty_polls: &EmptyPolls<'_>, anomalies: &mut Anomalies) {
        for (key, log) in &self.by_key {
            let highest = log.messages.values().filter_map(|record| Some((record.offset?.0, record.poller?))).max();
            for (value, record) in log.messages.iter().filter(|(_, record)| record.poller.is_none()) {
                let committed = record.senders.iter().copied().find(|at| self.committed[*at]);
                if let (Some(sender), Some((offset, _)), Some((highest, poller))) = (committed, record.offset, highest)
                    && offset <= highest
                {
                    anomalies.invalid("lost-write", &[sender, poller], || {
                        let send = self.describe(sender);
                        let poll = self.describe(poller);
                        format!(
                            "Message {value} in log {key} was lost: no poll returned it, although polls reached \
                             offset {highest}: {send}; {poll}."
                        )
                    });
                } else if let Some(sender) = self.acknowledged_by(record) {
                    self.unseen(key, value, sender, empty_polls, anomalies);
                }
            }
        }
    }

    /// An acknowledged message beyond all polled ones blames the target only if a consumer looked for it. In a Duress
    /// run, `kafka-read-back` decides that from the final polls.
    fn unseen(&self, key: &Value, value: &Value, sender: usize, polls: &EmptyPolls<'_>, anomalies: &mut Anomalies) {
        let operations = &self.history.operations;
        let after_send = |poll: &usize| operations[*poll].invoked.index > end(&operations[sender]);
        let never = || format!("{value} was sent to {key} and never polled: {}", self.describe(sender));
        match polls.last(key).filter(after_send).filter(|_| self.history.foreign) {
            Some(poll) => anomalies.invalid("unseen", &[sender, poll], || {
                format!("{}; {} returned no messages.", never(), self.describe(poll))
            }),
            None => anomalies.add(Severity::Unknown, "unseen", &[sender], || format!("{}.", never())),
        }
    }
}

/// The last successful polls that returned nothing although they could have.
#[derive(Default)]
pub(super) struct EmptyPolls<'h> {
    /// By consumers that had the key assigned.
    pub(super) by_key: BTreeMap<&'h Value, usize>,
    /// By consumers whose assignment the history doesn't show.
    pub(super) of_any_key: Option<usize>,
}

impl EmptyPolls<'_> {
    pub(super) fn last(&self, key: &Value) -> Option<usize> {
        self.by_key.get(key).copied().max(self.of_any_key)
    }
}
