//! The controller inside its sandbox, which executes the scenario of a run directory.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_core::history::Phase;
use duress_engine::real::{Controller, LaunchOptions};
use duress_engine::signals::Signals;
use duress_engine::{Failure, RunDir};
use duress_real_run::{ControlRequest, Progress};
use indicatif::{ProgressBar, ProgressStyle};
use tracing_subscriber::fmt::writer::MakeWriterExt;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::frontend::engine;
use crate::log_filter;

#[derive(Debug, Args)]
pub(crate) struct ControllerArgs {
    /// The run directory, with its scenario.yaml
    #[arg(long)]
    pub(crate) run: PathBuf,
    /// The backend that started this process
    #[arg(long)]
    pub(crate) backend: String,
    /// Hide progress
    #[arg(long)]
    pub(crate) quiet: bool,
    /// End the main phase at the first violation
    #[arg(long)]
    pub(crate) stop_on_violation: bool,
    /// Capture every frame
    #[arg(long)]
    pub(crate) pcap: bool,
    /// Only run the nodes' `prepare` steps
    #[arg(long)]
    pub(crate) prepare: bool,
    /// Serve the control protocol of a long-running cluster on this socket
    #[arg(long)]
    pub(crate) hand: Option<PathBuf>,
}

pub(crate) fn run_controller(args: &ControllerArgs) -> Result<ExitCode, Failure> {
    let backend =
        engine().backend(&args.backend).ok_or_else(|| Failure::Usage(format!("unknown backend {:?}", args.backend)))?;
    // The simulator's supervisor runs inside `prepare`. It must not write to the log of the controller that it supervises.
    let supervisor_log = log_filter::stderr_subscriber().map(SubscriberInitExt::set_default);
    backend.prepare().map_err(|e| Failure::Infrastructure(e.to_string()))?;
    drop(supervisor_log);
    let directory = RunDir::open(&args.run)
        .map_err(|e| Failure::infrastructure(&format!("cannot open {}", args.run.display()), e))?;
    log_to(&directory, !args.quiet)?;
    let options = LaunchOptions { stop_on_violation: args.stop_on_violation, pcap: args.pcap, ..LaunchOptions::QUIET };
    // Each hash map changes its thread's later hash keys, which also seed tokio's choices. Reading the scenario on another
    // thread keeps a simulated run independent of the length of its script.
    let prepared = std::thread::scope(|scope| {
        let reader = std::thread::Builder::new().stack_size(8 << 20);
        reader.spawn_scoped(scope, || Controller::new(engine(), &directory, options)).map(|reader| reader.join())
    });
    let prepared = prepared.map_err(|e| Failure::infrastructure("cannot start a thread", e))?;
    let mut controller = prepared.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
    if args.prepare {
        return controller.prepare_nodes(backend).map(|()| ExitCode::SUCCESS);
    }
    let progress = Progress::default();
    // A long-running cluster has no planned duration.
    let time = args.hand.is_none().then_some(controller.scenario().duration);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Failure::infrastructure("cannot start the runtime", e))?;
    runtime.block_on(async {
        let (stop, stopped) = tokio::sync::watch::channel(false);
        let mut control = args
            .hand
            .as_ref()
            .map(|socket| duress_operate::server::attach(engine(), socket, &directory, &mut controller))
            .transpose()?;
        let listening = Signals::listen();
        tokio::spawn(async move {
            // A signal may have arrived before the handler was installed.
            if backend.interrupted() {
                stop.send_replace(true);
            }
            let Ok(mut signals) = listening else { return };
            loop {
                signals.next().await;
                // The first signal shuts a long-running cluster down normally, and a second interrupts it.
                if control.take().is_none_or(|control| control.try_send(ControlRequest::End).is_err()) {
                    stop.send_replace(true);
                }
            }
        });
        let progress_task = (!args.quiet && std::io::stderr().is_terminal())
            .then(|| tokio::spawn(show_progress(progress.clone(), time)));
        let ended = controller.run(backend, progress, stopped).await;
        if let Some(progress_task) = progress_task {
            progress_task.abort();
            // Wait until the task has cleared its progress line.
            let _ = progress_task.await;
        }
        ended
    })?;
    Ok(ExitCode::SUCCESS)
}

fn log_to(directory: &RunDir, shows_notices: bool) -> Result<(), Failure> {
    let file = std::fs::File::options().create(true).append(true).open(directory.log());
    let file = file.map_err(|e| Failure::infrastructure("cannot open duress.log", e))?;
    let filter = log_filter::current();
    let lines = tracing_subscriber::fmt::layer().with_writer(std::sync::Mutex::new(file)).with_ansi(false);
    let notices = std::io::stderr.with_filter(|event| event.target() == duress_real_run::NOTICES);
    let notices =
        tracing_subscriber::fmt::layer().with_writer(notices).with_ansi(false).with_target(false).without_time();
    tracing_subscriber::registry().with(lines).with(shows_notices.then_some(notices)).with(filter).init();
    Ok(())
}

/// Shows a live progress line, and prints a line whenever a fault starts or is healed.
async fn show_progress(progress: Progress, time: Option<Duration>) {
    let bar = ProgressBar::new_spinner();
    bar.set_style(
        ProgressStyle::with_template("{spinner} {wide_msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()),
    );
    let guard = ClearOnDrop(bar.clone());
    let mut began = None;
    let mut faults: Vec<String> = Vec::new();
    let mut last = (tokio::time::Instant::now(), 0);
    let mut rate = 0.0;
    loop {
        let snapshot = progress.snapshot();
        if snapshot.phase == Some(Phase::Main) && began.is_none() {
            began = Some(tokio::time::Instant::now());
        }
        let elapsed = began.map_or(Duration::ZERO, |began| began.elapsed());
        for healed in faults.iter().filter(|fault| !snapshot.faults.contains(fault)) {
            bar.println(format!("{:>6.1}s  healed  {healed}", elapsed.as_secs_f64()));
        }
        for new in snapshot.faults.iter().filter(|fault| !faults.contains(fault)) {
            bar.println(format!("{:>6.1}s  FAULT   {new}", elapsed.as_secs_f64()));
        }
        faults = snapshot.faults;
        let total = snapshot.ok + snapshot.fail + snapshot.info;
        if last.0.elapsed() >= Duration::from_millis(500) {
            rate = (total - last.1) as f64 / last.0.elapsed().as_secs_f64();
            last = (tokio::time::Instant::now(), total);
        }
        let phase = match snapshot.phase {
            None => "deploying".to_string(),
            Some(Phase::Main) => match time {
                Some(time) => format!("{:.1}s of {}s", elapsed.as_secs_f64(), time.as_secs_f64()),
                None => format!("up for {:.0}s", elapsed.as_secs_f64()),
            },
            Some(Phase::Recovery) => "waiting for recovery".into(),
            Some(Phase::Final) => "final reads".into(),
            Some(Phase::End) => "stopping".into(),
        };
        let active = if faults.is_empty() { "no faults".to_string() } else { faults.join("; ") };
        bar.set_message(format!(
            "{phase} | {} ok, {} fail, {} info, {rate:.0}/s | {active}",
            snapshot.ok, snapshot.fail, snapshot.info
        ));
        bar.tick();
        tokio::time::sleep(Duration::from_millis(100)).await;
        let _ = &guard;
    }
}

/// Clears the progress line when its task ends or is aborted.
struct ClearOnDrop(ProgressBar);

impl Drop for ClearOnDrop {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}
