//! Runs a command in a container of its own on an idle node, like `docker compose run`.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use duress_core::plugin::admin::{StepResult, StepStatus};
use nix::errno::Errno;
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};

use super::{Launch, Marker, Stage};

/// The exit status with which shells and Docker report that a program could not be executed, or was not found.
const NOT_EXECUTED: i32 = 126;
const NOT_FOUND: i32 = 127;

/// Runs the service to its end. Any `words` replace its command. The process must have one thread.
#[expect(unsafe_code, reason = "the container has no copy of this program to execute")]
pub(super) fn run(node: &str, words: &[String]) -> io::Result<StepResult> {
    let (mut launch, image): (Launch, String) = Marker::Launch.read(node)?;
    launch.stage = Stage::Run;
    launch.process.stdin_open = false;
    if !words.is_empty() {
        launch.process.command = Some(words.into());
    }
    // SAFETY: the process has one thread.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        let Err(error) = launch.run(&image);
        super::launch::log(&error);
        std::process::exit(NOT_EXECUTED);
    };
    let exit = loop {
        match waitpid(child, None) {
            Ok(WaitStatus::Exited(_, code)) => break ExitStatus::from_raw(code << 8),
            Ok(WaitStatus::Signaled(_, signal, _)) => break ExitStatus::from_raw(signal as i32),
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
    };
    let status = match exit.code() {
        Some(0) => StepStatus::Succeeded,
        Some(NOT_EXECUTED | NOT_FOUND) => StepStatus::NotStarted,
        _ => StepStatus::Failed,
    };
    Ok(StepResult::new(status, exit.to_string()))
}
