//! Pairs invocations with completions.

use std::collections::BTreeMap;

use thiserror::Error;

use crate::history::{Event, EventKind, Moment, Operation, Outcome, Process, Time, Value};

/// A history that no run can have produced. Positions count events from zero.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Malformed {
    /// A process invoked an operation while its previous one was pending.
    #[error("event {at}: process {process} invokes an operation while its previous one (event {earlier}) is still in \
         progress", process = process.0)]
    Overlapping {
        /// Position of the second invocation.
        at: usize,
        /// Position of the first.
        earlier: usize,
        /// The offending process.
        process: Process,
    },
    /// A completion without an invocation.
    #[error("event {at}: process {process} completes an operation that it never invoked", process = process.0)]
    NotInvoked {
        /// Position of the completion.
        at: usize,
        /// The offending process.
        process: Process,
    },
    /// A completion that does not match its invocation.
    #[error("event {at}: the completion by process {process} does not match its invocation at event {earlier}", process = process.0)]
    Different {
        /// Position of the completion.
        at: usize,
        /// Position of the invocation.
        earlier: usize,
        /// The offending process.
        process: Process,
    },
    /// Time ran backwards.
    #[error("event {at}: the timestamp is earlier than the previous event's")]
    Backwards {
        /// Position of the event.
        at: usize,
    },
}

/// Pairs events into operations, in invocation order. Line numbers refer to the stored history.
pub fn operations(events: &[Event]) -> Result<Vec<Operation>, Malformed> {
    let mut found: Vec<Operation> = Vec::new();
    // process → (position of its invocation, index in `found`)
    let mut open: BTreeMap<Process, (usize, usize)> = BTreeMap::new();
    let mut last = Time(0);
    for (at, event) in events.iter().enumerate() {
        if event.time < last {
            return Err(Malformed::Backwards { at });
        }
        last = event.time;
        let moment = Moment { index: at as u64, time_ns: i64::try_from(event.time.0).ok(), line: at + 1 };
        match &event.kind {
            EventKind::Invoke(invocation) => {
                let process = invocation.process;
                if let Some((earlier, _)) = open.insert(process, (at, found.len())) {
                    return Err(Malformed::Overlapping { at, earlier, process });
                }
                found.push(Operation {
                    process,
                    client: invocation.client.clone(),
                    op: invocation.op.clone(),
                    result: None,
                    invoked: moment,
                    completed: None,
                    outcome: Outcome::Info,
                    error: None,
                    node: None,
                    term: None,
                    committed: None,
                });
            }
            EventKind::Complete(completion) => {
                let process = completion.process;
                let (earlier, index) = open.remove(&process).ok_or(Malformed::NotInvoked { at, process })?;
                let operation = &mut found[index];
                if operation.op != completion.op {
                    return Err(Malformed::Different { at, earlier, process });
                }
                operation.completed = Some(moment);
                operation.outcome = completion.outcome;
                operation.result = (completion.outcome == Outcome::Ok).then(|| match &completion.result {
                    Value::Nil => operation.op.implied_result().clone(),
                    result => result.clone(),
                });
                operation.error = completion.error.clone().map(Value::Keyword);
                operation.node = completion.node.clone();
                operation.term = completion.term;
            }
            _ => {}
        }
    }
    Ok(found)
}
