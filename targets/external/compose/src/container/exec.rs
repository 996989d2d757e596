//! Runs commands in a started service, like `docker exec`.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{io, thread};

use duress_compose_file::yaml::shorten;
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::launch::{Context, set_environment};
use super::output;
use super::user::Identity;
use crate::model::Hook;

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
    let uts = namespace("uts")?;
    let pids = namespace("pid")?;
    let mounts = namespace("mnt")?;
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
