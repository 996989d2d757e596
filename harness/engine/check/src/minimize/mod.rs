//! Minimizes an invalid history.

mod projection;
mod reduction;
mod rename;

use std::time::Duration;

use duress_catalog::detect::ModelInference;
use duress_checker_api::Verdict;
use duress_core::history::Imported;

use self::reduction::{Reduction, check_verdict};
use self::rename::renamed;
use crate::driver::unfinished;
use crate::{Error, Model};

/// The options of [`minimize`].
#[derive(Clone, Debug)]
pub struct MinimizeOptions {
    /// The model that the history violates. If `None`, it is inferred.
    pub model: Option<Model>,
    /// The time limit for the search, and for each check before and after it.
    pub time: Duration,
    /// Whether to keep the original values instead of replacing them with small numbers and letters.
    pub keep_values: bool,
}

impl Default for MinimizeOptions {
    fn default() -> Self {
        MinimizeOptions { model: None, time: Duration::from_secs(60), keep_values: false }
    }
}

/// The result of [`minimize`].
#[derive(Debug)]
pub struct Minimized {
    /// The name of the model that was used.
    pub model: &'static str,
    /// The verdict on the whole history.
    pub verdict: Verdict,
    /// Present if and only if the verdict is invalid.
    pub counterexample: Option<Counterexample>,
}

/// A part of a history that is still invalid.
#[derive(Debug)]
pub struct Counterexample {
    /// The remaining operations.
    pub history: Imported,
    /// Whether the search finished within its time limit.
    pub complete: bool,
    /// The number of candidates that were checked.
    pub tries: u64,
}

/// Checks a history and, if it is invalid, removes the operations that the violation does not need.
///
/// # Errors
/// If no model is given and none can be inferred.
pub fn minimize(history: &Imported, options: &MinimizeOptions) -> Result<Minimized, Error> {
    let (model, verdict) = choose_model(history, options)?;
    let verdict = unfinished(history).map_or(verdict, |report| verdict.merge(report.verdict));
    let counterexample = (verdict == Verdict::Invalid).then(|| {
        let mut reduction = Reduction::new(&model, history, options.time);
        let complete = reduction.run();
        let reduced = reduction.history();
        let renamed = (reduction.opaque && !options.keep_values).then(|| renamed(&reduced));
        let renamed = renamed.filter(|renamed| check_verdict(&model, renamed, options.time) == Verdict::Invalid);
        Counterexample { history: renamed.unwrap_or(reduced), complete, tries: reduction.tries }
    });
    Ok(Minimized { model: model.name(), verdict, counterexample })
}

/// The first candidate model that the history violates, or else the first candidate.
fn choose_model(history: &Imported, options: &MinimizeOptions) -> Result<(Model, Verdict), Error> {
    let candidates = match &options.model {
        Some(model) => vec![model.clone()],
        None => ModelInference::infer(history)
            .map_err(|error| Error::Usage(error.to_string()))?
            .models
            .into_iter()
            .map(Model::built_in)
            .collect(),
    };
    let mut first = None;
    for model in candidates {
        let verdict = check_verdict(&model, history, options.time);
        if verdict == Verdict::Invalid {
            return Ok((model, verdict));
        }
        first.get_or_insert((model, verdict));
    }
    first.ok_or_else(|| Error::Usage("cannot infer a model for this history; choose one with --model".into()))
}

#[cfg(test)]
mod tests {
    use duress_core::seed::Seed;
    use duress_formats::{Options, read};
    use duress_synth::HistoryRequest;

    use super::*;

    fn reduced(text: &str, name: &str) -> Vec<String> {
        let history = read(text.as_bytes(), &Options::default()).unwrap();
        let checker = &Model::named(name).unwrap();
        let mut work = Reduction::new(checker, &history, Duration::from_secs(60));
        assert!(work.run());
        renamed(&work.history())
            .operations
            .iter()
            .map(|o| format!("{} {:?}", o.op, o.result.as_ref().map(ToString::to_string)))
            .collect()
    }

    fn line(process: u64, kind: &str, f: &str, value: &str) -> String {
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    }

    #[test]
    fn no_step_makes_a_valid_history_invalid() {
        let others = [
            ("queue", "total-queue"),
            ("queue", "exactly-once-queue"),
            ("counter", "counter-bounds"),
            ("register", "sequential"),
        ];
        for (model, checker) in duress_synth::models().into_iter().map(|model| (model, model)).chain(others) {
            let checker = &Model::named(checker).unwrap();
            let time = Duration::from_secs(60);
            let mut valid = 0;
            for seed in 0..20 {
                let request =
                    HistoryRequest { operations: 10 + 2 * seed as u32, failed: 0.05, ..HistoryRequest::default() };
                let history = duress_synth::imported(model, Seed(seed), &request).unwrap().history;
                if check_verdict(checker, &history, time) == Verdict::Valid {
                    let mut work = Reduction::new(checker, &history, time);
                    work.run();
                    assert_eq!(work.history().operations, history.operations, "{} seed {seed}", checker.name());
                    valid += 1;
                }
            }
            assert!(valid > 0, "{}", checker.name());
        }
    }

    #[test]
    fn collections_and_transactions_shrink_to_a_few_elements() {
        for model in ["set", "queue", "stack", "list-append", "rw-register"] {
            let mut invalid = 0;
            for (anomaly, _) in duress_synth::anomalies(model).unwrap() {
                let request =
                    HistoryRequest { operations: 120, anomaly: Some(anomaly.into()), ..HistoryRequest::default() };
                let history = duress_synth::imported(model, Seed(1), &request).unwrap().history;
                let options = MinimizeOptions { model: Model::named(model).ok(), ..MinimizeOptions::default() };
                let Some(small) = minimize(&history, &options).unwrap().counterexample else { continue };
                let left = small.history.operations.len();
                assert!(left <= 10, "{model}, {anomaly}: {left} operations");
                invalid += 1;
            }
            assert!(invalid > 0, "{model}");
        }
    }

    #[test]
    fn a_stale_read_is_not_turned_into_a_loss() {
        let call = |f, argument: &str, result: &str| line(0, "invoke", f, argument) + &line(0, "ok", f, result);
        let adds: String = ["1", "2", "3", "4"].map(|element| call("add", element, element)).concat();
        // Only 3 is lost.
        let text = adds + &call("read", "nil", "[3 4]") + &call("read", "nil", "[1 2 4]");
        let history = read(text.as_bytes(), &Options::default()).unwrap();
        for model in ["set-final", "set-full"] {
            let options = MinimizeOptions { model: Model::named(model).ok(), ..MinimizeOptions::default() };
            let small = minimize(&history, &options).unwrap().counterexample.unwrap().history;
            let left: Vec<_> = small.operations.iter().map(|one| one.result.as_ref().unwrap().to_string()).collect();
            assert_eq!(left, ["3", "[]"], "{model}");
        }
    }

    #[test]
    fn preserves_the_original_violation() {
        let mut text = String::new();
        let mut record = |process, f: &str, argument: &str, result: &str| {
            text.push_str(&line(process, "invoke", f, argument));
            text.push_str(&line(process, "ok", f, result));
        };
        for value in 10..40 {
            record(0, "write", &value.to_string(), &value.to_string());
            record(1, "read", "nil", &value.to_string());
        }
        // A stale read: the current value is 39.
        record(1, "read", "nil", "20");
        record(1, "read", "nil", "39");
        let left = reduced(&text, "register");
        assert_eq!(left.len(), 3, "{left:?}");
        assert!(
            left[0].starts_with("write 1") && left[1].starts_with("write 2") && left[2].starts_with("read"),
            "{left:?}"
        );
        assert!(left[2].contains("\"1\""), "the read must return the stale value: {left:?}");
    }
}
