//! Tells whether a violation of programs is gone after an edit, by a hunt of the runs near its repro.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{Verdict, text};
use duress_core::seed::Seed;
use duress_hunt::{Anomaly, FindingRecord};
use duress_scenario::{Faults, Scenario};

use crate::hunt::{FinishedHunt, Hunt, HuntRequest, Search};
use crate::{Engine, Failure, Interrupt};

/// A search of the runs near a repro.
pub struct NearbyRequest<'a> {
    /// The repro's scenario, with its seed.
    pub scenario: &'a Scenario,
    /// The violation that ends the search.
    pub anomaly: Anomaly,
    /// The backend of real processes or simulated programs.
    pub backend: &'a str,
    /// No run starts after this time.
    pub time: Duration,
    /// The directory under which the search stores its runs and new repros.
    pub out: &'a Path,
}

/// The result of a [`NearbyRequest`].
pub struct NearbyHunt {
    /// The hunt, which has a repro of each violation that it found.
    pub hunt: FinishedHunt,
    anomaly: Anomaly,
}

impl NearbyRequest<'_> {
    /// Runs the search. `started` receives the handle that interrupts it.
    pub fn run(
        self,
        engine: &Engine,
        progress: Arc<duress_hunt::HuntProgress>,
        started: &dyn Fn(Arc<dyn Interrupt>) -> Result<(), Failure>,
    ) -> Result<NearbyHunt, Failure> {
        let mut scenario = self.scenario.clone();
        // Another seed would draw other faults from a plan.
        if let Faults::Planned(_) = scenario.faults {
            let faults = scenario.schedule(Seed(scenario.seed.unwrap_or_default())).renumbered();
            scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
        }
        let mut request = HuntRequest::new(engine, &scenario, Some(self.backend))?;
        (request.nearby, request.confirm) = (Some(self.anomaly.clone()), 1);
        request.progress = progress;
        let options = &mut request.options;
        (options.search, options.time, options.keep_going) = (Some(Search::Random), Some(self.time), true);
        (options.shrink, options.out) = (Duration::ZERO, Some(self.out.into()));
        let hunt = Hunt::new(engine, &scenario, &request, &|_| {})?;
        started(hunt.interrupter())?;
        Ok(NearbyHunt { hunt: hunt.run()?, anomaly: self.anomaly })
    }
}

impl NearbyHunt {
    /// The finding with the repro's violation, if that occurred again.
    pub fn recurrence(&self) -> Option<&FindingRecord> {
        let (findings, Anomaly { checker, signature }) = (&self.hunt.totals().findings, &self.anomaly);
        findings
            .iter()
            .find(|found| found.property == *checker && (signature.is_empty() || found.signature == *signature))
    }

    /// The number of runs with only other violations.
    pub fn other_runs(&self) -> u64 {
        self.hunt.totals().failed.saturating_sub(self.recurrence().map_or(0, |finding| finding.runs))
    }

    /// The number of runs without a verdict.
    pub fn unknown_runs(&self) -> u64 {
        let totals = self.hunt.totals();
        totals.runs - totals.failed - totals.clean()
    }

    /// Invalid if any run had a violation. A sample of runs cannot show that a bug is gone, so it is never valid.
    pub fn verdict(&self) -> Verdict {
        if self.hunt.totals().findings.is_empty() { Verdict::Unknown } else { Verdict::Invalid }
    }

    /// The result in one line.
    pub fn summary(&self) -> String {
        let (anomaly, totals) = (&self.anomaly, self.hunt.totals());
        let runs = text::count(totals.runs as usize, "nearby run");
        let mut line = match self.recurrence() {
            Some(finding) => format!("the {anomaly} violation still occurs, in {} of {runs}", finding.runs),
            None => format!("the {anomaly} violation did not occur in {runs}"),
        };
        for (count, outcome) in [(self.other_runs(), "had another violation"), (self.unknown_runs(), "had no verdict")]
        {
            if count > 0 {
                line += &format!("; {count} {outcome}");
            }
        }
        line + if self.hunt.interrupted { "; interrupted" } else { "" }
    }

    /// The meaning of a search in which the violation did not occur.
    pub fn caveat(&self) -> Option<String> {
        let clean = self.hunt.totals().clean();
        // The rule of three, at 95 % confidence.
        let bound = 300_u64.div_ceil(clean.max(1));
        self.recurrence().is_none().then(|| match bound {
            100.. => format!("{} cannot show that the bug is gone.", text::count(clean as usize, "valid run")),
            _ => format!(
                "That is evidence of a fix, not proof: a bug that fails up to {bound} % of nearby runs could be missed, \
                 and so could one that now needs other faults."
            ),
        })
    }
}
