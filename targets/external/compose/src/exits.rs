//! Decides what follows when a service's process exits on its own, and remembers that for the node's next start.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::container::Stage;
use crate::layout::Lifetime;
use crate::model::Restart;

/// The file in a node's directory that holds its [`State`].
const STATE_FILE: &str = "compose-state.json";
/// The limit on restarts by a `restart` policy.
const MAX_RESTARTS: u32 = 100;

#[derive(Default, Serialize, Deserialize)]
struct State {
    next: Stage,
    starts: u32,
    restarts: u32,
}

impl State {
    fn read(path: &Path) -> io::Result<State> {
        Ok(if path.exists() { serde_json::from_slice(&fs::read(path)?)? } else { State::default() })
    }

    fn update<T>(directory: &Path, change: impl FnOnce(&mut State) -> T) -> io::Result<T> {
        let path = directory.join(STATE_FILE);
        let mut state = State::read(&path)?;
        let result = change(&mut state);
        fs::create_dir_all(directory)?;
        fs::write(path, serde_json::to_vec(&state)?)?;
        Ok(result)
    }
}

/// The stage in which the node in `directory` is started now, and the number of that start.
pub(crate) fn next_start(directory: &Path) -> Result<(Stage, u32), String> {
    let start = State::update(directory, |state| {
        let stage = state.next;
        if stage == Stage::Retry {
            state.next = Stage::Run;
        }
        state.starts += 1;
        (stage, state.starts)
    });
    start.map_err(|e| format!("cannot update {}: {e}", directory.join(STATE_FILE).display()))
}

/// The number of the latest start of the node in `directory`.
pub(crate) fn latest_start(directory: &Path) -> Result<u32, String> {
    let path = directory.join(STATE_FILE);
    State::read(&path).map(|state| state.starts).map_err(|e| format!("cannot read {}: {e}", path.display()))
}

/// An exit that no fault caused.
#[derive(Clone, Copy)]
pub(crate) struct Exit {
    pub(crate) success: bool,
    /// Whether the workload has yet to begin.
    pub(crate) starting: bool,
}

impl Exit {
    /// Returns whether the node is started again: idle if it has completed, or by its restart policy. That policy
    /// applies only before the workload; later, a server that exits is a violation.
    pub(crate) fn handle(self, lifetime: Lifetime, restart: Restart, directory: &Path) -> io::Result<bool> {
        let allowed = match restart {
            Restart::OnFailure(limit) if !self.success => limit.unwrap_or(MAX_RESTARTS).min(MAX_RESTARTS),
            Restart::Always => MAX_RESTARTS,
            _ => 0,
        };
        State::update(directory, |state| {
            if let Stage::Completed { .. } = state.next {
                // The idle process exits with status 0 if the service turned out to be a server.
                if self.success {
                    state.next = Stage::Run;
                }
                false
            } else if self.success && lifetime != Lifetime::Server {
                state.next = Stage::Completed { during_workload: !self.starting };
                true
            } else if self.starting && state.restarts < allowed {
                state.restarts += 1;
                state.next = Stage::Retry;
                true
            } else {
                false
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_complete_and_restart_policies_apply_only_before_the_workload() {
        use Lifetime::{Job, Server, Unknown};
        let completed = |during_workload| Some(Stage::Completed { during_workload });
        for (lifetime, restart, success, starting, expected) in [
            (Job, Restart::Always, true, true, completed(false)),
            (Unknown, Restart::No, true, false, completed(true)),
            (Unknown, Restart::No, false, true, None),
            (Job, Restart::OnFailure(None), false, true, Some(Stage::Retry)),
            (Server, Restart::OnFailure(None), true, true, None),
            (Server, Restart::Always, true, true, Some(Stage::Retry)),
            (Server, Restart::Always, false, false, None),
            (Server, Restart::No, true, false, None),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let again = Exit { success, starting }.handle(lifetime, restart, directory.path()).unwrap();
            let stage = again.then(|| next_start(directory.path()).unwrap().0);
            assert_eq!(stage, expected, "{lifetime:?} {restart:?} {success} {starting}");
        }
    }

    #[test]
    fn restarts_are_limited_and_a_completed_job_never_runs_again() {
        let directory = tempfile::tempdir().unwrap();
        let exit = |success| {
            Exit { success, starting: true }.handle(Lifetime::Job, Restart::OnFailure(Some(2)), directory.path())
        };
        assert_eq!([false; 3].map(|success| exit(success).unwrap()), [true, true, false]);
        assert!(exit(true).unwrap());
        for start in 1..=2 {
            assert_eq!(next_start(directory.path()), Ok((Stage::Completed { during_workload: false }, start)));
        }
    }
}
