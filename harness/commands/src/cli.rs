//! The command line: every command by its name.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use duress_engine::{Failure, program};

use crate::args::{RUN_EXAMPLES, RunArgs};
use crate::{
    bundle, check, classify, cleanup, clock, cluster, compare, conform, console, controller, convert, diagram, doctor,
    explain, generate, hunt, init, internal, list, maelstrom, model, replay, schedule, serve, suite, validate,
};

/// Puts a cluster under duress and says, with proof, whether it kept its promises.
#[derive(Debug, Parser)]
#[command(name = "duress", version, max_term_width = 100, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Whether to use colours; `auto` does on terminals, unless NO_COLOR is set
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN")]
    pub(crate) color: Colour,
}

/// When to use colours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Colour {
    #[default]
    Auto,
    Always,
    Never,
}

/// The command line of this program, whatever it is called.
fn command() -> clap::Command {
    let command = Cli::command()
        .name(program::name())
        .bin_name(program::name())
        .version(program::version().leak() as &'static str);
    // What is wrong with a negative number is better said by whoever takes it than by who looks for an option `-1`.
    flowing(command).mut_subcommands(|command| flowing(command).allow_negative_numbers(true))
}

/// Has the paragraphs after a command's options fill the lines of any terminal: in the source they have lines of their own.
fn flowing(command: clap::Command) -> clap::Command {
    // With its styles, of which it has none: to look for them takes most of the time that the program needs to start.
    let Some(text) = command.get_after_help().map(|text| text.ansi().to_string()) else { return command };
    let is_prose = |line: &str| line.starts_with(|first: char| !first.is_whitespace()) && !line.ends_with(':');
    let mut flowing = String::new();
    let mut before = "";
    for line in text.lines() {
        flowing += if is_prose(before) && is_prose(line) { " " } else { "\n" };
        flowing += line;
        before = line;
    }
    command.after_help(flowing.trim_start().to_owned())
}

/// Prints what a shell needs to complete it.
pub(crate) fn completions(shell: clap_complete::Shell) -> Result<ExitCode, Failure> {
    let mut text = Vec::new();
    clap_complete::generate(shell, &mut command(), program::name(), &mut text);
    console::write(&text);
    Ok(ExitCode::SUCCESS)
}

/// Writes a manual page for each command.
pub(crate) fn manual(directory: &Path) -> Result<ExitCode, Failure> {
    let written = std::fs::create_dir_all(directory).and_then(|()| clap_mangen::generate_to(command(), directory));
    written.map_err(|e| Failure::Usage(format!("can't write to {}: {e}", directory.display())))?;
    println!("wrote the manual pages to {}", directory.display());
    Ok(ExitCode::SUCCESS)
}

/// Reads the command line.
pub(crate) fn parse() -> Result<Cli, clap::Error> {
    let mut command = command();
    let matches = command.try_get_matches_from_mut(std::env::args_os())?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

const EXAMPLES: &str = "\
Examples:
  duress run                                      five Paxos nodes under partitions, crashes and pauses
  duress run examples/atc-split-brain.yaml        the air-traffic-control story: a split brain
  duress run examples/atc-split-brain.yaml --set target.failover=vote
  duress init exec                                a program of your own as the cluster: begin here
  duress run --target quorum --set target.read_quorum=1 --faults partition --time 10s
  duress check duress-runs/paxos-register/latest  judge a stored run again
  duress check history.edn --model cas-register   judge a history of Jepsen, Maelstrom, Porcupine
  duress list                                     targets, workloads, faults, checkers and bugs

Exit codes: 0 valid, 1 invalid, 2 unknown (nothing that was cut short is valid), 254 the harness or the
infrastructure failed, 255 usage or configuration error.";

// Only the options of the command that is called are built: those of all took longer than the rest of a start. So what
// derives `Args` has no documenting comment, which would take the place of the one here.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    /// Deploy a cluster, hurt it, and judge what it did
    #[command(after_help = RUN_EXAMPLES)]
    Run(Box<RunArgs>),
    /// Run many seeds of a scenario in the simulator, looking for one that breaks a promise
    #[command(after_help = hunt::EXAMPLES)]
    Hunt(Box<hunt::HuntArgs>),
    /// Is a configuration safe? Yes, or the shortest story of how it breaks
    #[command(after_help = validate::EXAMPLES)]
    Validate(Box<validate::ValidateArgs>),
    /// Compare two configurations under the same seeds: promises, latency, messages, outages, losses
    #[command(after_help = compare::EXAMPLES)]
    Compare(Box<compare::CompareArgs>),
    /// Measure what a configuration gives up: consistency, availability or latency (CAP, PACELC)
    #[command(after_help = classify::EXAMPLES)]
    Classify(Box<classify::ClassifyArgs>),
    /// Carry out many scenarios, each with what must come of it
    #[command(after_help = suite::EXAMPLES)]
    Suite(suite::SuiteArgs),
    /// Show what faults a scenario brings, and when, without running anything
    #[command(after_help = schedule::EXAMPLES)]
    Schedule(Box<schedule::ScheduleArgs>),
    /// Repeat what a hunt found
    Replay(replay::ReplayArgs),
    /// Draw the messages of a simulated run, as students know it: SVG, time downwards
    #[command(after_help = diagram::EXAMPLES)]
    Diagram(diagram::DiagramArgs),
    /// Put everything that a maintainer needs of a run or a finding into one file
    #[command(after_help = bundle::EXAMPLES)]
    Bundle(bundle::BundleArgs),
    /// Show the kept runs in a browser
    #[command(after_help = serve::EXAMPLES)]
    Serve(serve::ServeArgs),
    /// Explore every state of a tiny cluster with a model checker
    #[command(after_help = model::EXAMPLES)]
    Model(Box<model::ModelArgs>),
    /// Play scripts in the simulator and on a real cluster, and compare what comes of them
    #[command(after_help = conform::EXAMPLES)]
    Conform(conform::ConformArgs),
    /// Judge a stored run again, or anybody's history
    #[command(after_help = check::EXAMPLES)]
    Check(Box<check::CheckArgs>),
    /// Leave of an invalid history only what shows that it is
    #[command(after_help = check::reduce::EXAMPLES)]
    Reduce(Box<check::reduce::ReduceArgs>),
    /// Turn a history from one format into another
    #[command(after_help = convert::EXAMPLES)]
    Convert(Box<convert::ConvertArgs>),
    /// Make a labelled history from a seed, to try checkers with
    #[command(after_help = generate::EXAMPLES)]
    Generate(generate::GenerateArgs),
    /// Skew the clocks of a running process, or tell what they are
    #[command(after_help = clock::EXAMPLES)]
    Clock(clock::ClockArgs),
    /// Write a scenario of your own program, or of a known system, that runs at once
    #[command(after_help = init::EXAMPLES)]
    Init(init::InitArgs),
    /// Start a cluster that stays up, to be asked and harmed by hand
    #[command(after_help = cluster::up::EXAMPLES)]
    Up(Box<cluster::up::UpArgs>),
    /// End it, and say whether it kept its promises
    Down(cluster::down::DownArgs),
    /// Show the clusters that are kept
    Ps(cluster::args::Form),
    /// Choose which of several clusters is meant
    #[command(subcommand)]
    Context(cluster::context::Context),
    /// Show a kept cluster's nodes, links, clocks and faults
    Status(cluster::status::StatusArgs),
    /// The same on the whole screen, all the time, with keys to harm and heal
    Top(cluster::args::Which),
    /// Show what happened to a kept cluster
    Events(cluster::events::EventsArgs),
    /// Show what its nodes log
    Logs(cluster::logs::LogsArgs),
    /// Make a scenario of what was done to it by hand
    Record(cluster::record::RecordArgs),
    /// Read and write its registers
    #[command(subcommand)]
    Kv(cluster::kv::Kv),
    /// Acquire, hold and release its locks
    #[command(subcommand)]
    Lock(cluster::lock::Lock),
    /// Have the scenario's clients work, or stop
    #[command(subcommand)]
    Load(cluster::load::Load),
    /// Run a program on one of its hosts
    Exec(cluster::exec::ExecArgs),
    /// Do harm to it, and show that it was done
    #[command(subcommand, after_help = cluster::fault::EXAMPLES)]
    Fault(cluster::fault::Faults),
    /// Undo harm, and show that it was undone
    Heal(cluster::heal::HealArgs),
    /// Kill nodes; they start again with `restart`, or after a while
    Kill(cluster::fault::Hit),
    /// Start a node that was killed or lost its power
    Restart(cluster::heal::Help),
    /// Have a node leave: who has a quorum goes on without it
    Leave(cluster::fault::Leave),
    /// Have it join again, with what it has on disk
    Join(cluster::heal::Help),
    /// Stop nodes in the middle of what they do
    Pause(cluster::fault::Hit),
    /// Let a node go on
    Resume(cluster::heal::Help),
    /// Take nodes' power: what was not synced is lost
    Power(cluster::fault::Hit),
    /// Run a node that was written for Maelstrom, by that tool's options
    Maelstrom(maelstrom::MaelstromArgs),
    /// Show targets, workloads, faults, checkers and planted bugs
    List(list::ListArgs),
    /// Show the documentation: a page, or the part with some heading
    #[command(after_help = explain::EXAMPLES)]
    Explain(explain::ExplainArgs),
    /// Say what this machine can do, and what to do where it can't
    #[command(alias = "preflight", after_help = doctor::EXAMPLES)]
    Doctor(doctor::DoctorArgs),
    /// Undo what controllers that are gone have left on this machine
    #[command(after_help = cleanup::EXAMPLES)]
    Cleanup(cleanup::CleanupArgs),
    /// Print completions for a shell
    #[command(after_help = "Example:\n  duress completions bash > ~/.local/share/bash-completion/completions/duress")]
    Completions {
        /// Which
        shell: clap_complete::Shell,
    },
    /// Write manual pages
    Man {
        /// Where to, such as ~/.local/share/man/man1
        directory: PathBuf,
    },
    /// Keeps a cluster in the background
    #[command(hide = true)]
    Keep(cluster::up::KeepArgs),
    /// One node of a cluster
    #[command(hide = true)]
    Node(internal::InternalArgs),
    /// The clients of one client host
    #[command(hide = true)]
    Client(internal::InternalArgs),
    /// Attends to a node that is somebody else's program
    #[command(hide = true)]
    Attend(internal::InternalArgs),
    /// A node that is what its host's image runs
    #[command(hide = true)]
    Contained(internal::InternalArgs),
    /// The clients of one client host, of a target of such programs
    #[command(hide = true)]
    Clients(internal::InternalArgs),
    /// Tells the time whenever asked; `duress doctor` skews its clock
    #[command(hide = true)]
    TellTime,
    /// Makes one host for a controller elsewhere, which speaks to it by standard input and output
    #[command(hide = true)]
    Agent(internal::AgentArgs),
    /// The first process of a virtual machine
    #[command(hide = true)]
    Machine,
    /// The harness inside its sandbox
    #[command(hide = true)]
    Inside(controller::InsideArgs),
}
