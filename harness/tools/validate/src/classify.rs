//! Measures where a configuration stands in CAP and PACELC.
//!
//! S. Gilbert and N. Lynch, "Brewer's conjecture and the feasibility of consistent, available, partition-tolerant
//! web services" (2002): a service is available if every non-failing node responds. D. Abadi,
//! "Consistency tradeoffs in modern distributed database system design" (2012): if there is a partition, availability
//! or consistency; else latency or consistency.

use std::path::Path;
use std::time::Duration;

use duress_checker_api::Run;
use duress_core::history::Time;
use duress_engine::{Engine, Failure, assemble, scenario};
use duress_machine_sim::SimRun;
use duress_scenario::{Options, Scenario};

use crate::RealRunner;
use crate::metrics::{RunMetrics, mean, served_by_host};
use crate::sample::{Sampler, conclusive};

/// The start and end of the partition, long enough for every node to detect it.
const PARTITION_SPAN: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(14));
/// The mean one-way latency of slow links.
const SLOW_LINK_LATENCY: Duration = Duration::from_millis(20);
/// The number of simulated runs in each experiment.
pub const RUNS: u16 = 12;

/// Measurements under a partition and over slow links.
pub struct Classification {
    /// The PACELC class, such as `PC/EL`.
    pub class: String,
    /// Whether every client host had most of its reads and writes served during the partition.
    pub available: bool,
    /// The fractions of reads and of writes that the worst-off client host had served during the partition.
    pub served: (f64, f64),
    /// The number of runs with a partition that had a violation.
    pub partition_violations: u64,
    /// The latencies of a read and of a write over slow links, in round trips.
    pub round_trips: (f64, f64),
    /// The number of runs over slow links that had a violation.
    pub slow_link_violations: u64,
    /// The scenario of the runs over slow links.
    pub scenario: Scenario,
}

/// The scenarios with a partition and with slow links, for the target that `file` and `options` describe.
pub fn experiments(
    engine: &Engine,
    file: Option<&Path>,
    options: &Options,
    real: bool,
) -> Result<[Scenario; 2], Failure> {
    let Scenario { target, workload, .. } = scenario::load(engine, file, options)?;
    if real && workload.kind() != "register" {
        let kind = workload.kind();
        return Err(Failure::Usage(format!("cannot classify with the {kind} workload; add --workload register")));
    }
    if !["read", "write"].iter().all(|function| target.facts().serves(function)) {
        let kind = target.kind();
        return Err(Failure::Usage(format!(
            "cannot classify {kind}: the target must support reads and writes, as paxos, quorum and \
             primary-backup do"
        )));
    }
    let seed = options.seed.clone().unwrap_or_else(|| scenario::fresh_seed().to_string());
    let with = |more: &[&str]| {
        let set = options.set.iter().cloned().chain(more.iter().map(|one| (*one).to_owned())).collect();
        let concurrency = Some("12".into());
        let rate = Some(if real { "200" } else { "400" }.into());
        scenario::load(engine, file, &Options { seed: Some(seed.clone()), set, concurrency, rate, ..options.clone() })
    };
    let from = PARTITION_SPAN.0.as_secs();
    let to = PARTITION_SPAN.1.as_secs();
    let cut =
        format!("faults=[{{at: {from}s, duration: {}s, partition: {{grudge: halves, clients: split}}}}]", to - from);
    let split = with(&["clients=4", &format!("time={}s", to + 1), &cut])?;
    if !real {
        assemble::require_simulatable(engine, &split)?;
    }
    // Real clients keep fast links. With the same fixed delay everywhere, no read could overtake replication.
    let hosts = split.node_names();
    let faults = if real && hosts.len() > 1 {
        let pairs = hosts.iter().enumerate().flat_map(|(at, a)| hosts[..at].iter().map(move |b| format!("[{a}, {b}]")));
        let links = pairs.collect::<Vec<_>>().join(", ");
        let by = SLOW_LINK_LATENCY.as_millis();
        format!("faults=[{{at: 0s, duration: 6s, delay: {{links: [{links}], by: {by}ms}}}}]")
    } else {
        "faults=none".into()
    };
    Ok([split, with(&["clients=4", "duration=6s", &faults])?])
}

/// Runs the [`experiments`] with `real`, or else with `sampler`.
pub fn classify(
    sampler: Sampler<'_>,
    scenarios: &[Scenario; 2],
    real: Option<&RealRunner>,
) -> Result<Classification, Failure> {
    let [split, slow] = scenarios;
    let (served, metrics) = if let Some(runner) = real {
        let mut served = vec![None; runner.runs.into()];
        let mut metrics = vec![None; runner.runs.into()];
        let runs = runner.run(scenarios, &mut |index, run, _| {
            let start = run.faults.first().and_then(|fault| fault.start).unwrap_or_default();
            match index % 2 {
                0 => served[index / 2] = Some(worst_host(split, run, start.duration())),
                _ => {
                    metrics[index / 2] = Some(RunMetrics::from_real_run(&run.filter(|one| one.invoked_at() >= start).0))
                }
            }
        })?;
        let pairs = runs.as_chunks().0.iter().zip(served.into_iter().zip(metrics));
        pairs.map(|([split, slow], (served, metrics))| (split.with(served), slow.with(metrics))).unzip()
    } else {
        let served = |run: &SimRun| {
            Run::new(&run.events, false).map_or((0.0, 0.0), |run| worst_host(split, &run, PARTITION_SPAN.0))
        };
        (sampler.check(split, None, &served)?, sampler.check(slow, Some(SLOW_LINK_LATENCY), &RunMetrics::from_run)?)
    };
    let (served, split_violated): (Vec<_>, Vec<_>) = conclusive(served)?.into_iter().unzip();
    let (metrics, slow_violated): (Vec<_>, Vec<_>) = conclusive(metrics)?.into_iter().unzip();
    let violations = [split_violated, slow_violated].map(|runs| runs.into_iter().map(u64::from).sum::<u64>());
    let available = served.iter().all(|(reads, writes)| reads.min(*writes) > 0.5);
    let (reads, writes): (Vec<f64>, Vec<f64>) = served.into_iter().unzip();
    let latency = RunMetrics::average(&metrics);
    let round_trip_ms = SLOW_LINK_LATENCY.as_secs_f64() * 2e3;
    Ok(Classification {
        class: format!("P{}/E{}", if available { "A" } else { "C" }, if violations[1] > 0 { "L" } else { "C" }),
        available,
        served: (mean(&reads).0, mean(&writes).0),
        partition_violations: violations[0],
        round_trips: (latency.read_ms / round_trip_ms, latency.write_ms / round_trip_ms),
        slow_link_violations: violations[1],
        scenario: slow.clone(),
    })
}

/// The fractions of reads and of writes that the worst-off client host had served, in a partition from `start`.
fn worst_host(scenario: &Scenario, run: &Run<'_>, start: Duration) -> (f64, f64) {
    // Measure after every node has had time to detect the partition.
    let from = start + (scenario.target.facts().notice * 6).max(Duration::from_secs(4));
    let to = start + PARTITION_SPAN.1 - PARTITION_SPAN.0 - Duration::from_secs(1);
    let hosts = served_by_host(run, Time::from(from), Time::from(to));
    let share = |[served, unserved]: [u64; 2]| served as f64 / (served + unserved).max(1) as f64;
    // A host that is still blocked on earlier requests invokes nothing, and counts as not served.
    let measure = |name: &str| {
        hosts.iter().find(|(host, ..)| host == name).map_or((0.0, 0.0), |one| (share(one.1), share(one.2)))
    };
    let names = scenario.client_names();
    names.iter().map(|name| measure(name)).min_by(|a, b| (a.0 + a.1).total_cmp(&(b.0 + b.1))).unwrap_or_default()
}
