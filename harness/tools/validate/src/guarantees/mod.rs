//! Tests the guarantees of a database's own configuration on real servers.
//!
//! Each [`Check`] has one or two experiments. An experiment is an ordinary `exec` scenario, stored with its run.

mod experiment;
mod measurement;
mod verdict;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_checker_api::{Report, Tally, Verdict, combine};
use duress_configs::sandbox::{Deployment, Failover};
use duress_configs::{Analysis, Finding, Guarantee, Product};
use duress_engine::{Engine, Failure, scenario};
use duress_scenario::{Options, Scenario};

use self::experiment::Experiment;
use self::measurement::{GUARANTEE_CHECKERS, Measurement};
use crate::{RealRun, RealRunner};

/// The number of runs that look for a loss that the static rules predict. One fault can fall just after a periodic flush.
const MAX_ATTEMPTS: u16 = 3;

/// A guarantee that can be tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Acknowledged writes survive a crash of all servers.
    Crash,
    /// Acknowledged writes survive a power loss on all servers.
    PowerLoss,
    /// Acknowledged writes survive a failover.
    Failover,
    /// Reads are linearizable.
    FreshReads,
    /// Only one leader acknowledges writes at a time.
    SingleLeader,
    /// Writes continue with one node or a minority down.
    Availability,
}

impl Check {
    /// Every check.
    pub const ALL: [Check; 6] =
        [Check::Crash, Check::PowerLoss, Check::Failover, Check::FreshReads, Check::SingleLeader, Check::Availability];

    /// The identifier on command lines and in JSON.
    pub fn id(self) -> &'static str {
        match self {
            Check::Crash => "crash",
            Check::PowerLoss => "power-loss",
            Check::Failover => "failover",
            Check::FreshReads => "fresh-reads",
            Check::SingleLeader => "single-leader",
            Check::Availability => "availability",
        }
    }

    /// The guarantee as a statement.
    pub fn statement(self) -> &'static str {
        match self {
            Check::Crash => "acknowledged writes survive a crash",
            Check::PowerLoss => "acknowledged writes survive a power loss",
            Check::Failover => "acknowledged writes survive a failover",
            Check::FreshReads => "reads are never stale",
            Check::SingleLeader => "only one leader acknowledges writes",
            Check::Availability => "writes continue with a minority down",
        }
    }

    /// The guarantee of the static rules that this check is part of.
    pub fn guarantee(self) -> Option<Guarantee> {
        match self {
            Check::Crash | Check::PowerLoss => Some(Guarantee::Durability),
            Check::Failover => Some(Guarantee::Failover),
            _ => None,
        }
    }

    /// The experiments of this check, or the reason that it cannot be tested.
    fn experiments(self, product: Product, deployment: &Deployment) -> Result<Vec<Experiment>, &'static str> {
        let minority = (!deployment.minority.is_empty()).then_some(Experiment::MinorityDown);
        Ok(match (self, &deployment.failover) {
            (Check::Crash | Check::PowerLoss, _) if product == Product::Sentinel => {
                return Err("no redis.conf was given");
            }
            (Check::Crash, _) => vec![Experiment::Crash],
            (Check::PowerLoss, _) => vec![Experiment::PowerLoss],
            (Check::Failover, Failover::Automatic { .. }) => vec![Experiment::LeaderDown, Experiment::Partition],
            (Check::Failover, Failover::Manual { .. }) => vec![Experiment::Promotion],
            (Check::FreshReads | Check::SingleLeader, Failover::Automatic { .. }) => vec![Experiment::Partition],
            (Check::FreshReads, _) => vec![Experiment::Pause],
            (Check::Availability, Failover::Automatic { .. }) => {
                minority.into_iter().chain([Experiment::LeaderDown]).collect()
            }
            (Check::Availability, _) if minority.is_some() => vec![Experiment::MinorityDown],
            (_, Failover::Manual { .. }) => return Err("no automatic failover"),
            (_, Failover::Unsupported(reason)) => return Err(reason),
        })
    }
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The faults were injected, and no violation was found.
    Held,
    /// A run violated the guarantee.
    Violated,
    /// A static rule shows that the guarantee does not hold, although no run violated it.
    UnsafeByRule,
    /// The runs were inconclusive.
    Unknown,
    /// No run tested the guarantee.
    Untested,
}

impl Status {
    /// The identifier in text and JSON.
    pub fn id(self) -> &'static str {
        match self {
            Status::Held => "held",
            Status::Violated => "violated",
            Status::UnsafeByRule => "unsafe",
            Status::Unknown => "unknown",
            Status::Untested => "untested",
        }
    }

    /// The verdict on a required guarantee with this status.
    pub fn verdict(self) -> Verdict {
        match self {
            Status::Held => Verdict::Valid,
            Status::Violated | Status::UnsafeByRule => Verdict::Invalid,
            Status::Unknown | Status::Untested => Verdict::Unknown,
        }
    }
}

/// A violation in one run.
pub struct Counterexample {
    /// The index in [`TestResults::runs`].
    pub run: usize,
    /// The violation.
    pub report: Report,
}

/// One row of the guarantee table.
pub struct CheckResult {
    /// The guarantee.
    pub check: Check,
    pub status: Status,
    /// Whether the guarantee decides the verdict.
    pub required: bool,
    /// The faults and the observation, or the reason that there is no result.
    pub evidence: String,
    /// The numbers of lost and of acknowledged writes.
    pub writes: Option<(usize, usize)>,
    /// The longest time without an acknowledged write after the leader was killed.
    pub failover_time: Option<Duration>,
    /// The violation, if a run had one.
    pub counterexample: Option<Counterexample>,
    /// The settings to change.
    pub causes: Vec<Finding>,
}

/// The results of a [`TestPlan`].
pub struct TestResults {
    /// The result of every check.
    pub checks: Vec<CheckResult>,
    /// Violations that belong to no check, such as a server that does not restart.
    pub other_violations: Vec<Counterexample>,
    /// Every run.
    pub runs: Vec<RealRun>,
}

impl TestResults {
    /// The verdict on the configuration.
    pub fn verdict(&self) -> Verdict {
        let required = self.checks.iter().filter(|result| result.required).map(|result| result.status.verdict());
        let claims = required.chain(self.other_violations.iter().map(|_| Verdict::Invalid));
        combine(claims.map(|verdict| Tally::of(verdict, None))).verdict
    }
}

/// The experiments that test a deployment.
pub struct TestPlan<'a> {
    analysis: &'a Analysis,
    deployment: &'a Deployment,
    required: Vec<Check>,
    experiments: Vec<Experiment>,
    /// The scenario of each experiment. There is at least one.
    pub scenarios: Vec<Scenario>,
}

impl<'a> TestPlan<'a> {
    /// Plans the `selected` checks. The default is those that can be tested or that the static rules require.
    pub fn new(
        engine: &Engine,
        analysis: &'a Analysis,
        deployment: &'a Deployment,
        selected: &[Check],
        options: &Options,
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
        let parse = |experiment: &Experiment| scenario::parse(engine, &experiment.scenario(deployment), options);
        let scenarios = experiments.iter().map(parse).collect::<Result<_, _>>()?;
        Ok(TestPlan { analysis, deployment, required, experiments: experiments.into_iter().collect(), scenarios })
    }

    /// Runs the experiments. Fails if none of them finishes.
    pub fn run(&self, runner: &RealRunner) -> Result<TestResults, Failure> {
        let window = self.deployment.failover_window;
        let (mut measurements, mut other_violations, mut runs) = (Vec::new(), Vec::new(), Vec::<RealRun>::new());
        let mut pending: Vec<_> = self.experiments.iter().copied().zip(self.scenarios.iter().cloned()).collect();
        let expects_loss = self.analysis.status(Guarantee::Durability) == duress_configs::Status::Violated;
        for _ in 0..MAX_ATTEMPTS.div_ceil(runner.runs) {
            let (experiments, scenarios): (Vec<_>, Vec<_>) = pending.iter().cloned().unzip();
            let earlier = runs.len();
            runs.extend(runner.run(&scenarios, &mut |index, history, results| {
                let (experiment, run) = (experiments[index % experiments.len()], earlier + index);
                measurements.push(Measurement::new(experiment, run, history, results, window));
                let mut violations = results.reports.iter().filter(|report| report.verdict == Verdict::Invalid);
                let other = violations.find(|report| !GUARANTEE_CHECKERS.contains(&&*report.checker));
                other_violations.extend(other.map(|report| Counterexample { run, report: report.clone() }));
            })?);
            pending.retain(|(experiment, _)| {
                let is_clean = runs.iter().all(|run| run.name != experiment.name() || run.verdict() == Verdict::Valid);
                expects_loss && is_clean && matches!(experiment, Experiment::Crash | Experiment::PowerLoss)
            });
        }
        if measurements.is_empty() {
            return Err(runner.failure(&runs));
        }
        let mut checks = Check::ALL.map(|check| CheckResult {
            check,
            status: Status::Untested,
            required: self.required.contains(&check),
            evidence: "not selected".into(),
            writes: None,
            failover_time: None,
            counterexample: None,
            causes: Vec::new(),
        });
        for result in &mut checks {
            match result.check.experiments(self.analysis.product, self.deployment) {
                Err(reason) => result.evidence = reason.into(),
                Ok(_) if !result.required => {}
                Ok(mut experiments) => {
                    // A minority can include the leader, so a loss in that experiment counts too.
                    let has_loss = |one: &Measurement| one.experiment == Experiment::MinorityDown && one.lost > 0;
                    if result.check == Check::Failover && measurements.iter().any(has_loss) {
                        experiments.push(Experiment::MinorityDown);
                    }
                    let own: Vec<_> = measurements.iter().filter(|one| experiments.contains(&one.experiment)).collect();
                    let mut unfinished = runs.iter().filter(|run| run.metrics.is_none());
                    let failure = unfinished.find(|run| experiments.iter().any(|one| one.name() == run.name));
                    verdict::decide(
                        result,
                        &own,
                        failure.map(|run| format!("the {} run did not finish", run.name)),
                        window,
                    );
                }
            }
        }
        verdict::apply_rules(&mut checks, self.analysis, self.deployment);
        Ok(TestResults { checks: checks.into(), other_violations, runs })
    }
}
