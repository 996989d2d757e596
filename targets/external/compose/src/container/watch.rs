//! Waits until a started service is ready: runs its `post_start` hooks and its health check, or watches its ports.
//!
//! None of the waits has a deadline of its own. The harness kills this process when the service exits, and ends the run
//! after `target.within`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use duress_adapter::MonitorNotice;
use duress_process::{json_frame, listening};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

use super::launch::{Context, set_environment};
use super::user::Identity;
use super::{Marker, POLL_INTERVAL, output};
use crate::model::Hook;
use duress_compose_file::yaml::shorten;

/// The pause between two runs of a failing health check.
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);
/// How often the reason why a service is not ready is written to its log.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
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
    /// The configuration of the node monitor, which takes over once the service is ready.
    pub(crate) monitor: serde_json::Value,
}

/// The sign that a service is ready. A health check replaces all but `Completion`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Readiness {
    /// One of these ports accepts connections, or there are none.
    AnyPort(Vec<u16>),
    /// It has exited with status 0.
    Completion,
    /// It has exited with status 0, listens on some port, or has run for this long.
    Settled(Duration),
}

impl ReadinessWatch {
    pub(crate) fn wait_until_ready(&self, mut control: &UnixStream) -> io::Result<()> {
        let started = Marker::Context(self.incarnation);
        while !started.is_set(&self.node) {
            if Marker::Completed.is_set(&self.node) {
                return Ok(());
            }
            thread::sleep(POLL_INTERVAL);
        }
        let context: Context = serde_json::from_slice(&fs::read(started.path(&self.node))?)?;
        if let Some(signal) = context.stop_signal.filter(|_| !self.has_stop_signal) {
            control.write_all(&json_frame(&MonitorNotice::StopSignal(signal))?)?;
        }
        let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
        if context.health.is_some() || !self.post_start.is_empty() {
            // Only this thread enters the service's namespaces.
            let checked = thread::scope(|scope| scope.spawn(|| self.run_commands(&context, &mut log)).join());
            checked.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        let began = Instant::now();
        match &self.readiness {
            _ if context.health.is_some() => {}
            Readiness::AnyPort(ports) => self.retry(&mut log, POLL_INTERVAL, || self.connect(ports))?,
            Readiness::Settled(grace) if !Marker::Ready.is_set(&self.node) && !context.has_templates => {
                while began.elapsed() < *grace && listening().is_empty() {
                    thread::sleep(POLL_INTERVAL);
                }
            }
            Readiness::Settled(_) => {}
            Readiness::Completion => self.wait_for_exit(&mut log)?,
        }
        if !listening().is_empty() {
            Marker::Listened.set(&self.node)?;
        }
        Marker::Ready.set(&self.node)?;
        if self.readiness == Readiness::Completion {
            control.write_all(&json_frame(&MonitorNotice::Healthy)?)?;
            self.wait_for_exit(&mut log)?;
        }
        Ok(())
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

    fn connect(&self, ports: &[u16]) -> Result<(), String> {
        let accepts = |port: &u16| TcpStream::connect_timeout(&(self.address, *port).into(), CONNECT_TIMEOUT).is_ok();
        let Some(port) = ports.first().filter(|_| !ports.iter().any(accepts)) else { return Ok(()) };
        let found: Vec<String> = listening().iter().map(ToString::to_string).collect();
        let found = if found.is_empty() { "no port".into() } else { found.join(", ") };
        Err(format!("{}:{port} accepts no connections; the service listens on {found}", self.address))
    }

    /// Runs the hooks, then the health check until it passes, with the service's mounts and host name.
    fn run_commands(&self, context: &Context, log: &mut File) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        enter_namespaces(context)?;
        for hook in &self.post_start {
            if let Err(reason) = runtime.block_on(run(context, hook, HOOK_TIMEOUT)) {
                writeln!(log, "duress: a post_start hook of {} {reason}", self.node)?;
                return Err(io::Error::other("a post_start hook failed"));
            }
        }
        let Some((command, timeout)) = &context.health else { return Ok(()) };
        let check = Hook { command: command.clone(), ..Hook::default() };
        let check = || {
            runtime.block_on(run(context, &check, *timeout)).map_err(|failure| format!("its health check {failure}"))
        };
        self.retry(log, HEALTH_INTERVAL, check)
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
