//! Undoes the changes that crashed controllers left on this machine.
//!
//! Only this user's resources that are marked as Duress's are touched. Cleaning up is idempotent.

use std::io;
use std::path::Path;

use duress_clock::{Change, Clock, ClockError, read, skew};
use duress_engine::Failure;
use duress_local::{Identity, Life, leftovers};
use nix::sys::statfs::{CGROUP2_SUPER_MAGIC, statfs};

use crate::journal::{Entry, Journal, Undo};

/// The result of cleaning up one leftover.
pub enum Outcome {
    /// The change was undone, or would be in a dry run.
    Undone,
    /// There was nothing left to undo, for this reason.
    Over(String),
    /// The leftover was not touched, for this reason.
    Left(String),
    /// Undoing the change failed with this error.
    Failed(String),
}

/// Removes leftover processes and containers, and applies the undo journal. `report` receives a description and the
/// outcome of each item. With `dry_run`, nothing is changed.
pub fn clean_up(dry_run: bool, report: &mut dyn FnMut(&str, Outcome)) -> Result<(), Failure> {
    let journal = Journal::of_this_user();
    processes(dry_run, report).map_err(|e| Failure::infrastructure("can't look for processes", e))?;
    containers(dry_run, report);
    let unreadable =
        |e| Failure::infrastructure(&format!("can't read the journal {}", journal.directory().display()), e);
    for found in journal.entries().map_err(unreadable)? {
        let (what, outcome) = match &found.entry {
            Ok(entry) => (describe(&entry.undo), undo(entry, dry_run)),
            Err(why) => (format!("the entry {}", found.path.display()), Outcome::Left(why.clone())),
        };
        let over = matches!(outcome, Outcome::Undone | Outcome::Over(_));
        report(&what, outcome);
        if over && !dry_run {
            found.noted().undone().map_err(|e| Failure::infrastructure("can't strike out an entry", e))?;
        }
    }
    Ok(())
}

/// Kills sandbox processes whose controller has exited.
fn processes(dry: bool, report: &mut dyn FnMut(&str, Outcome)) -> io::Result<()> {
    for leftover in leftovers()? {
        let (pid, command, controller) = (leftover.pid, &leftover.command, leftover.controller.pid());
        let what = format!("process {pid} ({command}), which controller {controller} started");
        let ended = if dry { Ok(()) } else { leftover.end() };
        report(&what, ended.map_or_else(|e| Outcome::Failed(e.to_string()), |()| Outcome::Undone));
    }
    Ok(())
}

/// Removes containers whose controller is gone.
fn containers(dry: bool, report: &mut dyn FnMut(&str, Outcome)) {
    for leftover in duress_docker::leftovers() {
        let what = format!("container {}, which controller {} started", leftover.container, leftover.controller.pid());
        let removed = if dry { Ok(()) } else { leftover.remove() };
        report(&what, removed.map_or_else(Outcome::Failed, |()| Outcome::Undone));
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
fn life(of: &str) -> Result<(Identity, Life), Outcome> {
    let identity: Identity = of.parse().map_err(Outcome::Left)?;
    let life = identity.life().map_err(|e| Outcome::Failed(e.to_string()))?;
    Ok((identity, life))
}

fn undo(entry: &Entry, dry: bool) -> Outcome {
    match life(&entry.controller) {
        Err(outcome) => return outcome,
        Ok((controller, Life::Alive)) => {
            return Outcome::Left(format!("its controller, process {}, is at work", controller.pid()));
        }
        Ok((_, Life::Elsewhere)) => {
            return Outcome::Left("its controller is in another PID namespace; run this there".into());
        }
        Ok((_, Life::Over)) => {}
    }
    match &entry.undo {
        Undo::Clocks { process, clocks } => reset_clocks(process, clocks, dry),
        Undo::Cgroup { path } => remove_cgroup(path, dry),
    }
}

fn reset_clocks(process: &str, clocks: &[String], dry: bool) -> Outcome {
    let identity = match life(process) {
        Ok((identity, Life::Alive)) => identity,
        Ok((_, Life::Over)) => return Outcome::Over("the process has ended".into()),
        Ok((_, Life::Elsewhere)) => return Outcome::Left("the process is in another PID namespace".into()),
        Err(outcome) => return outcome,
    };
    let known = |name: &String| Clock::ALL.into_iter().find(|clock| clock.to_string() == *name);
    let Some(clocks) = clocks.iter().map(known).collect::<Option<Vec<_>>>() else {
        return Outcome::Left("it names a clock that is unknown here".into());
    };
    let state = match read(identity.pid() as i32) {
        Ok(state) => state,
        Err(ClockError::Gone(_)) => return Outcome::Over("the process has ended".into()),
        Err(e) => return Outcome::Failed(e.to_string()),
    };
    if !clocks.iter().any(|clock| state.of(*clock).skewed) {
        return Outcome::Over("they tell the true time".into());
    }
    if dry {
        return Outcome::Undone;
    }
    let changes: Vec<_> = clocks.into_iter().map(|clock| (clock, Change::Reset)).collect();
    match skew(identity.pid() as i32, &changes) {
        Ok(_) => Outcome::Undone,
        Err(ClockError::Gone(_)) => Outcome::Over("the process has ended".into()),
        Err(e) => Outcome::Failed(e.to_string()),
    }
}

fn remove_cgroup(path: &Path, dry: bool) -> Outcome {
    let ours = path.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with("duress-"));
    if !ours || path.components().any(|part| part.as_os_str() == "..") {
        return Outcome::Left("it doesn't bear our name".into());
    }
    match statfs(path) {
        Err(nix::errno::Errno::ENOENT) => return Outcome::Over("it is gone".into()),
        Err(e) => return Outcome::Failed(e.to_string()),
        Ok(found) if found.filesystem_type() != CGROUP2_SUPER_MAGIC => {
            return Outcome::Left("it is no control group".into());
        }
        Ok(_) if dry => return Outcome::Undone,
        Ok(_) => {}
    }
    // The kernel removes only an empty cgroup, and checks permissions.
    match std::fs::remove_dir(path) {
        Ok(()) => Outcome::Undone,
        Err(e) => Outcome::Failed(e.to_string()),
    }
}
