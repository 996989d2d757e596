//! Starts the controller process, waits for it, and checks the history that it recorded.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use duress_checker_api::{Class, Verdict};
use duress_core::history::TypedFact;
use duress_core::history::recovery::LowDiskSpace;
use duress_deploy_api::view::Surroundings;
use duress_deploy_api::{Backend, SandboxHandle};
use duress_health::maelstrom::has_uninitialized_node;
use duress_scenario::Scenario;

use super::control::Subject;
use super::isolation::{self, Confirmation, FirstResult, Repetition};
use super::prepared::{Prepared, PreparedDisks};
use super::view::StoredView;
use super::{refusals, workers};
use crate::assemble::Scope;
use crate::fingerprint::FileRecorder;
use crate::program_sim::{self, RunFingerprint, SimulationOptions};
use crate::{Engine, Failure, Interrupt, Interruption, RunDir, RunResults, SIM, check, event_stream, exit};

/// The options of a real run that are not part of its scenario.
#[derive(Clone, Copy, Debug)]
pub struct LaunchOptions<'h> {
    /// Whether to suppress progress output.
    pub quiet: bool,
    /// Whether to end the main phase at the first violation.
    pub stop_on_violation: bool,
    /// Whether to capture all frames.
    pub pcap: bool,
    /// The control socket of a long-running cluster.
    pub control_socket: Option<&'h Path>,
    /// The part of the scenario that the run is held to.
    pub scope: Scope,
    /// The inputs that [`execute`] takes from a recorded run, and not from the caller.
    pub surroundings: Option<&'h Surroundings>,
    /// Whether the run only explains another, and so needs no file that the other has not used.
    pub is_control: bool,
}

impl LaunchOptions<'_> {
    /// A run to completion without progress output.
    pub const QUIET: LaunchOptions<'static> = LaunchOptions {
        quiet: true,
        stop_on_violation: false,
        pcap: false,
        control_socket: None,
        scope: Scope::AsWritten,
        surroundings: None,
        is_control: false,
    };
}

/// Executes and checks the run of `scenario` in `directory`. `show` receives the results even if the run
/// failed. A simulation that is invalid or aborted is confirmed by an isolated one.
pub fn execute(
    engine: &Engine,
    backend: &dyn Backend,
    directory: &RunDir,
    scenario: &Scenario,
    options: LaunchOptions<'_>,
    show: &mut dyn FnMut(&RunResults),
) -> Result<RunResults, Failure> {
    // The daemon of a long-running cluster did not create its directory, so it holds no lock yet.
    let _active = crate::run_dir::lock_active(directory.path());
    let prepared = &PreparedDisks::new(directory.path());
    if backend.name() == SIM {
        program_sim::configure(directory, &SimulationOptions { lookups: true, ..program_sim::options(directory) })?;
    }
    let surroundings = &options.surroundings.cloned().unwrap_or_default();
    let launch = Launch { engine, backend, directory, scenario, options, prepared, surroundings };
    let mut execution = launch.run()?;
    // An outage is repeated too, because only the events of a repetition show what the threads wait for.
    let first = FirstResult::of(&execution.checked);
    if execution.confirmation == Confirmation::Missing
        && (first == FirstResult::Failed || isolation::is_suspect(directory, &execution.checked))
        && let Repetition::Replaced(isolated) = launch.confirm(first, &|| false)?
    {
        execution = isolated;
    }
    execution.checked.iter().for_each(show);
    execution.into_results()
}

/// A run with its directory.
pub(super) struct Launch<'a> {
    pub(super) engine: &'a Engine,
    pub(super) backend: &'a dyn Backend,
    pub(super) directory: &'a RunDir,
    pub(super) scenario: &'a Scenario,
    pub(super) options: LaunchOptions<'a>,
    pub(super) prepared: &'a PreparedDisks,
    pub(super) surroundings: &'a Surroundings,
}

/// A run that has ended.
pub(super) struct Execution {
    checked: Result<RunResults, Failure>,
    /// The failure of the controller, after which the results serve only for diagnosis.
    failure: Option<Failure>,
    pub(super) confirmation: Confirmation,
}

impl Execution {
    pub(super) fn into_results(self) -> Result<RunResults, Failure> {
        self.failure.map_or(self.checked, Err)
    }
}

fn is_interrupted(execution: &Result<Execution, Failure>) -> bool {
    match execution.as_ref().and_then(|execution| execution.checked.as_ref()) {
        Ok(checked) => checked.interrupted,
        Err(failure) => matches!(failure, Failure::Interrupted(_)),
    }
}

/// The controller's exit status, and the stop requests of its run.
type Ended = (ExitStatus, Arc<StopRequests>);

impl Launch<'_> {
    /// Executes and checks the run once.
    pub(super) fn run(&self) -> Result<Execution, Failure> {
        let ended = self.run_controller(self.directory)?;
        self.check(ended, Confirmation::of(self.directory))
    }

    /// Repeats a finished run in isolation, and checks the repetition if it replaces the run.
    pub(super) fn confirm(
        &self,
        first: FirstResult,
        is_abandoned: &dyn Fn() -> bool,
    ) -> Result<Repetition<Execution>, Failure> {
        let run = |repetition: &RunDir| self.run_controller(repetition).inspect(|(_, stops)| _ = stops.finished());
        match isolation::repeat(self.engine, self.directory, first, self.surroundings, is_abandoned, run)? {
            Repetition::Kept(confirmation) => Ok(Repetition::Kept(confirmation)),
            Repetition::Replaced(ended) => self.check(ended, Confirmation::Replaced).map(Repetition::Replaced),
        }
    }

    /// Checks a run, and checks it again if control runs have added to its evidence.
    fn check(&self, ended: Ended, confirmation: Confirmation) -> Result<Execution, Failure> {
        let execution = self.examine(ended.clone(), confirmation);
        if is_interrupted(&execution) {
            return execution;
        }
        let execute = |backend: &dyn Backend, directory: &RunDir, scenario: &Scenario, scope: Scope| {
            let options = LaunchOptions { scope, is_control: true, ..LaunchOptions::QUIET };
            let control = Launch { backend, directory, scenario, options, ..*self };
            let ended = control.run_controller(directory);
            let execution = ended.and_then(|ended| control.examine(ended, Confirmation::Confirmed));
            if is_interrupted(&execution) {
                return Err(Failure::Interrupted("a control run was interrupted, so the run has no verdict".into()));
            }
            Ok(execution.and_then(Execution::into_results).ok())
        };
        let &Launch { engine, backend, directory, scenario, .. } = self;
        let subject = Subject { engine, backend, directory, scenario, execute: &execute };
        let complete = execution.as_ref().ok().filter(|execution| execution.failure.is_none());
        let checked = complete.and_then(|execution| execution.checked.as_ref().ok());
        let mut has_evidence = refusals::blame(&subject, checked.map(|checked| checked.results.verdict))?;
        // Another violation usually has the same cause. No run is comparable to that of a long-running cluster.
        let needs_control = !has_evidence && self.options.control_socket.is_none();
        if let Some(checked) = checked.filter(|checked| needs_control && checked.results.verdict != Verdict::Invalid) {
            has_evidence = workers::blame(&subject, checked)?;
        }
        if has_evidence { self.examine(ended, confirmation) } else { execution }
    }

    fn examine(&self, (mut status, stops): Ended, confirmation: Confirmation) -> Result<Execution, Failure> {
        let &Launch { engine, directory, scenario, options, .. } = self;
        if let Some(record) = program_sim::record(directory) {
            duress_real_run::recover_history(&directory.history())
                .map_err(|e| Failure::infrastructure("cannot complete the history", e))?;
            RunFingerprint::store(directory, &record, self.surroundings)?;
            if record.aborted.is_some() || record.stopped || !record.refusals.needed.is_empty() {
                // The supervisor ended the controller, and the results will give the reason.
                status = ExitStatus::default();
                // `duress check` recognizes a run by its history.
                _ = std::fs::File::create_new(directory.history());
            }
        }
        if status.code() == Some(exit::USAGE.into()) {
            stops.finished();
            let log = directory.log();
            return Err(Failure::Usage(format!("the run stopped before its workload; see {}", log.display())));
        }
        // Check a failed run too, to help with diagnosis.
        let mut checked = check::store_in_scope(engine, directory, scenario, options.scope);
        // The first stop request is the normal end of a long-running cluster.
        let interrupted = stops.finished() > u32::from(options.control_socket.is_some());
        if let Ok(checked) = &mut checked {
            checked.interrupted = interrupted;
            if program_sim::options(directory).trace {
                event_stream::write_trace(checked.stream(), directory)
                    .map_err(|e| Failure::infrastructure("cannot write the trace", e))?;
            }
            if !status.success() && checked.run().is_some_and(|run| has_uninitialized_node(&run)) {
                status = ExitStatus::default();
            }
            if !status.success() && !interrupted && checked.results.verdict == Verdict::Unknown {
                // The harness failed, so the unavailability is not the target's fault.
                checked.decision.results.class = Some(Class::Infrastructure);
                check::store(engine, directory, &checked.decision);
            }
        }
        // A controller that the user killed is not an infrastructure failure.
        if !status.success() && interrupted {
            checked =
                checked.map_err(|e| Failure::Interrupted(format!("the run was interrupted and has no verdict: {e}")));
        }
        let mut failure = (!status.success() && !interrupted).then(|| {
            // On a full disk the log is empty, and the controller has printed the error itself.
            let log = directory.log();
            let hint = match std::fs::metadata(&log).is_ok_and(|log| log.len() > 0) {
                true => format!("see {}", log.display()),
                false => "see the error above".into(),
            };
            Failure::Infrastructure(format!("the run failed (the controller ended with {status}); {hint}"))
        });
        if let Ok(checked) = &checked
            && checked.results.class == Some(Class::Infrastructure)
            && checked.run().is_some_and(|run| !LowDiskSpace::all(run.events).is_empty())
        {
            failure.get_or_insert(Failure::Infrastructure("the disk of the run directory is nearly full".into()));
        }
        Ok(Execution { checked, failure, confirmation })
    }

    /// Carries out the run in `directory`, which has the scenario's secrets only meanwhile.
    fn run_controller(&self, directory: &RunDir) -> Result<Ended, Failure> {
        let yaml = self.scenario.to_yaml();
        if self.backend.name() != SIM && !self.options.is_control {
            FileRecorder::of(self.engine).add_project()?;
        }
        directory.hand_over(&yaml)?;
        let ended = self.prepare_and_enter(directory);
        duress_secrets::run::keep_recorded(directory.path(), &yaml)
            .map_err(|e| Failure::infrastructure("cannot remove the secrets from the run directory", e))?;
        FileRecorder::of(self.engine).add_run(directory)?;
        ended
    }

    /// Carries out the run in `directory`, from prepared disks if it can have some.
    fn prepare_and_enter(&self, directory: &RunDir) -> Result<Ended, Failure> {
        super::images::pin(self.engine, self.backend, self.scenario, directory)?;
        if self.backend.name() != SIM {
            return self.enter(directory, directory, false);
        }
        let options = program_sim::options(directory);
        let prepare = |preparation: &RunDir| {
            let (status, stops) = self.enter(preparation, directory, true)?;
            if stops.count.load(Ordering::SeqCst) > 0 {
                return Ok(Err((status, stops)));
            }
            stops.finished();
            Ok(Ok(status.success()))
        };
        let preparation = match self.prepared.get(self.engine, (self.scenario, &options), prepare)? {
            Prepared::Ready(preparation) => preparation,
            Prepared::InPlace => return self.enter(directory, directory, false),
            Prepared::Interrupted(ended) => return Ok(ended),
        };
        let prepared = Some(preparation.path().to_owned());
        program_sim::configure(directory, &SimulationOptions { prepared, ..options.clone() })?;
        let ended = self.enter(directory, directory, false);
        // The stored run outlasts the preparation.
        program_sim::configure(directory, &options)?;
        ended
    }

    /// Starts the controller of `run` in the backend's sandbox, and waits for it. Requests to stop `owner` reach it.
    fn enter(&self, run: &RunDir, owner: &RunDir, is_preparation: bool) -> Result<Ended, Failure> {
        let &Launch { engine, backend, options, .. } = self;
        let directory = run.path();
        crate::files::write(&directory.join(RunDir::BACKEND), format!("{}\n", backend.name()).as_bytes())?;
        let mut args: Vec<OsString> =
            vec!["inside".into(), "--run".into(), directory.into(), "--backend".into(), backend.name().into()];
        if is_preparation {
            args.push("--prepare".into());
        }
        // A preparation must not depend on the options of the run that needs it first.
        if options.stop_on_violation && !is_preparation {
            args.push("--stop-on-violation".into());
        }
        if options.pcap {
            args.push("--pcap".into());
        }
        if let Some(socket) = options.control_socket {
            args.extend(["--hand".into(), socket.into()]);
        }
        // A simulated controller must behave the same with and without a terminal.
        if options.quiet || backend.name() == SIM {
            args.push("--quiet".into());
        }
        let _view = StoredView::new(engine, self.scenario, self.surroundings, run)?;
        let controller = backend.enter(&args).map_err(|e| Failure::Infrastructure(e.to_string()))?;
        let stops =
            Arc::new(StopRequests { controller, count: 0.into(), checking: false.into(), finished: false.into() });
        engine.frontend().run_started(owner.path(), stops.clone())?;
        let wait = || stops.controller.wait();
        let status = if backend.name() == SIM { wait() } else { event_stream::stamp_logs_during(run, wait) };
        let status = status.map_err(|e| Failure::infrastructure("cannot wait for the controller", e))?;
        stops.checking.store(true, Ordering::SeqCst);
        Ok((status, stops))
    }
}

/// The stop requests of one run.
struct StopRequests {
    controller: Box<dyn SandboxHandle>,
    /// The number of requests while the cluster was up.
    count: AtomicU32,
    /// Whether the cluster is down and its history is being checked.
    checking: AtomicBool,
    /// Whether the run has finished. A later run has its own instance.
    finished: AtomicBool,
}

impl StopRequests {
    /// Marks the run as finished, and returns the number of stop requests.
    fn finished(&self) -> u32 {
        self.finished.store(true, Ordering::SeqCst);
        self.count.load(Ordering::SeqCst)
    }
}

impl Interrupt for StopRequests {
    fn interrupt(&self) -> Interruption {
        if self.finished.load(Ordering::SeqCst) {
            Interruption::Finished
        } else if self.checking.load(Ordering::SeqCst) {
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
