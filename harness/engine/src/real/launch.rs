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

/// How a run is carried out, apart from its scenario.
#[derive(Clone, Copy, Debug)]
pub struct How<'h> {
    /// Show nothing while it goes on.
    pub quiet: bool,
    /// End the main phase when a violation shows.
    pub stop_on_violation: bool,
    /// Capture every frame.
    pub pcap: bool,
    /// The socket on which the cluster listens to whoever keeps it, until it is told to end.
    pub hand: Option<&'h Path>,
}

impl How<'_> {
    /// To its end, without a word.
    pub const QUIET: How<'static> = How { quiet: true, stop_on_violation: false, pcap: false, hand: None };
}

/// Carries out the run of a directory that holds its scenario, and judges it; `show` sees the
/// judgement even if the run was not carried out to its end.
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
    // A run that could not be carried out is judged all the same, for whoever looks into it.
    let mut judged = check::judge(engine, directory, scenario);
    // The first is how whoever keeps a cluster ends it.
    let interrupted = stops.over() > u32::from(how.hand.is_some());
    if let Ok(judged) = &mut judged {
        judged.interrupted = interrupted;
        if !status.success() && !interrupted && judged.results.verdict == Verdict::Unknown {
            // That nobody was served is not the target's fault then.
            judged.results.class = Some(Class::Infrastructure);
            check::store(engine, directory, &judged.results);
        }
        show(judged);
    }
    // Whoever kills a run knows why it could not be carried out.
    if !status.success() && interrupted {
        return judged.map_err(|e| Failure::Interrupted(format!("the run was interrupted, and nothing is known: {e}")));
    }
    if !status.success() {
        // On a full disk the log is empty; why the harness ended it has said itself.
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

/// Runs the harness where the back end has hosts, to its end.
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
    let inside = backend.enter(&args).map_err(|e| Failure::Infrastructure(e.to_string()))?;
    let stops = Arc::new(Stops { controller: inside, count: 0.into(), judging: false.into(), over: false.into() });
    engine.frontend().run_started(directory, stops.clone())?;
    let status = stops.controller.wait().map_err(|e| Failure::infrastructure("can't wait for the harness", e))?;
    stops.judging.store(true, Ordering::SeqCst);
    Ok((status, stops))
}

/// What signals have asked of a run.
struct Stops {
    controller: Box<dyn Inside>,
    /// How many there were before it was over.
    count: AtomicU32,
    /// The cluster is gone, and what it did is being judged.
    judging: AtomicBool,
    /// Everything is over; another run may follow, with stops of its own.
    over: AtomicBool,
}

impl Stops {
    /// Everything is over. Says how often the run was asked to stop.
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
