//! A run, phase by phase.

use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use duress_core::history::{EventKind, Header, Phase, Time};
use duress_deploy_api::{Backend, HostSpec, Options};
use duress_scheduler::Wake;
use duress_workloads::Generator;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use crate::clients::{Clients, work};
use crate::cluster::Cluster;
use crate::error::End;
use crate::hand::Hands;
use crate::nemesis::Nemesis;
use crate::probes::Answering::{All, Any};
use crate::probes::serves;
use crate::read_back::read_back;
use crate::{Ended, Plan, Progress, Recorder, RunError, Stop, Target, needs, panics};

/// How many replies of client hosts may wait for the controller. When the queue is full, the hosts' control
/// channels are not read until it has room.
const MAX_QUEUED_REPLIES: usize = 4096;

/// Carries out a run. Must be called in a process that the back end has
/// [prepared](Backend::prepare), on a current-thread tokio runtime.
///
/// # Errors
/// When the back end lacks what the plan needs: then nothing was begun. When the harness or the
/// infrastructure failed: then the history up to then is in its file.
pub fn run(
    plan: Plan,
    backend: &dyn Backend,
    target: Arc<dyn Target>,
    generator: Box<dyn Generator>,
    progress: Progress,
    stop: Stop,
) -> Pin<Box<dyn Future<Output = Result<Ended, RunError>> + '_>> {
    // In a box, or everything that a run consists of is compiled again by each crate that waits for it.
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
    needs::check(backend, &plan.places, &plan.course.schedule, plan.course.heal_first.is_some())?;
    let recorder = Recorder::create(&plan.directory.join("history.jsonl"), plan.onlooker.take())?;
    recorder.record(EventKind::Header(Header {
        version: Header::VERSION,
        scenario: plan.course.scenario.clone(),
        seed: plan.course.seed.0,
        nodes: plan.course.nodes.clone(),
        clients: plan.course.clients.clone(),
        started_unix_ms: std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX)),
    }));
    let result = tokio::select! {
        // First, so that no run comes to its end after a panic.
        biased;
        panic = panics::next() => Err(RunError::Harness(format!("a bug in Duress ended the run: it {panic}"))),
        result = go(&mut plan, backend, target, generator, &recorder, progress, stop) => result,
        // Nothing that happens from here on would be known. What is up ends with this process.
        () = recorder.broken() => Err(RunError::Harness("the history's writer has ended".into())),
    };
    recorder.finish().map_err(|source| RunError::History { directory: plan.directory.clone(), source })?;
    result
}

/// Waits until somebody stops the run, which may be never.
async fn stopped(stop: &mut Stop) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Waits for something, or until the run is stopped: then `None`.
async fn unless_stopped<T>(stop: &mut Stop, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = stopped(stop) => None,
        done = work => Some(done),
    }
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
    let deployed = Deployed { began, cluster: cluster.clone(), clients, woken };
    tokio::select! {
        biased;
        // What the target does without a host that no fault has taken is not held against it.
        lost = a_host_is_lost(&cluster) => Err(lost),
        ended = phases(plan, backend, deployed, generator, recorder, progress, stop) => ended,
    }
}

/// Waits for that, which may be never.
async fn a_host_is_lost(cluster: &Cluster) -> RunError {
    loop {
        if let Err(lost) = cluster.site.is_whole() {
            return lost.into();
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A cluster whose processes have been started.
struct Deployed {
    began: Instant,
    cluster: Arc<Cluster>,
    clients: Arc<Clients>,
    woken: mpsc::UnboundedReceiver<Wake>,
}

async fn phases(
    plan: &mut Plan,
    backend: &dyn Backend,
    Deployed { began, cluster, clients, woken }: Deployed,
    generator: Box<dyn Generator>,
    recorder: &Recorder,
    progress: Progress,
    mut stop: Stop,
) -> Result<Ended, RunError> {
    let mut ended = Ended::default();
    let ready = async {
        for node in 0..plan.course.nodes.len() {
            cluster.wait_ready(node, plan.ready).await?;
        }
        Ok::<_, RunError>(())
    };
    // A node may be waiting for a later one that has failed to start.
    let ready = async {
        tokio::select! {
            biased;
            ready = ready => ready,
            failed = cluster.failed_start() => Err(failed),
        }
    };
    let Some(ready) = unless_stopped(&mut stop, ready).await else { return stopped_early(&cluster, ended) };
    ready?;
    ended.deployed = began.elapsed();
    let seed = plan.course.seed.derive("nemesis");
    let nemesis = Nemesis::new(cluster.clone(), clients.clone(), progress.clone(), seed, plan.sabotage.clone());
    // Without harm of links there is nobody who could probe them; what doesn't serve shows below.
    if cluster.site.links().is_ok() {
        nemesis.check_network().await?;
    }
    let all: Vec<usize> = (0..plan.course.asked).collect();
    match unless_stopped(&mut stop, serves(&clients, plan.course.probe, &all, plan.ready, Any)).await {
        None => return stopped_early(&cluster, ended),
        Some(false) => {
            let (last, log) = (clients.last_error(), cluster.client_log(0));
            return Err(RunError::NeverServed { within: plan.ready, last, end: End::of(&log), log });
        }
        Some(true) => {}
    }
    ended.serving = began.elapsed();
    if let Some(self_test) = plan.self_test {
        let Some(tested) = unless_stopped(&mut stop, self_test.run(&clients, all.len(), plan.ready)).await else {
            return stopped_early(&cluster, ended);
        };
        tested?;
    }
    nemesis.prepare_disks().await?;

    enter(recorder, &progress, Phase::Main);
    let cpu = (cluster.site.cpu_time(), cluster.cpu_times().1);
    let main = Instant::now();
    let follower = tokio::spawn(nemesis.clone().follow(woken));
    let samples = tokio::spawn(cluster.clone().sample_disks());
    cluster.conducting.begin();
    let generator = Arc::new(Mutex::new(generator));
    let (halt, halted) = watch::channel(false);
    let mut slots = tokio::task::JoinSet::new();
    if let Some(mut hand) = plan.hand.take() {
        let (cluster, clients, nemesis) = (cluster.clone(), clients.clone(), nemesis.clone());
        let hands = Hands {
            cluster,
            clients,
            nemesis,
            generator: generator.clone(),
            progress: progress.clone(),
            main,
            over: AtomicBool::new(false),
        };
        tokio::select! {
            () = hands.attend(plan, backend, &mut hand) => {}
            // Whoever keeps a cluster ends it so, too.
            () = stopped(&mut stop) => {}
        }
    } else {
        for slot in 0..plan.course.concurrency {
            let seat = clients.seat(slot);
            slots.spawn(work(clients.clone(), generator.clone(), slot, seat, None, main, halted.clone()));
        }
        tokio::select! {
            () = tokio::time::sleep(plan.course.time) => {}
            () = stopped(&mut stop) => ended.interrupted = true,
            () = async {
                while slots.join_next().await.is_some() {}
                tokio::time::sleep_until(main + plan.course.min_time).await;
            } => {}
            () = enough(&progress, plan.course.max_operations) => ended.history_full = true,
            () = recorder.seen_enough() => ended.seen_enough = true,
        }
    }
    // Before anything is healed, so that who is to stay away is never there in between.
    nemesis.main_over(!ended.interrupted && !ended.seen_enough).await;
    halt.send_replace(true);
    ended.main = main.elapsed();
    ended.harness_cpu = cluster.site.cpu_time().saturating_sub(cpu.0);
    ended.clients_cpu = cluster.cpu_times().1.saturating_sub(cpu.1);
    nemesis.heal_all().await?;

    let mut quorum_serves = true;
    let held = cluster.conducting.lock().held().cloned();
    if let Some(held) = held {
        let healed = held.healed.iter().filter_map(|node| cluster.node_index(node));
        let quorum: Vec<usize> = healed.filter(|node| *node < plan.course.asked).collect();
        let asked =
            unless_stopped(&mut stop, serves(&clients, plan.course.probe, &quorum, plan.course.recovery, All)).await;
        nemesis.end_hold().await?;
        quorum_serves = asked == Some(true);
        ended.interrupted |= asked.is_none();
        if asked == Some(false) {
            ended.away = held.away;
        }
    }

    enter(recorder, &progress, Phase::Recovery);
    let (healed, main_phase) = (Instant::now(), ended.main);
    nemesis.repair().await?;
    let last = async {
        while slots.join_next().await.is_some() {}
        if !quorum_serves || !serves(&clients, plan.course.probe, &all, plan.course.recovery, All).await {
            return None;
        }
        let recovery = healed.elapsed();
        enter(recorder, &progress, Phase::Final);
        read_back(plan, &cluster, &clients, &generator, main_phase).await;
        Some(recovery)
    };
    let last = if ended.interrupted { None } else { unless_stopped(&mut stop, last).await };
    let whole = last.is_some();
    (ended.interrupted, ended.recovery) = (!whole, last.flatten());
    nemesis.end(follower).await;
    samples.abort();
    progress.phase(Phase::End);
    cluster.site.is_whole()?;
    if whole {
        // A history without this was cut short, and is judged as such.
        recorder.record(EventKind::Phase { phase: Phase::End });
    }
    cluster.write_statuses()?;
    cluster.stop()?;
    ended.mishaps = cluster.site.mishaps();
    ended.captured = cluster.site.captured().map(|captured| (captured.frames, captured.missed));
    cluster.site.down()?;
    Ok(ended)
}

/// Ends a run that was stopped before its main phase.
fn stopped_early(cluster: &Cluster, ended: Ended) -> Result<Ended, RunError> {
    cluster.stop()?;
    cluster.site.down()?;
    Ok(Ended { interrupted: true, ..ended })
}

fn enter(recorder: &Recorder, progress: &Progress, phase: Phase) -> Time {
    progress.phase(phase);
    recorder.record(EventKind::Phase { phase })
}

async fn enough(progress: &Progress, operations: u64) {
    loop {
        tokio::time::sleep(Duration::from_millis(50)).await;
        let seen = progress.snapshot();
        if seen.ok + seen.fail + seen.info >= operations {
            return;
        }
    }
}
