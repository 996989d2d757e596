//! Starts, supervises and stops long-running clusters.

use std::fs::File;
use std::io::{ErrorKind, Read, Seek};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_artifacts::html;
use duress_checker_api::{Class, Decision, Obligation, Unmet, Verdict};
use duress_engine::{Engine, Failure, RunDir, RunResults, program, real, scenario};
use duress_local::ProcessIdentity;
use duress_report::text::shell_path;
use duress_scenario::{Faults, Scenario};

use crate::protocol::{ClusterRequest, StatusReply};
use crate::registry;
use crate::registry::RegisteredCluster;

/// Maximum lifetime of a cluster.
const MAX_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The time that a cluster has to shut down, on top of what the limits of its scenario allow.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(300);

/// Adapts a scenario to manual operation: no scheduled faults or steps, and the longest allowed duration.
pub fn make_interactive(scenario: &mut Scenario) {
    (scenario.faults, scenario.duration, scenario.limits.min_ok) = (Faults::None, MAX_LIFETIME, 1);
    scenario.steps.clear();
}

/// Creates a cluster's run directory under `out`, and leaves the scenario in it for the daemon.
pub fn create_run(engine: &Engine, scenario: &Scenario, out: &Path) -> Result<RunDir, Failure> {
    let directory = RunDir::create(engine, out, &scenario.name)?;
    directory.hand_over(&scenario.to_yaml())?;
    Ok(directory)
}

/// Starts a cluster in a daemon process, and waits until it is ready.
pub fn start(engine: &Engine, directory: &RunDir, name: &str, backend: &str) -> Result<RegisteredCluster, Failure> {
    let mut cluster = registry_entry(engine, directory, name, std::process::id())?;
    let failed = |e| Failure::infrastructure("cannot start the cluster daemon", e);
    // Keep the log open: the daemon may unregister, deleting the file, before its error is read here.
    let mut log =
        File::options().read(true).write(true).create(true).truncate(true).open(cluster.log()?).map_err(failed)?;
    let mut command = Command::new(std::env::current_exe().map_err(failed)?);
    command.arg("keep").arg("--run").arg(directory.path()).args(["--name", name, "--backend", backend]);
    command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed)?).stderr(log.try_clone().map_err(failed)?);
    // The daemon must outlive the terminal and not receive its signals.
    let mut daemon = command.process_group(0).spawn().map_err(failed)?;
    cluster.daemon = ProcessIdentity::from_pid(daemon.id()).map_err(failed)?.to_string();
    loop {
        if cluster.socket()?.exists()
            && let Ok(StatusReply { .. }) = cluster.request(&ClusterRequest::Status)
        {
            return Ok(cluster);
        }
        if let Some(status) = daemon.try_wait().map_err(failed)? {
            let mut output = Vec::new();
            log.rewind().and_then(|()| log.read_to_end(&mut output)).map_err(failed)?;
            cluster.unregister()?;
            let output = String::from_utf8_lossy(&output);
            return Err(Failure::Infrastructure(format!("{name} failed to start ({status}):\n{}", output.trim_end())));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn registry_entry(engine: &Engine, directory: &RunDir, name: &str, daemon: u32) -> Result<RegisteredCluster, Failure> {
    let scenario = scenario::stored(engine, directory)?.name;
    let daemon =
        ProcessIdentity::from_pid(daemon).map_err(|e| Failure::infrastructure("cannot read /proc", e))?.to_string();
    Ok(RegisteredCluster { name: name.into(), scenario, directory: directory.path().into(), daemon })
}

/// Whether a cluster's daemon is attached to a terminal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DaemonMode {
    /// Runs in the user's terminal and shows progress.
    Foreground {
        /// Whether to hide the progress line.
        quiet: bool,
    },
    /// Runs detached, with its output in a log file.
    Background,
}

/// Runs a cluster until it is shut down, and then checks its history.
pub fn run_cluster(
    engine: &Engine,
    directory: &RunDir,
    name: &str,
    backend: &str,
    mode: DaemonMode,
) -> Result<RunResults, Failure> {
    let quiet = mode != DaemonMode::Foreground { quiet: false };
    let mut scenario = scenario::with_secrets(engine, directory)?;
    // `duress up` has just stored the user's own scenario.
    duress_engine::assemble::allow_programs(&mut scenario);
    let cluster = registry_entry(engine, directory, name, std::process::id())?;
    match std::fs::remove_file(cluster.socket()?) {
        Err(e) if e.kind() != ErrorKind::NotFound => {
            return Err(Failure::infrastructure("cannot remove the old control socket", e));
        }
        _ => cluster.register()?,
    }
    let socket = cluster.socket()?;
    let options = real::LaunchOptions { control_socket: Some(&socket), quiet, ..real::LaunchOptions::QUIET };
    let rerun_command = record_command(directory);
    let checked =
        real::execute(engine, real::backend(engine, backend)?, directory, &scenario, options, &mut |checked| {
            html::page(engine, checked, directory, &scenario, &rerun_command);
        });
    // A caller that waits for the shutdown reads the stored results. A failed background cluster stays registered, so
    // that a later command can report the failure.
    if checked.is_ok() || mode != DaemonMode::Background {
        cluster.unregister()?;
    }
    checked
}

/// The command that converts the run's manual faults into a scenario.
fn record_command(directory: &RunDir) -> String {
    format!("{} record {}", program::name(), shell_path(directory.path()))
}

/// The verdict that sets the exit code of a shutdown. A cluster that served too few operations for a verdict counts as
/// valid. Anything that should have been examined and was not leaves the verdict unknown.
pub fn shutdown_verdict(Decision { results, unmet, .. }: &Decision) -> Verdict {
    let is_idleness = |unmet: &Unmet| match &unmet.obligation {
        Obligation::Input { .. } | Obligation::FaultsExercised => true,
        Obligation::Limit { name } => name == "min_ok",
        _ => false,
    };
    match results.verdict {
        Verdict::Unknown if results.class != Some(Class::Infrastructure) && unmet.iter().all(is_idleness) => {
            Verdict::Valid
        }
        verdict => verdict,
    }
}

/// Time allowed for recovery, final reads and checking.
fn shutdown_timeout(engine: &Engine, cluster: &RegisteredCluster) -> Duration {
    let limits = cluster
        .run()
        .and_then(|run| scenario::stored(engine, &run))
        .map(|scenario| scenario.limits)
        .unwrap_or_default();
    // The history and the logs have a checking budget each.
    cluster.scaled(SHUTDOWN_MARGIN) + (limits.recovery + limits.check_time) * 2
}

/// Stops a cluster, waits for its daemon to exit, and returns its results if they are conclusive.
pub fn stop(engine: &Engine, cluster: &RegisteredCluster) -> Result<Option<Decision>, Failure> {
    registry::clear_context(&cluster.name)?;
    let was_up = cluster.is_up();
    if was_up {
        let timeout = shutdown_timeout(engine, cluster);
        cluster.request::<()>(&ClusterRequest::End)?;
        if !cluster.wait_for_exit(timeout) {
            return Err(Failure::Infrastructure(format!("{} did not stop within {timeout:?}", cluster.name)));
        }
    }
    let results = if was_up && cluster.has_completed() {
        cluster.results()
    } else {
        cluster.unregister()?;
        // The run was not fully checked, so only a violation is conclusive.
        cluster.results().filter(|decision| decision.results.verdict == Verdict::Invalid)
    };
    Ok(results)
}

#[cfg(test)]
mod tests {
    use duress_checker_api::decide;
    use duress_checker_api::evidence::Evidence;

    use super::*;

    #[test]
    fn only_an_idle_cluster_exits_with_zero_when_unknown() {
        let checker = || String::from("linearizable");
        for (obligation, class, expected) in [
            (Obligation::Limit { name: "min_ok".into() }, Class::Unavailable, Verdict::Valid),
            (Obligation::Input { checker: checker() }, Class::Inconclusive, Verdict::Valid),
            (Obligation::FaultsExercised, Class::Inconclusive, Verdict::Valid),
            (Obligation::Input { checker: checker() }, Class::Infrastructure, Verdict::Unknown),
            (Obligation::Budget { checker: checker() }, Class::Inconclusive, Verdict::Unknown),
            (Obligation::Updates { workload: "register".into() }, Class::Inconclusive, Verdict::Unknown),
            (Obligation::FaultsVerified, Class::Inconclusive, Verdict::Unknown),
            (Obligation::Recovery, Class::Unavailable, Verdict::Unknown),
            (Obligation::ReadBack, Class::Inconclusive, Verdict::Unknown),
        ] {
            let evidence = Evidence::new(obligation.clone(), Some("Unmet.".into())).with_class(class);
            let decision = decide(&[], vec![duress_checker_api::Report::silent("any").with(evidence)]);
            assert_eq!(shutdown_verdict(&decision), expected, "{obligation}");
        }
    }
}
