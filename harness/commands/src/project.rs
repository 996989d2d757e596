//! Applies the options with which `run` and `hunt` take a Compose project's own tests.

use duress_core::history::commands::UnrepeatableTests;
use duress_engine::Failure;
use duress_engine::real::{self, ProjectTests};
use duress_scenario::Scenario;

use crate::args::{ProjectArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::options;

impl ProjectArgs {
    /// The scenario that all arguments describe, without drawing a seed.
    pub(crate) fn scenario(&self, args: &ScenarioArgs, time: Option<&str>) -> Result<Scenario, Failure> {
        let tests = self.tests();
        if tests.is_empty() {
            return options::unseeded_scenario(args, time);
        }
        if let Some(file) = &args.scenario
            && let Some(scenario) = real::scenario_for_compose_file(engine(), file, &tests, &args.options(time))?
        {
            return Ok(scenario);
        }
        Err(Failure::Usage(
            "--test, --audit and `-- COMMAND` need the directory or the file of a Compose project, such as `.`".into(),
        ))
    }

    /// Takes a single word after `--` for the scenario, if none precedes it.
    pub(crate) fn yield_scenario(&mut self, args: &mut ScenarioArgs) {
        if args.scenario.is_none() && self.command.len() == 1 {
            args.scenario = self.command.pop().map(Into::into);
        }
    }

    /// Runs the named tests without faults, and adapts the scenario to them.
    pub(crate) fn try_tests(&self, args: &ScenarioArgs, backend: &str, scenario: &mut Scenario) -> Result<(), Failure> {
        if self.tests().is_empty() {
            return Ok(());
        }
        if !args.json {
            println!("Running the tests without faults first.");
        }
        let cause = match real::try_tests(engine(), backend, &args.out, scenario)? {
            None => return Ok(()),
            Some(UnrepeatableTests::AfterInterruption) => "fail on the data of an interrupted execution",
            Some(_) => "cannot run twice on the same data",
        };
        engine().warn(&format!(
            "warning: the tests {cause}, so they run only after healing. Give their data unique names to run them under faults too."
        ));
        Ok(())
    }

    fn tests(&self) -> ProjectTests {
        ProjectTests { service: self.test.clone(), command: self.command.clone(), audit: self.audit.clone() }
    }
}
