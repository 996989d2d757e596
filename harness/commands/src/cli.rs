//! The top-level command line and its subcommands.

mod brief;
mod groups;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use duress_engine::{Failure, output, program};

use crate::args::{RUN_EXAMPLES, RunArgs};
use crate::output_kinds::MAN_PAGE;
use crate::{
    bundle, campaign, check, classify, cleanup, clock, cluster, compare, conform, console, controller, convert,
    diagram, doctor, explain, generate, hunt, init, internal, list, maelstrom, merge, model, replay, schedule, serve,
    suite, validate,
};

/// Jepsen-style fault injection and consistency checking for distributed systems
#[derive(Debug, Parser)]
#[command(name = "duress", version, max_term_width = console::WIDTH, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// When to use colours; auto respects NO_COLOR
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN", display_order = 901)]
    pub(crate) color: Colour,
    /// Show full detail in summaries
    #[arg(short, long, global = true, display_order = 900)]
    pub(crate) verbose: bool,
}

/// When to use colours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Colour {
    #[default]
    Auto,
    Always,
    Never,
}

/// The clap command, under this program's actual name.
fn command() -> clap::Command {
    let command = Cli::command()
        .name(program::name())
        .bin_name(program::name())
        .version(program::version().leak() as &'static str);
    let template = groups::help_template(&command);
    let command = command.help_template(template);
    // A value parser gives a better error for a negative number than "unknown option `-1`".
    joined(command).mut_subcommands(|command| joined(command).mut_subcommands(joined).allow_negative_numbers(true))
}

/// Joins the source lines of the paragraphs after a command's options, so that they wrap to the terminal's width.
fn joined(command: clap::Command) -> clap::Command {
    // `ansi()` skips stripping styles. The text has none, and scanning for them dominates startup time.
    let Some(text) = command.get_after_help().map(|text| text.ansi().to_string()) else { return command };
    let is_prose = |line: &str| line.starts_with(|first: char| !first.is_whitespace()) && !line.ends_with(':');
    let mut joined = String::new();
    let mut before = "";
    for line in text.lines() {
        joined += if is_prose(before) && is_prose(line) { " " } else { "\n" };
        joined += line;
        before = line;
    }
    command.after_help(joined.trim_start().to_owned())
}

/// Prints the completion script for a shell.
pub(crate) fn completions(shell: clap_complete::Shell) -> Result<ExitCode, Failure> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut command(), program::name(), &mut text);
    console::write(&text);
    Ok(ExitCode::SUCCESS)
}

/// Writes a manual page for each command.
pub(crate) fn manual(directory: &Path) -> Result<ExitCode, Failure> {
    let mut top = command().disable_help_subcommand(true);
    top.build();
    let mut pending = vec![top];
    let mut pages = Vec::new();
    while let Some(command) = pending.pop() {
        pending.extend(command.get_subcommands().filter(|one| !one.is_hide_set()).cloned());
        let page = clap_mangen::Man::new(command);
        pages.push((directory.join(page.get_filename()), page));
    }
    output::check(&Vec::from_iter(pages.iter().map(|(path, _)| MAN_PAGE.at(path))), &[])?;
    for (path, page) in &pages {
        let written = output::create(path).and_then(|mut file| page.render(&mut file));
        written.map_err(|e| Failure::Usage(format!("cannot write to {}: {e}", directory.display())))?;
    }
    println!("Wrote the man pages to {}", directory.display());
    Ok(ExitCode::SUCCESS)
}

/// Reads the command line.
pub(crate) fn parse() -> Result<Cli, clap::Error> {
    if let Some(command) = helper_command() {
        return Ok(Cli { command, color: Colour::Auto, verbose: false });
    }
    let mut command = command();
    let matches = command.try_get_matches_from_mut(std::env::args_os())?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// Prints the help that the command line has asked for, or its error.
pub(crate) fn print_help_or_error(error: &clap::Error) -> std::io::Result<()> {
    if error.kind() == clap::error::ErrorKind::DisplayHelp
        && let Some(mut command) = brief::requested(command(), std::env::args_os().skip(1))
    {
        return command.print_help();
    }
    error.print()
}

/// Recognizes the command line of a process that a run starts many times. Building clap's commands would take a third
/// of its start-up time.
fn helper_command() -> Option<Command> {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    let [name, first, config, second, number] = &args[..] else { return None };
    let command = match name.to_str().filter(|_| first == "--config" && second == "--control-fd")? {
        "attend" => Command::Monitor,
        "clients" => Command::Clients,
        "run-step" => Command::RunStep,
        _ => return None,
    };
    Some(command(internal::InternalArgs {
        config: config.clone(),
        control_fd: Some(number.to_str()?.parse().ok()?),
        delay_ms: 0,
    }))
}

const EXAMPLES: &str = "\
Examples:
  # Test five Paxos nodes under partitions, kills and pauses
  duress run
  # Create a scenario for your own program
  duress init exec
  # Check a history from Jepsen, Maelstrom or Porcupine
  duress check history.edn --model cas-register

Exit codes: 0 valid, 1 invalid, 2 unknown, 254 harness or infrastructure failure, 255 usage error.";

// `defer` builds only the invoked subcommand's arguments, because building all of them dominates startup time. Types
// that derive `Args` must therefore have no doc comment, which would replace the description here.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    /// Deploy a cluster, inject faults, and check the history
    #[command(after_help = RUN_EXAMPLES)]
    Run(Box<RunArgs>),
    /// Search many seeds for a violation, and shrink it
    #[command(after_help = hunt::EXAMPLES)]
    Hunt(Box<hunt::HuntArgs>),
    /// Test whether a configuration is safe
    #[command(after_help = validate::EXAMPLES)]
    Validate(Box<validate::ValidateArgs>),
    /// Compare the latency, outages and safety of two configurations
    #[command(after_help = compare::EXAMPLES)]
    Compare(Box<compare::CompareArgs>),
    /// Measure a configuration's CAP and PACELC class
    #[command(after_help = classify::EXAMPLES)]
    Classify(Box<classify::ClassifyArgs>),
    /// Run many scenarios and compare each result with its expectation
    #[command(after_help = suite::EXAMPLES)]
    Suite(Box<suite::SuiteArgs>),
    /// Combine the result files of shards into one verdict
    #[command(after_help = merge::EXAMPLES)]
    Merge(merge::MergeArgs),
    /// Run the shards of a hunt, suite or matrix on Slurm or Kubernetes
    #[command(subcommand, after_help = campaign::EXAMPLES)]
    Campaign(campaign::CampaignCommand),
    /// Show a scenario's fault schedule without running it
    #[command(after_help = schedule::EXAMPLES)]
    Schedule(Box<schedule::ScheduleArgs>),
    /// Replay a repro file or a bundle
    #[command(after_help = replay::EXAMPLES)]
    Replay(replay::ReplayArgs),
    /// Draw a run's message sequence diagram as SVG
    #[command(after_help = diagram::EXAMPLES)]
    Diagram(diagram::DiagramArgs),
    /// Pack a run or a finding into one file for a bug report
    #[command(after_help = bundle::EXAMPLES)]
    Bundle(bundle::BundleArgs),
    /// Browse stored runs in a web UI
    #[command(after_help = serve::EXAMPLES)]
    Serve(serve::ServeArgs),
    /// Explore every state of a tiny cluster with a model checker
    #[command(after_help = model::EXAMPLES)]
    Model(Box<model::ModelArgs>),
    /// Compare simulated and real behaviour with scripted operations
    #[command(after_help = conform::EXAMPLES)]
    Conform(conform::ConformArgs),
    /// Check a stored run again, or a history from another tool
    #[command(after_help = check::EXAMPLES)]
    Check(Box<check::CheckArgs>),
    /// Minimize a failing history
    #[command(after_help = check::reduce::EXAMPLES)]
    Reduce(Box<check::reduce::ReduceArgs>),
    /// Convert a history to another format
    #[command(after_help = convert::EXAMPLES)]
    Convert(Box<convert::ConvertArgs>),
    /// Generate a labelled history from a seed, for testing checkers
    #[command(after_help = generate::EXAMPLES)]
    Generate(generate::GenerateArgs),
    /// Skew or show the clocks of a running process
    #[command(after_help = clock::EXAMPLES)]
    Clock(clock::ClockArgs),
    /// Create a scenario for your system, or write the examples
    #[command(after_help = init::EXAMPLES)]
    Init(init::InitArgs),
    /// Start a long-running cluster for manual operations and faults
    #[command(after_help = cluster::up::EXAMPLES)]
    Up(Box<cluster::up::UpArgs>),
    /// Stop a cluster and check its history
    Down(cluster::down::DownArgs),
    /// List long-running clusters
    Ps(cluster::args::OutputArgs),
    /// Select the default cluster
    #[command(subcommand)]
    Context(cluster::context::ContextCommand),
    /// Show a cluster's nodes, links, clocks and faults
    Status(cluster::status::StatusArgs),
    /// Watch a cluster and inject faults in a full-screen view
    Top(cluster::args::ClusterArgs),
    /// Show a cluster's faults, role changes and phases
    Events(cluster::events::EventsArgs),
    /// Show the logs of a cluster's nodes
    Logs(cluster::logs::LogsArgs),
    /// Save a cluster's manual faults and operations as a scenario
    Record(cluster::record::RecordArgs),
    /// Read, write and delete a cluster's keys
    #[command(subcommand)]
    Kv(cluster::kv::KvCommand),
    /// Acquire, hold and release a cluster's locks
    #[command(subcommand)]
    Lock(cluster::lock::LockCommand),
    /// Start or stop a cluster's workload
    #[command(subcommand)]
    Load(cluster::load::LoadCommand),
    /// Run a program on one of a cluster's hosts
    Exec(cluster::exec::ExecArgs),
    /// Inject and verify a fault, or list active faults
    #[command(subcommand, after_help = cluster::fault::EXAMPLES)]
    Fault(cluster::fault::FaultSubcommand),
    /// Heal faults and verify that they have ended
    Heal(cluster::heal::HealArgs),
    /// Kill the processes of nodes with SIGKILL
    Kill(cluster::fault::HostFaultArgs),
    /// Restart a node that was killed or lost power
    Restart(cluster::heal::HealNodeArgs),
    /// Remove a member until `join`, or stop it if membership is fixed
    Leave(cluster::membership::MemberArgs),
    /// Add an absent node as a member, or restart a stopped one
    Join(cluster::membership::MemberArgs),
    /// Pause the processes of nodes
    Pause(cluster::fault::HostFaultArgs),
    /// Resume a paused node
    Resume(cluster::heal::HealNodeArgs),
    /// Cut power to nodes, losing unsynced writes
    Power(cluster::fault::HostFaultArgs),
    /// Run a node written for Maelstrom, with Maelstrom's options
    Maelstrom(maelstrom::MaelstromArgs),
    /// Show targets, workloads, faults, checkers and planted bugs
    List(list::ListArgs),
    /// Show a page or section of the documentation
    #[command(after_help = explain::EXAMPLES)]
    Explain(explain::ExplainArgs),
    /// Check this machine's capabilities and suggest fixes
    #[command(after_help = doctor::EXAMPLES)]
    Doctor(doctor::DoctorArgs),
    /// Clean up after crashed runs
    #[command(after_help = cleanup::EXAMPLES)]
    Cleanup(cleanup::CleanupArgs),
    /// Print completions for a shell
    #[command(after_help = "Example:\n  duress completions bash > ~/.local/share/bash-completion/completions/duress")]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write man pages
    Man {
        /// Output directory, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
    /// The daemon of a long-running cluster
    #[command(name = "keep", hide = true)]
    Daemon(cluster::up::DaemonArgs),
    /// One node of a cluster
    #[command(hide = true)]
    Node(internal::InternalArgs),
    /// The clients of one client host
    #[command(hide = true)]
    Client(internal::InternalArgs),
    /// The node monitor of an external program
    #[command(name = "attend", hide = true)]
    Monitor(internal::InternalArgs),
    /// One step of an action, a membership change or a final check
    #[command(hide = true)]
    RunStep(internal::InternalArgs),
    /// A node that runs its host image's own command
    #[command(hide = true)]
    Contained(internal::InternalArgs),
    /// The clients of one client host, for a target of external programs
    #[command(hide = true)]
    Clients(internal::InternalArgs),
    /// Prints the time on request, for the clock check of `duress doctor`
    #[command(name = "tell-time", hide = true)]
    ServeTime,
    /// Provides one host to a remote controller, over standard input and output
    #[command(hide = true)]
    Agent(internal::AgentArgs),
    /// The first process of a virtual machine
    #[command(hide = true)]
    Machine,
    /// The controller inside its sandbox
    #[command(hide = true)]
    Inside(controller::ControllerArgs),
}

impl Command {
    /// Whether the text output may be wrapped in a pipe. Other commands print data, such as YAML, logs and values.
    pub(crate) fn prints_prose(&self) -> bool {
        matches!(
            self,
            Self::Run(_)
                | Self::Maelstrom(_)
                | Self::Hunt(_)
                | Self::Merge(_)
                | Self::Campaign(_)
                | Self::Replay(_)
                | Self::Validate(_)
                | Self::Compare(_)
                | Self::Classify(_)
                | Self::Schedule(_)
                | Self::Model(_)
                | Self::Conform(_)
                | Self::List(_)
                | Self::Doctor(_)
        )
    }
}

#[cfg(test)]
mod tests;
