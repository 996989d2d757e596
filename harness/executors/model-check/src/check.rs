//! Running stateright on a configuration.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

use duress_workload_api::ModelWorkload;
use stateright::{Checker, HasDiscoveries, Model};

use crate::bounds::Bounds;
use crate::cluster::ModelCluster;
use crate::counterexample::{ViolationPath, describe_path};
use crate::model::{AGREEMENT, ClusterModel, ONE_LEADER, is_failure};
use crate::nodes::ModelNodes;

/// The result of an exploration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exploration {
    /// The bounds that were used.
    pub bounds: Bounds,
    /// How many different states were reached.
    pub unique_states: usize,
    /// The depth of the breadth-first search, in steps.
    pub max_depth: usize,
    /// The number of transitions, including those to known states.
    pub steps: usize,
    /// The reason why the exploration was incomplete, if it was.
    pub stopped: Option<StopReason>,
    /// Reachability properties that never held. If there are any, a clean result may be vacuous.
    pub never_seen: Vec<&'static str>,
    /// A path to a violation. With one thread, it is a shortest path.
    pub counterexample: Option<ViolationPath>,
}

impl Exploration {
    /// Every state within the bounds was reached.
    pub fn is_complete(&self) -> bool {
        self.stopped.is_none()
    }
}

/// The reason for an early end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// It found a counterexample.
    Found,
    /// [`Bounds::max_steps`].
    Steps,
    /// [`SearchLimits::max_states`].
    States,
    /// [`SearchLimits::time`].
    Time,
}

/// The resource limits of an exploration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchLimits {
    /// How many threads explore. More make it faster, but a counterexample may then not be the
    /// shortest.
    pub threads: usize,
    /// Give up at about this many different states.
    pub max_states: usize,
    /// Give up after about this long.
    pub time: Duration,
}

impl SearchLimits {
    /// An unlimited search on `threads` threads.
    pub fn with_threads(threads: usize) -> Self {
        SearchLimits { threads, max_states: usize::MAX, time: Duration::MAX }
    }
}

/// The progress of an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExplorationProgress {
    /// The time since the start.
    pub elapsed: Duration,
    /// Different states so far.
    pub unique_states: usize,
    /// Steps tried so far.
    pub steps: usize,
    /// The number of steps of the longest path followed so far.
    pub depth: usize,
}

impl fmt::Display for Exploration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extent = if self.is_complete() { "exhaustive" } else { "not exhaustive" };
        writeln!(f, "{} states, {} steps deep; {extent} up to: {}", self.unique_states, self.max_depth, self.bounds)?;
        for never in &self.never_seen {
            writeln!(f, "Never reached: {never}.")?;
        }
        match &self.counterexample {
            Some(trace) => write!(f, "{trace}"),
            None => f.write_str("No violation found."),
        }
    }
}

/// The initial and maximum interval for polling the search.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(100));

/// Explores every reachable state within the bounds, stopping early at an invalid history or at two leaders in one
/// term. Diverging logs do not stop the search, because a violation that clients can see is the better counterexample;
/// they are reported if there is none.
///
/// [`Bounds::max_steps`] and `search` limit time and memory. `watch` is called several times per second.
pub fn check(
    machines: Box<dyn ModelNodes>,
    small: ModelWorkload,
    bounds: Bounds,
    search: &SearchLimits,
    watch: &mut dyn FnMut(ExplorationProgress),
) -> Exploration {
    let started = Instant::now();
    let max_steps = bounds.max_steps.max(1);
    let guarantee = small.promise;
    let mut checker = ClusterModel::new(ModelCluster::new(machines, small, bounds.clone()), true)
        .checker()
        .threads(search.threads.max(1))
        .target_state_count(max_steps)
        .finish_when(HasDiscoveries::AnyOf(BTreeSet::from([guarantee, ONE_LEADER])))
        .spawn_bfs();
    let explorers = checker.handles();
    let mut stopped = None;
    let mut pause = POLL_INTERVAL.0;
    while !explorers.iter().all(|explorer| explorer.is_finished()) {
        let elapsed = started.elapsed();
        let unique_states = checker.unique_state_count();
        watch(ExplorationProgress {
            elapsed,
            unique_states,
            steps: checker.state_count(),
            depth: steps_of(checker.max_depth()),
        });
        if stopped.is_none() {
            stopped = match () {
                () if elapsed >= search.time => Some(StopReason::Time),
                () if unique_states >= search.max_states => Some(StopReason::States),
                () => None,
            };
            if stopped.is_some() {
                checker.model().stop();
            }
        }
        std::thread::sleep(pause);
        pause = (pause * 2).min(POLL_INTERVAL.1);
    }
    for explorer in explorers {
        // Propagate a machine's panic.
        explorer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    }
    // stateright reconstructs a path by replaying it, so actions must be enabled again.
    checker.model().resume();
    let mut discoveries = checker.discoveries();
    if [guarantee, ONE_LEADER].iter().any(|name| discoveries.contains_key(name)) {
        stopped = Some(StopReason::Found);
    } else if checker.state_count() >= max_steps {
        stopped = Some(StopReason::Steps);
    }
    let violated = [guarantee, ONE_LEADER, AGREEMENT].into_iter().find(|name| discoveries.contains_key(name));
    let counterexample = violated.and_then(|name| {
        let path = discoveries.remove(name)?;
        Some(describe_path(&checker.model().cluster, name, &path.into_actions()))
    });
    let expected = checker.model().properties();
    let never_seen = expected
        .iter()
        .filter(|property| !is_failure(&property.expectation) && !discoveries.contains_key(property.name))
        .map(|property| property.name)
        .collect();
    Exploration {
        bounds,
        unique_states: checker.unique_state_count(),
        max_depth: steps_of(checker.max_depth()),
        steps: checker.state_count(),
        stopped,
        never_seen,
        counterexample,
    }
}

/// Stateright counts the states of a path.
fn steps_of(depth: usize) -> usize {
    depth.saturating_sub(1)
}

/// Serves stateright's explorer of a configuration's states at an address, until the process
/// ends. Port 0 selects a free port. `serving` receives the bound address first.
///
/// # Errors
/// If nothing can be served at the address.
pub fn explore(
    machines: Box<dyn ModelNodes>,
    small: ModelWorkload,
    bounds: Bounds,
    addr: SocketAddr,
    serving: impl FnOnce(SocketAddr),
) -> io::Result<()> {
    // Stateright panics where it can't listen.
    let addr = TcpListener::bind(addr)?.local_addr()?;
    serving(addr);
    ClusterModel::new(ModelCluster::new(machines, small, bounds), false).checker().serve(addr);
    Ok(())
}
