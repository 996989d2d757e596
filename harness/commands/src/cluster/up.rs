//! `duress up`: starts a long-running cluster. The hidden `duress keep` is its daemon.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, RunDir, exit, program, real, scenario};
use duress_operate::daemon::DaemonMode;
use duress_operate::registry::RegisteredCluster;
use duress_operate::{daemon, registry};
use duress_report::terminal;

use crate::args::ScenarioArgs;
use crate::frontend::engine;
use crate::json;
use crate::{backends, console, options};

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Start five Paxos nodes, which run until `duress down`
  duress up -d
  # Start the cluster of a scenario
  duress up -d --name drill examples/atc-split-brain.yaml
  # Run in the foreground until Ctrl-C
  duress up --target quorum --nodes 3

The cluster starts without load or faults: use `duress load start` and
`duress fault add`. `duress down` checks the recorded history.";

#[derive(Debug, Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// The cluster's name [default: the scenario's name]
    #[arg(long, value_parser = registry::name)]
    name: Option<String>,
    /// The backend to run on
    #[arg(long, value_name = "BACKEND", default_value = engine().default_backend(), value_parser = backends::real())]
    backend: String,
    /// Run in the background, and return once the cluster is ready
    #[arg(long, short)]
    detach: bool,
    /// Describe the cluster without starting it
    #[arg(long)]
    dry_run: bool,
    /// Start processes on remote hosts without confirmation
    #[arg(long, short)]
    yes: bool,
}

/// Requires confirmation before starting a cluster on other machines, interactively or with `--yes`.
fn confirm(remote_effects: Option<String>, yes: bool) -> Result<(), Failure> {
    let Some(remote_effects) = remote_effects.filter(|_| !yes) else { return Ok(()) };
    if !std::io::stdin().is_terminal() {
        return Err(Failure::Usage(format!("this command {remote_effects}; confirm with --yes")));
    }
    eprint!("This command {remote_effects}, until `{} down`. Continue? [y/N] ", program::name());
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).map_err(|e| Failure::infrastructure("cannot read the answer", e))?;
    if answer.trim().to_lowercase().starts_with('y') {
        Ok(())
    } else {
        Err(Failure::Usage("cancelled; nothing was started".into()))
    }
}

// Arguments of the background daemon.
#[derive(Debug, Args)]
pub(crate) struct DaemonArgs {
    #[arg(long)]
    run: PathBuf,
    #[arg(long)]
    name: String,
    #[arg(long)]
    backend: String,
}

pub(crate) fn up(args: &UpArgs) -> Result<ExitCode, Failure> {
    let mut scenario = options::scenario(&args.scenario_args, None)?;
    daemon::make_interactive(&mut scenario);
    let name = args.name.clone().map_or_else(|| registry::name(&scenario.name).map_err(Failure::usage), Ok)?;
    let output = json::UpOutput { name: name.to_string() };
    if let Some(existing) = RegisteredCluster::named(&name)? {
        if existing.is_up() && existing.scenario != scenario.name {
            let message =
                format!("{name} is already running the scenario {}; choose another --name", existing.scenario);
            return Err(Failure::Usage(message));
        }
        if existing.is_up() {
            if args.scenario_args.json {
                console::json(Some(&scenario), &output)
            } else {
                println!("{name} is already running")
            }
            return Ok(ExitCode::SUCCESS);
        }
    }
    let backend = real::backend(engine(), &args.backend)?;
    real::check(engine(), backend, &scenario)?;
    let description = scenario::describe_with(&scenario, "manual faults");
    if args.dry_run {
        println!("would start {name}: {description}");
        return Ok(ExitCode::SUCCESS);
    }
    confirm(backend.beyond(&scenario.hosts), args.yes)?;
    let directory = daemon::create_run(engine(), &scenario, &args.scenario_args.out)?;
    if !args.scenario_args.json {
        println!("{description}\nRun directory: {}", directory.path().display());
    }
    if !args.detach {
        println!("Stop {name} with Ctrl-C or `{} down`", program::name());
        return run_until_stopped(
            &directory,
            &name,
            &args.backend,
            DaemonMode::Foreground { quiet: args.scenario_args.json },
        );
    }
    daemon::start(engine(), &directory, &name, &args.backend)?;
    if args.scenario_args.json {
        console::json(Some(&scenario), &output);
    } else {
        println!("{name} is ready; stop it with `{} down`", program::name());
    }
    Ok(ExitCode::SUCCESS)
}

/// The entry point of the background daemon.
pub(crate) fn run_daemon(args: &DaemonArgs) -> Result<ExitCode, Failure> {
    let directory = RunDir::open(&args.run).map_err(|e| Failure::infrastructure("cannot open the run directory", e))?;
    // Start a new session, so that the daemon survives the user's logout.
    let _ = nix::unistd::setsid();
    run_until_stopped(&directory, &args.name, &args.backend, DaemonMode::Background)
}

/// Runs the cluster until it is stopped, and prints its verdict.
fn run_until_stopped(directory: &RunDir, name: &str, backend: &str, mode: DaemonMode) -> Result<ExitCode, Failure> {
    let checked = daemon::run_cluster(engine(), directory, name, backend, mode)?;
    let facts = if console::options().verbose { &checked.facts[..] } else { checked.notable_facts() };
    print!("{}", terminal::explained_summary(&checked.decision, checked.opening(), facts, None, console::options()));
    Ok(exit::code_for(daemon::shutdown_verdict(&checked.decision)))
}
