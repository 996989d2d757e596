//! Starts a user's checker or generator program and collects its output.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use std::{fmt, thread};

use duress_checker_api::Deadline;
use duress_core::text::CUT_MARK;
use duress_deploy_api::view::Surroundings;
use smol_str::SmolStr;

use crate::process_group::ProcessGroup;

/// The maximum size of a program's reply, in bytes.
pub(super) const MAX_REPLY_BYTES: u64 = 16 << 20;
/// How long to wait for the end of a pipe after the program has exited. A descendant may keep it open.
pub(super) const PIPE_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const MAX_STDERR_BYTES: usize = 4096;
const MAX_STDERR_LINES: usize = 12;
const MAX_LINE_CHARS: usize = 500;

/// A command and its working directory.
#[derive(Clone, Debug)]
pub(super) struct UserCommand {
    argv: Vec<String>,
    directory: PathBuf,
    /// The file for the program's Antithesis assertions.
    pub(super) assertions: Option<PathBuf>,
    /// The paths at which the program's writes last.
    pub(super) keep: Vec<PathBuf>,
    /// The differences from the caller's machine.
    pub(super) surroundings: Surroundings,
}

impl UserCommand {
    /// Replaces `{here}` with the directory, as in the commands of targets.
    pub(super) fn new(argv: &[SmolStr], directory: &str) -> UserCommand {
        let argv = argv.iter().map(|word| word.replace("{here}", directory)).collect();
        UserCommand {
            argv,
            directory: directory.into(),
            assertions: None,
            keep: Vec::new(),
            surroundings: Surroundings::default(),
        }
    }

    /// Starts the program with piped output.
    pub(super) fn spawn(&self, stdin: Stdio) -> io::Result<UserProcess> {
        let [program, args @ ..] = &self.argv[..] else { return Err(io::Error::other("the command is empty")) };
        let mut command = Command::new(program);
        if let Some(variables) = &self.surroundings.variables {
            command.env_clear().envs(variables);
        }
        // Python buffers output to a pipe by default.
        command.args(args).current_dir(&self.directory).env("PYTHONUNBUFFERED", "1");
        command.envs(self.assertions.iter().map(|file| (duress_logs::assertions::VARIABLE, file)));
        #[cfg(feature = "run")]
        duress_view::confine(&mut command, &self.keep, &self.surroundings.directories)?;
        let (stderr, writer) = io::pipe()?;
        let stderr = in_background(move || tail(stderr))?;
        let (group, child) = ProcessGroup::spawn(command.stdin(stdin).stdout(Stdio::piped()).stderr(writer))?;
        Ok(UserProcess { child, group, stderr })
    }
}

impl fmt::Display for UserCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} in {:?}", self.argv, self.directory)
    }
}

/// A running program. Dropping it kills the process and its descendants.
pub(super) struct UserProcess {
    pub(super) child: Child,
    group: ProcessGroup,
    stderr: Receiver<Vec<u8>>,
}

impl UserProcess {
    /// The exit status, or `None` if the program still runs at the deadline.
    pub(super) fn wait(&mut self, deadline: Deadline) -> io::Result<Option<ExitStatus>> {
        loop {
            match self.child.try_wait()? {
                None if !deadline.passed() => thread::sleep(POLL_INTERVAL),
                status => return Ok(status),
            }
        }
    }

    /// Kills the program, and returns the last lines of its standard error.
    pub(super) fn stop(mut self) -> Vec<String> {
        self.kill();
        let bytes = self.stderr.recv_timeout(PIPE_TIMEOUT).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let skipped = text.lines().count().saturating_sub(MAX_STDERR_LINES);
        text.lines().skip(skipped).map(|line| format!("stderr: {}", printable(line))).collect()
    }

    fn kill(&mut self) {
        self.group.kill();
        // The program may have left the group. An error means that it is already gone.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Drop for UserProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Runs blocking I/O on a thread, so that the caller can give up on it.
pub(super) fn in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<Receiver<T>> {
    let (sender, receiver) = channel();
    thread::Builder::new().name("user-program".into()).spawn(move || drop(sender.send(work())))?;
    Ok(receiver)
}

/// The end of a program's output, after the [`CUT_MARK`] if it has more.
fn tail(mut pipe: impl Read) -> Vec<u8> {
    let mut kept = VecDeque::<u8>::new();
    let mut chunk = [0; MAX_STDERR_BYTES];
    let mut total = 0;
    while let Ok(length @ 1..) = pipe.read(&mut chunk) {
        total += length;
        kept.extend(&chunk[..length]);
        kept.drain(..kept.len().saturating_sub(MAX_STDERR_BYTES));
    }
    let mark = if total > kept.len() { CUT_MARK } else { "" };
    mark.bytes().chain(kept).collect()
}

/// A program's text as one line of bounded length, without control characters.
pub(super) fn printable(text: &str) -> String {
    duress_logs::one_line(text, MAX_LINE_CHARS)
}
