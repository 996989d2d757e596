//! Waits until a started service is ready: runs its `post_start` hooks and its health check, or watches its ports.
//!
//! None of the waits has a deadline of its own. The harness kills this process when the service exits, and ends the run
//! after `target.within`.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use duress_adapter::MonitorNotice;
use duress_process::{json_frame, listening};
use serde::{Deserialize, Serialize};

use super::exec::run_in_service;
use super::launch::Context;
use super::{Marker, POLL_INTERVAL, Zone, failed, health, resolver};
use crate::model::{Healthcheck, Hook};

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
    /// How often an upgrade has replaced the container.
    pub(crate) deployment: u32,
    /// Whether the node's release lacks this container, so that its names must not resolve.
    pub(crate) is_absent: bool,
    pub(crate) address: Ipv4Addr,
    /// The node's log.
    pub(crate) log: PathBuf,
    pub(crate) post_start: Vec<Hook>,
    /// Whether the service overrides the stop signal of its image.
    pub(crate) has_stop_signal: bool,
    pub(crate) readiness: Readiness,
    /// Whether another service waits for this one to be healthy, or tests do, as after `docker compose up --wait`.
    pub(crate) is_health_awaited: bool,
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
        self.begin_deployment()?;
        if self.is_absent {
            drop(resolver::register(&self.node, self.address)?);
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

    /// Forgets the progress of the container that an upgrade has replaced.
    fn begin_deployment(&self) -> io::Result<()> {
        let begun = Marker::Deployment(self.deployment);
        if self.deployment == 0 || begun.is_set(&self.node) {
            return Ok(());
        }
        for marker in [Marker::Started, Marker::Ready, Marker::Listened, Marker::Completed] {
            if marker.is_set(&self.node) {
                std::fs::remove_file(marker.path(&self.node))?;
            }
        }
        begun.set(&self.node)
    }

    /// Returns the ports of which one is open.
    fn wait_for_health(
        &self,
        context: &Context,
        check: &Healthcheck,
        mut control: &UnixStream,
        log: &mut File,
    ) -> io::Result<Vec<u16>> {
        let is_awaited = self.is_health_awaited && !Marker::Ready.is_set(&self.node);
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

    /// Runs the check at Docker's times, which decide when other services and tests start. Returns whether it has passed before
    /// Docker would call the service unhealthy.
    fn check_like_docker(&self, context: &Context, check: &Healthcheck, mut control: &UnixStream) -> io::Result<bool> {
        let began = Instant::now();
        let mut failures = 0;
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
        let began = Instant::now();
        let mut ports = declared.to_vec();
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
        let mut reported_at = Instant::now();
        let mut reported = String::new();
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
