//! Checks that the bug of a regression is still fixed, after the regression's own run has passed.

use std::time::Instant;

use duress_checker_api::Class;
use duress_hunt::{Anomaly, Control, Example, Origin, Purpose, RunResult, Undecided};
use duress_scenario::Scenario;

use super::cluster::ClusterRunner;
use super::executor::ProgramExecutor;
use super::fix_check::{FixCheck, describe_answer};
use super::probe::{Findings, Goal, Probe};
use super::regressions::{Context, StoredRepro, identifier};
use super::trials::Runner;
use crate::hunt::HuntEvent;
use crate::hunt::executor::HuntExecutor;
use crate::real::pool::lock;
use crate::replay::FixAnswer;
use crate::replay::Reproduction;

impl ProgramExecutor<'_> {
    fn context(&self) -> Context<'_> {
        Context {
            format: self.case_format().lenient(),
            plugins: self.engine.definitions(),
            written: &self.swarm.written,
        }
    }

    /// Stores the repro of a finding beside its regression. If a line cannot describe the shrunk run, `unshrunk` is stored.
    pub(super) fn store_repro(
        &self,
        example: &Example,
        shrunk: (&Scenario, Option<Reproduction>),
        unshrunk: Option<Reproduction>,
    ) {
        let Some(store) = &self.repros else { return };
        // The regression has a repro already, and a run near that has failed.
        if self.failing_neighbour(&example.origin).is_some() {
            return;
        }
        let run = self.scenario(&example.origin);
        let context = self.context();
        let stored = |repro: &Scenario, reproduction: Option<Reproduction>| {
            StoredRepro::new((&example.origin, &example.anomaly), (&run, repro), reproduction?, &context)
        };
        let Some(repro) = stored(shrunk.0, shrunk.1).or_else(|| stored(&run, unshrunk)) else { return };
        match store.add(repro) {
            Ok(true) => (self.notify)(HuntEvent::RegressionAdded(&store.file)),
            Ok(false) => {}
            Err(failure) => self.engine.warn(&format!("warning: cannot save the regression's repro: {failure}")),
        }
    }

    /// The failing run that stands for a regression, if its check has found one.
    pub(super) fn failing_neighbour(&self, origin: &Origin) -> Option<Scenario> {
        lock(&self.failing_neighbours).iter().find(|(own, _)| own == origin).map(|(_, scenario)| scenario.clone())
    }

    /// The result of a regression whose own run has `passed`, after the check of each of its repros.
    pub(super) fn recheck(&self, mut passed: RunResult, control: &Control<'_>) -> RunResult {
        let origin = passed.origin.clone();
        let context = self.context();
        let run = self.scenario(&origin);
        let name = identifier(&origin, &context.format);
        let stored = self.repros.as_ref().map(|store| store.of(&name)).unwrap_or_default();
        let mut is_checked = false;
        for repro in stored {
            let Some(scenario) = repro.scenario(&run, &context) else {
                let remedy = "Check the fix with the finding's repro file, and remove this regression.";
                mark_unchecked(&mut passed, &name, &format!("its repro no longer fits the scenario. {remedy}"));
                continue;
            };
            is_checked = true;
            let anomaly = repro.anomaly();
            let reproduction = &repro.reproduction;
            let findings = self.probe((&scenario, &anomaly, reproduction), scenario == run, control);
            if let Some(failed) = self.failure_of(&origin, &findings) {
                return failed;
            }
            if FixAnswer::of(&findings, reproduction.rate) == FixAnswer::NotReached && !control.is_cancelled() {
                let (summary, remedy) = describe_answer(FixAnswer::NotReached, &findings, (&scenario, &anomaly), None);
                mark_unchecked(&mut passed, &name, &format!("{summary}. {}", remedy.unwrap_or_default()));
            }
        }
        // A regression of an earlier release has no record of its situation, so nearby runs can only find its bug again.
        if !is_checked && self.opened().1.is_deterministic() {
            let any = Anomaly { checker: String::new(), signature: String::new() };
            let findings = self.probe((&run, &any, &Reproduction::default()), true, control);
            return self.failure_of(&origin, &findings).unwrap_or(passed);
        }
        passed
    }

    fn probe(&self, repro: (&Scenario, &Anomaly, &Reproduction), is_replayed: bool, control: &Control<'_>) -> Findings {
        let began = Instant::now();
        let runner = ClusterRunner::new(self.engine, self.opened().1.batch.clone().near(repro.1));
        let probe = Probe {
            runner: &runner,
            plugins: &self.engine.definitions(),
            // The other threads of the hunt have tasks of their own.
            jobs: 1,
            goal: Goal::Answer,
            has_time: &|| began.elapsed() < FixCheck::DEFAULT_TIME && !control.is_cancelled() && !control.is_overdue(),
            is_overdue: &|| control.is_overdue(),
            on_run: &|_, _| {},
        };
        probe.run(repro.0, repro.1, repro.2, is_replayed)
    }

    /// Makes the first failing run of a check that of the regression.
    fn failure_of(&self, origin: &Origin, findings: &Findings) -> Option<RunResult> {
        let (_, scenario, outcome) = findings.violations.first()?;
        self.trials().record(Purpose::Regression, scenario, 0, outcome);
        lock(&self.failing_neighbours).push((origin.clone(), scenario.clone()));
        Some(outcome.result(origin.clone(), None))
    }
}

/// Keeps a hunt from being valid, although the regression's own run has passed.
fn mark_unchecked(run: &mut RunResult, name: &str, why: &str) {
    let reason = format!("The regression with {name} was not checked: {why}");
    run.undecided = Some(Undecided::new(Class::Inconclusive, reason));
    run.is_unchecked_regression = true;
}
