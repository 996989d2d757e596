//! Small random histories and helpers for the oracle tests.

use duress_checker_api::{Report, Run, Settings, Verdict};
use duress_core::history::{
    Conventions, FailureSemantics, Function, Moment, NilRead, Op, Operation, Outcome, Process, Value,
};
use duress_core::seed::Seed;
use duress_formats::{Format, Imported};
use duress_invariants::named;

/// Deterministic random choices, addressed by key.
pub(crate) struct Draws(Seed);

impl Draws {
    pub(crate) fn below(&self, key: &[u64], bound: u64) -> u64 {
        self.0.decide(key).below(bound)
    }
}

/// How many histories each property is tried on.
pub(crate) const HISTORIES: u64 = 4000;

pub(crate) fn draws(seed: u64, n: u64) -> Draws {
    Draws(Seed(seed).derive("judgements").derive(&n.to_string()))
}

/// The specification of a generated operation.
pub(crate) struct OpSpec {
    pub(crate) function: Function,
    pub(crate) key: Option<i64>,
    pub(crate) argument: Value,
    pub(crate) outcome: Outcome,
    pub(crate) result: Option<Value>,
}

impl OpSpec {
    pub(crate) fn new(name: &str, argument: Value, outcome: Outcome, result: Value) -> OpSpec {
        let result = (outcome == Outcome::Ok).then_some(result);
        OpSpec { function: Function::named(name), key: None, argument, outcome, result }
    }

    pub(crate) fn with_key(mut self, key: i64) -> OpSpec {
        self.key = Some(key);
        self
    }
}

/// Generates a concurrent history. `make_op` receives the operation's number and process. A process is replaced after
/// an indeterminate operation.
pub(crate) fn history(
    draws: &Draws,
    operations: u64,
    processes: u64,
    mut make_op: impl FnMut(u64, u64) -> OpSpec,
) -> Imported {
    let mut all: Vec<Operation> = Vec::new();
    let mut slots: Vec<(u64, Option<usize>)> = (0..processes).map(|process| (process, None)).collect();
    let mut next_process = processes;
    let mut step = 0;
    let mut index = 0;
    while (all.len() as u64) < operations || slots.iter().any(|(_, open)| open.is_some()) {
        step += 1;
        let slot = draws.below(&[90, step], processes) as usize;
        let moment = Moment { index, time_ns: Some(index as i64 * 1_000_000), line: index as usize + 1 };
        let (process, open) = slots[slot];
        match open {
            Some(at) => {
                index += 1;
                let operation = &mut all[at];
                let silent = operation.outcome == Outcome::Info && draws.below(&[91, step], 2) == 0;
                operation.completed = (!silent).then_some(moment);
                slots[slot].1 = None;
                if operation.outcome == Outcome::Info {
                    slots[slot].0 = next_process;
                    next_process += 1;
                }
            }
            None if (all.len() as u64) < operations => {
                index += 1;
                let OpSpec { function, key, argument, outcome, result } = make_op(all.len() as u64, process);
                slots[slot].1 = Some(all.len());
                all.push(Operation {
                    process: Process(process),
                    client: None,
                    op: Op { f: function, key: key.map(Value::Int), value: argument },
                    result,
                    invoked: moment,
                    completed: None,
                    outcome,
                    error: None,
                    node: None,
                    term: None,
                    committed: None,
                });
            }
            None => {}
        }
    }
    let conventions = Conventions { nil_read: NilRead::Unset, failed: FailureSemantics::Drop };
    let independent = all.iter().any(|operation| operation.op.key.is_some());
    Imported {
        format: Format::Edn,
        conventions,
        operations: all,
        nemesis: Vec::new(),
        entries: index,
        independent,
        events: Vec::new(),
        truncated: false,
        account: Default::default(),
    }
}

pub(crate) fn outcome(draws: &Draws, n: u64) -> Outcome {
    match draws.below(&[92, n], 8) {
        0 => Outcome::Info,
        1 => Outcome::Fail,
        _ => Outcome::Ok,
    }
}

pub(crate) fn check(model: &str, history: &Imported) -> Report {
    check_with(model, history, None)
}

pub(crate) fn check_with(model: &str, history: &Imported, permits: Option<u64>) -> Report {
    let report = named(model)
        .expect("the model exists")
        .check(&Run::imported(history), &Settings { permits, ..Settings::default() });
    assert!(report.core.iter().all(|at| *at < history.operations.len()));
    report
}

/// A metric, or the count of a kind of anomaly.
pub(crate) fn metric(report: &Report, name: &str) -> u64 {
    let count = report.counts.iter().find(|(kind, _)| kind.signature() == name);
    count.map_or_else(|| report.metrics[name] as u64, |(_, count)| *count as u64)
}

/// Counts how often each verdict came up: a test that never sees one of them tests nothing.
#[derive(Default)]
pub(crate) struct Tally {
    valid: u64,
    invalid: u64,
}

impl Tally {
    pub(crate) fn record(&mut self, verdict: Verdict) {
        self.valid += u64::from(verdict == Verdict::Valid);
        self.invalid += u64::from(verdict == Verdict::Invalid);
    }

    pub(crate) fn assert_both_seen(&self) {
        assert!(self.valid >= 50 && self.invalid >= 50, "{} valid, {} invalid", self.valid, self.invalid);
    }
}

pub(crate) fn end(operation: &Operation) -> u64 {
    operation.completed.map_or(u64::MAX, |moment| moment.index)
}

pub(crate) fn ints(values: &[i64]) -> Value {
    Value::Vector(values.iter().copied().map(Value::Int).collect())
}
