//! Generates labelled histories from a seed, either correct or with one planted anomaly. They serve benchmarks, fuzzing
//! and comparisons with other checkers.
//!
//! [`registers()`] produces input for [`duress_linearizability::engine`], and [`imported`] produces a history of any
//! supported model, as if read from a file. Both simulate clients whose operations take effect at one instant between
//! invocation and completion, so histories are valid by construction. A planted anomaly is labelled [`Label::Invalid`]
//! only if real-time order proves it.

mod client;
mod proof;
mod registers;
mod samples;
mod transactions;

use duress_checker_api::isolation::Level;
use duress_core::history::Imported;
use duress_core::seed::Seed;

pub use self::registers::{Generated, Label, RegisterAnomaly, RegisterOptions, registers};

/// The parameters of a generated history.
#[derive(Clone, Debug, PartialEq)]
pub struct HistoryRequest {
    /// The number of operations.
    pub operations: u32,
    /// The number of clients. Each has at most one pending operation, not counting indeterminate ones.
    pub clients: u32,
    /// The number of objects, which clients choose at random.
    pub keys: u32,
    /// The number of distinct values, or `None` for unique values.
    pub values: Option<u32>,
    /// The share of indeterminate operations. About half of them take effect.
    pub indeterminate: f64,
    /// The share of operations that fail without an effect.
    pub failed: f64,
    /// The anomaly to plant, as [`anomalies`] names it.
    pub anomaly: Option<String>,
    /// The isolation level of transactions. Default: strict serializability.
    pub level: Option<Level>,
    /// The maximum number of micro-operations per transaction.
    pub steps: u32,
    /// The Zipf exponent of the transactions' key distribution.
    pub skew: f64,
}

impl Default for HistoryRequest {
    /// 1,000 operations of 5 clients on one object, every value used once, nothing wrong.
    fn default() -> Self {
        HistoryRequest {
            operations: 1_000,
            clients: 5,
            keys: 1,
            values: None,
            indeterminate: 0.0,
            failed: 0.0,
            anomaly: None,
            level: None,
            steps: 4,
            skew: 0.0,
        }
    }
}

/// A history and its expected verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Labelled {
    /// The history, with one line per entry.
    pub history: Imported,
    /// The expected verdict.
    pub label: Label,
    /// The index of the operation with the anomaly, or `None` if no operation was suitable.
    pub planted: Option<usize>,
}

/// A request that cannot be generated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GenerateError {
    /// The model is unsupported. Holds the supported models.
    Model(Vec<&'static str>),
    /// The anomaly is unknown. Holds the model's anomalies.
    Anomaly(Vec<&'static str>),
    /// Another parameter is invalid.
    Other(String),
}

impl std::fmt::Display for GenerateError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            GenerateError::Model(known) => {
                write!(f, "histories can be generated for these models: {}", known.join(", "))
            }
            GenerateError::Anomaly(known) => write!(f, "the model's anomalies are {}", known.join(", ")),
            GenerateError::Other(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for GenerateError {}

/// An anomaly's name and one-line description.
pub type AnomalyInfo = (&'static str, &'static str);

/// The models of which histories can be generated, by name.
pub fn models() -> Vec<&'static str> {
    samples::ALL.iter().map(|sample| sample.model()).chain(transactions::MODELS.map(|(name, _)| name)).collect()
}

/// The anomalies of a model, or `None` if the model is unsupported.
pub fn anomalies(model: &str) -> Option<Vec<AnomalyInfo>> {
    let sample = samples::ALL.iter().find(|sample| sample.model() == model);
    sample.map(|sample| sample.anomalies().to_vec()).or_else(|| transactions::anomalies(model))
}

/// The maximum number of attempts to generate a provable anomaly.
const MAX_ATTEMPTS: u64 = 24;

/// Larger histories get one attempt, because they always have a suitable operation.
const LARGE: u32 = 100_000;

/// Generates a history of a model, deterministically. With an anomaly, it retries until the anomaly is provable.
pub fn imported(model: &str, seed: Seed, request: &HistoryRequest) -> Result<Labelled, GenerateError> {
    if let Some((_, kind)) = transactions::MODELS.into_iter().find(|(name, _)| *name == model) {
        return transactions::imported(kind, seed, request).map_err(GenerateError::Other);
    }
    let sample =
        samples::ALL.iter().find(|sample| sample.model() == model).ok_or_else(|| GenerateError::Model(models()))?;
    let names = || sample.anomalies().iter().map(|(name, _)| *name);
    if let Some(anomaly) = &request.anomaly
        && !names().any(|name| name == anomaly)
    {
        return Err(GenerateError::Anomaly(names().collect()));
    }
    let mut generated = sample.generate(seed, request);
    let attempts = if request.anomaly.is_some() && request.operations <= LARGE { MAX_ATTEMPTS } else { 1 };
    for attempt in 1..attempts {
        if generated.label == Label::Invalid {
            break;
        }
        let retry = sample.generate(Seed(seed.decide(&[9, attempt]).bits()), request);
        if retry.planted.is_some() && (generated.planted.is_none() || retry.label == Label::Invalid) {
            generated = retry;
        }
    }
    Ok(generated)
}
