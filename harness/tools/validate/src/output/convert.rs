//! Converts the results of each kind of validation to its output.

use duress_core::plugin::Rule;

use super::{
    BoundaryRow, CellRow, CostRow, LevelRow, PropertyRow, RealRunRow, RuleRow, TrialRow, ValidateDetails,
    ValidateOutput,
};
use crate::assessment::Assessment;
use crate::boundary::Boundary;
use crate::matrix::{Cell, Matrix};
use crate::service_levels::LevelMeasurement;
use crate::{PropertyResult, RealRun, SafetyVerdict, Trial};

impl ValidateOutput {
    fn new(safety: SafetyVerdict, summary: String, details: ValidateDetails) -> ValidateOutput {
        ValidateOutput { verdict: safety.verdict(), safety: safety.label().into(), summary, report: None, details }
    }
}

impl From<&Assessment> for ValidateOutput {
    fn from(assessment: &Assessment) -> ValidateOutput {
        let rule = |rule: &Rule| RuleRow {
            breaks: rule.breaks,
            what: rule.what.into(),
            why: rule.why.into(),
            ..RuleRow::default()
        };
        let level = |level: &LevelMeasurement| LevelRow {
            level: level.level.clone(),
            met: level.met,
            summary: level.summary.clone(),
        };
        let details = ValidateDetails {
            rules: Some(assessment.rules.iter().map(rule).collect()),
            trials: Some(assessment.trials.iter().map(TrialRow::from).collect()),
            levels: Some(assessment.levels.iter().map(level).collect()),
            proof: Some(assessment.model_check.clone()),
            ..ValidateDetails::default()
        };
        ValidateOutput::new(assessment.safety, assessment.summary.clone(), details)
    }
}

impl From<&Matrix> for ValidateOutput {
    fn from(matrix: &Matrix) -> ValidateOutput {
        let row = |cell: &Cell| CellRow {
            settings: matrix.axes.iter().map(|axis| axis.name.clone()).zip(cell.settings.clone()).collect(),
            safety: cell.label().into(),
            summary: cell.summary(),
            costs: cell.costs().map(|costs| CostRow {
                read_ms: costs.read_ms,
                change_ms: costs.write_ms,
                longest_outage_ms: costs.outage_ms,
            }),
            trial: cell.trial().map(TrialRow::from),
        };
        let details = ValidateDetails { cells: Some(matrix.cells.iter().map(row).collect()), ..Default::default() };
        ValidateOutput::new(matrix.safety(), matrix.summary(), details)
    }
}

impl From<&Boundary> for ValidateOutput {
    fn from(boundary: &Boundary) -> ValidateOutput {
        let row = |(value, trial): &(String, Trial)| BoundaryRow { value: value.clone(), trial: trial.into() };
        let details = ValidateDetails {
            key: Some(boundary.key.clone()),
            safe: Some(boundary.safe.clone()),
            unsafe_value: Some(boundary.unsafe_value.clone()),
            tried: Some(boundary.tried.iter().map(row).collect()),
            ..ValidateDetails::default()
        };
        ValidateOutput::new(boundary.safety, boundary.summary.clone(), details)
    }
}

impl From<&Trial> for TrialRow {
    fn from(trial: &Trial) -> TrialRow {
        let row = |PropertyResult { name, held, summary }| {
            let finding = trial.findings.iter().find(|finding| finding.property.name() == name).cloned();
            PropertyRow { name, held, summary, finding }
        };
        TrialRow {
            name: trial.name.clone(),
            runs: trial.totals.runs,
            safety: trial.safety().label().into(),
            guarantees: trial.properties().into_iter().map(row).collect(),
            doubt: trial.doubt.clone(),
            caveats: trial.caveats.iter().map(|(label, text)| format!("{label}: {text}")).collect(),
            real_runs: (!trial.real_runs.is_empty()).then(|| trial.real_runs.iter().map(RealRunRow::from).collect()),
        }
    }
}

impl From<&RealRun> for RealRunRow {
    fn from(run: &RealRun) -> RealRunRow {
        RealRunRow {
            name: run.name.clone(),
            seed: run.seed,
            verdict: run.verdict(),
            summary: run.summary(),
            directory: run.directory.as_ref().map(|directory| directory.path().display().to_string()),
            elapsed_s: run.elapsed.as_secs_f64(),
        }
    }
}
