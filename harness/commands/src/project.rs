//! The options with which `run` and `hunt` take a Compose project's own tests.

use clap::Args;
use duress_core::history::commands::UnrepeatableTests;
use duress_engine::Failure;
use duress_engine::real::{self, ProjectTests};
use duress_report::text::shell_word;
use duress_scenario::Scenario;

use crate::args::ScenarioArgs;
use crate::frontend::engine;
use crate::options;

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Tests of a Compose project")]
pub(crate) struct ProjectArgs {
    /// Run this service as the tests, like `docker compose run`; they may fail under faults, and must pass after healing
    #[arg(long, value_name = "SERVICE", conflicts_with = "workload")]
    test: Option<String>,
    /// A service, or a quoted command for this machine, that checks the data at the end of every run
    #[arg(long, value_name = "SERVICE|COMMAND", conflicts_with = "workload")]
    audit: Option<String>,
    /// Run this command as the tests, in the current directory and against the published ports; with --test, it replaces
    /// the service's command
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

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

    /// These arguments as the end of a command line.
    pub(crate) fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (flag, value) in [("--test", &self.test), ("--audit", &self.audit)] {
            if let Some(value) = value {
                words.push(format!("{flag} {}", shell_word(value)));
            }
        }
        if !self.command.is_empty() {
            words.push("--".into());
            words.extend(self.command.iter().map(|word| shell_word(word).to_string()));
        }
        words
    }

    fn tests(&self) -> ProjectTests {
        ProjectTests { service: self.test.clone(), command: self.command.clone(), audit: self.audit.clone() }
    }
}
