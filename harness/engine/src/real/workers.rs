//! Tells a finished job from a worker that has given up, by a run without faults. Both exit with status 0.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use duress_core::history::Host;

use super::control::Subject;
use super::pool::lock;
use crate::check::workers::{STOPPED_WORKERS, completions, doubtful_completions};
use crate::{Failure, RunResults, files};

/// A control run lasts this much longer than the time until the exit.
const MARGIN: Duration = Duration::from_secs(5);

/// For the name of a scenario and a node, how long the node is known to run without faults. `None` if it finishes.
#[derive(Default)]
struct Lifetimes(Mutex<BTreeMap<(String, Host), Option<Duration>>>);

/// Records in the directory of a run the workers that its faults have stopped, and returns whether there are any.
pub(super) fn blame(run: &Subject<'_>, checked: &RunResults) -> Result<bool, Failure> {
    let lifetimes = run.engine.shared::<Lifetimes>();
    let mut stopped = Vec::new();
    for (node, exited) in checked.view().map(|view| doubtful_completions(&view)).unwrap_or_default() {
        let key = (run.scenario.name.to_string(), node.clone());
        let known = lock(&lifetimes.0).get(&key).copied();
        let lifetime = match known {
            Some(lifetime) if lifetime.is_none_or(|lifetime| lifetime >= exited) => lifetime,
            _ => {
                let mut calm = run.calm_scenario();
                calm.duration = exited + MARGIN;
                let finishes = run.control(run.backend, &calm, |control| {
                    let view = control.results.as_ref().and_then(RunResults::view)?;
                    Some(completions(&view).iter().any(|(own, _)| *own == node))
                })?;
                let Some(finishes) = finishes else { continue };
                let lifetime = (!finishes).then_some(calm.duration);
                lock(&lifetimes.0).insert(key, lifetime);
                lifetime
            }
        };
        stopped.extend(lifetime.map(|_| node));
    }
    if stopped.is_empty() {
        return Ok(false);
    }
    files::write_json(&run.directory.path().join(STOPPED_WORKERS), &stopped).map(|()| true)
}
