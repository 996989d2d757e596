//! Finds the moment at which a failing run was lost, by trying other futures from each of its moments.
//!
//! A future keeps the run up to its moment. From there the network and the disks have new latencies, each active fault
//! ends at a random time, and each later fault is left out or moved. The operations stay the same.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_checker_api::Examiner;
use duress_core::history::{Event, EventKind, Phase, Stage, Time};
use duress_core::seed::Seed;
use duress_fault::TimedFault;
use duress_machine_sim::Latency;

use crate::{Case, CaseRunner, Property, TraceEvent, TraceStep, budget_of, check_run, counterexample};

/// The number of moments that are spread over a run of state machines, in addition to the starts of its faults.
const SAMPLES: usize = 16;

/// The futures of one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BranchPoint {
    /// The step after which the futures begin.
    pub step: TraceStep,
    /// The number of futures that violate the property.
    pub failed: u32,
}

/// The futures of a failing run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Branches {
    /// The number of futures of each moment.
    pub futures: u32,
    /// The moments, in order.
    pub points: Vec<BranchPoint>,
    /// The index of the first point from which on every future fails.
    pub certain: Option<usize>,
}

/// The course of a failing run, on any executor.
#[derive(Clone, Debug)]
pub struct Past {
    /// One step for each instant from which futures can begin.
    steps: Vec<TraceStep>,
    /// The number and the start of each fault that the run injected.
    starts: Vec<(u64, Time)>,
    /// The start of the main phase.
    pub main_began: Time,
}

struct Brancher<'a> {
    runner: &'a mut dyn CaseRunner,
    checkers: Examiner,
    case: &'a Case,
    property: &'a Property,
    past: &'a Past,
}

/// Tries `futures` futures from moments throughout the run of `case`. Returns `None` if that run does not violate
/// `property`.
pub fn branch(runner: &mut dyn CaseRunner, case: &Case, property: &Property, futures: u32) -> Option<Branches> {
    let checkers = runner.checkers_for(&case.scenario, property);
    let mut traced = Vec::new();
    let run = runner.traced(case, &mut |step| traced.push(step));
    check_run(&run, &checkers, &budget_of(&case.scenario)).violation_of(property)?;
    let past = &Past::new(&run.events, traced);
    let mut brancher = Brancher { runner, checkers, case, property, past };
    past.explore(SAMPLES, futures, &mut |moment, seeds| {
        Some(seeds.iter().filter(|seed| brancher.fails(moment, **seed)).count() as u32)
    })
}

impl Past {
    /// Each instant from the main phase on is an event of the history if there is one, or else a step of `traced`.
    pub fn new(events: &[Event], traced: Vec<TraceStep>) -> Past {
        let main = events.iter().find(|event| matches!(event.kind, EventKind::Phase { phase: Phase::Main }));
        let main_began = main.map_or(Time(0), |event| event.time);
        let starts = events.iter().filter_map(|event| match &event.kind {
            EventKind::Fault(fault) if fault.stage == Stage::Start => Some((fault.fault, event.time)),
            _ => None,
        });
        let history = events.iter().filter_map(|event| {
            Some(TraceStep { at: event.time, event: TraceEvent::History(counterexample::describe_event(event)?) })
        });
        let mut steps: Vec<TraceStep> = history.chain(traced).filter(|step| step.at >= main_began).collect();
        steps.sort_by_key(|step| step.at);
        steps.dedup_by_key(|step| step.at);
        Past { steps, starts: starts.collect(), main_began }
    }

    /// Tries `futures` futures from the starts of the faults, and from `samples` other moments. `count` returns the number
    /// of failing futures of a moment, given their seeds, or `None` to give up.
    pub fn explore(
        &self,
        samples: usize,
        futures: u32,
        count: &mut dyn FnMut(Time, &[Seed]) -> Option<u32>,
    ) -> Option<Branches> {
        let seeds: Vec<Seed> = (0..futures).map(|future| Seed(future.into()).derive("future")).collect();
        let steps = &self.steps;
        let mut failures = |index: usize| count(steps[index].at, &seeds);
        let last = steps.len().checked_sub(1)?;
        let at_fault = |index: &usize| self.starts.iter().any(|(_, at)| *at == steps[*index].at);
        let mut indexes: Vec<usize> =
            (0..=samples).map(|sample| sample * last / samples).chain((0..last).filter(at_fault)).collect();
        indexes.sort_unstable();
        indexes.dedup();
        let mut results: Vec<(usize, u32)> =
            indexes.into_iter().map(|index| Some((index, failures(index)?))).collect::<Option<_>>()?;
        let mut certain = results.iter().rposition(|(_, failed)| *failed < futures).map_or(0, |position| position + 1);
        if certain > 0 && certain < results.len() {
            // Bisect to the step itself, and keep the two moments around it.
            let mut low = results[certain - 1];
            let mut high = results[certain];
            while high.0 - low.0 > 1 {
                let middle = low.0.midpoint(high.0);
                let result = (middle, failures(middle)?);
                if result.1 < futures { low = result } else { high = result }
            }
            results.splice(certain..certain, [low, high]);
            results.dedup();
            certain = results.iter().position(|result| *result == high)?;
        }
        let points: Vec<_> =
            results.into_iter().map(|(index, failed)| BranchPoint { step: steps[index].clone(), failed }).collect();
        Some(Branches { futures, certain: Some(certain).filter(|index| *index < points.len()), points })
    }

    /// A fault as it is in one future, if it is part of it.
    pub fn vary(&self, timed: &TimedFault, moment: Time, seed: Seed) -> Option<TimedFault> {
        let factor = |topic: u64| 2.0 * seed.decide(&[timed.number, topic]).unit();
        let since = |start: Time| Duration::from_nanos(moment.0.saturating_sub(start.0));
        // A time at or before `past` is kept. A later one moves, by up to its distance from `past`.
        let shift = |time: Duration, past: Duration, topic| match time.checked_sub(past).filter(|left| !left.is_zero())
        {
            Some(left) => past + left.mul_f64(factor(topic)).max(Duration::from_nanos(1)),
            None => time,
        };
        match self.starts.iter().find(|(number, at)| *number == timed.number && *at <= moment) {
            Some((_, start)) => Some(TimedFault { duration: shift(timed.duration, since(*start), 0), ..timed.clone() }),
            None if factor(1) < 1.0 => None,
            None if timed.when.is_some() => Some(timed.clone()),
            None => Some(TimedFault { at: shift(timed.at, since(self.main_began), 2), ..timed.clone() }),
        }
    }
}

impl Brancher<'_> {
    fn fails(&mut self, moment: Time, seed: Seed) -> bool {
        let schedule = self.case.schedule.iter().filter_map(|timed| self.past.vary(timed, moment, seed));
        let case = Case { schedule: schedule.collect(), ..self.case.clone() };
        // A synchronous protocol may rely on the highest latency.
        let slowdown = if case.scenario.target.facts().synchronous { 1.0 } else { 1.5 };
        let widen =
            |latency: Latency| Latency { low: latency.low / 2, high: latency.high.mul_f64(slowdown), ..latency };
        let mut result = None;
        self.runner.steer(&case, &mut |execution| {
            let mut is_past = false;
            result = execution.resume(&mut |controls| {
                if !is_past && controls.now() >= moment.0 {
                    is_past = true;
                    controls.reseed(seed, widen(case.network.latency), widen(case.disk.sync));
                }
                ControlFlow::Continue(())
            });
        });
        let run = result.expect("the hook does not pause");
        let fails =
            check_run(&run, &self.checkers, &budget_of(&self.case.scenario)).violation_of(self.property).is_some();
        self.runner.recycle(run);
        fails
    }
}
