//! Undoes the changes that crashed controllers left on this machine.
//!
//! Only this user's resources that are marked as Duress's are touched. Cleaning up is idempotent.

use std::io;
use std::path::Path;

use duress_clock::{Change, Clock, ClockError, read, skew};
use duress_engine::Failure;
use duress_local::{ProcessIdentity, ProcessLiveness, orphaned_processes};
use nix::sys::statfs::{CGROUP2_SUPER_MAGIC, statfs};

use crate::journal::{Entry, Journal, Undo};

/// The result of cleaning up one leftover.
pub enum CleanupOutcome {
    /// The change was undone, or would be in a dry run.
    Undone,
    /// There was nothing left to undo, for this reason.
    AlreadyClean(String),
    /// The leftover was not touched, for this reason.
    Skipped(String),
    /// Undoing the change failed with this error.
    Failed(String),
}

/// Removes leftover processes and containers, and applies the undo journal. `report` receives a description and the
/// outcome of each item. With `dry_run`, nothing is changed.
pub fn clean_up(dry_run: bool, report: &mut dyn FnMut(&str, CleanupOutcome)) -> Result<(), Failure> {
    let journal = Journal::for_current_user();
    processes(dry_run, report).map_err(|e| Failure::infrastructure("cannot list processes", e))?;
    containers(dry_run, report);
    let unreadable =
        |e| Failure::infrastructure(&format!("cannot read the journal {}", journal.directory().display()), e);
    for found in journal.entries().map_err(unreadable)? {
        let (description, outcome) = match &found.entry {
            Ok(entry) => (describe(&entry.undo), undo(entry, dry_run)),
            Err(reason) => (format!("journal entry {}", found.path.display()), CleanupOutcome::Skipped(reason.clone())),
        };
        let is_clean = matches!(outcome, CleanupOutcome::Undone | CleanupOutcome::AlreadyClean(_));
        report(&description, outcome);
        if is_clean && !dry_run {
            found.handle().remove().map_err(|e| Failure::infrastructure("cannot remove a journal entry", e))?;
        }
    }
    Ok(())
}

/// Kills sandbox processes whose controller has exited.
fn processes(dry_run: bool, report: &mut dyn FnMut(&str, CleanupOutcome)) -> io::Result<()> {
    for leftover in orphaned_processes()? {
        let pid = leftover.pid;
        let command = &leftover.command;
        let controller = leftover.controller.pid();
        let description = format!("process {pid} ({command}), started by controller {controller}");
        let ended = if dry_run { Ok(()) } else { leftover.kill() };
        report(&description, ended.map_or_else(|e| CleanupOutcome::Failed(e.to_string()), |()| CleanupOutcome::Undone));
    }
    Ok(())
}

/// Removes containers whose controller is gone.
fn containers(dry_run: bool, report: &mut dyn FnMut(&str, CleanupOutcome)) {
    for leftover in duress_docker::orphaned_containers() {
        let description =
            format!("container {}, started by controller {}", leftover.container, leftover.controller.pid());
        let removed = if dry_run { Ok(()) } else { leftover.remove() };
        report(
            &description,
            removed.map_or_else(|error| CleanupOutcome::Failed(error.to_string()), |()| CleanupOutcome::Undone),
        );
    }
}

fn describe(undo: &Undo) -> String {
    match undo {
        Undo::Clocks { process, clocks } => {
            let pid = process.split('.').next().unwrap_or_default();
            format!("skewed clocks ({}) of process {pid}", clocks.join(", "))
        }
        Undo::Cgroup { path } => format!("control group {}", path.display()),
    }
}

/// Parses a process identity and determines whether the process is still alive.
fn liveness(text: &str) -> Result<(ProcessIdentity, ProcessLiveness), CleanupOutcome> {
    let identity = text.parse::<ProcessIdentity>().map_err(|error| CleanupOutcome::Skipped(error.to_string()))?;
    let liveness = identity.liveness().map_err(|e| CleanupOutcome::Failed(e.to_string()))?;
    Ok((identity, liveness))
}

fn undo(entry: &Entry, dry_run: bool) -> CleanupOutcome {
    match liveness(&entry.controller) {
        Err(outcome) => return outcome,
        Ok((controller, ProcessLiveness::Alive)) => {
            return CleanupOutcome::Skipped(format!("its controller, process {}, is still running", controller.pid()));
        }
        Ok((_, ProcessLiveness::OtherNamespace)) => {
            return CleanupOutcome::Skipped("its controller is in another PID namespace; run cleanup there".into());
        }
        Ok((_, ProcessLiveness::Exited)) => {}
    }
    match &entry.undo {
        Undo::Clocks { process, clocks } => reset_clocks(process, clocks, dry_run),
        Undo::Cgroup { path } => remove_cgroup(path, dry_run),
    }
}

fn reset_clocks(process: &str, clocks: &[String], dry_run: bool) -> CleanupOutcome {
    let identity = match liveness(process) {
        Ok((identity, ProcessLiveness::Alive)) => identity,
        Ok((_, ProcessLiveness::Exited)) => return CleanupOutcome::AlreadyClean("the process has exited".into()),
        Ok((_, ProcessLiveness::OtherNamespace)) => {
            return CleanupOutcome::Skipped("the process is in another PID namespace".into());
        }
        Err(outcome) => return outcome,
    };
    let known = |name: &String| Clock::ALL.into_iter().find(|clock| clock.to_string() == *name);
    let Some(clocks) = clocks.iter().map(known).collect::<Option<Vec<_>>>() else {
        return CleanupOutcome::Skipped("the entry names an unknown clock".into());
    };
    let state = match read(identity.pid() as i32) {
        Ok(state) => state,
        Err(ClockError::Gone(_)) => return CleanupOutcome::AlreadyClean("the process has exited".into()),
        Err(e) => return CleanupOutcome::Failed(e.to_string()),
    };
    if !clocks.iter().any(|clock| state.reading(*clock).skewed) {
        return CleanupOutcome::AlreadyClean("the clocks are not skewed".into());
    }
    if dry_run {
        return CleanupOutcome::Undone;
    }
    let changes: Vec<_> = clocks.into_iter().map(|clock| (clock, Change::Reset)).collect();
    match skew(identity.pid() as i32, &changes) {
        Ok(_) => CleanupOutcome::Undone,
        Err(ClockError::Gone(_)) => CleanupOutcome::AlreadyClean("the process has exited".into()),
        Err(e) => CleanupOutcome::Failed(e.to_string()),
    }
}

fn remove_cgroup(path: &Path, dry_run: bool) -> CleanupOutcome {
    let ours = path.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with("duress-"));
    if !ours || path.components().any(|part| part.as_os_str() == "..") {
        return CleanupOutcome::Skipped("the name does not have Duress's prefix".into());
    }
    match statfs(path) {
        Err(nix::errno::Errno::ENOENT) => return CleanupOutcome::AlreadyClean("already removed".into()),
        Err(e) => return CleanupOutcome::Failed(e.to_string()),
        Ok(found) if found.filesystem_type() != CGROUP2_SUPER_MAGIC => {
            return CleanupOutcome::Skipped("not a control group".into());
        }
        Ok(_) if dry_run => return CleanupOutcome::Undone,
        Ok(_) => {}
    }
    // The kernel removes only an empty cgroup, and checks permissions.
    match std::fs::remove_dir(path) {
        Ok(()) => CleanupOutcome::Undone,
        Err(e) => CleanupOutcome::Failed(e.to_string()),
    }
}
