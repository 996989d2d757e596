//! The systems of docs/textbook.md in the simulator. The runs are in-process, because there are hundreds.

mod checkers;
mod examples;
mod framework;
mod hunts;
mod limits;
pub(crate) mod theory;

use duress::{Engine, Results, Scenario};
use duress_checker_api::{Report, Run, Settings, check_all};
use duress_core::history::Event;
use duress_engine::assemble;
use duress_engine::simulation::simulator;
use duress_hunt::Case;

pub(crate) use self::examples::{EXAMPLES, commands};
use crate::support::root;

pub(crate) fn engine() -> Engine {
    let targets = &[duress_bundled_systems::TARGETS];
    let workloads = [duress_textbook_workloads::failure_detection::WORKLOADS, duress_textbook_workloads::WORKLOADS];
    duress::Plugins { targets, workloads: &workloads, ..duress::Plugins::default() }.into()
}

/// `base` is a target or a file in `examples/textbook`. `settings` has the form `key=value key=value`.
pub(crate) fn scenario(base: &str, settings: &str, seed: u64) -> Result<Scenario, duress::Error> {
    let builder = duress::scenario(engine()).seed(seed);
    let builder = match base.ends_with(".yaml") {
        true => builder.file(root().join("examples/textbook").join(base)),
        false => builder.target(base),
    };
    let mut depth = 0;
    let separates = |c: char| {
        depth += i32::from("[{".contains(c)) - i32::from("]}".contains(c));
        depth == 0 && c.is_whitespace()
    };
    let settings = settings.split(separates).filter_map(|setting| setting.split_once('='));
    settings.fold(builder, |builder, (key, value)| builder.set(key, value)).build()
}

struct Simulated {
    scenario: Scenario,
    run: duress_machine_sim::SimRun,
}

#[track_caller]
fn simulate(base: &str, settings: &str, seed: u64) -> Simulated {
    let scenario = scenario(base, settings, seed).unwrap_or_else(|error| panic!("{base} {settings}: {error}"));
    Simulated { run: simulator(&engine()).simulate(&Case::from_scenario(&scenario)), scenario }
}

impl Simulated {
    fn check(&self) -> Results {
        self.check_events(&self.run.events)
    }

    fn check_events(&self, events: &[Event]) -> Results {
        let checkers = assemble::checkers(&engine(), &self.scenario, None);
        check_all(&Run::new(events, false).unwrap(), &checkers, &Settings::default())
    }
}

#[track_caller]
fn report<'a>(results: &'a Results, checker: &str) -> &'a Report {
    results.reports.iter().find(|report| report.checker == checker).unwrap_or_else(|| panic!("{checker} did not run"))
}
