//! `duress validate --run FILE`: starts the product with a file's settings, and tests its guarantees.

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use duress_artifacts::html;
use duress_configs::Analysis;
use duress_configs::sandbox::{self, DeployError, Programs};
use duress_engine::{Failure, RunDir, real, scenario};
use duress_scenario::Options;
use duress_validate::config_file::{ConfigAssessment, printable};
use duress_validate::guarantees::{Check, TestPlan};

use super::run_report::{RunReport, deployment_text};
use crate::frontend::engine;
use crate::validate::ValidateArgs;
use crate::validate::real::RunPlan;
use crate::{console, reports};

/// The only backend whose nodes are sure to have the programs that were found on this machine.
pub(super) const BACKEND: &str = "local";

pub(super) fn run(
    args: &ValidateArgs,
    path: &Path,
    analysis: &Analysis,
    selected: &[Check],
) -> Result<ExitCode, Failure> {
    let (started, common) = (Instant::now(), &args.scenario_args);
    let parse = |text: &String| text.parse().map_err(|_| Failure::Usage(format!("--nodes {text}: expected a number")));
    let nodes = common.nodes.as_ref().map(parse).transpose()?;
    let deployment = sandbox::deploy(analysis, nodes, &Programs::from_environment()).map_err(|error| match error {
        DeployError::Unsupported(message) => Failure::Usage(printable(&message)),
        DeployError::NotInstalled { .. } => Failure::Infrastructure(error.to_string()),
    })?;
    let options = Options {
        seed: Some(common.seed.unwrap_or_else(scenario::fresh_seed).to_string()),
        rate: common.rate.clone(),
        concurrency: common.concurrency.clone(),
        ..Options::default()
    };
    let plan = TestPlan::new(engine(), analysis, &deployment, selected, &options)?;
    let backend = real::backend(engine(), BACKEND)?;
    plan.scenarios.iter().try_for_each(|scenario| real::check(engine(), backend, scenario))?;
    if !common.json {
        println!("{}", deployment_text(analysis, &deployment));
    }
    let directory = RunDir::create(engine(), &common.out, &format!("{}-validate", analysis.product.id()))?;
    let jobs = args.backend.jobs(backend, &plan.scenarios[0]);
    let (runs, reports) = (args.runs.unwrap_or(1), !args.reports.no_report);
    let runner = RunPlan { backend, scenarios: &plan.scenarios, runs, rounds: 1, jobs, json: common.json, reports };
    let results = plan.run(&runner.start(&directory)?)?;

    let report = RunReport { path, analysis, deployment: &deployment, results: &results };
    if reports {
        html::store(engine(), &report.page(&directory), &directory);
    }
    let page = Some(directory.report()).filter(|file| file.is_file());
    let required = results.checks.iter().filter(|result| result.required);
    let guarantees: Vec<_> = required.filter_map(|result| result.check.guarantee()).collect();
    let output = report.json(ConfigAssessment::new(path, analysis, &guarantees).json().details, page.as_deref());
    if common.json {
        console::json(None, &output);
    } else {
        print!("{}", report.text());
        console::print_path("\nScenarios and runs", directory.path());
        page.iter().for_each(|file| console::print_path("Report", file));
    }
    output.store_tested(&results, &directory, started.elapsed())?;
    Ok(reports::publish_with_exit_code(&args.reports, &report.ci_reports(), results.verdict(), common.json))
}
