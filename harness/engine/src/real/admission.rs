//! The CPU budget of clusters that run side by side.
//!
//! An overloaded machine causes timeouts and elections that no fault explains. The cost of a cluster is not known in
//! advance, so clusters start one by one for as long as the measured load leaves room for another.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use duress_deploy_api::{Backend, Network};
use duress_scenario::Scenario;

use super::pool::lock;
use crate::SIM;

/// The share of the machine's CPU time, and of its memory, that may be in use after another cluster has started.
const BUDGET: f64 = 0.8;
/// The period over which the load is measured.
const WINDOW: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const MAX_DEFAULT_JOBS: usize = 32;

/// Whether two clusters of this scenario would use the same addresses or machines.
pub(super) fn shares_hosts(backend: &dyn Backend, scenario: &Scenario) -> bool {
    scenario.hosts.network == Network::Host || backend.beyond(&scenario.hosts).is_some()
}

/// The maximum number of clusters that run side by side without `--jobs`. The load may allow fewer.
pub fn default_jobs(backend: &dyn Backend, scenario: &Scenario) -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let is_paced = scenario.workload.rate().is_some() || scenario.workload.has_own_pace();
    match (shares_hosts(backend, scenario), is_paced) {
        // A simulation keeps one core busy, and load does not affect its outcome.
        _ if backend.name() == SIM => cores,
        (true, _) => 1,
        (false, true) => (2 * cores).min(MAX_DEFAULT_JOBS),
        (false, false) => (cores / 2).clamp(1, MAX_DEFAULT_JOBS),
    }
}

/// A first-come, first-served queue of clusters. One cluster may always run.
pub(super) struct Admission {
    /// Whether the load limits the number of clusters.
    measures: bool,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    tickets: u64,
    waiting: BTreeSet<u64>,
    running: usize,
}

/// The right to run one cluster.
pub(super) struct Permit<'a>(&'a Admission);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        lock(&self.0.queue).running -= 1;
    }
}

impl Admission {
    pub(super) fn new(measures: bool) -> Admission {
        Admission { measures, queue: Mutex::default() }
    }

    /// Waits for room, at most until all earlier clusters have ended. Returns `None` once the run is no longer `wanted`.
    pub(super) fn wait(&self, wanted: &dyn Fn() -> bool) -> Option<Permit<'_>> {
        let ticket = {
            let queue = &mut *lock(&self.queue);
            queue.tickets += 1;
            queue.waiting.insert(queue.tickets);
            queue.tickets
        };
        let mut window = None;
        while wanted() {
            let mut queue = lock(&self.queue);
            let is_next = queue.waiting.first() == Some(&ticket);
            if is_next && (!self.measures || queue.running == 0 || has_room(&mut window, queue.running)) {
                queue.waiting.remove(&ticket);
                queue.running += 1;
                return Some(Permit(self));
            }
            drop(queue);
            std::thread::sleep(POLL_INTERVAL);
        }
        lock(&self.queue).waiting.remove(&ticket);
        None
    }
}

/// Advances the measurement in `window`. True if it has just ended and leaves room for one more cluster.
fn has_room(window: &mut Option<(Instant, CpuTicks)>, running: usize) -> bool {
    if window.is_some_and(|(began, _)| began.elapsed() < WINDOW) {
        return false;
    }
    let read = |file| std::fs::read_to_string(file).unwrap_or_default();
    let Some(now) = CpuTicks::parse(&read("/proc/stat")) else { return false };
    let Some((_, before)) = window.replace((Instant::now(), now)) else { return false };
    fits(now.busy_share(before), running) && used_memory(&read("/proc/meminfo")).is_none_or(|used| used < BUDGET)
}

/// Whether one more cluster fits the budget, on the cautious assumption that the running ones cause the whole load.
fn fits(busy: f64, running: usize) -> bool {
    busy + busy / running as f64 <= BUDGET
}

/// The machine's CPU time since boot; see proc_stat(5).
#[derive(Clone, Copy)]
struct CpuTicks {
    idle: u64,
    total: u64,
}

impl CpuTicks {
    fn parse(stat: &str) -> Option<CpuTicks> {
        let fields = stat.lines().next()?.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = fields.map(|field| field.parse().ok()).collect::<Option<_>>()?;
        Some(CpuTicks { idle: ticks.get(3)? + ticks.get(4)?, total: ticks.iter().sum() })
    }

    fn busy_share(self, before: CpuTicks) -> f64 {
        1.0 - self.idle.saturating_sub(before.idle) as f64 / self.total.saturating_sub(before.total).max(1) as f64
    }
}

/// The share of memory that is in use; see proc_meminfo(5).
fn used_memory(meminfo: &str) -> Option<f64> {
    let field = |name| meminfo.split_once(name)?.1.split_whitespace().next()?.parse::<f64>().ok();
    Some(1.0 - field("MemAvailable:")? / field("MemTotal:")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_projected_load_decides() {
        let ticks = |line| CpuTicks::parse(line).unwrap();
        let busy =
            ticks("cpu  140 0 110 540 20 0 0 0 9 9\ncpu0 1").busy_share(ticks("cpu  100 0 100 500 10 0 0 0 0 0"));
        assert_eq!(busy, 0.5);
        assert!(!fits(busy, 1) && fits(busy, 2));
        assert_eq!(used_memory("MemTotal: 400 kB\nMemFree: 1 kB\nMemAvailable: 100 kB\n"), Some(0.75));
    }

    #[test]
    fn a_cancelled_run_does_not_block_the_queue() {
        let admission = Admission::new(true);
        assert!(admission.wait(&|| false).is_none());
        assert!(admission.wait(&|| true).is_some());
        assert_eq!(lock(&admission.queue).running, 0);
    }
}
