//! Metamorphic tests: transformations of a history with a known effect on the verdict.

use duress_checker_api::Verdict;
use duress_core::history::{Moment, Operation, Outcome, Value};
use duress_core::seed::Seed;
use duress_formats::Imported;
use duress_synth::models;

use super::fuzz::{check_model, count};
use super::tiny::{self, Draws};

/// The seeds used for each model.
fn seeds() -> std::ops::Range<u64> {
    1_000_000..1_000_000 + (count() / 300).clamp(100, 20_000)
}

/// Counts histories without observations, whose verdict is unknown, as valid.
fn is_valid(model: &str, history: &Imported) -> bool {
    check_model(model, history, false).verdict != Verdict::Invalid
}

/// Maps every number in a value.
fn renamed(value: &Value, rename: &impl Fn(i64) -> i64) -> Value {
    let all = |items: &[Value]| items.iter().map(|item| renamed(item, rename)).collect();
    match value {
        Value::Int(number) => Value::Int(rename(*number)),
        Value::Vector(items) => Value::Vector(all(items)),
        Value::Set(items) => {
            let mut items: Vec<Value> = all(items);
            items.sort();
            Value::Set(items)
        }
        Value::Text(text) => {
            Value::Text(text.chars().map(|c| if c == 'a' { 'ü' } else { c }).collect::<String>().into())
        }
        other => other.clone(),
    }
}

#[test]
fn renaming_values_changes_nothing() {
    for model in models() {
        // Offsets and counts cannot be renamed; tokens and priorities must keep their order.
        if matches!(model, "append-log" | "counter") {
            continue;
        }
        let ordered = matches!(model, "priority-queue" | "lock");
        for seed in seeds() {
            let history = tiny::history(model, Seed(seed));
            let mut other = history.clone();
            let rename = |n: i64| if ordered { n * 3 + 7 } else { 5_003 - n * 17 };
            for operation in &mut other.operations {
                operation.op.value = renamed(&operation.op.value, &rename);
                operation.result = operation.result.as_ref().map(|result| renamed(result, &rename));
            }
            assert_eq!(is_valid(model, &history), is_valid(model, &other), "{model} seed {seed}: {history:#?}");
        }
    }
}

/// Remaps every event position and sorts the operations again.
fn moved(history: &Imported, position: impl Fn(u64) -> u64) -> Imported {
    let mut other = history.clone();
    let to = |moment: Moment| Moment { index: position(moment.index), ..moment };
    for operation in &mut other.operations {
        operation.invoked = to(operation.invoked);
        operation.completed = operation.completed.map(to);
    }
    other.operations.sort_by_key(|operation| operation.invoked.index);
    other
}

#[test]
fn swapping_neighbours_of_one_kind_changes_nothing() {
    for model in models() {
        for seed in seeds() {
            let history = tiny::history(model, Seed(seed));
            let draws = Draws(Seed(seed));
            let at = draws.below(&[50], history.entries);
            let invokes = |index| history.operations.iter().any(|o| o.invoked.index == index);
            // Two invocations, or two returns, side by side: the same operations overlap afterwards.
            if at + 1 >= history.entries || invokes(at) != invokes(at + 1) {
                continue;
            }
            let swapped = moved(&history, |index| match index {
                index if index == at => at + 1,
                index if index == at + 1 => at,
                index => index,
            });
            assert_eq!(is_valid(model, &history), is_valid(model, &swapped), "{model} seed {seed}: {history:#?}");
        }
    }
}

#[test]
fn widening_an_interval_never_makes_a_history_invalid() {
    let mut became_valid = 0;
    for model in models() {
        for seed in seeds() {
            let history = tiny::history(model, Seed(seed));
            let draws = Draws(Seed(seed));
            let at = draws.below(&[51], history.operations.len() as u64) as usize;
            let mut wider = moved(&history, |index| index + 100);
            let operation = &mut wider.operations[at];
            match draws.below(&[52], 3) {
                0 => operation.invoked.index = 1,
                1 => operation.completed.iter_mut().for_each(|end| end.index = 10_000),
                // An indeterminate operation may have its original effect or none.
                _ if operation.outcome == Outcome::Ok => {
                    (operation.outcome, operation.result, operation.completed) = (Outcome::Info, None, None);
                }
                _ => {}
            }
            wider.operations.sort_by_key(|operation| operation.invoked.index);
            let before = is_valid(model, &history);
            let after = is_valid(model, &wider);
            assert!(!before || after, "{model} seed {seed}, operation {at}: {history:#?}");
            became_valid += u32::from(!before && after);
        }
    }
    assert!(became_valid > 50, "only {became_valid} histories became valid");
}

#[test]
fn dropping_irrelevant_operations_preserves_verdict() {
    for model in models() {
        for seed in seeds() {
            let history = tiny::history(model, Seed(seed));
            let without = |keep: &dyn Fn(&Operation) -> bool| {
                let operations = history.operations.iter().filter(|o| keep(o)).cloned().collect();
                Imported { operations, ..history.clone() }
            };
            let valid = is_valid(model, &history);
            // Failed operations other than CAS impose no constraint.
            let rest = without(&|o| o.outcome != Outcome::Fail || o.op.f.name() == "cas");
            assert_eq!(valid, is_valid(model, &rest), "{model} seed {seed}: {history:#?}");
            // Indeterminate operations can only add linearizations.
            let rest = without(&|o| o.outcome != Outcome::Info);
            assert!(valid || !is_valid(model, &rest), "{model} seed {seed}: {history:#?}");
            // Indeterminate reads impose no constraint.
            let rest = without(&|o| o.outcome != Outcome::Info || !o.op.f.is_read());
            assert_eq!(valid, is_valid(model, &rest), "{model} seed {seed}: {history:#?}");
        }
    }
}
