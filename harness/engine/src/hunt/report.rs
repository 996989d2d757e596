//! The result of a hunt of state machines, in the form that the library has released.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;

use duress_checker_api::Verdict;
use duress_hunt::{GuidedSummary, HuntSummary, KeptRun, Property, ViolationGroup, coverage};
use duress_machine_sim::Situation;

use super::{Finding, FinishedHunt};

/// The result of a hunt. `Display` prints the counterexamples and the verdict, for assertion messages.
#[must_use = "a violation is reported in the verdict, not as an error"]
#[non_exhaustive]
pub struct HuntReport {
    /// Invalid if there is a finding. Otherwise unknown if the hunt was stopped, or if the scenario as written or most
    /// runs had no verdict.
    pub verdict: Verdict,
    /// One finding per violated property.
    pub findings: Vec<Finding>,
    /// The totals of the search, and the result of the determinism check.
    pub stats: HuntSummary,
    /// How often each situation was tested. Situations that were possible but never occurred have a zero.
    pub coverage: BTreeMap<Situation, u64>,
    /// The directory of the hunt, if it stores files.
    pub directory: Option<PathBuf>,
    /// The repro file of the first run without a verdict, if the hunt stores files.
    pub undecided: Option<PathBuf>,
    conclusion: String,
}

impl HuntReport {
    /// The failure rate, the reasons for unknown runs and the verdict, as plain text.
    pub fn conclusion(&self) -> String {
        self.conclusion.clone()
    }
}

impl From<FinishedHunt> for HuntReport {
    fn from(mut hunt: FinishedHunt) -> HuntReport {
        let (verdict, conclusion, stats) = (hunt.conclusion().verdict, hunt.closing_text(), summary(&hunt));
        hunt.simulated.sort_by(|one, other| one.1.property.cmp(&other.1.property));
        let mut findings: Vec<Finding> = hunt.simulated.into_iter().map(|(_, finding)| finding).collect();
        findings.dedup_by(|later, first| {
            first.count += if later.property == first.property { later.count } else { 0 };
            later.property == first.property
        });
        HuntReport {
            verdict,
            findings,
            coverage: coverage::with_zeros(&stats.coverage, &hunt.scenario, &hunt.additional_faults),
            stats,
            directory: hunt.directory.map(|directory| directory.path().to_owned()),
            undecided: hunt.undecided,
            conclusion,
        }
    }
}

fn summary(hunt: &FinishedHunt) -> HuntSummary {
    let (searched, totals) = (&hunt.searched, hunt.totals());
    let mut findings: BTreeMap<Property, ViolationGroup> = BTreeMap::new();
    for (example, record) in searched.examples.iter().zip(&totals.findings) {
        let (KeptRun::InMemory(kept), property) = (&example.kept, Property::from_name(&record.property)) else {
            continue;
        };
        let (case, run, violations) = &**kept;
        let Some(violation) = violations.iter().find(|violation| violation.property == property) else { continue };
        let (seed, recipe) = (example.origin.seed(), example.origin.recipe().cloned());
        let group = || ViolationGroup {
            count: 0,
            seed,
            case: case.clone(),
            recipe,
            violation: violation.clone(),
            run: run.clone(),
        };
        findings.entry(property).or_insert_with(group).count += record.runs;
    }
    let undecided = totals.undecided_as_written().filter(|_| !hunt.interrupted);
    let independent = totals.independent.map_or((0, 0), |tally| (tally.invalid, tally.invalid + tally.valid));
    let guided = GuidedSummary { features: totals.features, corpus: searched.corpus.clone(), independent };
    HuntSummary {
        runs: totals.runs,
        failed: totals.failed,
        unknown: if undecided.is_some() || totals.lacks_faults() {
            totals.runs - totals.failed
        } else {
            totals.unknown
        },
        reasons: match totals.doubt().filter(|_| totals.lacks_faults()) {
            Some(reason) => [(reason, totals.runs)].into(),
            None => undecided.map_or(&totals.reasons, |written| &written.reasons).clone(),
        },
        harness_failure: None,
        nondeterminism: hunt.divergence.clone(),
        findings,
        first_unknown: totals.first_unknown_seed,
        first_unknown_case: hunt.undecided_case.clone(),
        coverage: searched.coverage.clone(),
        facts: totals.facts.clone(),
        marks: totals.marks.clone(),
        guided: totals.guided.then_some(guided),
        operations: totals.operations,
        events: totals.events,
        simulated: totals.simulated,
        elapsed: totals.elapsed,
        interrupted: hunt.interrupted,
        samples: searched.samples.clone(),
    }
}

impl fmt::Display for HuntReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(divergence) = &self.stats.nondeterminism {
            writeln!(f, "warning: {divergence}\n")?;
        }
        for finding in &self.findings {
            writeln!(f, "{}", finding.describe(self.stats.runs))?;
            if let Some(path) = &finding.path {
                writeln!(f, "  repro: {}", path.display())?;
            }
            writeln!(f)?;
        }
        f.write_str(&self.conclusion)
    }
}

impl fmt::Debug for HuntReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
