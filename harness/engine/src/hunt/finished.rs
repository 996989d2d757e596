//! A hunt that has ended, with everything that its reports need.

use std::path::PathBuf;
use std::time::Duration;

use duress_checker_api::{Class, Conclusion, Tally, Verdict, combine, text};
use duress_hunt::{ProgressSample, Searched, Totals};
use duress_scenario::Scenario;

use super::{HuntReport, HuntRequest, Search};
use crate::RunDir;

/// A hunt that has ended.
#[must_use = "a violation is reported in the verdict, not as an error"]
#[non_exhaustive]
pub struct FinishedHunt {
    /// The scenario, with the first seed.
    pub scenario: Scenario,
    /// The request, without the results from which it resumed.
    pub request: HuntRequest,
    /// The kind of search.
    pub search: Search,
    /// Whether the user stopped the hunt.
    pub interrupted: bool,
    /// The duration of the search. For processes it includes shrinking and reruns.
    pub elapsed: Duration,
    /// The directory of the hunt, if it stores files.
    pub directory: Option<RunDir>,
    /// The repro file of the first run of state machines without a verdict.
    pub undecided: Option<PathBuf>,
    pub(super) searched: Searched,
}

impl FinishedHunt {
    /// The counts and the findings.
    pub fn totals(&self) -> &Totals {
        &self.searched.totals
    }

    /// The progress of the search over time.
    pub fn samples(&self) -> &[ProgressSample] {
        &self.searched.samples
    }

    /// The number of reached basic blocks over time. Empty if the hunt has covered no native program.
    pub fn block_samples(&self) -> &[(Duration, u64)] {
        &self.searched.block_samples
    }

    /// The claims that must all hold for `valid`. An interrupted hunt has a gap.
    pub fn claims(&self) -> impl Iterator<Item = Tally> {
        self.totals().claims().map(|mut claim| {
            if self.interrupted {
                claim.mark_gap(Class::Inconclusive);
            }
            claim
        })
    }

    /// The verdict and its cause.
    pub fn conclusion(&self) -> Conclusion {
        combine(self.claims())
    }

    /// The verdict and its reason, in one line.
    pub fn headline(&self) -> String {
        let findings = &self.totals().findings;
        let resume = if self.directory.is_some() { "; --resume continues" } else { "" };
        match self.conclusion().verdict {
            Verdict::Valid => format!("VALID{}", self.totals().verdict_suffix()),
            Verdict::Invalid if self.interrupted => {
                format!("INVALID; the hunt was interrupted, so there may be more violations{resume}")
            }
            Verdict::Invalid if findings.iter().all(|finding| finding.history_text.is_some()) => {
                "INVALID, not repeatable".into()
            }
            Verdict::Invalid => format!("INVALID: {}", text::count(findings.len(), "finding")),
            Verdict::Unknown if self.interrupted => {
                format!("UNKNOWN: interrupted before any violation was found{resume}")
            }
            Verdict::Unknown => format!("UNKNOWN: {}", self.totals().doubt().unwrap_or_default()),
        }
    }

    /// The result as the library returns it and as JSON has it, without the path of the HTML report.
    pub fn report(&self) -> HuntReport {
        let mut report = HuntReport::new(self.totals(), self.conclusion(), self.headline());
        report.interrupted = self.interrupted;
        report.stats.elapsed_s = self.elapsed.as_secs_f64();
        report.first_unknown_repro.clone_from(&self.undecided);
        let Some(directory) = &self.directory else { return report };
        report.directory = Some(directory.path().to_owned());
        let rows = report.real.iter_mut().flat_map(|real| &mut real.undecided);
        for (row, runs) in rows.zip(self.totals().undecided.values()) {
            row.run = runs.run.as_ref().and_then(|name| directory.hunted_run(name)).map(|run| run.path().to_owned());
        }
        report
    }
}
