//! `duress validate --run FILE`: starts the product with a file's settings, and tests its guarantees.

use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use duress_artifacts::html;
use duress_configs::patch::Patch;
use duress_configs::sandbox::{self, DeployError, Deployment, Programs};
use duress_configs::{Analysis, InstalledServers};
use duress_engine::{Failure, RunDir, SIM, real, scenario};
use duress_scenario::Options;
use duress_validate::RealRunner;
use duress_validate::config_file::{ConfigAssessment, printable};
use duress_validate::guarantees::{Check, RunError, TestPlan, TestResults, Variant};

use super::run_patch;
use super::run_report::{RunReport, deployment_text, print_patch};
use crate::frontend::engine;
use crate::validate::ValidateArgs;
use crate::validate::real::RunPlan;
use crate::{console, reports};

/// The only backend for real processes whose nodes are sure to have the programs that were found on this machine.
const BACKEND: &str = "local";

pub(super) fn run(
    args: &ValidateArgs,
    path: &Path,
    analysis: &Analysis,
    selected: &[Check],
) -> Result<ExitCode, Failure> {
    let started = Instant::now();
    let common = &args.scenario_args;
    let deployment = deploy(args, analysis)?;
    let options = Options {
        seed: Some(common.seed.unwrap_or_else(scenario::fresh_seed).to_string()),
        rate: common.rate.clone(),
        concurrency: common.concurrency.clone(),
        ..Options::default()
    };
    let plan = TestPlan::new(engine(), analysis, &deployment, selected, &options, Variant::Original)?;
    let simulate = args.backend.backend.as_deref() == Some(SIM);
    if !simulate {
        check_backend(BACKEND, &plan)?;
    }
    if !common.json {
        println!("{}", deployment_text(analysis, &deployment));
    }
    let directory = RunDir::create(engine(), &common.out, &format!("{}-validate", analysis.product.id()))?;
    let execute = |backend: &str, runs: Option<u16>| -> Result<(RealRunner, TestResults), RunError> {
        if let Err(failure) = check_backend(backend, &plan) {
            return Err(if backend == SIM { RunError::NotSimulated(failure.to_string()) } else { failure.into() });
        }
        let backend = real::backend(engine(), backend)?;
        let scenarios = &plan.scenarios[..];
        let jobs = args.backend.jobs(backend, &scenarios[0]);
        let json = common.json;
        let reports = !args.reports.no_report;
        let runner = RunPlan { backend, scenarios, runs: runs.unwrap_or(1), rounds: 1, jobs, json, reports };
        let runner = runner.start(&directory)?;
        let results = plan.run(&runner, runs)?;
        Ok((runner, results))
    };
    let mut runs = args.runs;
    let mut fallback = None;
    let mut outcome = execute(if simulate { SIM } else { BACKEND }, runs);
    if let Err(error @ RunError::NotSimulated(_)) = &outcome {
        let note = printable(&format!("Each experiment runs once on real processes, because {error}."));
        if !common.json {
            eprintln!("{note}");
        }
        (runs, fallback) = (None, Some(note));
        outcome = execute(BACKEND, runs);
    }
    let (runner, results) = outcome?;

    let required = results.checks.iter().filter(|result| result.required);
    let guarantees: Vec<_> = required.filter_map(|result| result.check.guarantee()).collect();
    let patch = Patch::new(analysis, &guarantees);
    let test_patch = |patch: &Patch| {
        if results.startup_failure.is_some() {
            return Err("the cluster did not form".into());
        }
        let patched = deploy(args, &patch.patched).map_err(|failure| failure.to_string())?;
        let checks = run_patch::checks(patch, &results);
        let plan = TestPlan::new(engine(), &patch.patched, &patched, &checks, &options, Variant::Patched);
        if patched.target == deployment.target {
            return Err("the sandbox replaces every setting that it changes".into());
        }
        plan.map_err(RunError::from).and_then(|plan| plan.run(&runner, runs)).map_err(|error| error.to_string())
    };
    let patch_test = patch.as_ref().filter(|patch| !patch.edits.is_empty()).map(test_patch);
    let patch_test = patch_test.map(|patched| run_patch::compare(&results, patched));
    let patch_result = patch_test.iter().flat_map(run_patch::lines).collect();

    let report = RunReport { path, analysis, deployment: &deployment, results: &results, fallback, patch_result };
    if !args.reports.no_report {
        html::store(engine(), &report.page(&directory, patch.as_ref()), &directory);
    }
    let page = Some(directory.report()).filter(|file| file.is_file());
    let mut output = report.json(ConfigAssessment::new(path, analysis, &guarantees).json().details, page.as_deref());
    output.details.patch = patch.as_ref().map(duress_validate::patch::json);
    if let Some(row) = &mut output.details.patch {
        row.test = patch_test;
    }
    if common.json {
        console::json(None, &output);
    } else {
        print!("{}", report.findings_text());
        patch.iter().for_each(print_patch);
        print!("{}", report.verdict_text());
        console::print_path("\nScenarios and runs", directory.path());
        page.iter().for_each(|file| console::print_path("Report", file));
    }
    output.store_tested(&results, &directory, started.elapsed())?;
    Ok(reports::publish_with_exit_code(&args.reports, &report.ci_reports(), results.verdict(), common.json))
}

/// The reason that no server can get the input's settings: some are not known, or the server is not installed.
pub(super) fn obstacle(args: &ValidateArgs, analysis: &Analysis) -> Option<Failure> {
    let Some(gap) = duress_configs::unread(analysis) else {
        return deploy(args, analysis).err().filter(|failure| matches!(failure, Failure::Infrastructure(_)));
    };
    let place = gap.location.as_ref().map(|location| format!("{location}: ")).unwrap_or_default();
    let message = format!("{place}--run needs all of the server's settings. {}. {}", gap.message, gap.advice);
    Some(Failure::Usage(printable(&message)))
}

fn deploy(args: &ValidateArgs, analysis: &Analysis) -> Result<Deployment, Failure> {
    let parse = |text: &String| text.parse().map_err(|_| Failure::Usage(format!("--nodes {text}: expected a number")));
    let nodes = args.scenario_args.nodes.as_ref().map(parse).transpose()?;
    let programs = InstalledServers::new(Programs::from_environment()).into_programs(analysis);
    sandbox::deploy(analysis, nodes, &programs.map_err(|error| Failure::Infrastructure(error.to_string()))?).map_err(
        |error| match error {
            DeployError::Unsupported(message) => Failure::Usage(printable(&message)),
            DeployError::NotInstalled { .. } => Failure::Infrastructure(error.to_string()),
        },
    )
}

fn check_backend(name: &str, plan: &TestPlan<'_>) -> Result<(), Failure> {
    let backend = real::backend(engine(), name)?;
    plan.scenarios.iter().try_for_each(|scenario| real::check(engine(), backend, scenario))
}
