//! The entry point of a run: creates the history, deploys the cluster and watches for harness failures.

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use duress_core::history::recovery::LowDiskSpace;
use duress_core::history::{EventKind, TypedFact};
use duress_deploy_api::{Backend, DeployOptions, Deployment, HostSpec};
use duress_lifecycle::{Lifecycle, Profile, header};
use duress_workload_api::Generator;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::capabilities::is_simulated;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::nemesis::Nemesis;
use crate::phases::Driver;
use crate::tasks;
use crate::{Progress, RealRunSummary, Recorder, RunError, RunPlan, StopSignal, Target, capabilities, panics};

/// How many replies of client hosts may wait for the controller. When the queue is full, the hosts' control
/// channels are not read until it has room.
const MAX_QUEUED_REPLIES: usize = 4096;
/// With less free space, a program can fill the disk and delete its file again between two polls.
const MIN_FREE_BYTES: u64 = 64 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Executes a run. Must be called on a current-thread tokio runtime, in a process that the backend has
/// [prepared](Backend::prepare).
///
/// # Errors
/// If the backend does not support the plan, nothing is started. If the harness or the infrastructure fails, the
/// history file holds the events so far.
pub fn run(
    plan: RunPlan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    progress: Progress,
    stop: StopSignal,
) -> Pin<Box<dyn Future<Output = Result<RealRunSummary, RunError>> + '_>> {
    // Boxed, so that crates that await the run don't compile it again.
    Box::pin(run_recorded(plan, backend, target, generator, progress, stop))
}

async fn run_recorded(
    mut plan: RunPlan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    progress: Progress,
    stop: StopSignal,
) -> Result<RealRunSummary, RunError> {
    capabilities::check(backend, &plan.placement, &plan.config.schedule, plan.config.heal_first.is_some())?;
    // A script has microseconds, and the script of a plan's faults must give the same simulated run.
    for time in plan.config.schedule.iter_mut().flat_map(|timed| [&mut timed.at, &mut timed.duration]) {
        *time = Duration::new(time.as_secs(), time.subsec_micros() * 1_000);
    }
    let history = plan.directory.join("history.jsonl");
    let recorder = match plan.online_checker.take() {
        None if is_simulated(backend) => Recorder::create_synchronous(&history)?,
        online_checker => Recorder::create(&history, online_checker)?,
    };
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    recorder.record(EventKind::Header(header(&plan.config, u64::try_from(now.as_millis()).unwrap_or(u64::MAX))));
    let result = tokio::select! {
        // Panics are polled first, so that a run never completes after one.
        biased;
        panic = panics::next() => Err(RunError::Harness(format!("internal error in Duress: a task {panic}"))),
        result = deploy_and_run(&mut plan, backend, target, generator, &recorder, progress, stop) => result,
        // Further events would be lost. The deployment ends with this process.
        () = recorder.broken() => Err(RunError::Harness("the history writer has stopped".into())),
    };
    recorder.finish().map_err(|source| RunError::History { directory: plan.directory.clone(), source })?;
    result
}

async fn deploy_and_run(
    plan: &mut RunPlan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    recorder: &Recorder,
    progress: Progress,
    stop: StopSignal,
) -> Result<RealRunSummary, RunError> {
    let began = Instant::now();
    let site = deploy(plan, backend)?;
    let (client_frames, frames) = mpsc::channel(MAX_QUEUED_REPLIES);
    let (waker, wakeups) = mpsc::unbounded_channel();
    let cluster = Cluster::start(site, target, recorder.clone(), plan, client_frames, waker, is_simulated(backend))?;
    // The simulator sees each write that fails.
    if !is_simulated(backend) {
        tasks::spawn(watch_disk_space(recorder.clone(), plan.directory.clone()));
    }
    let clients = Clients::new(cluster.clone(), progress.clone(), plan);
    tasks::spawn(clients.clone().listen(frames));
    let nemesis = Nemesis::new(cluster.clone(), clients.clone(), progress.clone(), plan, is_simulated(backend));
    let driver = Driver {
        control: plan.control.take(),
        plan,
        backend,
        lifecycle: Lifecycle::new(&plan.config, Profile::REAL).with_rounds(plan.rounds.count()),
        began,
        nemesis,
        cluster: cluster.clone(),
        clients,
        generator: Arc::new(Mutex::new(generator)),
        commands: None,
        progress,
        stop,
        summary: RealRunSummary::default(),
    };
    tokio::select! {
        biased;
        // The target is not blamed for its behaviour after the infrastructure loses a host.
        lost = wait_for_lost_host(&cluster), if !is_simulated(backend) => Err(lost),
        ended = driver.run(wakeups) => ended,
    }
}

/// Creates the hosts of a run.
pub(crate) fn deploy(plan: &RunPlan, backend: &dyn Backend) -> Result<Box<dyn Deployment>, RunError> {
    let nodes = plan.config.nodes.iter().map(|name| HostSpec::node(name.as_str()));
    let hosts: Vec<_> = nodes.chain(plan.config.clients.iter().map(|name| HostSpec::new(name.as_str()))).collect();
    let options = DeployOptions {
        seed: plan.config.seed.derive("fabric"),
        capture: plan.capture.clone(),
        directory: plan.directory.clone(),
        places: plan.placement.clone(),
        disks: plan.control.is_some() || plan.has_disk_faults(),
    };
    Ok(backend.up(&hosts, &options)?)
}

/// Waits until the site loses a host, which may never happen.
async fn wait_for_lost_host(cluster: &Cluster) -> RunError {
    loop {
        if let Err(lost) = cluster.site.is_whole() {
            return lost.into();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Records the first moment at which the run's own disk is nearly full, so that the target is not blamed for it.
async fn watch_disk_space(recorder: Recorder, directory: PathBuf) {
    // Some file systems report no size.
    while let Ok(disk) = nix::sys::statvfs::statvfs(&directory)
        && disk.blocks() > 0
    {
        let free_bytes = disk.blocks_available().saturating_mul(disk.fragment_size());
        if free_bytes < MIN_FREE_BYTES {
            recorder.record(LowDiskSpace { free_bytes }.about(&"controller".into()));
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
