//! Starts the controller process, waits for it, and checks the history that it recorded.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use duress_checker_api::{Class, Verdict};
use duress_deploy_api::{Backend, Inside};
use duress_scenario::Scenario;

use crate::{Engine, Failure, Interrupt, Interruption, Judged, RunDir, check, exit};

/// The options of a real run that are not part of its scenario.
#[derive(Clone, Copy, Debug)]
pub struct How<'h> {
    /// Whether to suppress progress output.
    pub quiet: bool,
    /// Whether to end the main phase at the first violation.
    pub stop_on_violation: bool,
    /// Whether to capture all frames.
    pub pcap: bool,
    /// The control socket of a long-running cluster.
    pub hand: Option<&'h Path>,
}

impl How<'_> {
    /// A run to completion without progress output.
    pub const QUIET: How<'static> = How { quiet: true, stop_on_violation: false, pcap: false, hand: None };
}

/// Executes and checks the run whose scenario is stored in `directory`. `show` receives the results even if the run
/// failed.
pub fn carry_out(
    engine: &Engine,
    backend: &dyn Backend,
    directory: &RunDir,
    scenario: &Scenario,
    how: How<'_>,
    show: impl FnOnce(&Judged),
) -> Result<Judged, Failure> {
    let (status, stops) = inside(engine, backend, directory.path(), how)?;
    if status.code() == Some(exit::USAGE.into()) {
        stops.over();
        let log = directory.log();
        return Err(Failure::Usage(format!("the scenario is misconfigured; the reason is in {}", log.display())));
    }
    // Check a failed run too, to help with diagnosis.
    let mut judged = check::judge(engine, directory, scenario);
    // The first stop request is the normal end of a long-running cluster.
    let interrupted = stops.over() > u32::from(how.hand.is_some());
    if let Ok(judged) = &mut judged {
        judged.interrupted = interrupted;
        if !status.success() && !interrupted && judged.results.verdict == Verdict::Unknown {
            // The harness failed, so the unavailability is not the target's fault.
            judged.results.class = Some(Class::Infrastructure);
            check::store(engine, directory, &judged.results);
        }
        show(judged);
    }
    // A controller that the user killed is not an infrastructure failure.
    if !status.success() && interrupted {
        return judged.map_err(|e| Failure::Interrupted(format!("the run was interrupted, and nothing is known: {e}")));
    }
    if !status.success() {
        // On a full disk the log is empty, and the controller has printed the error itself.
        let log = directory.log();
        let told = match std::fs::metadata(&log).is_ok_and(|log| log.len() > 0) {
            true => format!("its log is {}", log.display()),
            false => "it has said why above".into(),
        };
        return Err(Failure::Infrastructure(format!(
            "the run could not be carried out (the harness ended with {status}); {told}"
        )));
    }
    judged
}

/// Starts the controller in the backend's sandbox, and waits for it.
fn inside(
    engine: &Engine,
    backend: &dyn Backend,
    directory: &Path,
    how: How<'_>,
) -> Result<(ExitStatus, Arc<Stops>), Failure> {
    let mut args: Vec<OsString> =
        vec!["inside".into(), "--run".into(), directory.into(), "--world".into(), backend.name().into()];
    if how.stop_on_violation {
        args.push("--stop-on-violation".into());
    }
    if how.pcap {
        args.push("--pcap".into());
    }
    if let Some(socket) = how.hand {
        args.extend(["--hand".into(), socket.into()]);
    }
    if how.quiet || !std::io::stderr().is_terminal() {
        args.push("--quiet".into());
    }
    let controller = backend.enter(&args).map_err(|e| Failure::Infrastructure(e.to_string()))?;
    let stops = Arc::new(Stops { controller, count: 0.into(), judging: false.into(), over: false.into() });
    engine.frontend().run_started(directory, stops.clone())?;
    let status = stops.controller.wait().map_err(|e| Failure::infrastructure("can't wait for the harness", e))?;
    stops.judging.store(true, Ordering::SeqCst);
    Ok((status, stops))
}

/// The stop requests of one run.
struct Stops {
    controller: Box<dyn Inside>,
    /// The number of requests while the cluster was up.
    count: AtomicU32,
    /// Whether the cluster is down and its history is being checked.
    judging: AtomicBool,
    /// Whether the run has finished. A later run has its own instance.
    over: AtomicBool,
}

impl Stops {
    /// Marks the run as finished, and returns the number of stop requests.
    fn over(&self) -> u32 {
        self.over.store(true, Ordering::SeqCst);
        self.count.load(Ordering::SeqCst)
    }
}

impl Interrupt for Stops {
    fn interrupt(&self) -> Interruption {
        if self.over.load(Ordering::SeqCst) {
            Interruption::Finished
        } else if self.judging.load(Ordering::SeqCst) {
            Interruption::Checking
        } else if self.count.fetch_add(1, Ordering::SeqCst) == 0 {
            let _ = self.controller.interrupt();
            Interruption::Stopping
        } else {
            let _ = self.controller.kill();
            Interruption::Killed
        }
    }
}
