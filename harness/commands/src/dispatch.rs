//! The entry point: parses the arguments, runs the subcommand and reports its error.

use std::process::ExitCode;

use duress_engine::{Failure, Registry, exit};
use duress_fault::Kind;

use crate::cli::{Colour, Command};
use crate::{
    bundle, campaign, check, classify, cleanup, cli, clock, cluster, compare, conform, console, controller, convert,
    diagram, doctor, explain, frontend, generate, hunt, init, internal, list, log_filter, maelstrom, merge, model,
    replay, report_files, run, schedule, serve, suite, validate,
};

/// Runs the command line of this process with the plugins in `registry`, and returns the exit code.
///
/// `pages` holds the name and the text of each documentation page, for `explain`.
/// `examples` returns the path, the contents and the executable bit of each example file, for `init`.
pub fn main(registry: Registry, pages: &'static [(&'static str, &'static str)], examples: init::Examples) -> ExitCode {
    if let Err(error) = duress_containers::enter() {
        eprintln!("duress: {error}");
        return Failure::Infrastructure(error.to_string()).code();
    }
    frontend::install(registry);
    let parsed = cli::parse();
    if parsed.as_ref().is_err_and(clap::Error::use_stderr) {
        report_files::discard_stale();
    }
    let mut cli = match parsed {
        Ok(cli) => cli,
        // Help and version are not errors. Usage errors must not use clap's exit code 2, which here means "unknown".
        Err(error) if error.use_stderr() && console::wants_json() => {
            let text = error.render().to_string();
            console::error("usage", exit::USAGE, &text.trim_start_matches("error: ").trim_end());
            return ExitCode::from(exit::USAGE);
        }
        Err(error) => {
            let _ = cli::print_help_or_error(&error);
            return ExitCode::from(if error.use_stderr() { exit::USAGE } else { 0 });
        }
    };
    match &mut cli.command {
        Command::Run(args) => args.project.yield_scenario(&mut args.scenario_args),
        Command::Hunt(args) => args.project.yield_scenario(&mut args.scenario_args),
        _ => {}
    }
    let colour = (cli.color != Colour::Auto).then_some(cli.color == Colour::Always);
    console::configure(colour, cli.verbose, cli.command.prints_prose());
    if cli.command.prints_prose() || matches!(cli.command, Command::Up(_) | Command::Suite(_)) {
        log_filter::warn_about_mistakes();
    }
    let decides = matches!(
        cli.command,
        Command::Run(_)
            | Command::Hunt(_)
            | Command::Replay(_)
            | Command::Check(_)
            | Command::Suite(_)
            | Command::Validate(_)
    );
    if decides && let Some(subscriber) = log_filter::stderr_subscriber() {
        // A program that embeds the commands may have its own subscriber.
        _ = tracing::subscriber::set_global_default(subscriber);
    }
    let result = match &cli.command {
        Command::Run(args) => run::run(args),
        Command::Hunt(args) => args.shard.deferred(hunt::hunt(args)),
        Command::Serve(args) => serve::serve(args),
        Command::Suite(args) => args.shard.deferred(suite::suite(args)),
        Command::Merge(args) => merge::merge(args),
        Command::Campaign(command) => campaign::campaign(command),
        Command::Validate(args) => args.shard.deferred(validate::validate(args)),
        Command::Compare(args) => compare::compare(args),
        Command::Classify(args) => classify::classify(args),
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
        Command::Init(args) => init::init(args, examples),
        Command::Up(args) => cluster::up::up(args),
        Command::Down(args) => cluster::down::down(args),
        Command::Ps(format) => cluster::ps::ps(format),
        Command::Context(command) => cluster::context::context(command),
        Command::Status(args) => cluster::status::status(args),
        Command::Top(cluster_args) => cluster::status::top(cluster_args),
        Command::Events(args) => cluster::events::events(args),
        Command::Logs(args) => cluster::logs::logs(args),
        Command::Record(args) => cluster::record::record(args),
        Command::Kv(command) => cluster::kv::kv(command),
        Command::Lock(command) => cluster::lock::lock(command),
        Command::Load(command) => cluster::load::load(command),
        Command::Exec(args) => cluster::exec::exec(args),
        Command::Fault(command) => cluster::fault::faults(command),
        Command::Heal(args) => cluster::heal::heal(args),
        Command::Kill(fault_args) => cluster::fault::inject_on_hosts(Kind::Kill, fault_args),
        Command::Pause(fault_args) => cluster::fault::inject_on_hosts(Kind::Pause, fault_args),
        Command::Power(fault_args) => cluster::fault::inject_on_hosts(Kind::PowerLoss, fault_args),
        Command::Restart(node) => {
            let kinds = [Kind::Kill, Kind::PowerLoss, Kind::Wipe, Kind::Restore, Kind::RemoveNode];
            cluster::heal::heal_node(&kinds, node)
        }
        Command::Leave(args) => cluster::membership::leave(args),
        Command::Join(args) => cluster::membership::join(args),
        Command::Resume(node) => cluster::heal::heal_node(&[Kind::Pause], node),
        Command::Completions { shell } => cli::completions(*shell),
        Command::Man { directory } => cli::manual(directory),
        Command::Daemon(args) => cluster::up::run_daemon(args),
        Command::Maelstrom(args) => maelstrom::maelstrom(args),
        Command::List(args) => list::list(args),
        Command::Explain(args) => explain::explain(args, pages),
        Command::Doctor(args) => doctor::doctor(args),
        Command::Cleanup(args) => cleanup::run(args),
        Command::ServeTime => internal::serve_time(),
        Command::Agent(args) => internal::agent(args),
        Command::Machine => internal::machine(),
        Command::Node(args) => internal::node(args),
        Command::Client(args) => internal::client(args),
        Command::Monitor(args) => internal::monitor_node(args),
        Command::RunStep(args) => internal::run_step(args),
        Command::Contained(args) => internal::contained(args),
        Command::Clients(args) => internal::clients(args),
        Command::Inside(args) => controller::run_controller(args),
    };
    report_files::finish(&result);
    console::finish(result.unwrap_or_else(|failure| {
        console::failure(&failure);
        failure.code()
    }))
}
