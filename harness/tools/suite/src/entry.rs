//! Runs one suite entry, and compares its outcome with the expectation.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use duress_artifacts::ci::{relative_path, target_line};
use duress_checker_api::{Class, Tally, Verdict};
use duress_engine::fingerprint::{FileRecorder, UsedFiles};
use duress_engine::scenario::fresh_seed;
use duress_engine::{Engine, Failure};
use duress_report::ci::{CiCheck, CiRun, outcome_name};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::attempt::{Folders, Outcome, attempt};
use crate::file::{Entry, Expect, today};

/// The result of a suite entry. It is journaled, so that the suite can resume.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct EntryResult {
    /// The entry's name.
    pub name: String,
    /// The outcome of the run itself: `ok`, `bug`, `unavailable`, `inconclusive` or `infrastructure`.
    pub outcome: String,
    /// Whether the outcome met the expectation; `unknown` if that cannot be determined.
    pub verdict: Verdict,
    /// The failure class, if the expectation was not met.
    pub class: Option<Class>,
    /// A one-sentence summary.
    pub summary: String,
    /// The number of attempts. Only infrastructure failures are retried.
    pub tries: u32,
    /// The wall time of all attempts.
    pub seconds: f64,
    /// The seed of the run or hunt.
    pub seed: Option<u64>,
    /// The checkers that found a violation.
    pub violated: Vec<String>,
    /// The counterexample, one step per line. For processes, the lines that explain it come first.
    pub counterexample: Vec<String>,
    /// The file of the checkout and the line at which the program crashed, hung or was struck by the fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<(String, usize)>,
    /// The command that repeats the run.
    pub rerun: String,
    /// The path of the run's HTML report.
    pub report: Option<PathBuf>,
    /// The text of the repro file of a hunt's first finding.
    #[serde(skip)]
    pub repro: Option<String>,
    /// The files that the entry's runs have used.
    #[serde(skip)]
    pub files: UsedFiles,
}

/// Runs an entry, retrying up to `retries` times after infrastructure failures. `stops` counts the requests to stop.
pub(crate) fn run_with_retries(
    engine: &Engine,
    entry: &Entry,
    scenario: &Scenario,
    folders: &Folders,
    retries: u32,
    stops: &AtomicU32,
) -> EntryResult {
    let began = Instant::now();
    let scenario = Scenario { seed: Some(scenario.seed.unwrap_or_else(fresh_seed)), ..scenario.clone() };
    let engine = &engine.without_past_runs();
    FileRecorder::of(engine).start(&scenario);
    let mut tries = 0;
    loop {
        tries += 1;
        let outcome = attempt(engine, entry, &scenario, folders, stops);
        let is_permanent = matches!(outcome, Err(Failure::Usage(_)));
        let result =
            outcome.map_or_else(|failure| failed(entry, &scenario, &failure), |outcome| evaluate(entry, outcome));
        let is_stopped = stops.load(Ordering::SeqCst) > 0;
        if result.class != Some(Class::Infrastructure) || is_permanent || tries > retries || is_stopped {
            let seconds = began.elapsed().as_secs_f64();
            let files = FileRecorder::of(engine).files();
            return EntryResult { tries, seconds, seed: scenario.seed, files, ..result };
        }
    }
}

/// The result of an attempt without a verdict.
fn failed(entry: &Entry, scenario: &Scenario, failure: &Failure) -> EntryResult {
    let class =
        Some(if matches!(failure, Failure::Interrupted(_)) { Class::Inconclusive } else { Class::Infrastructure });
    let rerun = if entry.hunt.is_none() { entry.run_command(scenario) } else { String::new() };
    EntryResult { outcome: outcome_name(class), class, rerun, ..skipped(entry, &failure.to_string()) }
}

/// Compares an outcome with the entry's expectation.
fn evaluate(entry: &Entry, outcome: Outcome) -> EntryResult {
    let (verdict, class, mut summary) =
        apply_expectation(&entry.expect, outcome.verdict, outcome.class, &outcome.violated, outcome.summary);
    if let Some(seed) = outcome.nondeterministic_seed {
        summary += &format!(" (warning: the target is not deterministic; two runs of seed {seed} differed)");
    }
    let own_class = Tally::of(outcome.verdict, outcome.class).conclusion().class;
    EntryResult {
        outcome: outcome_name(own_class),
        verdict,
        class,
        violated: outcome.violated,
        counterexample: outcome.counterexample,
        source: outcome.source,
        rerun: outcome.rerun,
        // JSON cannot hold a path that is not UTF-8.
        report: outcome.report.map(|path| path.to_string_lossy().into_owned().into()),
        repro: outcome.repro,
        ..skipped(entry, &summary)
    }
}

/// Maps a run's verdict to the entry's verdict, class and summary, given the expectation.
fn apply_expectation(
    expect: &Expect,
    verdict: Verdict,
    class: Option<Class>,
    failed_checkers: &[String],
    summary: String,
) -> (Verdict, Option<Class>, String) {
    let bug = Some(Class::Bug);
    match (expect, verdict) {
        (_, Verdict::Unknown) => (Verdict::Unknown, class.or(Some(Class::Inconclusive)), summary),
        (Expect::Valid, Verdict::Valid) => (Verdict::Valid, None, summary),
        (Expect::Valid, Verdict::Invalid) => {
            (Verdict::Invalid, class.or(bug), format!("{} failed: {summary}", failed_checkers.join(", ")))
        }
        (Expect::Invalid(None), Verdict::Invalid) => (Verdict::Valid, None, format!("Expected violation: {summary}")),
        (Expect::Invalid(Some(checker)), Verdict::Invalid) if failed_checkers.contains(checker) => {
            (Verdict::Valid, None, format!("Expected violation: {summary}"))
        }
        (Expect::Invalid(Some(checker)), Verdict::Invalid) => (
            Verdict::Invalid,
            bug,
            format!("Expected {checker} to fail, but only {} failed: {summary}", failed_checkers.join(", ")),
        ),
        (Expect::Invalid(_), Verdict::Valid) => {
            (Verdict::Invalid, bug, format!("Expected a violation, but found none: {summary}"))
        }
        (Expect::Known { issue, .. }, Verdict::Valid) => {
            (Verdict::Valid, None, format!("Known issue {issue} did not occur; it may be fixed."))
        }
        (Expect::Known { issue, until }, Verdict::Invalid) if today() <= *until => {
            (Verdict::Valid, None, format!("Known issue {issue}, allowed until {until}: {summary}"))
        }
        (Expect::Known { issue, until }, Verdict::Invalid) => {
            (Verdict::Invalid, class.or(bug), format!("Known issue {issue} expired on {until}: {summary}"))
        }
    }
}

impl EntryResult {
    /// The entry as one claim of its suite.
    pub fn tally(&self) -> Tally {
        Tally::of(self.verdict, self.class)
    }

    /// The result in one line: `ok       atc   12.3 s  Expected violation: …`.
    pub fn line(&self) -> String {
        let label = match self.verdict {
            Verdict::Valid => "ok",
            Verdict::Unknown => "unknown",
            Verdict::Invalid => "FAILED",
        };
        let tries = if self.tries > 1 { format!(" ({} attempts)", self.tries) } else { String::new() };
        format!("{label:<8} {:<24} {:>6.1} s{tries}  {}", self.name, self.seconds, self.summary)
    }

    /// Describes the entry for CI reports.
    pub(crate) fn ci_report(&self, entry: &Entry) -> CiRun {
        // CI systems track a test by its name, so the name must not depend on the result.
        let name = match entry.expect {
            Expect::Valid => "must-be-valid",
            Expect::Invalid(_) => "must-be-invalid",
            Expect::Known { .. } => "known-issue",
        };
        let guarantee = CiCheck {
            explanation: self.counterexample.clone(),
            source: self.source.clone(),
            ..CiCheck::new(name, self.verdict, self.class, &self.summary)
        };
        CiRun {
            name: self.name.clone(),
            file: relative_path(&entry.scenario),
            line: target_line(&entry.scenario),
            seed: self.seed,
            summary: self.summary.clone(),
            checks: vec![guarantee],
            counterexample: self.counterexample.clone(),
            replay: self.rerun.clone(),
            attachments: self.report.iter().map(|file| file.display().to_string()).collect(),
            seconds: self.seconds,
        }
    }
}

/// The result of an entry that has not run.
pub(crate) fn skipped(entry: &Entry, reason: &str) -> EntryResult {
    EntryResult {
        name: entry.name.clone(),
        outcome: outcome_name(Some(Class::Inconclusive)),
        verdict: Verdict::Unknown,
        class: Some(Class::Inconclusive),
        summary: reason.into(),
        tries: 0,
        seconds: 0.0,
        seed: entry.seed,
        violated: Vec::new(),
        counterexample: Vec::new(),
        source: None,
        rerun: String::new(),
        report: None,
        repro: None,
        files: UsedFiles::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmet_expectations_fail_and_unknown_stays_unknown() {
        let entry_verdict = |expect: &Expect, verdict| {
            apply_expectation(expect, verdict, None, &["linearizable".into()], String::new()).0
        };
        let checker = |name: &str| Expect::Invalid(Some(name.into()));
        let known = |until: &str| Expect::Known { issue: "x".into(), until: until.into() };
        use Verdict::{Invalid, Unknown, Valid};
        for (expect, verdict, expected_verdict) in [
            (Expect::Valid, Valid, Valid),
            (Expect::Valid, Invalid, Invalid),
            (checker("linearizable"), Invalid, Valid),
            (checker("split-brain"), Invalid, Invalid),
            (checker("linearizable"), Valid, Invalid),
            (known("9999-01-01"), Invalid, Valid),
            (known("2020-01-01"), Invalid, Invalid),
            (known("2020-01-01"), Valid, Valid),
            (Expect::Valid, Unknown, Unknown),
            (checker("linearizable"), Unknown, Unknown),
        ] {
            assert_eq!(entry_verdict(&expect, verdict), expected_verdict, "{expect:?} {verdict}");
        }
    }
}
