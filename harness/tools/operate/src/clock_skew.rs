//! Clock skews that are always undone. A child process holds the skew, and if either the parent or the child is killed,
//! the other resets the clocks. If both are killed, the undo journal still records the skew.

use std::ffi::OsString;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use duress_clock::{Change, Clock, ClockError, ClockState, process_tree, read, skew};
use duress_engine::Failure;
use duress_local::{CONTROLLER_VARIABLE, ProcessIdentity};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::journal::{EntryHandle, Journal, Undo};

/// Poll interval for new descendants.
const TREE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Poll interval without `--tree`, to detect that the process has executed another program. No single wait is longer.
const EXEC_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The processes and clocks that a skew applies to.
pub struct Selection<'a> {
    /// The process ID.
    pub pid: i32,
    /// Whether the process's descendants are included.
    pub tree: bool,
    /// The clocks to change.
    pub clocks: Vec<Clock>,
    /// Receives a process ID and its clock state after each read or change.
    pub on_state: &'a dyn Fn(i32, &ClockState),
}

impl Selection<'_> {
    fn changes(&self, change: Change) -> Vec<(Clock, Change)> {
        self.clocks.iter().map(|clock| (*clock, change)).collect()
    }

    fn processes(&self) -> Vec<i32> {
        if self.tree { process_tree(self.pid) } else { vec![self.pid] }
    }
}

/// Reports the clock state of every selected process.
pub fn inspect(selection: &Selection<'_>) -> Result<(), Failure> {
    for pid in selection.processes() {
        (selection.on_state)(pid, &read(pid).map_err(failure)?);
    }
    Ok(())
}

/// Supervises a host's clock for the run that started this process.
pub fn supervise() -> Result<(), Failure> {
    duress_clock::supervise().map_err(failure)
}

fn failure(error: ClockError) -> Failure {
    match error {
        ClockError::Gone(_) | ClockError::Range(_) | ClockError::Backwards(..) => Failure::Usage(error.to_string()),
        other => Failure::infrastructure("cannot skew the clocks", other),
    }
}

/// Starts this program with `arguments`, which must make it call [`hold`], and returns its exit code.
pub fn hold_in_child(selection: &Selection<'_>, arguments: &[OsString]) -> Result<u8, Failure> {
    let failed = |e| Failure::infrastructure("cannot start the clock supervisor", e);
    // A separate process group shields the child from the terminal's Ctrl-C.
    let mut holder = Command::new("/proc/self/exe")
        .args(arguments)
        .stdin(Stdio::piped())
        .process_group(0)
        .spawn()
        .map_err(failed)?;
    // The child runs only while this pipe is open, and `wait` would close it.
    let lifeline = holder.stdin.take();
    let status = holder.wait().map_err(failed)?;
    drop(lifeline);
    if let Some(code) = status.code() {
        return Ok(u8::try_from(code).unwrap_or(u8::MAX));
    }
    for pid in selection.processes() {
        reset(selection, pid)?;
    }
    let killed = std::io::Error::other(format!("{status}; the clocks were reset"));
    Err(Failure::infrastructure("the clock supervisor was killed", killed))
}

/// Applies the skew. With a duration, resets it after that time or when the parent exits.
pub fn hold(selection: &Selection<'_>, change: Change, duration: Option<Duration>) -> Result<(), Failure> {
    let changes = selection.changes(change);
    let mut skewed: Vec<i32> = Vec::new();
    let mut recorded: Vec<EntryHandle> = Vec::new();
    // Without --tree, descendants that exist already are left alone.
    let bystanders: Vec<i32> =
        process_tree(selection.pid).into_iter().filter(|pid| !selection.tree && *pid != selection.pid).collect();
    let mut skew_new = |first: bool| -> Result<(), Failure> {
        for pid in process_tree(selection.pid).into_iter().filter(|pid| !bystanders.contains(pid)) {
            let known = skewed.contains(&pid);
            let state = read(pid);
            // A child that was forked meanwhile has inherited the skew, and only needs the reset.
            if !first && !known && state.as_ref().is_ok_and(|state| state.replaced) {
                recorded.extend(record_skew(selection, pid)?);
                skewed.push(pid);
                continue;
            }
            // `exec` discards the skew.
            let stale = known && state.is_ok_and(|state| !state.replaced);
            if (known && !(stale && change != Change::Reset)) || (!selection.tree && pid != selection.pid) {
                continue;
            }
            if duration.is_some() && !stale {
                recorded.extend(record_skew(selection, pid)?);
            }
            match skew(pid, &changes) {
                Ok(state) => (selection.on_state)(pid, &state),
                // A descendant may end at any time.
                Err(ClockError::Gone(gone)) if gone != selection.pid => continue,
                Err(error) if first => return Err(failure(error)),
                Err(_) => continue,
            }
            if !stale {
                skewed.push(pid);
            }
        }
        Ok(())
    };
    let applied = skew_new(true);
    let Some(duration) = duration else { return applied };
    let until = Instant::now() + duration;
    let pause = if selection.tree { TREE_POLL_INTERVAL } else { EXEC_POLL_INTERVAL };
    while applied.is_ok() && Instant::now() < until {
        if wait_for_parent_exit(pause.min(until.saturating_duration_since(Instant::now()))) {
            break;
        }
        skew_new(false)?;
    }
    // A failure for one process must not prevent the reset of the others.
    let mut resets: Vec<_> = skewed.iter().map(|pid| reset(selection, *pid)).collect();
    // Children that were forked since the last poll.
    let is_late =
        |pid: &i32| !skewed.contains(pid) && !bystanders.contains(pid) && read(*pid).is_ok_and(|s| s.replaced);
    resets.extend(process_tree(selection.pid).into_iter().filter(is_late).map(|pid| reset(selection, pid)));
    let resets = resets.into_iter().fold(Ok(()), Result::and);
    if resets.is_ok() {
        let remove_entry = |recorded: EntryHandle| {
            recorded.remove().map_err(|e| Failure::infrastructure("cannot remove a journal entry", e))
        };
        recorded.into_iter().map(remove_entry).fold(Ok(()), Result::and)?;
    }
    applied.and(resets)
}

/// Records a skew in the undo journal before it is applied. This is unnecessary in a sandbox, which the process cannot
/// outlive.
fn record_skew(selection: &Selection<'_>, pid: i32) -> Result<Option<EntryHandle>, Failure> {
    if std::env::var_os(CONTROLLER_VARIABLE).is_some() {
        return Ok(None);
    }
    // If the process has exited, the attempt to skew it reports the error.
    let Ok(process) = ProcessIdentity::from_pid(pid.unsigned_abs()) else { return Ok(None) };
    let clocks = selection.clocks.iter().map(Clock::to_string).collect();
    let journal = Journal::for_current_user();
    let recorded = journal.record(Undo::Clocks { process: process.to_string(), clocks });
    let refused =
        |e| Failure::infrastructure(&format!("cannot record the skew in {}", journal.directory().display()), e);
    recorded.map(Some).map_err(refused)
}

/// Waits up to `timeout` for the parent process to exit, and returns whether it has.
fn wait_for_parent_exit(timeout: Duration) -> bool {
    let milliseconds = u16::try_from(timeout.as_millis().max(1)).unwrap_or(u16::MAX);
    let stdin = std::io::stdin();
    let mut lifeline = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
    // The parent never writes to the pipe, so readability means end of file.
    poll(&mut lifeline, PollTimeout::from(milliseconds)).is_ok_and(|ready| ready > 0)
}

fn reset(selection: &Selection<'_>, pid: i32) -> Result<(), Failure> {
    match skew(pid, &selection.changes(Change::Reset)) {
        Ok(state) => (selection.on_state)(pid, &state),
        Err(ClockError::Gone(_)) => {}
        Err(error) => return Err(failure(error)),
    }
    Ok(())
}
