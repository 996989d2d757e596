//! The subcommands of the `duress` command line.

// Inside:
//
// - `command` is the command line; `args` are what several commands take.
// - `schedule` shows a scenario's faults before anything runs.
// - `run` and `inside` are the two halves of `duress run`: outside and inside the sandbox.
// - `options` turns the command line into a scenario, `assemble` a scenario into something
//   that can be run and judged, `judge` a stored run into a verdict.
// - `plugs` knows the targets; `machines` makes those whose nodes are machines targets of the
//   real world, `simulated` of the simulated one; `programs` does the first for programs.
// - `model` explores every state of a tiny cluster.
// - `conform` plays `script`s in both worlds and compares.
// - `check` judges anybody's history, `convert` and `generate` make histories.
// - `clock` skews the clocks of any process.
// - `doctor` says what the machine can do; `cleanup` undoes what dead controllers left, by the
//   undo `journal`.
// - `reports` writes pages and what other programs read; `messages` draws those between nodes.
// - `outputs` keeps report files from going stale; `node_logs` finds and searches the logs of a run.
// - `init` writes scenarios to begin from; `maelstrom` makes them of that tool's options.
// - `onlooker` follows a run and ends it when a violation shows.
// - `keep` has clusters that stay up, and what is done with them by hand.
// - `out` says it all, whoever listens; `signals` end a program.
// - `hunt` runs many seeds in the simulator, `replay` repeats what was found; `validate` asks by them
//   whether a configuration is safe.

// First, for its `println!`.
#[macro_use]
mod out;

mod args;
mod assemble;
mod backends;
mod bundle;
mod captured;
mod check;
mod cleanup;
mod clock;
mod command;
mod conform;
mod convert;
mod diagram;
mod doctor;
mod exit;
mod explain;
mod generate;
mod hunt;
mod init;
mod inside;
mod internal;
mod journal;
mod judge;
mod keep;
mod list;
mod machines;
mod maelstrom;
mod messages;
mod model;
mod node_logs;
mod onlooker;
mod options;
mod outputs;
mod plugs;
mod program;
mod programs;
mod replay;
mod reports;
mod run;
mod rundir;
mod schedule;
mod script;
mod serve;
mod signals;
mod simulated;
mod simulation;
mod suite;
mod validate;

use std::process::ExitCode;
use std::sync::OnceLock;

pub use plugs::{Kits, Plugs};

use command::{Colour, Command};
use duress_fault::Kind;

/// The command line of Duress for these targets: does what the program's arguments ask for, and says how
/// it is to end. What is meant where no target is named comes first.
pub fn main(targets: Kits) -> ExitCode {
    Plugs { targets: &[targets], ..Plugs::default() }.main()
}

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// Tells from which commit the program is built, if that is known, for `--version`, for what is kept of
/// findings, and for JSON. This may come before [`main`].
pub fn built_from(commit: Option<&'static str>) {
    if let Some(commit) = commit {
        let _ = COMMIT.set(commit);
    }
}

/// The commit that this program is built from, if it is known.
pub(crate) fn commit() -> Option<&'static str> {
    COMMIT.get().copied()
}

/// The version, with the commit.
pub(crate) fn version() -> String {
    let commit = commit().map_or_else(String::new, |commit| format!(" ({commit})"));
    format!("{}{commit}", env!("CARGO_PKG_VERSION"))
}

fn run_command() -> ExitCode {
    let parsed = command::parse();
    if parsed.as_ref().is_err_and(clap::Error::use_stderr) {
        outputs::discard_stale();
    }
    let cli = match parsed {
        Ok(cli) => cli,
        // Help and version are no errors; everything else is a usage error, and not clap's 2, which means
        // "unknown" here.
        Err(error) if error.use_stderr() && out::wants_json() => {
            let text = error.render().to_string();
            out::error("usage", exit::USAGE, &text.trim_start_matches("error: ").trim_end());
            return ExitCode::from(exit::USAGE);
        }
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { exit::USAGE } else { 0 });
        }
    };
    match cli.color {
        Colour::Auto => {}
        chosen => out::colour(chosen == Colour::Always),
    }
    let result = match &cli.command {
        Command::Run(args) if args.world == backends::SIM => simulation::run(args),
        Command::Run(args) => run::run(args),
        Command::Hunt(args) => hunt::hunt(args),
        Command::Serve(args) => serve::serve(args),
        Command::Suite(args) => suite::suite(args),
        Command::Validate(args) => validate::validate(args),
        Command::Compare(args) => validate::compare::compare(args),
        Command::Classify(args) => validate::classify::classify(args),
        Command::Schedule(args) => schedule::schedule(args),
        Command::Diagram(args) => diagram::diagram(args),
        Command::Replay(args) => replay::replay(args),
        Command::Bundle(args) => bundle::bundle(args),
        Command::Model(args) => model::model(args),
        Command::Conform(args) => conform::conform(args),
        Command::Check(args) => check::check(args),
        Command::Reduce(args) => check::reduce::reduce(args),
        Command::Convert(args) => convert::convert(args),
        Command::Generate(args) => generate::generate(args),
        Command::Clock(args) => clock::run(args),
        Command::Init(args) => init::init(args),
        Command::Up(args) => keep::up::up(args),
        Command::Down(args) => keep::up::down(args),
        Command::Ps(form) => keep::up::ps(form),
        Command::Context(asked) => keep::up::context(asked),
        Command::Status(args) => keep::seen::status(args),
        Command::Top(which) => keep::top::top(which),
        Command::Events(args) => keep::seen::events(args),
        Command::Logs(args) => keep::seen::logs(args),
        Command::Record(args) => keep::seen::record(args),
        Command::Kv(asked) => keep::ask::kv(asked),
        Command::Lock(asked) => keep::ask::lock(asked),
        Command::Load(asked) => keep::ask::load(asked),
        Command::Exec(args) => keep::ask::exec(args),
        Command::Fault(asked) => keep::harm::faults(asked),
        Command::Heal(args) => keep::harm::heal(args),
        Command::Kill(hit) => keep::harm::hit(Kind::Crash, hit),
        Command::Pause(hit) => keep::harm::hit(Kind::Pause, hit),
        Command::Power(hit) => keep::harm::hit(Kind::PowerLoss, hit),
        Command::Restart(node) => keep::harm::help(&[Kind::Crash, Kind::PowerLoss], node),
        Command::Leave(args) => keep::harm::leave(args),
        Command::Join(node) => keep::harm::help(&[Kind::Crash], node),
        Command::Resume(node) => keep::harm::help(&[Kind::Pause], node),
        Command::Completions { shell } => command::completions(*shell),
        Command::Man { directory } => command::manual(directory),
        Command::Keep(args) => keep::up::kept(args),
        Command::Maelstrom(args) => maelstrom::maelstrom(args),
        Command::List(args) => list::list(args),
        Command::Explain(args) => explain::explain(args),
        Command::Doctor(args) => doctor::doctor(args),
        Command::Cleanup(args) => cleanup::run(args),
        Command::TellTime => internal::tell_time(),
        Command::Agent(args) => internal::agent(args),
        Command::Machine => internal::machine(),
        Command::Node(args) => internal::node(args),
        Command::Client(args) => internal::client(args),
        Command::Attend(args) => internal::attend(args),
        Command::Contained(args) => internal::contained(args),
        Command::Clients(args) => internal::clients(args),
        Command::Inside(args) => inside::inside(args),
    };
    outputs::finish(&result);
    out::finish(result.unwrap_or_else(|failure| {
        out::failure(&failure);
        failure.code()
    }))
}
