//! The models against two searches that were written elsewhere: stateright's tester and the search
//! of `todc-utils`, both over the oracle's steps.

use duress_checker_api::Verdict;
use duress_core::history::{FailureSemantics, NilRead, Operation, Outcome, Value};
use duress_core::seed::Seed;
use duress_formats::Imported;
use duress_synth::models;
use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

use super::fuzz::{check_model, count};
use super::oracle::{State, step};
use super::tiny;

/// Generates a history of successful operations only, which both peers support.
fn completed_history(model: &str, seed: u64) -> Imported {
    let mut history = tiny::history(model, Seed(seed));
    history.conventions.failed = FailureSemantics::Drop;
    let silent = history.conventions.nil_read == NilRead::Unknown;
    history.operations.retain(|o| o.outcome == Outcome::Ok);
    history.operations.retain(|o| !(silent && o.op.f.is_read() && o.result == Some(Value::Nil)));
    history
}

/// An operation of a model.
#[derive(Clone, Debug, PartialEq)]
struct ModelOp(&'static str, Operation);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Object(State);

fn start(model: &str) -> State {
    State { number: if model == "lock" { i64::MIN / 2 } else { 0 }, ..State::default() }
}

impl SequentialSpec for Object {
    type Op = ModelOp;
    type Ret = Value;

    fn invoke(&mut self, _: &ModelOp) -> Value {
        unreachable!("every operation has returned")
    }

    fn is_valid_step(&mut self, ModelOp(model, operation): &ModelOp, ret: &Value) -> bool {
        match step(model, &self.0, operation, Some(ret)) {
            Some(after) => {
                self.0 = after;
                true
            }
            None => false,
        }
    }
}

/// Every operation's invocation and return, in order: the moment, the operation, whether it is the
/// return.
fn events(history: &Imported) -> Vec<(u64, &Operation, bool)> {
    let mut events = Vec::new();
    for operation in &history.operations {
        events.push((operation.invoked.index, operation, false));
        events.extend(operation.completed.map(|end| (end.index, operation, true)));
    }
    events.sort_by_key(|(at, ..)| *at);
    events
}

fn stateright(model: &'static str, history: &Imported) -> bool {
    let mut tester = LinearizabilityTester::new(Object(start(model)));
    for (_, operation, returns) in events(history) {
        let process = operation.process.0;
        if returns {
            let result = operation.result.clone().unwrap_or_default();
            tester.on_return(process, result).expect("the operation was invoked");
        } else {
            tester
                .on_invoke(process, ModelOp(model, operation.clone()))
                .expect("each process has one pending operation");
        }
    }
    tester.is_consistent()
}

/// The oracle's steps in the form of `todc-utils`.
struct TodcSpec;

impl Specification for TodcSpec {
    type State = Option<State>;
    type Operation = ModelOp;

    fn init() -> Option<State> {
        None
    }

    fn apply(ModelOp(model, operation): &ModelOp, state: &Option<State>) -> (bool, Option<State>) {
        let state = state.clone().unwrap_or_else(|| start(model));
        match step(model, &state, operation, operation.result.as_ref()) {
            Some(after) => (true, Some(after)),
            None => (false, Some(state)),
        }
    }
}

fn todc(model: &'static str, history: &Imported) -> bool {
    let action = |(_, operation, returns): (u64, &Operation, bool)| {
        let op = ModelOp(model, operation.clone());
        (operation.process.0 as usize, if returns { Action::Response(op) } else { Action::Call(op) })
    };
    WGLChecker::<TodcSpec>::is_linearizable(History::from_actions(events(history).into_iter().map(action).collect()))
}

#[test]
fn models_agree_with_stateright_and_todc() {
    // Transactions have another oracle, in `duress-isolation`.
    for model in models().into_iter().filter(|model| !["list-append", "rw-register"].contains(model)) {
        let mut invalid = 0;
        let seeds = (count() / 150).clamp(100, 40_000);
        for seed in 2_000_000..2_000_000 + seeds {
            let history = completed_history(model, seed);
            if history.operations.is_empty() || history.operations.len() > 9 {
                continue;
            }
            let valid = check_model(model, &history, false).verdict != Verdict::Invalid;
            assert_eq!(valid, stateright(model, &history), "stateright, {model} seed {seed}: {history:#?}");
            assert_eq!(valid, todc(model, &history), "todc-utils, {model} seed {seed}: {history:#?}");
            invalid += u64::from(!valid);
        }
        assert!(invalid > seeds / 50, "{model}: only {invalid} of {seeds} were invalid");
    }
}
