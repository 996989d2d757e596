//! The executor of simulated state machines.

use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_fault::Kind;
use duress_hunt::guided::{CaseFormat, can_guide};
use duress_hunt::{
    Capabilities, CaseSize, Divergence, Example, Executor, ExtraFaults, Finding, GRACE, KeptRun, MachineRepro,
    Machines, Origin, Property, Shrunk, Totals, Worker, budget_of, check_run, coverage,
};
use duress_hunt::{FailingRun, Rate, measure_nearby};
use duress_scenario::Scenario;

use super::executor::{HuntExecutor, tuned};
use super::{HuntOptions, Overtime, finding};
use crate::scenario::fault_model_caveat;
use crate::simulation::simulator;
use crate::{Engine, Failure, assemble, program, replay};

/// The number of varied runs among which a substitute for a failing run as written is sought.
const SHORTER_SEEDS: u64 = 100;

pub(super) struct MachineExecutor<'a> {
    engine: &'a Engine,
    machines: Machines,
    jobs: usize,
    shrink: Duration,
}

impl<'a> MachineExecutor<'a> {
    pub(super) fn new(engine: &'a Engine, scenario: &Scenario, options: &HuntOptions) -> Result<Self, Failure> {
        assemble::require_simulatable(engine, scenario)?;
        let extras = options.also.as_deref().map_or_else(|| Ok(duress_hunt::implied(scenario)), requested)?;
        if let Some(refusal) = duress_hunt::unsupported_fault(scenario, &extras.kinds) {
            return Err(Failure::Usage(refusal));
        }
        assemble::require_supported(engine, scenario, &extras.kinds)?;
        let jobs = options.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        let mut machines = Machines::new(scenario.clone(), extras);
        machines.tuning = tuned(machines.tuning)?;
        Ok(MachineExecutor { engine, machines, jobs: jobs.clamp(1, 512), shrink: options.shrink })
    }

    /// The failing run as the search saw it, or else as a new simulation gives it.
    fn unshrunk(&self, example: &Example, may_simulate: bool) -> Option<Shrunk> {
        let property = Property::from_name(&example.anomaly.checker);
        let (case, run, violation) = match example.kept.get() {
            Some(FailingRun { case, run, violations }) if !may_simulate => {
                (case.clone(), run.clone(), violations.iter().find(|one| one.property == property)?.clone())
            }
            _ => {
                let case = self.machines.case(&example.origin);
                let mut simulator = simulator(self.engine);
                let run = simulator.simulate(&case);
                let checked =
                    check_run(&run, &simulator.checkers_for(&case.scenario, &property), &budget_of(&case.scenario));
                (case, run, checked.into_violation(&example.anomaly)?)
            }
        };
        let size = CaseSize::measure(&case, &run);
        Some(Shrunk {
            case,
            violation,
            run,
            before: size,
            after: size,
            tried: 0,
            complete: false,
            elapsed: Duration::ZERO,
        })
    }

    /// A varied run with the same anomaly as a run as written. It is far shorter, and therefore shrinks faster and further.
    fn shorter_example(&self, example: &Example) -> Option<Example> {
        let Origin::Written(first) = example.origin else { return None };
        let began = Instant::now();
        let mut simulator = simulator(self.engine);
        let checkers = simulator.checkers(&self.machines.scenario);
        let seeds = (1..=SHORTER_SEEDS).map(|offset| Origin::Seed(first.wrapping_add(offset)));
        seeds.take_while(|_| began.elapsed() < self.shrink).find_map(|origin| {
            let case = self.machines.case(&origin);
            let run = simulator.simulate(&case);
            let violation = check_run(&run, &checkers, &budget_of(&case.scenario)).into_violation(&example.anomaly)?;
            let kept = KeptRun::InMemory(Arc::new(FailingRun { case, run, violations: vec![violation] }));
            Some(Example { origin, kept, ..example.clone() })
        })
    }

    fn finding(&self, example: &Example, shrunk: Shrunk, repeatable: bool, rate: Option<Rate>) -> Finding {
        let scenario = &self.machines.scenario;
        let mut finding = finding::describe(scenario, example, shrunk, repeatable, rate);
        if let Origin::Written(_) = example.origin {
            finding.remarks.insert(0, "The run is the scenario as written, as `run --backend sim` executes it.".into());
        }
        if replay::runs_programs(self.engine, scenario) {
            finding.replay_options = " --allow-programs".into();
        }
        finding
    }

    /// The target's clock assumption, and whether this hunt's faults respect it.
    fn clock_assumption(&self) -> Option<String> {
        let Machines { scenario, extras, .. } = &self.machines;
        let assumes = &scenario.target.facts().assumes;
        let drift = scenario.target.facts().clock_drift_ppm?;
        let assumption = format!("the target's clock assumption ({assumes}, {drift} ppm)");
        let exceeding: Vec<&str> = extras.excessive_clock_faults().into_iter().map(Kind::name).collect();
        Some(if !exceeding.is_empty() {
            format!("Note: {} exceeded {assumption}, which may explain a violation.", exceeding.join(" and "))
        } else if duress_hunt::skews_clocks(scenario) {
            format!("Note: the scenario's clock faults were not limited to {assumption}.")
        } else {
            format!(
                "Note: generated clock faults stayed within {assumption}. To exceed it, add --also clock-jump,clock-rate."
            )
        })
    }
}

/// The additional faults with these names.
fn requested(names: &[String]) -> Result<ExtraFaults, Failure> {
    let kind = |name: &String| {
        Kind::named(name).ok_or_else(|| {
            let known: Vec<&str> = Kind::ALL.iter().map(|(kind, _)| kind.name()).collect();
            Failure::Usage(format!("--also {name}: unknown fault; choose from {}", known.join(", ")))
        })
    };
    let kinds = names.iter().filter(|name| *name != "none").map(kind).collect::<Result<_, _>>()?;
    Ok(ExtraFaults { kinds, requested: true })
}

impl Executor for MachineExecutor<'_> {
    fn capabilities(&self) -> Capabilities {
        self.machines.capabilities()
    }

    fn worker(&self) -> Box<dyn Worker + '_> {
        self.machines.worker(simulator(self.engine))
    }

    fn describe(&self, example: &Example) -> Finding {
        let shrunk = self.unshrunk(example, false).expect("the worker keeps every failing run");
        self.finding(example, shrunk, true, None)
    }
}

impl HuntExecutor for MachineExecutor<'_> {
    fn jobs(&self) -> usize {
        self.jobs
    }

    fn can_guide(&self) -> bool {
        can_guide(&self.machines.scenario, &self.machines.extras)
    }

    fn additional_faults(&self) -> Vec<Kind> {
        self.machines.extras.kinds.clone()
    }

    fn overtime(&self) -> Overtime {
        // A run and its check get that time each.
        Overtime { search: GRACE * 2, finding: self.shrink.saturating_add(budget_of(&self.machines.scenario).time) }
    }

    fn case_format(&self) -> CaseFormat<'_> {
        CaseFormat::new(&self.machines.scenario, Some(&self.machines.extras))
    }

    fn empty_totals(&self) -> Totals {
        let Machines { scenario, extras, .. } = &self.machines;
        if !scenario.log_patterns.marks.is_empty() {
            let warning =
                "warning: log_patterns.marks has no effect here, because simulated state machines write no logs";
            self.engine.warn(warning);
        }
        let situations = coverage::with_zeros(&Default::default(), scenario, &extras.kinds);
        Totals {
            coverage: situations.keys().map(|situation| (coverage::key(situation), 0)).collect(),
            marks: scenario.target.plugin.marks().iter().map(|mark| ((*mark).into(), 0)).collect(),
            assumption: fault_model_caveat(scenario, if extras.requested { &extras.kinds } else { &[] })
                .or_else(|| self.clock_assumption()),
            ..Totals::default()
        }
    }

    fn check_determinism(&self, seed: u64, _: &(dyn Fn() -> bool + Sync)) -> Option<Divergence> {
        let divergence = self.machines.check_determinism(simulator(self.engine).as_mut(), seed);
        divergence.inspect(|divergence| self.engine.warn(&format!("warning: {divergence}")))
    }

    fn investigate(&self, example: &Example) -> Option<Finding> {
        let is_limit = Property::from_name(&example.anomaly.checker).is_limit();
        let shorter = if is_limit { None } else { self.shorter_example(example) };
        let example = shorter.as_ref().unwrap_or(example);
        let case = self.machines.case(&example.origin);
        let make = || simulator(self.engine);
        let shrunk = match is_limit {
            // A limit says nothing about a run with fewer operations or other faults.
            true => self.unshrunk(example, true).map(|run| Shrunk { complete: true, ..run }),
            false => {
                duress_hunt::shrink(&self.machines.scenario, &case, &example.anomaly, &make, self.jobs, self.shrink)
            }
        };
        let Some(shrunk) = shrunk else {
            let mut original = self.unshrunk(example, false)?;
            // Every report format shows the summary.
            original.violation.summary.push_str(" (not repeatable)");
            return Some(self.finding(example, original, false, None));
        };
        let fits = finding::repro(&example.anomaly, &shrunk, None).fits_a_file();
        let shrunk = if fits { shrunk } else { self.unshrunk(example, false)? };
        // Nearby runs have other faults and more load, about which a limit says nothing.
        let is_measured = !is_limit && !self.shrink.is_zero();
        let rate = is_measured.then(|| measure_nearby(&shrunk.case, &shrunk.violation.property, make().as_mut()));
        Some(self.finding(example, shrunk, true, rate))
    }

    fn undecided_repro(&self, origin: &Origin) -> Option<MachineRepro> {
        let case = self.machines.case(origin);
        Some(MachineRepro {
            signature: String::new(),
            rate: None,
            version: program::version(),
            property: Property::from_name("undecided"),
            summary: format!("The run with seed {} was inconclusive.", origin.seed()),
            trace_hash: simulator(self.engine).simulate(&case).trace_hash,
            case,
        })
    }
}
