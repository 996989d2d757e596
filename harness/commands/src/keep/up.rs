//! `duress up`, `down`, `ps` and `context`: clusters come, go, and are chosen.

use std::fs::File;
use std::io::{ErrorKind, IsTerminal, Read, Seek};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use clap::{Args, Subcommand};
use duress_checkers::{Class, Coverage, Report, Results, Verdict, log_patterns};
use duress_local::Identity;
use duress_report::terminal;
use duress_report::text::shell_path;
use duress_scenario::{Faults, Scenario};
use serde_json::json;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::known::{self, Kept, Wanted};
use super::seen::Standing;
use super::{Form, Which};
use crate::args::ScenarioArgs;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{backends, exit, options, out, plugs, program, reports, run};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress up -d                                   five Paxos nodes, which stay up until `duress down`
  duress up -d --name drill examples/atc-split-brain.yaml
  duress up --target quorum --nodes 3            in the foreground; Ctrl-C ends it
  duress kv put x 1 && duress fault add partition 'n1,n2 | n3,n4,n5' --for 10s && duress status

It begins without faults and without clients at work: both are asked for by hand. Everything that
happens is recorded, and judged when it goes down.";

/// No cluster is kept for longer.
const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// The time that a cluster has to shut down, on top of what the limits of its scenario allow.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(300);

#[derive(Debug, Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    asked: ScenarioArgs,
    /// What to call it [default: the scenario's name]
    #[arg(long, value_parser = known::name)]
    name: Option<String>,
    /// Where it is to be
    #[arg(long, value_name = "WORLD", default_value = backends::default(), value_parser = backends::real())]
    world: String,
    /// Return as soon as it serves, and keep it in the background
    #[arg(long, short)]
    detach: bool,
    /// Say what would be started, and start nothing
    #[arg(long)]
    dry_run: bool,
    /// Don't ask before processes are started on other machines
    #[arg(long, short)]
    yes: bool,
}

/// Asks a person, where there is one, before a cluster is kept beyond this machine.
fn agreed(beyond: Option<String>, yes: bool) -> Result<(), Failure> {
    let Some(beyond) = beyond.filter(|_| !yes) else { return Ok(()) };
    if !std::io::stdin().is_terminal() {
        return Err(Failure::Usage(format!("this {beyond}; say --yes if it may")));
    }
    eprint!("This {beyond}, until `{} down`. Go on? [y/N] ", program::name());
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).map_err(|e| Failure::infrastructure("can't read the answer", e))?;
    if answer.trim().to_lowercase().starts_with('y') {
        Ok(())
    } else {
        Err(Failure::Usage("nothing was started".into()))
    }
}

// For whoever keeps a cluster in the background.
#[derive(Debug, Args)]
pub(crate) struct KeepArgs {
    #[arg(long)]
    run: PathBuf,
    #[arg(long)]
    name: String,
    #[arg(long)]
    world: String,
}

pub(crate) fn up(args: &UpArgs) -> Result<ExitCode, Failure> {
    let mut scenario = options::scenario(&args.asked, None)?;
    (scenario.faults, scenario.time, scenario.limits.min_ok) = (Faults::None, LONGEST, 1);
    let name = args.name.clone().map_or_else(|| known::name(&scenario.name).map_err(Failure::Usage), Ok)?;
    let told = json!({ "name": name });
    if let Some(there) = Kept::named(&name)? {
        if there.is_up() && there.scenario != scenario.name {
            let message = format!("{name} is up already, of {}; choose another --name", there.scenario);
            return Err(Failure::Usage(message));
        }
        if there.is_up() {
            if args.asked.json {
                out::json("up", Some(&scenario), told)
            } else {
                println!("{name} is up already")
            }
            return Ok(ExitCode::SUCCESS);
        }
    }
    let backend = run::backend(&args.world)?;
    run::check(backend, &scenario)?;
    let words = options::describe_with(&scenario, "faults by hand");
    if args.dry_run {
        println!("would start {name}: {words}");
        return Ok(ExitCode::SUCCESS);
    }
    agreed(backend.beyond(&scenario.hosts), args.yes)?;
    let directory = RunDir::create(&args.asked.out, &scenario.name)?;
    std::fs::write(directory.scenario(), scenario.to_yaml())
        .map_err(|e| Failure::infrastructure(&format!("can't write {}", directory.scenario().display()), e))?;
    // What is asked of a cluster by hand is nobody else's business. Somebody else's programs may run as other users, and
    // have their data in there.
    if plugs::of(&scenario)?.programs().is_none() {
        std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o700))
            .map_err(|e| Failure::infrastructure("can't keep the run to ourselves", e))?;
    }
    if !args.asked.json {
        println!("{words}\nkept in {}", directory.path().display());
    }
    if !args.detach {
        println!("{name} goes down with Ctrl-C or `{} down`", program::name());
        return keep(&directory, &name, &args.world, Keeper::Foreground { quiet: args.asked.json });
    }
    let kept = start(&directory, &name, &args.world)?;
    if args.asked.json {
        out::json("up", Some(&scenario), told);
    } else {
        println!("{name} serves; `{} down` ends it", program::name());
    }
    drop(kept);
    Ok(ExitCode::SUCCESS)
}

/// Has another process keep a cluster, and waits until it serves.
fn start(directory: &RunDir, name: &str, world: &str) -> Result<Kept, Failure> {
    let mut kept = described(directory, name, std::process::id())?;
    let failed = |e| Failure::infrastructure("its keeper can't be started", e);
    // It is taken off the list, and its log with it, before anybody here has read why it ended.
    let mut log =
        File::options().read(true).write(true).create(true).truncate(true).open(kept.log()?).map_err(failed)?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.arg("keep").arg("--run").arg(directory.path()).args(["--name", name, "--world", world]);
    command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed)?).stderr(log.try_clone().map_err(failed)?);
    // It outlives the terminal, and what is typed there isn't meant for it.
    let mut keeper = command.process_group(0).spawn().map_err(failed)?;
    kept.keeper = Identity::of(keeper.id()).map_err(failed)?.to_string();
    loop {
        if kept.socket()?.exists()
            && let Ok(Standing { .. }) = kept.want(&Wanted::Look)
        {
            return Ok(kept);
        }
        if let Some(status) = keeper.try_wait().map_err(failed)? {
            let mut said = Vec::new();
            log.rewind().and_then(|()| log.read_to_end(&mut said)).map_err(failed)?;
            kept.forget()?;
            let said = String::from_utf8_lossy(&said);
            return Err(Failure::Infrastructure(format!("{name} did not come up ({status}):\n{}", said.trim_end())));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn described(directory: &RunDir, name: &str, keeper: u32) -> Result<Kept, Failure> {
    let scenario = options::stored(directory)?.name;
    let keeper = Identity::of(keeper).map_err(|e| Failure::infrastructure("/proc can't be read", e))?.to_string();
    Ok(Kept { name: name.into(), scenario, directory: directory.path().into(), keeper })
}

/// Keeps a cluster in the background.
pub(crate) fn kept(args: &KeepArgs) -> Result<ExitCode, Failure> {
    let directory = RunDir::open(&args.run).map_err(|e| Failure::infrastructure("there is no such run", e))?;
    // Whoever started this may log out.
    let _ = nix::unistd::setsid();
    keep(&directory, &args.name, &args.world, Keeper::Background)
}

/// Where a cluster is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keeper {
    /// Before somebody's eyes. Unless it is to be quiet, a terminal shows how it is.
    Foreground { quiet: bool },
    /// Where nobody sees what it says.
    Background,
}

/// Keeps a cluster until it is to go down, and judges it.
fn keep(directory: &RunDir, name: &str, world: &str, keeper: Keeper) -> Result<ExitCode, Failure> {
    let quiet = keeper != Keeper::Foreground { quiet: false };
    let scenario = options::stored(directory)?;
    let kept = described(directory, name, std::process::id())?;
    match std::fs::remove_file(kept.socket()?) {
        Err(e) if e.kind() != ErrorKind::NotFound => return Err(Failure::infrastructure("its socket is in use", e)),
        _ => kept.note()?,
    }
    let socket = kept.socket()?;
    let how = run::How { hand: Some(&socket), quiet, ..run::How::QUIET };
    let again = record(directory);
    let judged = run::carry_out(run::backend(world)?, directory, &scenario, how, |judged| {
        reports::page(judged, directory, &scenario, again, String::new());
    });
    // Whoever waits for its end looks at its results then. What failed unseen stays on the list, so that it is told.
    if judged.is_ok() || keeper != Keeper::Background {
        kept.forget()?;
    }
    let judged = judged?;
    print!("{}", terminal::summary(&judged.results, &judged.facts, None, out::options()));
    Ok(ending(&judged.results))
}

/// The command that makes a scenario of what was done.
fn record(directory: &RunDir) -> String {
    format!("{} record {}", program::name(), shell_path(directory.path()))
}

/// The exit code of a cluster's shutdown. It is that of the verdict, except that a cluster may be taken down with too
/// few operations for a verdict. Anything that should have been examined and was not makes the code unknown.
fn ending(results: &Results) -> ExitCode {
    let is_merely_idle = |report: &Report| match report.checker.as_str() {
        "stats" => report.class != Some(Class::Infrastructure),
        "complete" | log_patterns::NAME => false,
        "faults-proven" if report.figures.get("unproven").is_some_and(|faults| *faults > 0.0) => false,
        _ => {
            let examined_all = report.coverage().iter().all(Coverage::is_complete);
            report.class == Some(Class::Inconclusive) && examined_all && !report.gave_up() && !report.is_unfit()
        }
    };
    let mut unknown = results.reports.iter().filter(|report| report.verdict == Verdict::Unknown);
    match results.verdict {
        Verdict::Unknown if unknown.all(is_merely_idle) => ExitCode::SUCCESS,
        verdict => exit::of(verdict),
    }
}

/// How long a cluster may take to recover, to be read back and to be checked.
fn shutdown_timeout(kept: &Kept) -> Duration {
    let limits = kept.run().and_then(|run| options::stored(&run)).map(|scenario| scenario.limits).unwrap_or_default();
    // The history and the logs have a checking budget each.
    SHUTDOWN_MARGIN + (limits.recovery + limits.check_time) * 2
}

#[derive(Debug, Args)]
pub(crate) struct DownArgs {
    /// Which [default: the one that is meant by the context, else the only one]
    name: Option<String>,
    /// The same, as other commands have it
    #[arg(long, short = 'c', value_name = "NAME", conflicts_with = "name")]
    cluster: Option<String>,
    /// All that are up
    #[arg(long, conflicts_with_all = ["name", "cluster"])]
    all: bool,
    #[command(flatten)]
    form: Form,
}

pub(crate) fn down(args: &DownArgs) -> Result<ExitCode, Failure> {
    let clusters = match (args.all, args.name.as_ref().or(args.cluster.as_ref())) {
        (true, _) => Kept::all()?,
        (_, Some(name)) => Kept::named(name)?.into_iter().collect(),
        // That it is down already is no error; that it has ended by itself is told.
        (_, None) if known::chosen().is_none() && !Kept::all()?.iter().any(Kept::is_up) => Kept::all()?,
        (_, None) => vec![Kept::meant(None)?],
    };
    let mut code = ExitCode::SUCCESS;
    let mut ended = Vec::new();
    for kept in clusters {
        known::choose_no_more(&kept.name)?;
        let was_up = kept.is_up();
        if was_up {
            kept.want::<()>(&Wanted::End)?;
            let timeout = shutdown_timeout(&kept);
            if !kept.gone(timeout) {
                return Err(Failure::Infrastructure(format!("{} is still there after {timeout:?}", kept.name)));
            }
        }
        let results = if was_up && kept.came_to_its_end() {
            kept.results()
        } else {
            kept.forget()?;
            // Nobody judged it, or not all of it: only a promise that is broken stays so.
            kept.results().filter(|results| results.verdict == Verdict::Invalid)
        };
        let own = results.as_ref().map_or(exit::of(Verdict::Unknown), ending);
        // What is broken counts most.
        if own != ExitCode::SUCCESS && code != exit::of(Verdict::Invalid) {
            code = own;
        }
        ended.push((kept, results));
    }
    let object = |(kept, results): &(Kept, Option<Results>)| {
        let verdict = results.as_ref().map(|results| results.verdict);
        json!({ "name": kept.name, "run": kept.directory.to_string_lossy(), "verdict": verdict, "results": results })
    };
    args.form.tell("down", json!({ "clusters": ended.iter().map(object).collect::<Vec<_>>() }), || {
        for (kept, results) in &ended {
            if let Some(results) = results {
                print!("{}", terminal::summary(results, &[], None, out::options()));
            }
            if results.is_none() || !kept.came_to_its_end() {
                println!("{}: {}", kept.name, kept.fate());
            }
            println!("{} is down; what happened is in {}", kept.name, kept.directory.display());
        }
        if ended.is_empty() {
            println!("there is none");
        }
    })?;
    Ok(code)
}

pub(crate) fn ps(form: &Form) -> Result<ExitCode, Failure> {
    let all = Kept::all()?;
    let chosen = known::chosen();
    let state = |kept: &Kept| if kept.is_up() { "up".to_owned() } else { kept.fate() };
    let object = |kept: &Kept| json!({ "name": kept.name, "up": kept.is_up(), "state": state(kept), "scenario": kept.scenario, "run": kept.directory.to_string_lossy() });
    form.tell("ps", json!({ "clusters": all.iter().map(object).collect::<Vec<_>>() }), || {
        if all.is_empty() {
            return println!("no cluster is kept; `{} up -d` starts one", program::name());
        }
        let mut table = Builder::default();
        table.push_record(["", "name", "scenario", "state"]);
        for kept in &all {
            let mark = if chosen.as_deref() == Some(&kept.name) { "*" } else { "" };
            table.push_record([mark.to_owned(), kept.name.clone(), kept.scenario.clone(), state(kept)]);
        }
        println!("{}", table.build().with(Style::blank()));
    })
}

#[derive(Debug, Subcommand)]
pub(crate) enum Context {
    /// Mean this cluster from now on, wherever none is named
    Use {
        /// Its name; none for whichever is the only one
        name: Option<String>,
    },
    /// Show all clusters; a star marks the one that is meant
    Ls(Form),
}

pub(crate) fn context(asked: &Context) -> Result<ExitCode, Failure> {
    match asked {
        Context::Ls(form) => ps(form),
        Context::Use { name } => {
            let name = name.as_deref().unwrap_or_default();
            if !name.is_empty() && Kept::named(name)?.is_none() {
                return Err(Failure::Usage(format!("there is no cluster {name}: see `{} ps`", program::name())));
            }
            known::choose(name)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}

/// Of a kept cluster, how it was asked for.
pub(crate) fn scenario(which: &Which) -> Result<(Kept, Scenario), Failure> {
    let kept = which.cluster()?;
    let scenario = options::stored(&kept.run()?)?;
    Ok((kept, scenario))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_idle_cluster_exits_with_zero_when_unknown() {
        let unknown = |checker, class| Report::unknown(checker, class, "Unknown.");
        let with = |change: fn(&mut Report)| {
            let mut report = unknown("linearizable", Class::Inconclusive);
            change(&mut report);
            report
        };
        let mut unproven = unknown("faults-proven", Class::Inconclusive);
        unproven.figure("unproven", 1.0);
        for (report, is_idle) in [
            (unknown("stats", Class::Unavailable), true),
            (unknown("linearizable", Class::Inconclusive), true),
            (unknown("linearizable", Class::Infrastructure), false),
            (unknown("faults-proven", Class::Inconclusive), true),
            (unproven, false),
            (unknown("complete", Class::Unavailable), false),
            (unknown("log-patterns", Class::Inconclusive), false),
            (with(|report| report.figure(Report::GIVEN_UP, 1.0)), false),
            (with(|report| report.cover("keys read back", 1, 2)), false),
        ] {
            let expected = if is_idle { ExitCode::SUCCESS } else { exit::of(Verdict::Unknown) };
            assert_eq!(ending(&Results::of(vec![report.clone()])), expected, "{report:?}");
        }
    }
}
