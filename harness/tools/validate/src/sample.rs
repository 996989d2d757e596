//! The runs from which `compare`, `classify` and service levels take their measurements.

use std::time::Duration;

use duress_checker_api::{Class, Tally, Verdict};
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure};
use duress_hunt::{BUDGET, Case, CaseRunner, check_run};
use duress_machine_sim::{Latency, SimRun};
use duress_report::terminal::headline;
use duress_scenario::Scenario;
use rayon::prelude::*;

use crate::RealRun;

/// A run without a verdict. It measures nothing, whereas a violation is part of the measurement.
pub(crate) struct Undecided {
    tally: Tally,
    reason: String,
}

/// Simulates a scenario with consecutive seeds.
#[derive(Clone, Copy)]
pub struct Sampler<'a> {
    /// The plugins of the scenarios.
    pub engine: &'a Engine,
    /// The number of runs of each scenario.
    pub runs: u16,
    /// The number of threads. Default: one per core.
    pub jobs: Option<usize>,
}

impl Sampler<'_> {
    /// Measures each run, in the order of the seeds. `latency` replaces the mean latency of the links.
    pub(crate) fn measure<T: Send>(
        self,
        scenario: &Scenario,
        latency: Option<Duration>,
        measure: &(dyn Fn(&SimRun) -> T + Sync),
    ) -> Result<Vec<T>, Failure> {
        let simulate = |simulator: &mut Box<dyn CaseRunner>, number: u16| {
            let seed = Some(scenario.seed.unwrap_or_default().wrapping_add(number.into()));
            let mut case = Case::from_scenario(&Scenario { seed, ..scenario.clone() });
            if let Some(latency) = latency {
                case.network.latency = Latency::between(latency / 2, latency * 3 / 2);
            }
            let run = simulator.simulate(&case);
            let measured = measure(&run);
            simulator.recycle(run);
            measured
        };
        let pool = rayon::ThreadPoolBuilder::new().num_threads(self.jobs.unwrap_or_default()).build();
        let pool = pool.map_err(|e| Failure::infrastructure("cannot start threads", e))?;
        Ok(pool.install(|| (0..self.runs).into_par_iter().map_init(|| simulator(self.engine), simulate).collect()))
    }

    /// Like [`Sampler::measure`], and pairs each measurement with whether its run had a violation.
    pub(crate) fn check<T: Send>(
        self,
        scenario: &Scenario,
        latency: Option<Duration>,
        measure: &(dyn Fn(&SimRun) -> T + Sync),
    ) -> Result<Vec<Result<(T, bool), Undecided>>, Failure> {
        let examiner = simulator(self.engine).checkers(scenario);
        self.measure(scenario, latency, &|run| {
            let (check, measured) = (check_run(run, &examiner, &BUDGET), measure(run));
            let violated = !check.violations.is_empty();
            match check.harness_failure.or(check.unknown.map(|undecided| undecided.to_string())) {
                Some(reason) if !violated => Err(Undecided { tally: Tally::of(Verdict::Unknown, None), reason }),
                _ => Ok((measured, violated)),
            }
        })
    }
}

impl RealRun {
    /// Pairs the run's measurement, which an unfinished run lacks, with its verdict.
    pub(crate) fn with<T>(&self, measured: Option<T>) -> Result<(T, bool), Undecided> {
        if let Some(measured) = measured.filter(|_| self.verdict() != Verdict::Unknown) {
            return Ok((measured, self.verdict() == Verdict::Invalid));
        }
        let mut tally = Tally::default();
        match &self.results {
            Ok(results) => tally.count(Verdict::Unknown, results.class, 1),
            Err(Failure::Interrupted(_)) => tally.mark_gap(Class::Inconclusive),
            Err(_) => tally.count(Verdict::Unknown, Some(Class::Infrastructure), 1),
        }
        Err(Undecided { tally, reason: self.results.as_ref().map_or_else(Failure::to_string, headline) })
    }
}

/// The measurements of the runs that have a verdict. Fails if a hunt with so few of them would have no verdict.
pub(crate) fn conclusive<T>(runs: impl IntoIterator<Item = Result<T, Undecided>>) -> Result<Vec<T>, Failure> {
    let (mut measured, mut tally, mut first_reason) = (Vec::new(), Tally::default(), None);
    for run in runs {
        match run {
            Ok(run) => measured.push(run),
            Err(undecided) => {
                tally.add(&undecided.tally);
                first_reason.get_or_insert(undecided.reason);
            }
        }
    }
    tally.count(Verdict::Valid, None, measured.len() as u64);
    let conclusion = tally.conclusion();
    let Some(doubt) = conclusion.doubt else { return Ok(measured) };
    let message = format!("{doubt}. {}", first_reason.unwrap_or_default());
    let is_broken = conclusion.class == Some(Class::Infrastructure);
    Err(if is_broken { Failure::Infrastructure(message) } else { Failure::Interrupted(message) })
}

#[cfg(test)]
mod tests {
    use duress_checker_api::{Report, Results};

    use super::*;

    #[test]
    fn real_runs_are_combined_like_those_of_a_hunt() {
        let run = |sign: char| {
            let report = |report: Report| Ok(Results::from_reports(vec![report]));
            let results = match sign {
                'v' => report(Report::valid("test", "")),
                'x' => report(Report::invalid("test", "")),
                '?' => report(Report::unknown("test", Class::Inconclusive, "")),
                'u' => report(Report::unknown("test", Class::Unavailable, "")),
                'i' => Err(Failure::Interrupted(String::new())),
                _ => Err(Failure::Infrastructure(String::new())),
            };
            let (name, seed, directory, elapsed, metrics, levels) = Default::default();
            RealRun { name, seed, directory, results, elapsed, metrics, levels }.with(Some(()))
        };
        for (signs, expected) in
            [("vx?", Ok(2)), ("vvf", Ok(2)), ("vx???", Err(2)), ("vvvu", Err(2)), ("vvvi", Err(2)), ("ff", Err(254))]
        {
            let result = conclusive(signs.chars().map(run));
            assert_eq!(result.map(|runs| runs.len()).map_err(|failure| failure.number()), expected, "{signs}");
        }
    }
}
