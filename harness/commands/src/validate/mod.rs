//! `duress validate`: reports whether a scenario or a database's configuration file is safe.

mod boundary;
mod config_file;
mod matrix;
mod output;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;
use duress_artifacts::html::{guarantees, html_finding};
use duress_core::plugin::Rule;
use duress_engine::{Failure, RunDir, assemble, files, program, scenario};
use duress_report::html::HtmlReport;
use duress_report::text::shell_path;
use duress_scenario::{Scenario, format_duration};
use duress_validate::assessment::{Assessment, Progress, assess};
use duress_validate::service_levels::ServiceLevelObjective;
use duress_validate::{SafetyVerdict, Trial, TrialRunner, service_levels};

use self::output::{finish, level_json, level_text, trial_json, trial_text};
use crate::args::{ReportArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::json;
use crate::{hunt, options};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress validate --target quorum --nodes 3 --set target.read_quorum=1
  # Test every combination of some options
  duress validate --target quorum --matrix read_quorum=1..3,write_quorum=1..3
  # Measure service-level objectives
  duress validate --slo 'p99 < 300ms' --slo 'availability >= 95%'
  # Find the largest safe value
  duress validate examples/lease-clock-jump.yaml \\
    --minimize faults.1.clock-jump.by=100ms..2500ms
  # Check a database's configuration file
  duress validate postgresql.conf --guarantee durability --junit results.xml

Each workload is simulated many times under the scenario's faults. A violation is reported with a minimal
counterexample and a replay command.

SCENARIO can also be a configuration file of PostgreSQL, Patroni, Redis, Valkey, Sentinel, etcd or
ZooKeeper. Such a file is checked against static rules, and nothing is run.

Exit codes: 0 safe, 1 unsafe, 2 unknown, 254 harness failure, 255 usage error. --matrix exits with 0 even if
combinations are unsafe, and with 255 if the target rejects all of them. --minimize exits with 1 only if both
ends of the range are unsafe.";

#[derive(Debug, Args)]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    pub(crate) scenario_args: ScenarioArgs,
    /// Search time per workload [default: 10s, or 2s per step of --matrix and --minimize]
    #[arg(long = "time-limit", alias = "time", value_name = "DURATION")]
    time: Option<String>,
    /// Test every combination of these target options: read_quorum=1..3,failover=timeout|vote
    #[arg(long, value_name = "OPTION=VALUES", value_delimiter = ',')]
    matrix: Option<Vec<String>>,
    /// Find the value of a key at which the configuration changes between safe and unsafe: KEY=FROM..TO
    #[arg(long, value_name = "KEY=FROM..TO", conflicts_with = "matrix")]
    minimize: Option<String>,
    /// Also measure a service-level objective: 'availability >= 99.9%', 'p99 < 300ms', 'recovery < 5s'; may be repeated
    #[arg(long = "slo", alias = "promise", value_name = "OBJECTIVE", value_parser = service_levels::level, conflicts_with_all = ["matrix", "minimize"])]
    promise: Vec<ServiceLevelObjective>,
    /// Availability of a service that the target depends on, such as 99.95%; may be repeated
    #[arg(long = "dependency", alias = "needs", value_name = "PERCENT", value_parser = service_levels::share, requires = "promise")]
    needs: Vec<f64>,
    #[command(flatten)]
    file: config_file::FileArgs,
    #[command(flatten)]
    reports: ReportArgs,
}

impl ValidateArgs {
    /// The requested scenario with this seed and these extra overrides.
    fn variant(&self, seed: Option<u64>, overrides: Vec<String>) -> Result<Scenario, Failure> {
        let set = [self.scenario_args.set.clone(), overrides].concat();
        options::scenario(&ScenarioArgs { set, seed, ..self.scenario_args.clone() }, None)
    }
}

/// The default hunt time per matrix cell or boundary step, and per workload otherwise.
const DEFAULT_TIMES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

pub(crate) fn validate(args: &ValidateArgs) -> Result<ExitCode, Failure> {
    crate::report_files::begin(&args.reports, None);
    if let Some(code) = config_file::validate(args)? {
        return Ok(code);
    }
    let scenario =
        options::scenario(&args.scenario_args, None).map_err(|failure| config_file::add_hint(args, failure))?;
    assemble::require_simulatable(engine(), &scenario)?;
    let time = args.time.as_ref().map(|text| scenario::duration("--time-limit", text)).transpose()?;
    let many = args.matrix.is_some() || args.minimize.is_some();
    let time = time.unwrap_or(if many { DEFAULT_TIMES.0 } else { DEFAULT_TIMES.1 });
    let progress = Arc::new(duress_hunt::HuntProgress::default());
    hunt::live::stop_on_signal(progress.clone())?;
    hunt::live::show_one_panic();
    let directory = RunDir::create(engine(), &args.scenario_args.out, &format!("{}-validate", scenario.name))?;
    files::write(&directory.scenario(), scenario.to_yaml().as_bytes())?;
    let trials =
        TrialRunner { engine: engine().clone(), directory: directory.clone(), time, progress, started: Instant::now() };
    if let Some(axes) = &args.matrix {
        return matrix::matrix(args, &scenario, axes, &trials);
    }
    if let Some(range) = &args.minimize {
        return boundary::boundary(args, scenario.seed, range, &trials);
    }
    let show = |progress: Progress<'_>| match progress {
        _ if args.scenario_args.json => {}
        Progress::Rules(rules) => {
            println!("{}\n", scenario::describe(&scenario));
            print!("{}", rules_text(rules));
        }
        Progress::TrialStarted(scenario) => {
            println!("Simulating the {} workload for {}:", scenario.workload.kind(), format_duration(time));
        }
        Progress::TrialFinished(trial) => println!("{}", trial_text(trial)),
    };
    let Assessment { safety, summary, rules, trials: completed, model_check: model_summary, levels } =
        assess(&scenario, &workloads(args, &scenario), &args.promise, &args.needs, &trials, &show)?;
    if !args.scenario_args.json {
        if let Some(model_summary) = &model_summary {
            println!("Model check of a small cluster:\n  {}\n", model_summary.replace('\n', "\n  "));
        }
        if !levels.is_empty() {
            let levels: String = levels.iter().map(level_text).collect();
            println!("Service-level objectives:\n{levels}");
        }
    }
    let page = page(&scenario, &directory, &summary, &completed, safety, &rules);
    finish(
        args,
        &scenario,
        &trials,
        safety,
        &summary,
        page,
        &completed,
        json::ValidateDetails {
            rules: Some(rules.iter().map(as_json).collect()),
            trials: Some(completed.iter().map(trial_json).collect()),
            levels: Some(levels.iter().map(level_json).collect()),
            proof: Some(model_summary.as_ref().map(ToString::to_string)),
            ..Default::default()
        },
    )
}

/// The scenario, plus a variant with the lock workload if the user chose no workload and the target supports locks.
fn workloads(args: &ValidateArgs, scenario: &Scenario) -> Vec<Scenario> {
    let mut all = vec![scenario.clone()];
    if args.scenario_args.scenario.is_none()
        && args.scenario_args.workload.is_none()
        && scenario.workload.kind() != "lock"
    {
        let scenario_args =
            ScenarioArgs { workload: Some("lock".into()), seed: scenario.seed, ..args.scenario_args.clone() };
        all.extend(options::scenario(&scenario_args, None));
    }
    all
}

fn rule_label(rule: &Rule) -> &'static str {
    if rule.breaks { "unsafe" } else { "warning" }
}

fn rules_text(rules: &[Rule]) -> String {
    let rule = |rule: &Rule| format!("{:<8} {}.\n         Reason: {}.\n", rule_label(rule), rule.what, rule.why);
    let all: String = rules.iter().map(rule).collect();
    if all.is_empty() { "Static rules: no problems found.\n\n".into() } else { format!("{all}\n") }
}

fn as_json(rule: &Rule) -> json::RuleRow {
    json::RuleRow { breaks: rule.breaks, what: rule.what.to_string(), why: rule.why.to_string(), ..Default::default() }
}

fn page<'a>(
    scenario: &'a Scenario,
    directory: &RunDir,
    summary: &str,
    completed: &[Trial],
    safety: SafetyVerdict,
    rules: &[Rule],
) -> HtmlReport<'a> {
    let facts = scenario.target.facts();
    let rule = |rule: &Rule| (rule_label(rule).to_owned(), format!("{}. Reason: {}.", rule.what, rule.why));
    let properties = completed.iter().flat_map(|trial| {
        trial
            .properties()
            .into_iter()
            .map(move |property| (format!("{}, {}", trial.name, property.name), property.summary))
    });
    HtmlReport {
        name: &scenario.name,
        verdict: summary.to_owned(),
        outcome: Some(safety.verdict()),
        subject: scenario::describe(scenario),
        guarantees: guarantees(facts),
        findings: completed
            .iter()
            .flat_map(|trial| trial.findings.iter().map(|one| html_finding(engine(), one, trial.hunt_result.runs)))
            .collect(),
        facts: rules.iter().map(rule).chain(properties).collect(),
        commands: vec![(
            "Search longer",
            format!("{} hunt {} --time-limit 10m", program::name(), shell_path(&directory.scenario())),
        )],
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    }
}
