//! The `messages` workload makes nodes send messages, and finally reads each node's log of sends and receives.
//!
//! The order of each log and the cause of each receive define happens-before, independently of the timestamps. Every
//! clock must increase along it. A vector clock must also leave concurrent events unordered.

use std::collections::BTreeMap;

use duress_checker_api::text::count;
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::Value;
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, op, rate};
use crate::findings::{Entry, Findings, Unreadable, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "messages",
    description: "exchanges timestamped messages; the timestamps must agree with happens-before",
    options: &[Opt::concurrency(), rate(50.0), Opt::ops()],
    functions: &["message", "events"],
    next: |_, _| op("message", Value::Nil),
    finale: |progress| progress.on_each_node("events"),
    property: "happens-before",
    check,
    limit: None,
    model: |_| None,
};

/// The index of a log, and the index of an event in it.
type EventId = (usize, usize);

struct Event {
    timestamp: Vec<i64>,
    cause: Option<EventId>,
}

struct Logs<'a> {
    reads: Vec<Entry<'a>>,
    events: Vec<Vec<Event>>,
    is_vector: bool,
}

impl<'a> Logs<'a> {
    fn parse(reads: Vec<Entry<'a>>) -> Result<Logs<'a>, Unreadable> {
        let indices: BTreeMap<&str, usize> = reads.iter().map(|read| read.node()).zip(0..).collect();
        let mut events = Vec::new();
        for read in &reads {
            let parse = |event: &Value| {
                let cause = match read.require(event.get("cause"))?.as_sequence() {
                    Some([Value::Text(node), Value::Int(index)]) => {
                        Some((*read.require(indices.get(node.as_str()))?, *index as usize))
                    }
                    _ => None,
                };
                Ok(Event { timestamp: read.integers(event.get("timestamp"))?, cause })
            };
            let log = read.require(read.result().get("events").and_then(Value::as_sequence))?;
            events.push(log.iter().map(parse).collect::<Result<_, _>>()?);
        }
        let is_vector = reads.iter().any(|read| read.result().get("clock") == Some(&"vector".into()));
        Ok(Logs { reads, events, is_vector })
    }

    fn get(&self, (log, index): EventId) -> Option<&Event> {
        self.events[log].get(index)
    }

    /// Whether the timestamps put `a` before `b`.
    fn orders(&self, a: EventId, b: EventId) -> bool {
        let [first, second] = [a, b].map(|(log, index)| &self.events[log][index].timestamp);
        // The component of a's own node usually decides, which saves comparing the rest.
        let is_dominated = || first.get(a.0) <= second.get(a.0) && first.iter().zip(second).all(|(x, y)| x <= y);
        (!self.is_vector || is_dominated()) && first < second
    }

    fn name(&self, (log, index): EventId) -> String {
        format!("{index} of {}", self.reads[log].node())
    }

    /// For each event, the number of each log's events that happened before it or are it. An event whose cause is not in
    /// the logs is left out, with all that follow from it.
    fn causal_pasts(&self) -> Vec<Vec<Vec<u32>>> {
        let mut pasts: Vec<Vec<Vec<u32>>> = vec![Vec::new(); self.events.len()];
        let mut ready: Vec<usize> = (0..pasts.len()).collect();
        let mut blocked: BTreeMap<EventId, Vec<usize>> = BTreeMap::new();
        while let Some(log) = ready.pop() {
            let id = (log, pasts[log].len());
            let Some(event) = self.get(id) else { continue };
            let mut past = pasts[log].last().cloned().unwrap_or_else(|| vec![0; pasts.len()]);
            if let Some(cause) = event.cause {
                let Some(other) = pasts[cause.0].get(cause.1) else {
                    blocked.entry(cause).or_default().push(log);
                    continue;
                };
                past.iter_mut().zip(other).for_each(|(own, other)| *own = (*own).max(*other));
            }
            past[log] += 1;
            pasts[log].push(past);
            ready.extend(blocked.remove(&id).into_iter().flatten().chain([log]));
        }
        pasts
    }
}

fn check(run: &Run<'_>, _: &Opts) -> Result<Findings, Unreadable> {
    let mut findings = Findings::default();
    let reads: Vec<_> = succeeded(run, "events").into_iter().filter(|read| read.is_final).collect();
    findings.cover("logs read", reads.len(), run.header.as_ref().map_or(0, |header| header.nodes.len()));
    if run.header.as_ref().is_none_or(|header| reads.len() < header.nodes.len()) {
        return Ok(findings);
    }
    let logs = Logs::parse(reads)?;
    let mut report = |a: EventId, relation: &str, b: EventId| {
        let [first, second] = [a, b].map(|(log, index)| &logs.events[log][index].timestamp);
        let description = format!(
            "Event {} {relation} event {}, but their timestamps are {first:?} and {second:?}.",
            logs.name(a),
            logs.name(b)
        );
        findings.violation(AnomalyKind::named("wrong_timestamps"), description, &[logs.reads[a.0], logs.reads[b.0]]);
    };
    let total = logs.events.iter().map(Vec::len).sum();
    let mut checked = 0;
    let pasts = if logs.is_vector { logs.causal_pasts() } else { Vec::new() };
    for (log, events) in logs.events.iter().enumerate() {
        for (index, event) in
            events.iter().enumerate().filter(|(_, event)| event.cause.is_none_or(|cause| logs.get(cause).is_some()))
        {
            // Both orders are transitive, so the direct predecessors suffice.
            let predecessors = event.cause.into_iter().chain(index.checked_sub(1).map(|previous| (log, previous)));
            predecessors
                .filter(|earlier| !logs.orders(*earlier, (log, index)))
                .for_each(|earlier| report(earlier, "happened before", (log, index)));
            // So does the first event of each log that is outside this event's past.
            let past = pasts.get(log).and_then(|pasts| pasts.get(index));
            let outside = past.into_iter().flatten().map(|known| *known as usize).enumerate();
            if let Some(other) =
                outside.filter(|other| logs.get(*other).is_some()).find(|other| logs.orders(*other, (log, index)))
            {
                report(other, "did not happen before", (log, index));
            }
            checked += usize::from(!logs.is_vector || past.is_some());
        }
    }
    findings.cover("events ordered", checked, total);
    findings.conclude(format!("The timestamps agree with happens-before; {} checked.", count(total, "event")))
}
