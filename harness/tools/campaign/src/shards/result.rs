//! The contents of a result file.

use duress_checker_api::Verdict;
use duress_engine::fingerprint::UsedFiles;
use duress_hunt::Totals;
use serde::{Deserialize, Serialize};

use crate::shards::Inputs;
use crate::shards::matrix::{CellResult, MatrixResult};
use crate::shards::shard::Shard;
use crate::shards::suite::SuiteResult;

/// The version of the file format. It changes when a field is removed or changes its meaning.
pub(crate) const VERSION: u32 = 2;

/// The state of one shard.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ShardResult {
    #[serde(rename = "duress_shard")]
    pub(crate) version: u32,
    /// The name of the scenario or suite.
    pub name: String,
    pub shard: Shard,
    /// The inputs of the command.
    pub inputs: Inputs,
    /// The files of the project that the runs have used.
    #[serde(default)]
    pub(crate) files: UsedFiles,
    /// Whether the shard has done all of its work. Otherwise it is running, or can be resumed.
    pub finished: bool,
    /// The results so far.
    pub result: Payload,
}

/// The results of one shard, or of several.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Payload {
    /// The results of `hunt`.
    Hunt(Box<Totals>),
    /// The results of `suite`.
    Suite(SuiteResult),
    /// The results of `validate --matrix`.
    Matrix(MatrixResult),
}

impl ShardResult {
    /// Checks the invariants that merging relies on. An error starts with the path of the field.
    pub(crate) fn validate(&self) -> Result<(), String> {
        match &self.result {
            Payload::Hunt(hunt) => hunt.validate(self.finished).map_err(|e| format!("result.hunt.{e}")),
            Payload::Suite(suite) => suite.validate().map_err(|e| format!("result.suite.{e}")),
            Payload::Matrix(matrix) => matrix.validate().map_err(|e| format!("result.matrix.{e}")),
        }
    }
}

impl Payload {
    /// The number of runs, suite entries or matrix combinations so far, and the number of those that failed.
    pub fn progress(&self) -> (u64, u64) {
        let verdicts: Vec<Verdict> = match self {
            Payload::Hunt(hunt) => return (hunt.runs, hunt.failed),
            Payload::Suite(suite) => suite.entries.values().map(|entry| entry.result.verdict).collect(),
            Payload::Matrix(matrix) => matrix.cells.values().map(CellResult::verdict).collect(),
        };
        (verdicts.len() as u64, verdicts.iter().filter(|verdict| **verdict == Verdict::Invalid).count() as u64)
    }

    /// Adds the results of another shard.
    pub(crate) fn add(&mut self, other: Payload) -> Result<(), String> {
        match (self, other) {
            (Payload::Hunt(total), Payload::Hunt(other)) => total.add(*other).map_err(|e| format!("result.hunt.{e}")),
            (Payload::Suite(total), Payload::Suite(other)) => total.add(other).map_err(|e| format!("result.suite.{e}")),
            (Payload::Matrix(total), Payload::Matrix(other)) => {
                total.add(other).map_err(|e| format!("result.matrix.{e}"))
            }
            _ => Err("result: the other shards are of another command".into()),
        }
    }
}
