//! Starts, supervises and stops long-running clusters.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_artifacts::html;
use duress_checker_api::{Class, Coverage, Report, Results, Verdict};
use duress_engine::{Engine, Failure, Judged, RunDir, program, real, scenario};
use duress_health::log_patterns;
use duress_local::Identity;
use duress_report::text::shell_path;
use duress_scenario::{Faults, Scenario};

use crate::protocol::{Standing, Wanted};
use crate::registry;
use crate::registry::Kept;

/// Maximum lifetime of a cluster.
const LONGEST: Duration = Duration::from_secs(24 * 3600);
/// The time that a cluster has to shut down, on top of what the limits of its scenario allow.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(300);

/// Adapts a scenario to manual operation: no scheduled faults, and the longest allowed duration.
pub fn make_interactive(scenario: &mut Scenario) {
    (scenario.faults, scenario.time, scenario.limits.min_ok) = (Faults::None, LONGEST, 1);
}

/// Creates a cluster's run directory under `out`, and stores the scenario in it.
pub fn create_run(engine: &Engine, scenario: &Scenario, out: &Path) -> Result<RunDir, Failure> {
    let directory = RunDir::with_scenario(engine, out, &scenario.name, scenario)?;
    // Manual operations are private to this user. External programs are the exception: they may run as other users and
    // keep their data in this directory.
    if engine.target_of(scenario)?.programs().is_none() {
        std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o700))
            .map_err(|e| Failure::infrastructure("can't keep the run to ourselves", e))?;
    }
    Ok(directory)
}

/// Starts a cluster in a daemon process, and waits until it is ready.
pub fn start(engine: &Engine, directory: &RunDir, name: &str, world: &str) -> Result<Kept, Failure> {
    let mut kept = described(engine, directory, name, std::process::id())?;
    let failed = |e| Failure::infrastructure("its keeper can't be started", e);
    // Keep the log open: the daemon may unregister, deleting the file, before its error is read here.
    let mut log =
        File::options().read(true).write(true).create(true).truncate(true).open(kept.log()?).map_err(failed)?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.arg("keep").arg("--run").arg(directory.path()).args(["--name", name, "--world", world]);
    command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed)?).stderr(log.try_clone().map_err(failed)?);
    // The daemon must outlive the terminal and not receive its signals.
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

fn described(engine: &Engine, directory: &RunDir, name: &str, keeper: u32) -> Result<Kept, Failure> {
    let scenario = scenario::stored(engine, directory)?.name;
    let keeper = Identity::of(keeper).map_err(|e| Failure::infrastructure("/proc can't be read", e))?.to_string();
    Ok(Kept { name: name.into(), scenario, directory: directory.path().into(), keeper })
}

/// Whether a cluster's daemon is attached to a terminal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Keeper {
    /// Runs in the user's terminal and shows progress.
    Foreground {
        /// Whether to hide the progress line.
        quiet: bool,
    },
    /// Runs detached, with its output in a log file.
    Background,
}

/// Runs a cluster until it is shut down, and then checks its history.
pub fn keep(engine: &Engine, directory: &RunDir, name: &str, world: &str, keeper: Keeper) -> Result<Judged, Failure> {
    let quiet = keeper != Keeper::Foreground { quiet: false };
    let scenario = scenario::stored(engine, directory)?;
    let kept = described(engine, directory, name, std::process::id())?;
    match std::fs::remove_file(kept.socket()?) {
        Err(e) if e.kind() != ErrorKind::NotFound => return Err(Failure::infrastructure("its socket is in use", e)),
        _ => kept.note()?,
    }
    let socket = kept.socket()?;
    let how = real::How { hand: Some(&socket), quiet, ..real::How::QUIET };
    let again = record(directory);
    let judged = real::carry_out(engine, real::backend(engine, world)?, directory, &scenario, how, |judged| {
        html::page(engine, judged, directory, &scenario, again, String::new());
    });
    // A caller that waits for the shutdown reads the stored results. A failed background cluster stays registered, so
    // that a later command can report the failure.
    if judged.is_ok() || keeper != Keeper::Background {
        kept.forget()?;
    }
    judged
}

/// The command that converts the run's manual faults into a scenario.
fn record(directory: &RunDir) -> String {
    format!("{} record {}", program::name(), shell_path(directory.path()))
}

/// The verdict that sets the exit code of a shutdown. A cluster that served too few operations for a verdict counts as
/// valid. Anything that should have been examined and was not leaves the verdict unknown.
pub fn shutdown_verdict(results: &Results) -> Verdict {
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
        Verdict::Unknown if unknown.all(is_merely_idle) => Verdict::Valid,
        verdict => verdict,
    }
}

/// Time allowed for recovery, final reads and checking.
fn shutdown_timeout(engine: &Engine, kept: &Kept) -> Duration {
    let limits =
        kept.run().and_then(|run| scenario::stored(engine, &run)).map(|scenario| scenario.limits).unwrap_or_default();
    // The history and the logs have a checking budget each.
    SHUTDOWN_MARGIN + (limits.recovery + limits.check_time) * 2
}

/// Stops a cluster, waits for its daemon to exit, and returns its results if they are conclusive.
pub fn stop(engine: &Engine, kept: &Kept) -> Result<Option<Results>, Failure> {
    registry::choose_no_more(&kept.name)?;
    let was_up = kept.is_up();
    if was_up {
        kept.want::<()>(&Wanted::End)?;
        let timeout = shutdown_timeout(engine, kept);
        if !kept.gone(timeout) {
            return Err(Failure::Infrastructure(format!("{} is still there after {timeout:?}", kept.name)));
        }
    }
    let results = if was_up && kept.came_to_its_end() {
        kept.results()
    } else {
        kept.forget()?;
        // The run was not fully checked, so only a violation is conclusive.
        kept.results().filter(|results| results.verdict == Verdict::Invalid)
    };
    Ok(results)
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
            let expected = if is_idle { Verdict::Valid } else { Verdict::Unknown };
            assert_eq!(shutdown_verdict(&Results::of(vec![report.clone()])), expected, "{report:?}");
        }
    }
}
