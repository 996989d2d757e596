//! `duress validate`: reports whether a scenario or a database's configuration file is safe.

mod boundary;
mod config_file;
mod matrix;
mod output;
pub(crate) mod real;
mod shard;

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_core::plugin::Rule;
use duress_engine::{Failure, scenario};
use duress_scenario::{Scenario, format_duration};
use duress_validate::assessment::{Assessment, Progress, assess};
use duress_validate::report::rule_label;
use duress_validate::service_levels::ServiceLevelObjective;
use duress_validate::{TrialRunner, service_levels};

use self::output::{finish, level_text, trial_text};
use self::real::{BackendArgs, MAX_RUNS, RunPlan, needs_real_runs};
use crate::args::{ReportArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::shard::ShardArgs;
use crate::{hunt, options};

pub(crate) use shard::preflight;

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
  # Start real servers with these settings, and test them under faults
  duress validate --run redis.conf sentinel.conf

Each workload is simulated many times under the scenario's faults. A violation is reported with a minimal
counterexample and a replay command. A target of programs gets a few whole runs instead.

SCENARIO can also be a configuration file of PostgreSQL, Patroni, Redis, Valkey, Sentinel, etcd,
ZooKeeper, MySQL, MariaDB or MongoDB, or a Kubernetes manifest, Compose file or systemd unit that runs one of them. Rules check
its settings, and the installed server checks its start-up. Faults are injected only with --run.

Exit codes: 0 safe, 1 unsafe, 2 unknown, 254 harness failure, 255 usage error. --matrix exits with 1 only if
no combination is safe, and with 255 if the target rejects all of them. --minimize exits with 1 only if both
ends of the range are unsafe.";

#[derive(Debug, Args)]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    pub(crate) scenario_args: ScenarioArgs,
    /// Search time per workload [default: 10s, or 2s per step of --matrix and --minimize]; limits the
    /// number of real runs
    #[arg(long = "time-limit", value_name = "DURATION")]
    time: Option<String>,
    /// Duration of each run's workload [default: the scenario's]
    #[arg(long, value_name = "DURATION")]
    duration: Option<String>,
    /// Number of real runs [default: 5; 3 per step of --matrix and --minimize; per experiment of --run: 1, or
    /// up to 10 with --backend sim]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    runs: Option<u16>,
    #[command(flatten)]
    backend: BackendArgs,
    /// Test every combination of these target options: read_quorum=1..3,failover=timeout|vote
    #[arg(long, value_name = "OPTION=VALUES", value_delimiter = ',')]
    matrix: Option<Vec<String>>,
    /// Find the value of a key at which the configuration changes between safe and unsafe: KEY=FROM..TO
    #[arg(long, value_name = "KEY=FROM..TO", conflicts_with = "matrix")]
    minimize: Option<String>,
    /// Also measure a service-level objective: 'availability >= 99.9%', 'p99 < 300ms', 'recovery < 5s'; may be repeated
    #[arg(long = "slo", value_name = "OBJECTIVE", conflicts_with_all = ["matrix", "minimize"])]
    objectives: Vec<ServiceLevelObjective>,
    /// Availability of a service that the target depends on, such as 99.95%; may be repeated
    #[arg(long = "dependency", value_name = "PERCENT", value_parser = service_levels::share, requires = "objectives")]
    dependencies: Vec<f64>,
    #[command(flatten)]
    file: config_file::FileArgs,
    #[command(flatten)]
    pub(crate) shard: ShardArgs,
    /// Continue the shard without repeating its finished combinations
    #[arg(long, requires = "shard", help_heading = "Shards")]
    resume: bool,
    #[command(flatten)]
    reports: ReportArgs,
}

impl ValidateArgs {
    /// The requested scenario with this seed and these extra overrides.
    fn variant(&self, seed: Option<u64>, overrides: Vec<String>) -> Result<Scenario, Failure> {
        let set = [self.scenario_args.set.clone(), overrides].concat();
        options::scenario(&ScenarioArgs { set, seed, ..self.scenario_args.clone() }, self.duration.as_deref())
    }

    /// The real runs of the validation, or `None` if it uses the simulator.
    fn run_plan<'a>(&self, scenario: &'a Scenario, limit: Option<Duration>) -> Result<Option<RunPlan<'a>>, Failure> {
        let scenarios = std::slice::from_ref(scenario);
        let Some(backend) = self.backend.select(scenarios)? else {
            return self.runs.map_or(Ok(None), |_| Err(needs_real_runs("--runs")));
        };
        let (rounds, default_runs) = match (&self.matrix, &self.minimize) {
            (Some(axes), _) => {
                let cells = duress_validate::matrix::cell_count(&duress_validate::matrix::parse(axes)?);
                (self.shard.shard.map_or(cells, |shard| shard.positions(cells).count()), 3)
            }
            (_, Some(range)) => (duress_validate::boundary::max_trials(range), 3),
            _ => (workloads(self, scenario).len(), 5),
        };
        let jobs = self.backend.jobs(backend, scenario);
        let each = real::run_time(backend, scenario);
        let fitting = limit.map(|limit| (limit.div_duration_f64(each).floor() * jobs as f64) as u16);
        let runs = match fitting {
            Some(0) => {
                let message = format!("--time-limit is shorter than one run, which takes about {} s", each.as_secs());
                return Err(Failure::Usage(message));
            }
            Some(fitting) => fitting.min(self.runs.unwrap_or(MAX_RUNS)),
            None => self.runs.unwrap_or(default_runs),
        };
        let json = self.scenario_args.json;
        let reports = !self.reports.no_report;
        Ok(Some(RunPlan { backend, scenarios, runs, rounds, jobs, json, reports }))
    }
}

/// The default hunt time per matrix cell or boundary step, and per workload otherwise.
const DEFAULT_TIMES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));

pub(crate) fn validate(args: &ValidateArgs) -> Result<ExitCode, Failure> {
    let inputs = [args.scenario_args.inputs(), args.file.inputs()].concat();
    crate::report_files::begin(&args.reports, args.file.output(), &inputs)?;
    let shard = args.shard.shard.map(|shard| shard::MatrixShard::open(args, shard)).transpose()?;
    if let Some(code) = config_file::validate(args)? {
        return Ok(code);
    }
    let scenario = options::scenario(&args.scenario_args, args.duration.as_deref())
        .map_err(|failure| config_file::add_hint(args, failure))?;
    let time = args.time.as_ref().map(|text| scenario::duration("--time-limit", text)).transpose()?;
    let plan = args.run_plan(&scenario, time)?;
    let many = args.matrix.is_some() || args.minimize.is_some();
    let time = time.unwrap_or(if many { DEFAULT_TIMES.0 } else { DEFAULT_TIMES.1 });
    let mut trials = TrialRunner::simulated(engine(), &scenario, &args.scenario_args.out, time)?;
    trials.jobs = args.backend.jobs.map(usize::from);
    trials.real = plan.map(|plan| plan.start(&trials.directory)).transpose()?;
    if trials.real.is_none() {
        hunt::live::stop_on_signal(trials.progress.clone())?;
        hunt::live::show_one_panic();
    }
    if let Some(shard) = shard {
        return shard.run(args, scenario.seed, &trials);
    }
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
        Progress::TrialStarted(scenario) if trials.real.is_some() => {
            println!("Running the {} workload:", scenario.workload.kind())
        }
        Progress::TrialStarted(scenario) => {
            println!("Simulating the {} workload for {}:", scenario.workload.kind(), format_duration(time));
        }
        Progress::TrialFinished(trial) => println!("{}", trial_text(trial)),
    };
    let assessment =
        assess(&scenario, &workloads(args, &scenario), &args.objectives, &args.dependencies, &trials, &show)?;
    let Assessment { trials: completed, model_check: model_summary, levels, .. } = &assessment;
    if !args.scenario_args.json {
        if let Some(model_summary) = &model_summary {
            println!("Model check of a small cluster:\n  {}\n", model_summary.replace('\n', "\n  "));
        }
        if !levels.is_empty() {
            let levels: String = levels.iter().map(level_text).collect();
            println!("Service-level objectives:\n{levels}");
        }
    }
    finish(args, &scenario, &trials, (&assessment).into(), assessment.page(&scenario, &trials), completed)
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
        all.extend(options::scenario(&scenario_args, args.duration.as_deref()));
    }
    all
}

fn rules_text(rules: &[Rule]) -> String {
    let rule = |rule: &Rule| format!("{:<8} {}.\n         Reason: {}.\n", rule_label(rule), rule.what, rule.why);
    let all: String = rules.iter().map(rule).collect();
    if all.is_empty() { "Static rules: no problems found.\n\n".into() } else { format!("{all}\n") }
}
