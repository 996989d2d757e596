//! Waits for a healed, idle cluster to become quiet. A loop that logs no error still shows in the work of its nodes.
//!
//! Only simulated runs do this: their CPU time counts system calls exactly, and idle time costs them little.

use std::time::Duration;

use duress_core::history::{EventKind, Fact, Sample, Value};
use tokio::time::{Instant, sleep};

use super::Cluster;

/// An idle node is busy if it works this many times as hard as the busiest node did under the load before the first
/// fault.
const BUSY_FACTOR: f64 = 2.0;
/// The lengths of the first measurement, which every run pays for, and of the later ones.
const INTERVALS: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(1)];

fn node_cpu_times(cluster: &Cluster) -> Vec<Duration> {
    let cpu_time = |name| cluster.process(name).map(|process| process.cpu_time()).unwrap_or_default();
    cluster.node_names.iter().map(|name| cpu_time(name.as_str())).collect()
}

/// Notes the work of the nodes' start, which depends on the machine, and can exceed that of a busy loop.
pub(crate) fn begin_healthy_work(cluster: &Cluster) {
    cluster.baseline.startup_work.get_or_init(|| (Instant::now(), node_cpu_times(cluster)));
}

/// Notes how hard the nodes have worked, if this is the first fault.
pub(crate) fn end_healthy_work(cluster: &Cluster) {
    cluster.baseline.healthy_work.get_or_init(|| {
        let mut used = node_cpu_times(cluster);
        let mut elapsed = Duration::from_nanos(cluster.scheduler.now().max(1));
        // After an early fault, the start is the only measure.
        if let Some((began, startup)) =
            cluster.baseline.startup_work.get().filter(|(began, _)| began.elapsed() >= INTERVALS[0])
        {
            used.iter_mut().zip(startup).for_each(|(used, startup)| *used = used.saturating_sub(*startup));
            elapsed = began.elapsed();
        }
        used.into_iter().max().unwrap_or_default().div_duration_f64(elapsed)
    });
}

/// The node that works hardest during the next `interval`, and the share of that time for which it runs.
async fn busiest(cluster: &Cluster, interval: Duration) -> Option<(usize, f64)> {
    let before = node_cpu_times(cluster);
    sleep(interval).await;
    let used = node_cpu_times(cluster).into_iter().zip(before).map(|(now, before)| now.saturating_sub(before));
    used.enumerate().max_by_key(|(_, used)| *used).map(|(node, used)| (node, used.div_duration_f64(interval)))
}

/// Records a node that stays busy for all of `limit`. A run without faults records the work of its idle nodes, as
/// the measure for others. Returns whether a node stayed busy.
pub(crate) async fn watch_for_heavy_work(cluster: &Cluster, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    let Some((mut node, mut work)) = busiest(cluster, INTERVALS[0]).await else { return false };
    let Some(healthy) = cluster.baseline.healthy_work.get() else {
        let sample = Sample { host: cluster.node_names[node].clone(), what: "idle_cpu".into(), value: work };
        cluster.recorder.record(EventKind::Sample(sample));
        return false;
    };
    while work > BUSY_FACTOR * healthy && cluster.is_whole() {
        if Instant::now() >= deadline {
            let node = cluster.node_names[node].clone();
            let value = Value::Int((work * 1e6) as i64);
            cluster.recorder.record(EventKind::Fact(Fact { node, what: "keeps-working".into(), value }));
            return true;
        }
        (node, work) = busiest(cluster, INTERVALS[1]).await.unwrap_or_default();
    }
    false
}
