//! The entry point of a run: creates the history, deploys the cluster and watches for harness failures.

use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use duress_core::history::EventKind;
use duress_deploy_api::{Backend, HostSpec, Options};
use duress_lifecycle::{Lifecycle, Profile, header};
use duress_workload_api::Generator;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::nemesis::Nemesis;
use crate::phases::Driver;
use crate::{Ended, Plan, Progress, Recorder, RunError, Stop, Target, capabilities, panics};

/// How many replies of client hosts may wait for the controller. When the queue is full, the hosts' control
/// channels are not read until it has room.
const MAX_QUEUED_REPLIES: usize = 4096;

/// Executes a run. Must be called on a current-thread tokio runtime, in a process that the backend has
/// [prepared](Backend::prepare).
///
/// # Errors
/// If the backend does not support the plan, nothing is started. If the harness or the infrastructure fails, the
/// history file holds the events so far.
pub fn run(
    plan: Plan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    progress: Progress,
    stop: Stop,
) -> Pin<Box<dyn Future<Output = Result<Ended, RunError>> + '_>> {
    // Boxed, so that crates that await the run don't compile it again.
    Box::pin(carry_out(plan, backend, target, generator, progress, stop))
}

async fn carry_out(
    mut plan: Plan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    progress: Progress,
    stop: Stop,
) -> Result<Ended, RunError> {
    capabilities::check(backend, &plan.places, &plan.course.schedule, plan.course.heal_first.is_some())?;
    let recorder = Recorder::create(&plan.directory.join("history.jsonl"), plan.onlooker.take())?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    recorder.record(EventKind::Header(header(&plan.course, u64::try_from(now.as_millis()).unwrap_or(u64::MAX))));
    let result = tokio::select! {
        // Panics are polled first, so that a run never completes after one.
        biased;
        panic = panics::next() => Err(RunError::Harness(format!("a bug in Duress ended the run: it {panic}"))),
        result = go(&mut plan, backend, target, generator, &recorder, progress, stop) => result,
        // Further events would be lost. The deployment ends with this process.
        () = recorder.broken() => Err(RunError::Harness("the history's writer has ended".into())),
    };
    recorder.finish().map_err(|source| RunError::History { directory: plan.directory.clone(), source })?;
    result
}

async fn go(
    plan: &mut Plan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    recorder: &Recorder,
    progress: Progress,
    stop: Stop,
) -> Result<Ended, RunError> {
    let began = Instant::now();
    let nodes = plan.course.nodes.iter().map(|name| HostSpec::node(name.as_str()));
    let hosts: Vec<_> = nodes.chain(plan.course.clients.iter().map(|name| HostSpec::new(name.as_str()))).collect();
    let options = Options {
        seed: plan.course.seed.derive("fabric"),
        capture: plan.capture.clone(),
        directory: plan.directory.clone(),
        places: plan.places.clone(),
        disks: plan.hand.is_some() || plan.harms_disks(),
    };
    let site = backend.up(&hosts, &options)?;
    let (client_frames, frames) = mpsc::channel(MAX_QUEUED_REPLIES);
    let (waker, woken) = mpsc::unbounded_channel();
    let cluster = Cluster::start(site, target, recorder.clone(), plan, client_frames, waker)?;
    let clients = Clients::new(cluster.clone(), progress.clone(), plan);
    tokio::spawn(clients.clone().listen(frames));
    let seed = plan.course.seed.derive("nemesis");
    let driver = Driver {
        control: plan.hand.take(),
        plan,
        backend,
        lifecycle: Lifecycle::new(&plan.course, Profile::REAL),
        began,
        nemesis: Nemesis::new(cluster.clone(), clients.clone(), progress.clone(), seed, plan.sabotage.clone()),
        cluster: cluster.clone(),
        clients,
        generator: Arc::new(Mutex::new(generator)),
        progress,
        stop,
        ended: Ended::default(),
    };
    tokio::select! {
        biased;
        // The target is not blamed for its behaviour after the infrastructure loses a host.
        lost = a_host_is_lost(&cluster) => Err(lost),
        ended = driver.run(woken) => ended,
    }
}

/// Waits until the site loses a host, which may never happen.
async fn a_host_is_lost(cluster: &Cluster) -> RunError {
    loop {
        if let Err(lost) = cluster.site.is_whole() {
            return lost.into();
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
