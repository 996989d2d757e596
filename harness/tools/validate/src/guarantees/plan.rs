//! Chooses the experiments and their seeds, runs them, and collects the results.

use std::collections::BTreeSet;

use duress_checker_api::Verdict;
use duress_configs::sandbox::Deployment;
use duress_configs::{Analysis, Guarantee};
use duress_engine::{Engine, Failure, scenario};
use duress_scenario::{Options, Scenario};

use super::experiment::Experiment;
use super::measurement::{GUARANTEE_CHECKERS, Measurement, REJOIN_CHECKER};
use super::{Check, CheckResult, Counterexample, Status, TestResults, startup, verdict};
use crate::{RealRun, RealRunner};

/// The number of runs that look for a loss that the static rules predict. One fault can fall just after a periodic flush.
const MAX_ATTEMPTS: u16 = 3;
/// The limit on the default number of seeds of a simulated experiment.
const MAX_DEFAULT_SEEDS: u16 = 10;

/// The configuration under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    /// The user's files, which decide the verdict.
    Original,
    /// The files with the suggested patch.
    Patched,
}

impl Variant {
    /// The default number of seeds of a simulated experiment. Its cost grows with its nodes and its virtual time.
    fn default_seeds(self, scenario: &Scenario) -> u16 {
        let node_seconds = if self == Variant::Original { 170.0 } else { 13.0 };
        let cost = f64::from(scenario.target.nodes()) * scenario.duration.as_secs_f64();
        ((node_seconds / cost).ceil() as u16).clamp(1, MAX_DEFAULT_SEEDS)
    }
}

/// The reason that a plan has no results.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The simulator cannot run the program, although real processes may.
    #[error("the simulation failed: {0}")]
    NotSimulated(String),
    /// Any other failure.
    #[error(transparent)]
    Failed(#[from] Failure),
}

impl From<RunError> for Failure {
    fn from(error: RunError) -> Failure {
        match error {
            RunError::Failed(failure) => failure,
            RunError::NotSimulated(_) => Failure::Infrastructure(error.to_string()),
        }
    }
}

/// The experiments that test a deployment.
pub struct TestPlan<'a> {
    engine: &'a Engine,
    analysis: &'a Analysis,
    deployment: &'a Deployment,
    options: &'a Options,
    variant: Variant,
    required: Vec<Check>,
    experiments: Vec<Experiment>,
    /// The first scenario of each experiment. There is at least one.
    pub scenarios: Vec<Scenario>,
}

/// The runs so far.
#[derive(Default)]
struct Evidence {
    runs: Vec<RealRun>,
    /// The experiment of each of `runs`.
    experiments: Vec<Experiment>,
    measurements: Vec<Measurement>,
    other_violations: Vec<Counterexample>,
}

impl Evidence {
    fn runs_of(&self, experiment: Experiment) -> impl Iterator<Item = &RealRun> {
        self.runs.iter().zip(&self.experiments).filter(move |(_, one)| **one == experiment).map(|(run, _)| run)
    }
}

impl<'a> TestPlan<'a> {
    /// Plans the `selected` checks. The default is those that can be tested or that the static rules require.
    pub fn new(
        engine: &'a Engine,
        analysis: &'a Analysis,
        deployment: &'a Deployment,
        selected: &[Check],
        options: &'a Options,
        variant: Variant,
    ) -> Result<TestPlan<'a>, Failure> {
        let experiments_of = |check: &Check| check.experiments(analysis.product, deployment);
        let is_default = |check: &Check| {
            experiments_of(check).is_ok()
                || check.guarantee().is_some_and(|one| analysis.default_guarantees.contains(&one))
        };
        let required =
            if selected.is_empty() { Check::ALL.into_iter().filter(is_default).collect() } else { selected.to_vec() };
        let experiments: BTreeSet<Experiment> = required.iter().flat_map(experiments_of).flatten().collect();
        if experiments.is_empty() {
            let reason = required.iter().find_map(|check| experiments_of(check).err()).unwrap_or_default();
            return Err(Failure::Usage(format!("--guarantee: no selected guarantee can be tested: {reason}")));
        }
        let experiments = experiments.into_iter().collect();
        let scenarios = Vec::new();
        let mut plan = TestPlan { engine, analysis, deployment, options, variant, required, experiments, scenarios };
        plan.scenarios = plan.experiments.iter().map(|one| plan.scenario(*one, 0)).collect::<Result<_, _>>()?;
        Ok(plan)
    }

    fn scenario(&self, experiment: Experiment, repetition: u16) -> Result<Scenario, Failure> {
        let mut scenario =
            scenario::parse(self.engine, &experiment.scenario(self.deployment, repetition), self.options)?;
        scenario.seed = Some(scenario.seed.unwrap_or_default().wrapping_add(repetition.into()));
        if self.variant == Variant::Patched {
            scenario.name.insert_str(0, "patched-");
        }
        Ok(scenario)
    }

    /// Runs each experiment `runs` times. The default is once on real processes, and several seeds in the simulator,
    /// unless the first one already violates every check of the experiment.
    pub fn run(&self, runner: &RealRunner, runs: Option<u16>) -> Result<TestResults, RunError> {
        let simulated = runner.batch.is_simulated();
        let mut evidence = Evidence::default();
        if simulated && self.variant == Variant::Original {
            // One seed shows whether the program can be simulated at all.
            self.run_until(runner, &mut evidence, &|_, _| 1)?;
            let reason = evidence.runs.iter().find_map(startup::not_simulated);
            if let Some(reason) = reason.filter(|_| !runner.batch.is_stopped()) {
                return Err(RunError::NotSimulated(reason));
            }
        }
        self.run_until(runner, &mut evidence, &|index, evidence| match runs {
            Some(runs) => runs,
            None if !simulated => 1,
            None if self.is_settled(self.experiments[index], evidence) => 0,
            None => self.variant.default_seeds(&self.scenarios[index]),
        })?;
        let expects_loss = self.analysis.status(Guarantee::Durability) == duress_configs::Status::Violated;
        for attempts in 2..=MAX_ATTEMPTS {
            self.run_until(runner, &mut evidence, &|index, evidence| {
                let experiment = self.experiments[index];
                let is_clean = evidence.runs_of(experiment).all(|run| run.verdict() == Verdict::Valid);
                let can_lose = matches!(experiment, Experiment::Crash | Experiment::PowerLoss);
                if expects_loss && is_clean && can_lose { attempts } else { 0 }
            })?;
        }
        let reasons: Option<Vec<_>> = evidence.runs.iter().map(startup::not_formed).collect();
        let startup_failure = reasons.and_then(|reasons| reasons.into_iter().next());
        if evidence.measurements.is_empty() && startup_failure.is_none() {
            return Err(runner.failure(&evidence.runs).into());
        }
        let mut checks = Check::ALL.map(|check| self.decide(check, &evidence));
        let Evidence { runs, measurements, other_violations, .. } = evidence;
        verdict::apply_rules(&mut checks, &measurements, self.analysis, self.deployment);
        let latencies = measurements.iter().rev().filter_map(|one| Some((one.experiment, one.latency?))).collect();
        Ok(TestResults { checks: checks.into(), other_violations, runs, simulated, startup_failure, latencies })
    }

    /// Repeats each experiment until it has as many runs as `total` returns for its index.
    fn run_until(
        &self,
        runner: &RealRunner,
        evidence: &mut Evidence,
        total: &dyn Fn(usize, &Evidence) -> u16,
    ) -> Result<(), Failure> {
        let mut pending = Vec::new();
        for (index, &experiment) in self.experiments.iter().enumerate() {
            let done = evidence.runs_of(experiment).count() as u16;
            pending.extend((done..total(index, evidence)).map(|repetition| (experiment, repetition)));
        }
        let scenarios = pending.iter().map(|(experiment, repetition)| self.scenario(*experiment, *repetition));
        let earlier = evidence.runs.len();
        let window = self.deployment.failover_window;
        let runs = runner.run_once(&scenarios.collect::<Result<Vec<_>, _>>()?, &mut |index, history, results| {
            let run = earlier + index;
            evidence.measurements.push(Measurement::new(pending[index].0, run, history, results, window));
            let mut violations = results.reports.iter().filter(|report| report.verdict == Verdict::Invalid);
            let other = violations
                .find(|report| report.checker != REJOIN_CHECKER && !GUARANTEE_CHECKERS.contains(&&*report.checker));
            evidence.other_violations.extend(other.map(|report| Counterexample { run, report: report.clone() }));
        })?;
        evidence.runs.extend(runs);
        evidence.experiments.extend(pending.iter().map(|(experiment, _)| *experiment));
        Ok(())
    }

    /// Whether every required check that uses the experiment is already violated.
    fn is_settled(&self, experiment: Experiment, evidence: &Evidence) -> bool {
        let uses = |check: &&Check| {
            check.experiments(self.analysis.product, self.deployment).is_ok_and(|all| all.contains(&experiment))
        };
        self.required.iter().filter(uses).all(|check| self.decide(*check, evidence).status == Status::Violated)
    }

    fn decide(&self, check: Check, evidence: &Evidence) -> CheckResult {
        let mut result = CheckResult {
            check,
            status: Status::Untested,
            required: self.required.contains(&check),
            evidence: "not selected".into(),
            writes: None,
            failover_time: None,
            counterexample: None,
            causes: Vec::new(),
        };
        match check.experiments(self.analysis.product, self.deployment) {
            Err(reason) => result.evidence = reason.into(),
            Ok(_) if !result.required => {}
            Ok(mut experiments) => {
                // A minority can include the leader, so a loss in that experiment counts too.
                let has_loss = |one: &Measurement| one.experiment == Experiment::MinorityDown && one.lost > 0;
                if check == Check::Failover && evidence.measurements.iter().any(has_loss) {
                    experiments.push(Experiment::MinorityDown);
                }
                let own = evidence.measurements.iter().filter(|one| experiments.contains(&one.experiment));
                let failure = experiments.iter().flat_map(|one| evidence.runs_of(*one)).find_map(|run| {
                    let not_formed = startup::not_formed(run).map(|_| "the cluster did not form".to_owned());
                    not_formed.or_else(|| run.metrics.is_none().then(|| format!("the {} run did not finish", run.name)))
                });
                verdict::decide(&mut result, &own.collect::<Vec<_>>(), failure, self.deployment.failover_window);
            }
        }
        result
    }
}
