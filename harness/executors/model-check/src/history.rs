//! The clients' history as part of the model's state, and its cached check.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};

use duress_checker_api::{Run, Settings, Span, Verdict};
use duress_core::history::{Conventions, Function, Moment, Op, Operation, Outcome, Process, Time, Value};
use duress_workload_api::ModelWorkload;

/// How an operation ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ModelOutcome {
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
    end: Option<ModelOutcome>,
}

/// The operations of each client, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ModelHistory {
    clients: Vec<Vec<Call>>,
    /// Whether the history was valid after every completion.
    pub is_valid: bool,
}

impl ModelHistory {
    pub(crate) fn new(clients: usize) -> Self {
        ModelHistory { clients: vec![Vec::new(); clients], is_valid: true }
    }

    /// Records an invocation. The client must have no pending operation.
    pub(crate) fn invoke(&mut self, client: u8, op: Op) {
        let ended = |calls: &Vec<Call>| calls.iter().filter(|call| call.end.is_some()).count() as u8;
        let after = self.clients.iter().map(ended).collect();
        self.clients[usize::from(client)].push(Call { after, op, end: None });
    }

    /// A client's operation ends.
    pub(crate) fn end(&mut self, client: u8, end: ModelOutcome, checker: &CachedChecker) {
        if let Some(call) = self.clients[usize::from(client)].last_mut() {
            call.end = Some(end);
        }
        self.is_valid = self.is_valid && checker.is_valid(self);
    }

    /// A client's operation by index.
    pub(crate) fn op(&self, client: u8, index: u8) -> Option<&Op> {
        self.clients.get(usize::from(client))?.get(usize::from(index)).map(|call| &call.op)
    }

    /// The client's latest non-nil result.
    pub(crate) fn last(&self, client: u8) -> Value {
        let given = |call: &Call| match &call.end {
            Some(ModelOutcome::Done(value)) if !value.is_nil() => Some(value.clone()),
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
        let mut indexes: Vec<(Vec<usize>, usize)> = vec![(Vec::new(), 0); self.clients.len()];
        let end = |operations: &mut Vec<Operation>, (indexes, ended): &mut (Vec<usize>, usize), moment: Moment| {
            operations[indexes[*ended]].completed = Some(moment);
            *ended += 1;
        };
        for (client, call) in calls {
            for (other, ended) in call.after.iter().enumerate() {
                while indexes[other].1 < usize::from(*ended) {
                    end(&mut operations, &mut indexes[other], moment());
                }
            }
            indexes[client].0.push(operations.len());
            let mut op = call.op.clone();
            let (result, outcome) = match &call.end {
                // By convention, an operation without a result repeats its argument.
                Some(ModelOutcome::Done(Value::Nil)) if !op.f.is_read() => (Some(op.value.clone()), Outcome::Ok),
                Some(ModelOutcome::Done(value)) => (Some(value.clone()), Outcome::Ok),
                // A failure that reveals the value counts as a read.
                Some(ModelOutcome::Found(value)) => {
                    op = Op { f: Function::Read, value: Value::Nil, ..op };
                    (Some(value.clone()), Outcome::Ok)
                }
                Some(ModelOutcome::Refused) => (None, Outcome::Fail),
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
        for (client, entry) in indexes.iter_mut().enumerate() {
            let ended = self.clients[client].iter().filter(|call| call.end.is_some()).count();
            while entry.1 < ended {
                end(&mut operations, entry, moment());
            }
        }
        operations
    }
}

/// A workload's checker with memoized verdicts, because many states share a history.
pub(crate) struct CachedChecker {
    pub small: ModelWorkload,
    cache: Mutex<HashMap<Vec<Vec<Call>>, bool>>,
}

impl CachedChecker {
    pub(crate) fn new(small: ModelWorkload) -> CachedChecker {
        CachedChecker { small, cache: Mutex::default() }
    }

    fn is_valid(&self, history: &ModelHistory) -> bool {
        let cache = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(is_valid) = cache().get(&history.clients) {
            return *is_valid;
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
            conventions: Conventions::NATIVE,
            foreign: true,
            header: None,
            faults: Vec::new(),
            phases: Vec::new(),
            complete: true,
            end: Time(u64::MAX),
            besides: 0,
            excerpt: false,
            before: Vec::new(),
            packed: None,
        };
        let is_valid = self.small.checker.check(&run, &Settings::default()).verdict != Verdict::Invalid;
        cache().insert(history.clients.clone(), is_valid);
        is_valid
    }
}

#[cfg(test)]
mod tests {
    use duress_standard_workloads::named;

    use super::*;

    fn checker(workload: &str) -> CachedChecker {
        CachedChecker::new(named(workload).and_then(|workload| workload.small()).unwrap())
    }

    /// Checks a write and a read that returns `given`, either overlapping or in sequence.
    fn read(given: Value, overlapping: bool) -> bool {
        let checker = checker("register");
        let op = |name, number| (checker.small.op)(name, number, &Value::Nil);
        let mut history = ModelHistory::new(2);
        history.invoke(0, op("write", 0));
        if overlapping {
            history.invoke(1, op("read", 1));
        }
        history.end(0, ModelOutcome::Done(Value::Nil), &checker);
        if !overlapping {
            history.invoke(1, op("read", 1));
        }
        history.end(1, ModelOutcome::Done(given), &checker);
        history.is_valid
    }

    #[test]
    fn order_in_time_is_kept() {
        assert!(read("a".into(), true) && read(Value::Nil, true) && read("a".into(), false));
        assert!(!read(Value::Nil, false) && !read("b".into(), true));
    }

    #[test]
    fn a_failed_cas_counts_as_a_read() {
        let checker = checker("register");
        let op = |name, number| (checker.small.op)(name, number, &Value::Nil);
        for (found, is_valid) in [("a", true), ("b", false)] {
            let mut history = ModelHistory::new(2);
            history.invoke(0, op("cas", 0));
            history.end(0, ModelOutcome::Done(Value::Nil), &checker);
            history.invoke(1, op("cas", 1));
            history.end(1, ModelOutcome::Found(found.into()), &checker);
            assert_eq!(history.is_valid, is_valid);
        }
    }

    #[test]
    fn tokens_grow() {
        let checker = checker("lock");
        for (second, is_valid) in [(2, true), (1, false)] {
            let mut history = ModelHistory::new(2);
            for (client, token) in [(0, 1), (1, second)] {
                history.invoke(client, (checker.small.op)("acquire", 0, &Value::Nil));
                history.end(client, ModelOutcome::Done(Value::Int(token)), &checker);
            }
            assert_eq!((history.is_valid, history.last(0)), (is_valid, Value::Int(1)));
        }
    }
}
