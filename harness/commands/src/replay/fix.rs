//! `replay --check-fix` and `replay --search` for real processes and simulated programs.

use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_deploy_api::Backend;
use duress_engine::hunt::{FixCheck, FixReport, Goal};
use duress_engine::replay::FixAnswer;
use duress_engine::replay::Provenance;
use duress_engine::scenario::duration;
use duress_engine::{Failure, program};
use duress_hunt::{Anomaly, Finding, HuntProgress};
use duress_scenario::{Scenario, format_duration};

use super::ReplayArgs;
use crate::frontend::engine;
use crate::{console, hunt, json};

/// The maximum number of steps that are printed of a violation.
const MAX_STEPS: usize = 12;

/// The runs that follow a replay which has missed its violation.
#[derive(Clone, Copy)]
pub(super) struct FollowUp {
    goal: Goal,
    pub(super) time: Duration,
}

impl FollowUp {
    /// The runs that the options ask for. They are refused for a run without a violation.
    pub(super) fn requested(args: &ReplayArgs, has_violation: bool) -> Result<Option<FollowUp>, Failure> {
        let time = args.search.as_ref().map(|text| duration("--search", text)).transpose()?;
        let (option, goal, time) = match (args.check_fix, time) {
            (true, Some(Duration::ZERO)) => {
                return Err(Failure::Usage("--check-fix needs nearby runs, which --search 0s turns off".into()));
            }
            (true, time) => ("--check-fix", Goal::Answer, time.unwrap_or(FixCheck::DEFAULT_TIME)),
            (false, None | Some(Duration::ZERO)) => return Ok(None),
            (false, Some(time)) => ("--search", Goal::Search, time),
        };
        if !has_violation {
            return Err(Failure::Usage(format!(
                "{option} looks for a recorded violation, and this run has none; `{} hunt` tries other seeds",
                program::name()
            )));
        }
        Ok(Some(FollowUp { goal, time }))
    }

    pub(super) fn search(time: Duration) -> FollowUp {
        FollowUp { goal: Goal::Search, time }
    }

    pub(super) fn run(
        self,
        (scenario, anomaly): (&Scenario, Anomaly),
        backend: &dyn Backend,
        provenance: &Provenance,
        args: &ReplayArgs,
    ) -> Result<FixReport, Failure> {
        let FollowUp { goal, time } = self;
        if !args.json {
            println!("\nTrying nearby runs, for at most {}", format_duration(time));
        }
        let progress = Arc::<HuntProgress>::default();
        let _spinner = (!args.json).then(|| hunt::live::spinner(Arc::clone(&progress)));
        let check = FixCheck { scenario, anomaly, backend, provenance, goal, time, out: &args.out };
        check.run(engine(), &progress, &hunt::live::interrupt_on_signal)
    }
}

/// The end of a replay of processes.
pub(super) struct Conclusion {
    pub(super) verdict: Verdict,
    /// Present with `--check-fix`.
    answer: Option<FixAnswer>,
    report: Option<FixReport>,
}

impl Conclusion {
    /// `replayed` is the verdict of the repro's own runs, and `report` that of the runs after them.
    pub(super) fn new(replayed: Verdict, report: Option<FixReport>, args: &ReplayArgs) -> Conclusion {
        let answer = match &report {
            Some(report) => report.answer,
            None if replayed == Verdict::Invalid => FixAnswer::Broken,
            None => FixAnswer::NotReached,
        };
        let verdict = match answer {
            _ if !args.check_fix && report.is_none() => replayed,
            FixAnswer::Broken => Verdict::Invalid,
            FixAnswer::Fixed if args.check_fix => Verdict::Valid,
            _ if args.check_fix => Verdict::Unknown,
            // A search cannot show that a bug is gone.
            _ => replayed.merge(Verdict::Unknown),
        };
        Conclusion { verdict, answer: args.check_fix.then_some(answer), report }
    }

    /// Prints the violations of the nearby runs, and the last line. `replayed` is the summary of the repro's own runs.
    pub(super) fn print(&self, replayed: &str) {
        let label = self.answer.map_or_else(|| self.verdict.to_string().to_uppercase(), |answer| label(answer).into());
        let Some(report) = &self.report else { return println!("\n{label}: {replayed}") };
        for violation in &report.violations {
            println!("\n{}", violation.describe(report.runs, MAX_STEPS));
            violation.path.iter().for_each(|file| console::print_path("  New repro", file));
        }
        if !report.details.is_empty() {
            println!("\n{}", report.details.join("\n"));
        }
        println!("\n{label}: {}", report.summary);
    }

    /// Adds the nearby runs and the answer to the result of the replay.
    pub(super) fn add_to(&self, output: &mut json::ReplayOutput) {
        output.verdict = Some(self.verdict);
        output.fix = self.answer.map(|answer| json::FixRow {
            answer: answer.into(),
            passed: self.report.as_ref().map_or(0, |report| report.passed),
            needed: self.report.as_ref().and_then(|report| report.needed),
            details: self.report.as_ref().map(|report| report.details.clone()).unwrap_or_default(),
        });
        let Some(report) = &self.report else { return };
        let path = |violation: &Finding| Some(violation.path.as_ref()?.display().to_string());
        let found = report.violations.first().filter(|_| report.still_occurs);
        output.summary = format!("{}; {}", output.summary, report.summary);
        output.still_occurs = Some(report.still_occurs);
        if let Some(found) = found {
            output.counterexample = Some(found.counterexample.clone());
        }
        output.search = Some(Some(json::SearchRow {
            runs: report.runs,
            other: report.other,
            unknown: report.unknown,
            elapsed_s: report.elapsed.as_secs_f64(),
            seed: found.map(|violation| violation.seed),
            repro: found.and_then(path),
            other_repros: report.violations.iter().skip(found.is_some().into()).filter_map(path).collect(),
        }));
    }
}

/// The word with which the last line of a check begins.
pub(super) fn label(answer: FixAnswer) -> &'static str {
    match answer {
        FixAnswer::Broken => "STILL BROKEN",
        FixAnswer::Fixed => "FIXED",
        FixAnswer::NotReached => "NOT REACHED",
        FixAnswer::Unmeasured => "UNKNOWN",
    }
}

impl From<FixAnswer> for json::FixAnswerName {
    fn from(answer: FixAnswer) -> json::FixAnswerName {
        match answer {
            FixAnswer::Broken => json::FixAnswerName::Broken,
            FixAnswer::Fixed => json::FixAnswerName::Fixed,
            FixAnswer::NotReached => json::FixAnswerName::NotReached,
            FixAnswer::Unmeasured => json::FixAnswerName::Unmeasured,
        }
    }
}
