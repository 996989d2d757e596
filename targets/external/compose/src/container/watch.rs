//! Waits until a started service is ready: runs its `post_start` hooks and its health check, or watches its ports.
//!
//! None of the waits has a deadline of its own. The harness kills this process when the service exits, and ends the run
//! after `target.within`.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use duress_adapter::MonitorNotice;
use duress_process::{json_frame, listening};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

use super::launch::{Context, set_environment};
use super::user::Identity;
use super::{Marker, POLL_INTERVAL, Zone, failed, health, output, resolver};
use crate::model::{Healthcheck, Hook};
use duress_compose_file::yaml::shorten;

/// How often the reason why a service is not ready is written to its log.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long the workload waits for a service that may be a job or a server, unless it exits or opens a port sooner.
const SETTLE_TIME: Duration = Duration::from_secs(10);
const HOOK_TIMEOUT: Duration = Duration::from_secs(600);

/// Waits for one incarnation of a node to become ready.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadinessWatch {
    pub(crate) node: String,
    pub(crate) incarnation: u32,
    pub(crate) address: Ipv4Addr,
    /// The node's log.
    pub(crate) log: PathBuf,
    pub(crate) post_start: Vec<Hook>,
    /// Whether the service overrides the stop signal of its image.
    pub(crate) has_stop_signal: bool,
    pub(crate) readiness: Readiness,
    /// Whether another service waits for this one to be healthy.
    pub(crate) health_required: bool,
    /// The value of `target.within`.
    pub(crate) within: Duration,
    /// `None` if the service needs the port of DNS itself.
    pub(crate) zone: Option<Zone>,
    /// The configuration of the node monitor, which takes over once the service is ready.
    pub(crate) monitor: serde_json::Value,
}

/// The sign that a service is ready. A health check replaces all but `Completion`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Readiness {
    /// One of these ports accepts connections. Without any, it gets some time to open a port that its image exposes.
    AnyPort(Vec<u16>),
    /// It has exited with status 0.
    Completion,
    /// It has exited with status 0, listens on some port, or has run for some time.
    Settled,
}

impl ReadinessWatch {
    /// Returns the [registration](resolver::register) of the service's names, unless the node is idle.
    pub(crate) fn wait_until_ready(&mut self, mut control: &UnixStream) -> io::Result<Option<File>> {
        if let Some(zone) = self.zone.take() {
            zone.start().map_err(failed("start the name server"))?;
        }
        Marker::Resolver(self.incarnation).set(&self.node)?;
        let started = Marker::Context(self.incarnation);
        while !started.is_set(&self.node) {
            if Marker::Completed.is_set(&self.node) {
                return Ok(None);
            }
            thread::sleep(POLL_INTERVAL);
        }
        let registration = resolver::register(&self.node, self.address)?;
        if !Marker::Started.is_set(&self.node) {
            Marker::Started.write(&self.node, &serde_json::to_vec(&SystemTime::now())?)?;
        }
        let context: Context = started.read(&self.node)?;
        if let Some(signal) = context.stop_signal.filter(|_| !self.has_stop_signal) {
            control.write_all(&json_frame(&MonitorNotice::StopSignal(signal))?)?;
        }
        let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
        for hook in &self.post_start {
            if let Err(reason) = run_in_service(&context, hook, HOOK_TIMEOUT) {
                writeln!(log, "duress: a post_start hook of {} {reason}", self.node)?;
                return Err(io::Error::other("a post_start hook failed"));
            }
        }
        let ports = match &context.health {
            Some(check) => self.wait_for_health(&context, check, control, &mut log)?,
            None => self.wait_for_port(&context, &mut log)?,
        };
        if !ports.is_empty() || !listening().is_empty() {
            Marker::Listened.write(&self.node, &serde_json::to_vec(&ports)?)?;
        }
        Marker::Ready.set(&self.node)?;
        if self.readiness == Readiness::Completion {
            self.wait_for_exit(&mut log)?;
        }
        Ok(Some(registration))
    }

    /// Returns the ports of which one is open.
    fn wait_for_health(
        &self,
        context: &Context,
        check: &Healthcheck,
        mut control: &UnixStream,
        log: &mut File,
    ) -> io::Result<Vec<u16>> {
        let is_awaited = self.health_required && !Marker::Ready.is_set(&self.node);
        if !is_awaited || !self.check_like_docker(context, check, control)? {
            self.retry(log, health::QUICK_INTERVAL, || health::check(context, check))?;
        }
        control.write_all(&json_frame(&MonitorNotice::Healthy)?)?;
        // The check may have reached the temporary server of an entrypoint, which the workload cannot use.
        match &self.readiness {
            Readiness::AnyPort(ports) if !ports.is_empty() => self.allow_time_to_listen(context, ports),
            Readiness::Completion => Ok(Vec::new()),
            _ if context.runs_default_program => self.allow_time_to_listen(context, &context.exposed),
            _ => Ok(Vec::new()),
        }
    }

    /// Runs the check at Docker's times, which decide when other services start. Returns whether it has passed before
    /// Docker would call the service unhealthy.
    fn check_like_docker(&self, context: &Context, check: &Healthcheck, mut control: &UnixStream) -> io::Result<bool> {
        let (began, mut failures) = (Instant::now(), 0);
        loop {
            let pause = if began.elapsed() < check.start_period { check.start_interval } else { check.interval };
            if began.elapsed() < self.within + check.start_period {
                // A service that is healthy in time must not fail for a check that comes later.
                control.write_all(&json_frame(&MonitorNotice::SetupStarted(pause + check.timeout))?)?;
            }
            thread::sleep(pause);
            let counts = began.elapsed() >= check.start_period;
            let Err(reason) = health::check(context, check) else { return Ok(true) };
            failures += u32::from(counts);
            if failures == check.retries {
                let warning = format!("{} is unhealthy, so `docker compose up` would give up here", self.node);
                control.write_all(&json_frame(&MonitorNotice::NotReady(warning))?)?;
                writeln!(
                    OpenOptions::new().append(true).open(&self.log)?,
                    "duress: {} is not ready: {reason}",
                    self.node
                )?;
                return Ok(false);
            }
        }
    }

    /// Waits for a service without a health check. Returns the ports of which one is open.
    fn wait_for_port(&self, context: &Context, log: &mut File) -> io::Result<Vec<u16>> {
        let ports = match &self.readiness {
            Readiness::Completion => return self.wait_for_exit(log).map(|()| Vec::new()),
            _ if Marker::Ready.is_set(&self.node) => Marker::Listened.read(&self.node).unwrap_or_default(),
            Readiness::AnyPort(ports) if !ports.is_empty() => return self.wait_for_declared_port(ports, log),
            _ if context.has_templates => Vec::new(),
            Readiness::Settled if context.exposed.is_empty() => {
                let deadline = Instant::now() + SETTLE_TIME.min(self.within / 2);
                while Instant::now() < deadline && listening().is_empty() {
                    thread::sleep(POLL_INTERVAL);
                }
                Vec::new()
            }
            _ => return self.allow_time_to_listen(context, &context.exposed),
        };
        self.retry(log, POLL_INTERVAL, || health::connect(self.address, &ports))?;
        Ok(ports)
    }

    /// Docker does not check the ports of a file, so they may be out of date. Shortly before the time limit, any other
    /// port will do.
    fn wait_for_declared_port(&self, declared: &[u16], log: &mut File) -> io::Result<Vec<u16>> {
        let (began, mut ports) = (Instant::now(), declared.to_vec());
        self.retry(log, POLL_INTERVAL, || {
            if began.elapsed() > self.within.mul_f64(0.9) {
                ports.truncate(declared.len());
                ports.extend(listening().iter().map(SocketAddr::port));
            }
            health::connect(self.address, &ports)
        })?;
        Ok(ports)
    }

    /// Gives a service that may never open its `ports` a limited time to listen for other containers. Returns those
    /// ports, if one is open then.
    fn allow_time_to_listen(&self, context: &Context, ports: &[u16]) -> io::Result<Vec<u16>> {
        let limit = if context.runs_default_program { self.within / 2 } else { SETTLE_TIME.min(self.within / 2) };
        // The time counts from the first start, because a service with a restart policy may never run for this long.
        let deadline = Marker::Started.read::<SystemTime>(&self.node)? + limit;
        loop {
            let mut sockets = listening();
            sockets.retain(|socket| !socket.ip().is_loopback());
            if sockets.iter().any(|socket| ports.contains(&socket.port())) {
                return Ok(ports.into());
            }
            // A server may open another port first, as RabbitMQ does.
            let is_reconfigured = !sockets.is_empty() && !context.runs_default_program;
            if ports.is_empty() || is_reconfigured || SystemTime::now() >= deadline {
                return Ok(Vec::new());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Never succeeds: a job that exits gets a new, idle incarnation with a watch of its own.
    fn wait_for_exit(&self, log: &mut File) -> io::Result<()> {
        self.retry(log, REPORT_INTERVAL, || Err("the job is still running".into()))
    }

    /// Repeats a check until it passes, and logs each new reason for its failure.
    fn retry(&self, log: &mut File, pause: Duration, mut check: impl FnMut() -> Result<(), String>) -> io::Result<()> {
        let (mut reported_at, mut reported) = (Instant::now(), String::new());
        while let Err(reason) = check() {
            if reported_at.elapsed() >= REPORT_INTERVAL && reason != reported {
                writeln!(log, "duress: {} is not ready: {reason}", self.node)?;
                (reported_at, reported) = (Instant::now(), reason);
            }
            thread::sleep(pause);
        }
        Ok(())
    }
}

/// Runs a hook or a health check in the service's namespaces, which only a thread of its own enters.
pub(super) fn run_in_service(context: &Context, hook: &Hook, timeout: Duration) -> Result<(), String> {
    let enter_and_run = || -> io::Result<Result<(), String>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        enter_namespaces(context)?;
        Ok(runtime.block_on(run(context, hook, timeout)))
    };
    match thread::scope(|scope| scope.spawn(enter_and_run).join()) {
        Ok(Ok(result)) => result,
        Ok(Err(error)) => Err(format!("cannot enter the service: {error}")),
        Err(panic) => std::panic::resume_unwind(panic),
    }
}

/// Gives the calling thread the service's mounts and host name, and puts its future children among the service's processes.
///
/// The thread can then start no thread, and has no `/proc/self`. It must reap each child promptly, also after a timeout,
/// because the service's exit completes only then.
pub(super) fn enter_namespaces(context: &Context) -> io::Result<()> {
    let namespace = |kind: &str| File::open(format!("/proc/{}/ns/{kind}", context.pid));
    let (uts, pids, mounts) = (namespace("uts")?, namespace("pid")?, namespace("mnt")?);
    unshare(CloneFlags::CLONE_FS)?;
    setns(uts, CloneFlags::CLONE_NEWUTS)?;
    setns(pids, CloneFlags::CLONE_NEWPID)?;
    Ok(setns(mounts, CloneFlags::CLONE_NEWNS)?)
}

/// Gives a command the service's user, directory and environment, unless `hook` has its own.
pub(super) fn run_as_service(command: &mut Command, context: &Context, hook: &Hook) -> io::Result<()> {
    Identity::lookup(hook.user.as_ref().unwrap_or(&context.user), &context.groups)?.assign_to(command);
    command.current_dir(hook.working_dir.as_ref().unwrap_or(&context.working_dir));
    context.limits.assign_to(command);
    output::redirect(command);
    set_environment(command, &context.environment);
    set_environment(command, &hook.environment);
    Ok(())
}

/// Runs a hook or a health check.
async fn run(context: &Context, hook: &Hook, timeout: Duration) -> Result<(), String> {
    let unstartable = |error: io::Error| format!("cannot be started: {error}");
    let [program, args @ ..] = &hook.command[..] else { return Ok(()) };
    let mut command = Command::new(program);
    command.args(args).process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    run_as_service(&mut command, context, hook).map_err(unstartable)?;
    let child = tokio::process::Command::from(command).spawn().map_err(unstartable)?;
    let group = child.id().map(|pid| Pid::from_raw(pid as i32));
    let mut exited = std::pin::pin!(child.wait_with_output());
    let Ok(output) = tokio::time::timeout(timeout, &mut exited).await else {
        // The group may have ended just now.
        let _ = group.map(|group| killpg(group, Signal::SIGKILL));
        // This reaps the child. A process outside its group may keep the output open.
        let _ = tokio::time::timeout(timeout, exited).await;
        return Err(format!("timed out after {timeout:?}"));
    };
    let output = output.map_err(unstartable)?;
    let text = shorten(String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim(), 300);
    if output.status.success() { Ok(()) } else { Err(format!("failed ({}): {text}", output.status)) }
}
