//! `duress hunt`: searches many runs for a violation.

pub(crate) mod live;
mod progress;
mod shard;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_artifacts::hunt::{ci_report, coverage, store_pages};
use duress_checker_api::{Class, Verdict, text};
use duress_engine::hunt::{FinishedHunt, Hunt, HuntEvent, HuntRequest, Resume, Search};
use duress_engine::scenario::duration;
use duress_engine::{Failure, program};
use duress_hunt::statistics::grouped;
use duress_report::terminal;
use duress_report::text::shell_path;
use duress_scenario::Scenario;
use tabled::builder::Builder;

use self::progress::Progress;
use crate::args::{ProjectArgs, ReportArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::shard::ShardArgs;
use crate::{backends, console, reports};

pub(crate) use shard::preflight;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Stop at the first violation, or after a minute
  duress hunt examples/atc-split-brain.yaml
  duress hunt examples/paxos-crashes.yaml --runs 20000
  duress hunt examples/quorum-r1w1.yaml --keep-going --time-limit 10s
  duress hunt --set target.reads=lease --also clock-jump,clock-rate
  # Confirm that a planted bug is detected
  duress hunt --bug off-by-one-majority --nodes 4
  # Real processes, several clusters at once
  duress hunt examples/systems/redis.yaml --faults partition,kill,pause
  # The same programs in virtual time, with an exact replay
  duress hunt examples/systems/redis.yaml --backend sim
  # A Compose project, with a service, a command or its health checks as tests
  duress hunt . --backend sim --test e2e-tests --audit check-orders
  duress hunt . --backend sim -- pytest tests/
  duress hunt . --backend sim
  # A flaky test, under many schedules of its threads
  duress hunt --backend sim -- ./store.test -test.run TestClose

A hunt of processes starts with a checklist: each kind of fault on each node, and on all at once. Some runs
are the scenario as written, with its steps and limits. The others vary the faults and their timing; the
simulator also varies the network and the load. A failing run is shrunk and saved as a *.repro.yaml file for
`duress replay`. Ctrl-C stops the hunt and reports the results so far, and --resume continues it. Add -v for
coverage tables.

Exit codes: 0 no violation; 1 a guarantee or a limit was violated, a node panicked, or a simulated cluster did
not recover; 2 the scenario as written or most runs had no verdict, the checklist is not done, or the hunt was
interrupted without a finding; 254 harness failure; 255 usage error.";

/// The number of a counterexample's steps that the terminal shows for processes without `-v`.
const MAX_STEPS: usize = 12;

fn seeds(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|seeds| *seeds > 0).ok_or_else(|| "expected a whole number, 1 or more".into())
}

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) scenario_args: ScenarioArgs,
    /// Where to run (see `list backends`) [default: sim, or local for targets that run real programs]
    #[arg(long, value_name = "NAME", value_parser = backends::any())]
    backend: Option<String>,
    /// Duration of each run's workload; varied runs of state machines are shorter [default: the scenario's]
    #[arg(long, value_name = "DURATION")]
    duration: Option<String>,
    /// Number of runs, beside those of the checklist
    #[arg(long = "runs", value_name = "N", value_parser = seeds)]
    pub(crate) seeds: Option<u64>,
    /// Search strategy: guided learns from earlier runs where to inject faults, and random draws independent seeds
    /// [default: guided, or random with --runs or a script of faults]
    #[arg(long, value_name = "guided|random")]
    pub(crate) search: Option<Search>,
    /// Directory in which guided searches share their most promising cases
    #[arg(long, value_name = "DIR")]
    pub(crate) corpus: Option<PathBuf>,
    /// Time limit for the search [default: 60s, 10m for processes, or none with --runs]
    #[arg(long = "time-limit", value_name = "DURATION")]
    pub(crate) time: Option<String>,
    /// Number of threads, or of real clusters at once [default: one thread per core, or clusters up to 80 % CPU load]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(crate) jobs: Option<u16>,
    /// Continue after the first finding, and group findings by violated property and kind of failure
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Fault kinds to add to the scenario's (`duress list faults`): power-loss, slow-disk, clock-rate, slow, …, or none
    /// [default: in the simulator, those implied by the scenario's faults]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) also: Option<Vec<String>>,
    /// Time limit for shrinking each finding [default: 30s, or 5m for processes]
    #[arg(long, value_name = "DURATION")]
    pub(crate) shrink: Option<String>,
    /// Directory of failing seeds, which run first and to which new ones are added [default: duress-seeds, if it exists]
    #[arg(long, value_name = "DIR", conflicts_with = "shard")]
    regressions: Option<PathBuf>,
    /// Continue the scenario's latest hunt, or a --shard, without repeating its runs
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    reruns: RerunArgs,
    #[command(flatten)]
    pub(crate) shard: ShardArgs,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Real processes and simulated programs")]
struct RerunArgs {
    /// Runs without the failure before shrinking rejects a smaller schedule [default: 3]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    tries: Option<u16>,
    /// Reruns that measure how often a finding reproduces [default: 10, or 2 in the simulator]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..=1000))]
    confirm: Option<u16>,
}

/// The directory of regression seeds. The user opts in by creating it.
pub(crate) const REGRESSIONS: &str = "duress-seeds";
/// The limit on the trial of a project's tests, unless the search has a longer one.
const MIN_TRIAL_TIME: Duration = Duration::from_secs(600);

impl HuntArgs {
    fn request(&self, scenario: &Scenario) -> Result<HuntRequest, Failure> {
        let mut request = HuntRequest::new(engine(), scenario, self.backend.as_deref())?;
        let RerunArgs { tries, confirm } = self.reruns;
        if let Some(flag) =
            tries.map(|_| "--tries").or(confirm.map(|_| "--confirm")).filter(|_| request.backend.is_none())
        {
            return Err(Failure::Usage(format!(
                "{flag} applies only to real processes and simulated programs, and this hunt simulates state \
                 machines; remove it, or add --backend {}",
                engine().default_backend()
            )));
        }
        request.tries = tries.map_or(request.tries, usize::from);
        request.confirm = confirm.map_or(request.confirm, usize::from);
        request.resume = if self.resume { Resume::Latest } else { Resume::No };
        request.source = self.project.source(&self.scenario_args);
        let options = &mut request.options;
        (options.seeds, options.search, options.keep_going) = (self.seeds, self.search, self.keep_going);
        (options.corpus, options.also, options.jobs) =
            (self.corpus.clone(), self.also.clone(), self.jobs.map(usize::from));
        options.time = self.time.as_ref().map(|text| duration("--time-limit", text)).transpose()?;
        options.shrink = self.shrink.as_ref().map_or(Ok(options.shrink), |text| duration("--shrink", text))?;
        options.out = Some(self.scenario_args.out.clone());
        options.regressions =
            self.regressions.clone().or(Some(PathBuf::from(REGRESSIONS)).filter(|folder| folder.is_dir()));
        Ok(request)
    }
}

pub(crate) fn hunt(args: &HuntArgs) -> Result<ExitCode, Failure> {
    crate::report_files::begin(&args.reports, None, &args.project.inputs(&args.scenario_args))?;
    let scenario_args = &args.scenario_args;
    let as_json = scenario_args.json;
    let mut scenario = args.project.scenario(scenario_args, args.duration.as_deref(), args.backend.as_deref())?;
    let request = args.request(&scenario)?;
    if let Some(backend) = &request.backend {
        let time_limit = request.options.time.unwrap_or_default().max(MIN_TRIAL_TIME);
        args.project.try_tests(scenario_args, backend, &mut scenario, Some(time_limit))?;
    }
    if let Some(shard) = args.shard.shard {
        return shard::hunt(args, &scenario, request, shard);
    }
    let hunt = run(args, &scenario, &request, &|_| {})?;
    let page = hunt.directory.as_ref().map(|directory| directory.report()).filter(|_| !args.reports.no_report);
    if as_json {
        let mut output = hunt.report();
        output.report = page.filter(|page| page.is_file()).map(|page| page.to_string_lossy().into_owned());
        console::json(Some(&hunt.scenario), &output);
    } else {
        print(&hunt);
        page.inspect(|page| console::print_path("\nReport", page));
    }
    let conclusion = hunt.conclusion();
    let code = reports::publish_with_exit_code(&args.reports, &[ci_report(&hunt)], conclusion.verdict, as_json);
    let broken = hunt.totals().undecided.iter().find(|(_, runs)| runs.class == Class::Infrastructure);
    match broken.filter(|_| (conclusion.verdict, conclusion.class) == (Verdict::Unknown, Some(Class::Infrastructure))) {
        Some((reason, _)) => Err(Failure::infrastructure("the hunt failed", reason)),
        None => Ok(code),
    }
}

/// Runs a hunt with progress output and signal handling, and stores its HTML reports.
fn run(
    args: &HuntArgs,
    scenario: &Scenario,
    request: &HuntRequest,
    observe: &(dyn Fn(&HuntEvent<'_>) + Sync),
) -> Result<FinishedHunt, Failure> {
    let progress = Progress::new(request, args.scenario_args.json);
    let notify = |event: HuntEvent<'_>| {
        observe(&event);
        progress.show(event);
    };
    let interrupter = live::interrupt_hunt_on_signal(request.progress.clone())?;
    live::show_one_panic();
    let hunt = Hunt::new(engine(), scenario, request, &notify)?;
    interrupter.get_or_init(|| hunt.interrupter());
    progress.announce(&hunt);
    let hunt = hunt.run()?;
    if !args.reports.no_report {
        store_pages(engine(), &hunt);
    }
    Ok(hunt)
}

/// Prints each finding with the command that replays it.
pub(crate) fn print_findings(hunt: &FinishedHunt) {
    let totals = hunt.totals();
    // The counterexample of state machines is minimal.
    let max_steps = if console::options().verbose || totals.processes.is_none() { usize::MAX } else { MAX_STEPS };
    for finding in &totals.findings {
        println!("\n{}\n  Replay: {}", finding.describe(totals.runs, max_steps), finding.replay.clone());
    }
}

fn print(hunt: &FinishedHunt) {
    let totals = hunt.totals();
    let options = console::options();
    print_findings(hunt);
    println!();
    totals.overview().iter().for_each(|(label, value)| println!("{label}: {value}"));
    let output = hunt.report();
    if options.verbose {
        for matrix in coverage::matrices(&output.coverage) {
            println!("\n{}", terminal::rendered(Builder::from(matrix), options));
        }
        coverage::untested(&output.coverage).inspect(|untested| println!("{untested}"));
        let facts: Vec<_> = totals
            .facts
            .iter()
            .map(|(name, count)| {
                format!("{name} {} {}", grouped(*count), text::pluralize(*count as usize, "time", "times"))
            })
            .collect();
        if !facts.is_empty() {
            println!("Events reported by nodes: {}", facts.join(", "));
        }
    }
    let undecided = output.real.iter().flat_map(|real| &real.undecided).filter_map(|runs| runs.run.as_ref());
    undecided.for_each(|run| console::print_path("Run without a verdict", Path::new(run)));
    if let Some(file) = &hunt.undecided {
        println!("First inconclusive run: {} replay {} --trace", program::name(), shell_path(file));
    }
    println!("{}", hunt.report().conclusion());
}
