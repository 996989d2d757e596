//! The clients' history as part of the model's state, and its cached check.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use duress_checker_api::{Run, Settings, Span, Verdict};
use duress_core::history::{Conventions, Function, Moment, Op, Operation, Outcome, Process, Time, Value};
use duress_workload_api::Small;

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum End {
    /// Succeeded with this result.
    Done(Value),
    /// Failed, and revealed this current value.
    Found(Value),
    /// Definitely failed.
    Refused,
}

/// One operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Call {
    /// For each client, the number of operations that had completed at the invocation. This captures exactly the
    /// real-time order, so that equivalent histories compare equal.
    after: Vec<u8>,
    op: Op,
    end: Option<End>,
}

/// The operations of each client, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct History {
    clients: Vec<Vec<Call>>,
    /// Whether the history was valid after every completion.
    pub good: bool,
}

impl History {
    pub(crate) fn new(clients: usize) -> Self {
        History { clients: vec![Vec::new(); clients], good: true }
    }

    /// Records an invocation. The client must have no pending operation.
    pub(crate) fn invoke(&mut self, client: u8, op: Op) {
        let ended = |calls: &Vec<Call>| calls.iter().filter(|call| call.end.is_some()).count() as u8;
        let after = self.clients.iter().map(ended).collect();
        self.clients[usize::from(client)].push(Call { after, op, end: None });
    }

    /// A client's operation ends.
    pub(crate) fn end(&mut self, client: u8, end: End, judged: &Judged) {
        if let Some(call) = self.clients[usize::from(client)].last_mut() {
            call.end = Some(end);
        }
        self.good = self.good && judged.good(self);
    }

    /// A client's operation by index.
    pub(crate) fn op(&self, client: u8, index: u8) -> Option<&Op> {
        self.clients.get(usize::from(client))?.get(usize::from(index)).map(|call| &call.op)
    }

    /// The client's latest non-nil result.
    pub(crate) fn last(&self, client: u8) -> Value {
        let given = |call: &Call| match &call.end {
            Some(End::Done(value)) if !value.is_nil() => Some(value.clone()),
            _ => None,
        };
        self.clients[usize::from(client)].iter().rev().find_map(given).unwrap_or_default()
    }

    /// Converts the history to operations for a checker, with an hour between events.
    fn operations(&self) -> Vec<Operation> {
        const HOUR: i64 = 3_600_000_000_000;
        let mut calls: Vec<(usize, &Call)> = self
            .clients
            .iter()
            .enumerate()
            .flat_map(|(client, calls)| calls.iter().map(move |call| (client, call)))
            .collect();
        // A later invocation has seen at least as many completions.
        calls.sort_by_key(|(_, call)| call.after.iter().map(|ended| usize::from(*ended)).sum::<usize>());
        let mut events = 0;
        let mut moment = || {
            events += 1;
            Moment { index: events, time_ns: Some(events as i64 * HOUR), line: events as usize }
        };
        let mut operations: Vec<Operation> = Vec::new();
        // For each client, the indexes of its operations and the number completed.
        let mut places: Vec<(Vec<usize>, usize)> = vec![(Vec::new(), 0); self.clients.len()];
        let end = |operations: &mut Vec<Operation>, (places, ended): &mut (Vec<usize>, usize), moment: Moment| {
            operations[places[*ended]].completed = Some(moment);
            *ended += 1;
        };
        for (client, call) in calls {
            for (other, ended) in call.after.iter().enumerate() {
                while places[other].1 < usize::from(*ended) {
                    end(&mut operations, &mut places[other], moment());
                }
            }
            places[client].0.push(operations.len());
            let mut op = call.op.clone();
            let (result, outcome) = match &call.end {
                // By convention, an operation without a result repeats its argument.
                Some(End::Done(Value::Nil)) if !op.f.reads() => (Some(op.value.clone()), Outcome::Ok),
                Some(End::Done(value)) => (Some(value.clone()), Outcome::Ok),
                // A failure that reveals the value counts as a read.
                Some(End::Found(value)) => {
                    op = Op { f: Function::Read, value: Value::Nil, ..op };
                    (Some(value.clone()), Outcome::Ok)
                }
                Some(End::Refused) => (None, Outcome::Fail),
                None => (None, Outcome::Info),
            };
            operations.push(Operation {
                process: Process(client as u64),
                client: None,
                op,
                result,
                invoked: moment(),
                completed: None,
                outcome,
                error: None,
                node: None,
                term: None,
                committed: None,
            });
        }
        for (client, place) in places.iter_mut().enumerate() {
            let ended = self.clients[client].iter().filter(|call| call.end.is_some()).count();
            while place.1 < ended {
                end(&mut operations, place, moment());
            }
        }
        operations
    }
}

/// A workload's checker with memoized verdicts, because many states share a history.
pub(crate) struct Judged {
    pub small: Small,
    known: Mutex<HashMap<Vec<Vec<Call>>, bool>>,
}

impl Judged {
    pub(crate) fn new(small: Small) -> Judged {
        Judged { small, known: Mutex::default() }
    }

    fn good(&self, history: &History) -> bool {
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(good) = known().get(&history.clients) {
            return *good;
        }
        let operations = history.operations();
        let span = |operation: &Operation| Span {
            invoked: operation.invoked.index as usize,
            completed: operation.completed.map(|moment| moment.index as usize),
        };
        let run = Run {
            events: &[],
            spans: operations.iter().map(span).collect(),
            operations: Cow::Owned(operations),
            conventions: Conventions::OWN,
            foreign: true,
            header: None,
            faults: Vec::new(),
            phases: Vec::new(),
            complete: true,
            end: Time(u64::MAX),
            besides: 0,
            excerpt: false,
            before: Vec::new(),
        };
        let good = self.small.judge.judge(&run, &Settings::default()).verdict != Verdict::Invalid;
        known().insert(history.clients.clone(), good);
        good
    }
}

#[cfg(test)]
mod tests {
    use duress_standard_workloads::named;

    use super::*;

    fn judged(workload: &str) -> Judged {
        Judged::new(named(workload).and_then(|workload| workload.small()).unwrap())
    }

    /// Checks a write and a read that returns `given`, either overlapping or in sequence.
    fn read(given: Value, overlapping: bool) -> bool {
        let judged = judged("register");
        let op = |name, number| (judged.small.op)(name, number, &Value::Nil);
        let mut history = History::new(2);
        history.invoke(0, op("write", 0));
        if overlapping {
            history.invoke(1, op("read", 1));
        }
        history.end(0, End::Done(Value::Nil), &judged);
        if !overlapping {
            history.invoke(1, op("read", 1));
        }
        history.end(1, End::Done(given), &judged);
        history.good
    }

    #[test]
    fn order_in_time_is_kept() {
        assert!(read("a".into(), true) && read(Value::Nil, true) && read("a".into(), false));
        assert!(!read(Value::Nil, false) && !read("b".into(), true));
    }

    #[test]
    fn who_is_told_what_was_there_has_read_it() {
        let judged = judged("register");
        let op = |name, number| (judged.small.op)(name, number, &Value::Nil);
        for (found, good) in [("a", true), ("b", false)] {
            let mut history = History::new(2);
            history.invoke(0, op("cas", 0));
            history.end(0, End::Done(Value::Nil), &judged);
            history.invoke(1, op("cas", 1));
            history.end(1, End::Found(found.into()), &judged);
            assert_eq!(history.good, good);
        }
    }

    #[test]
    fn tokens_grow() {
        let judged = judged("lock");
        for (second, good) in [(2, true), (1, false)] {
            let mut history = History::new(2);
            for (client, token) in [(0, 1), (1, second)] {
                history.invoke(client, (judged.small.op)("acquire", 0, &Value::Nil));
                history.end(client, End::Done(Value::Int(token)), &judged);
            }
            assert_eq!((history.good, history.last(0)), (good, Value::Int(1)));
        }
    }
}
