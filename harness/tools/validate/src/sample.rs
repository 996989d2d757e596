//! The runs from which `compare`, `classify` and service levels take their measurements.

use std::time::Duration;

use duress_checker_api::{Class, Tally, Verdict};
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure};
use duress_hunt::{Case, CaseRunner, budget_of, check_run};
use duress_machine_sim::{Latency, SimRun};
use duress_scenario::Scenario;
use rayon::prelude::*;

/// A run without a verdict. It measures nothing, whereas a violation is part of the measurement.
pub(crate) struct Undecided {
    pub(crate) tally: Tally,
    pub(crate) reason: String,
}

/// A run's measurement, and whether the run had a violation.
pub(crate) type Checked<T> = Result<(T, bool), Undecided>;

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

    /// Like [`Sampler::measure`], and checks each run.
    pub(crate) fn check<T: Send>(
        self,
        scenario: &Scenario,
        latency: Option<Duration>,
        measure: &(dyn Fn(&SimRun) -> T + Sync),
    ) -> Result<Vec<Checked<T>>, Failure> {
        let examiner = simulator(self.engine).checkers(scenario);
        self.measure(scenario, latency, &|run| {
            let check = check_run(run, &examiner, &budget_of(scenario));
            let measured = measure(run);
            let violated = !check.violations.is_empty();
            match check.harness_failure.or(check.unknown.map(|undecided| undecided.to_string())) {
                Some(reason) if !violated => Err(Undecided { tally: Tally::of(Verdict::Unknown, None), reason }),
                _ => Ok((measured, violated)),
            }
        })
    }
}

/// The measurements of the runs that have a verdict. Fails if a hunt with so few of them would have no verdict.
pub(crate) fn conclusive<T>(runs: impl IntoIterator<Item = Result<T, Undecided>>) -> Result<Vec<T>, Failure> {
    let mut measured = Vec::new();
    let mut tally = Tally::default();
    let mut first_reason = None;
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
