//! Checks that each process polls and sends in offset order.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::Run;
use duress_core::history::{Outcome, Process, Value};

use super::logs::{EmptyPolls, Logs};
use super::parse::{KafkaOperation, Message};
use super::{Anomalies, Severity};
use crate::describe::describe_op;

/// The last message of a key that a process polled or sent.
#[derive(Clone, Copy)]
struct Position {
    offset: i64,
    operation: usize,
    micro_op: usize,
}

type Positions<'h> = BTreeMap<&'h Value, Position>;

#[derive(Default)]
struct Client<'h> {
    assigned: Option<BTreeSet<&'h Value>>,
    subscribed: bool,
    polled: Positions<'h>,
    sent: Positions<'h>,
}

/// Two consecutive messages of one key and process that are not neighbours in the log.
struct Jump<'h> {
    key: &'h Value,
    from: Position,
    to: Position,
    /// The first offset passed over; `None` if the process went back.
    skipped: Option<i64>,
}

impl Jump<'_> {
    fn is_internal(&self) -> bool {
        self.from.operation == self.to.operation
    }

    fn report(&self, history: &Run<'_>, verb: &str, severity: Severity, name: &'static str, into: &mut Anomalies) {
        let Jump { key, from, to, skipped } = self;
        into.add(severity, name, &[from.operation, to.operation], || {
            let first = &history.operations[from.operation];
            let second = &history.operations[to.operation];
            let skipped = skipped.map_or(String::new(), |offset| format!(", skipping {offset}"));
            let shown = if self.is_internal() {
                describe_op(first)
            } else {
                format!("{} and {}", describe_op(first), describe_op(second))
            };
            let rebalance = if severity == Severity::Unknown { " A rebalance may explain that." } else { "" };
            let process = first.process.0;
            let from = from.offset;
            let to = to.offset;
            format!("Process {process} {verb} {key} at offset {from} and then {to}{skipped}: {shown}.{rebalance}")
        });
    }
}

/// The jumps in the messages of operation `at`, starting from `before`, and the positions that the operation reached.
fn jumps<'h>(
    logs: &Logs<'_>,
    at: usize,
    messages: impl Iterator<Item = (&'h Message<'h>, Option<i64>)>,
    before: &Positions<'h>,
) -> (Vec<Jump<'h>>, Positions<'h>) {
    let mut jumps = Vec::new();
    let mut reached = Positions::new();
    for (&Message { key, micro_op, .. }, offset) in messages {
        let Some(offset) = offset else { continue };
        let to = Position { offset, operation: at, micro_op };
        let Some(from) = reached.insert(key, to).or_else(|| before.get(key).copied()) else { continue };
        if offset <= from.offset {
            jumps.push(Jump { key, from, to, skipped: None });
        } else if let skipped @ Some(_) = logs.offset_between(key, from.offset, offset) {
            jumps.push(Jump { key, from, to, skipped });
        }
    }
    (jumps, reached)
}

/// Finds the skips and the nonmonotonic polls and sends.
pub(super) fn check<'h>(
    history: &Run<'_>,
    steps: &'h [KafkaOperation<'h>],
    logs: &Logs<'_>,
    anomalies: &mut Anomalies,
) -> EmptyPolls<'h> {
    let subscribes = history.operations.iter().any(|operation| operation.op.f.name() == "subscribe");
    // Consumers that choose their own offsets continue from the committed ones after an assign.
    let seeks = steps.iter().any(|step| step.seeks);
    let mut clients: BTreeMap<Process, Client<'h>> = BTreeMap::new();
    let mut empty = EmptyPolls::default();
    for (at, (operation, step)) in history.operations.iter().zip(steps).enumerate() {
        let client = clients.entry(operation.process).or_default();
        if let Some(keys) = step.assigned.filter(|_| operation.outcome != Outcome::Fail) {
            // A consumer keeps its position in the keys that stay assigned.
            let keys: BTreeSet<&Value> = keys.iter().collect();
            client.polled.retain(|key, _| !seeks && keys.contains(key));
            client.sent.retain(|key, _| seeks || keys.contains(key));
            (client.assigned, client.subscribed) = (Some(keys), operation.op.f.name() == "subscribe");
        }

        let polled = step.polled.iter().map(|message| (message, message.offset.or_else(|| logs.offset(message))));
        let (found, reached) = jumps(logs, at, polled, &client.polled);
        for jump in found {
            let name = match (jump.is_internal(), jump.skipped) {
                (true, None) => "int-nonmonotonic-poll",
                (true, Some(_)) => "int-poll-skip",
                (false, None) => "nonmonotonic-poll",
                (false, Some(_)) => "poll-skip",
            };
            // The broker may move a subscribed consumer between polls. Within a transaction Jepsen allows that only
            // for keys in its `:rebalance-log`, which an imported operation doesn't carry.
            let severity = match jump.is_internal() {
                false if subscribes => Severity::Allowed,
                true if client.subscribed && jump.from.micro_op != jump.to.micro_op => Severity::Unknown,
                _ => Severity::Invalid,
            };
            jump.report(history, "polled", severity, name, anomalies);
        }
        // An aborted transaction rewinds its consumer.
        if operation.outcome == Outcome::Ok {
            match &client.assigned {
                _ if !step.polls || step.seeks => {}
                Some(keys) => empty.by_key.extend(keys.iter().filter(|k| !reached.contains_key(*k)).map(|k| (*k, at))),
                None if step.polled.is_empty() => empty.of_any_key = Some(at),
                None => {}
            }
            client.polled.extend(reached);
        }

        let own_offset = |message: &Message<'_>| message.offset.filter(|_| operation.outcome == Outcome::Ok);
        let polled_offset = |message: &Message<'_>| logs.offset(message).filter(|_| logs.sender(message) == Some(at));
        let sent = step.sent.iter().map(|message| (message, own_offset(message).or_else(|| polled_offset(message))));
        let (found, reached) = jumps(logs, at, sent, &client.sent);
        for jump in found {
            let (severity, name) = match (jump.is_internal(), jump.skipped) {
                (true, None) => (Severity::Invalid, "int-nonmonotonic-send"),
                (false, None) => (Severity::Invalid, "nonmonotonic-send"),
                // The sends of concurrent transactions interleave.
                (true, Some(_)) => (Severity::Allowed, "int-send-skip"),
                (false, Some(_)) => continue,
            };
            jump.report(history, "sent to", severity, name, anomalies);
        }
        // An indeterminate send may take effect after the process's next one.
        if operation.outcome == Outcome::Ok {
            client.sent.extend(reached);
        }
    }
    empty
}
