//! Outputs of commands that read or write history files.

use duress_checker_api::AnomalyRecord;
use duress_checker_api::{Results, Verdict};
use duress_core::history::{FailureSemantics, ImportNote, NilRead, Outcome, ProcessName};
use duress_formats::ConversionLoss;
use duress_report::checked::{Counts, HistoryReport};
use serde::Serialize;

/// The output of `check` on a history.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CheckOutput {
    pub(crate) history: HistoryRow,
    pub(crate) models: Vec<ModelRow>,
    pub(crate) budget: BudgetRow,
    pub(crate) results: Results,
    /// For each report, the operations that show the violation.
    pub(crate) cores: Vec<Vec<OperationRow>>,
    pub(crate) anomalies: Vec<AnomalyRecord>,
}

/// The history as it was read.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct HistoryRow {
    pub(crate) name: String,
    pub(crate) format: String,
    pub(crate) bytes: Option<u64>,
    pub(crate) read_seconds: f64,
    /// Whether the keys are independent.
    pub(crate) independent: bool,
    pub(crate) counts: Counts,
    pub(crate) notes: Vec<NoteRow>,
    pub(crate) names: Vec<ProcessRow>,
    /// `unset` or `unknown`.
    #[cfg_attr(test, schemars(extend("enum" = ["unset", "unknown"])))]
    pub(crate) nil_read: String,
    /// `drop` or `assert`.
    #[cfg_attr(test, schemars(extend("enum" = ["drop", "assert"])))]
    pub(crate) failed: String,
}

/// An irregularity in the input.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct NoteRow {
    /// A description.
    pub(crate) what: String,
    pub(crate) count: usize,
    pub(crate) line: usize,
}

/// The name of a process in the input.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ProcessRow {
    pub(crate) process: u64,
    pub(crate) name: String,
}

/// A model that was checked.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ModelRow {
    pub(crate) model: String,
    pub(crate) guessed_because: Option<String>,
    pub(crate) seconds: f64,
}

/// The limits of the check.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct BudgetRow {
    pub(crate) seconds: f64,
    pub(crate) memory_bytes: usize,
}

/// One operation of a counterexample.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct OperationRow {
    pub(crate) process: u64,
    pub(crate) key: String,
    pub(crate) operation: String,
    /// `ok`, `fail` or `info`.
    #[cfg_attr(test, schemars(with = "String"))]
    #[cfg_attr(test, schemars(extend("enum" = ["ok", "fail", "info"])))]
    pub(crate) outcome: Outcome,
    pub(crate) invoked_line: usize,
    pub(crate) completed_line: Option<usize>,
}

/// The output of `generate`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct GenerateOutput {
    pub(crate) file: String,
    pub(crate) format: String,
    pub(crate) seed: u64,
    pub(crate) model: String,
    pub(crate) anomaly: Option<String>,
    pub(crate) operations: usize,
    /// `valid`, `invalid` or `perhaps invalid`.
    #[cfg_attr(test, schemars(extend("enum" = ["valid", "invalid", "perhaps invalid"])))]
    pub(crate) label: String,
    /// The line of the planted anomaly.
    pub(crate) line: Option<u64>,
    pub(crate) lost: Vec<LossRow>,
}

/// The output of `convert`.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ConvertOutput {
    pub(crate) file: String,
    pub(crate) format: String,
    pub(crate) operations: usize,
    pub(crate) lost: Vec<LossRow>,
}

/// The output of `reduce`. The optional fields apply to invalid histories.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct ReduceOutput {
    pub(crate) verdict: Verdict,
    pub(crate) model: String,
    /// The number of operations in the input.
    pub(crate) operations: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) format: Option<String>,
    /// The number of operations in the output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remaining: Option<usize>,
    /// Whether minimization finished.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) complete: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tries: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) lost: Option<Vec<LossRow>>,
}

/// Information that the output format cannot represent.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct LossRow {
    /// A description.
    pub(crate) what: String,
    pub(crate) count: usize,
    /// Whether the loss can change a verdict.
    pub(crate) grave: bool,
}

impl From<&HistoryReport<'_>> for CheckOutput {
    fn from(checked: &HistoryReport<'_>) -> CheckOutput {
        let anomalies = checked.anomalies.to_vec();
        let counts = checked.counts();
        let models: Vec<_> = checked
            .model_summaries
            .iter()
            .map(|check| ModelRow {
                model: check.model.to_string(),
                guessed_because: check.guess.as_ref().map(ToString::to_string),
                seconds: check.elapsed.as_secs_f64(),
            })
            .collect();
        let core = |report: &duress_checker_api::Report| -> Vec<_> {
            let rows = checked.timeline(report).rows.into_iter();
            rows.map(|row| OperationRow {
                process: row.process,
                key: row.key.to_string(),
                operation: row.label.to_string(),
                outcome: row.outcome,
                invoked_line: row.lines.0,
                completed_line: row.lines.1,
            })
            .collect()
        };
        let cores: Vec<_> = checked.results.reports.iter().map(core).collect();
        let account = &checked.history.account;
        let remark =
            |remark: &ImportNote| NoteRow { what: remark.what.to_string(), count: remark.count, line: remark.line };
        let name = |name: &ProcessName| ProcessRow { process: name.process.0, name: name.name.to_string() };
        CheckOutput {
            history: HistoryRow {
                name: checked.name.to_string(),
                format: checked.format_name().to_string(),
                bytes: checked.bytes,
                read_seconds: checked.read.as_secs_f64(),
                independent: checked.history.independent,
                counts,
                notes: account.remarks.iter().map(remark).collect(),
                names: account.names.iter().map(name).collect(),
                nil_read: match checked.history.conventions.nil_read {
                    NilRead::Unset => "unset",
                    NilRead::Unknown => "unknown",
                }
                .to_string(),
                failed: match checked.history.conventions.failed {
                    FailureSemantics::Drop => "drop",
                    FailureSemantics::Assert => "assert",
                }
                .to_string(),
            },
            models,
            budget: BudgetRow { seconds: checked.budget.time.as_secs_f64(), memory_bytes: checked.budget.memory_bytes },
            results: checked.results.clone(),
            cores,
            anomalies,
        }
    }
}

pub(crate) fn losses(losses: &[ConversionLoss]) -> Vec<LossRow> {
    losses.iter().map(|loss| LossRow { what: loss.what.clone(), count: loss.count, grave: loss.grave }).collect()
}
