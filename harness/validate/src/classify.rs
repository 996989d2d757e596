//! Measures where a configuration stands in CAP and PACELC.
//!
//! S. Gilbert and N. Lynch, "Brewer's conjecture and the feasibility of consistent, available, partition-tolerant
//! web services" (2002): a service is available if every non-failing node responds. D. Abadi,
//! "Consistency tradeoffs in modern distributed database system design" (2012): if there is a partition, availability
//! or consistency; else latency or consistency.

use std::path::Path;
use std::time::Duration;

use duress_core::history::Time;
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure, assemble, scenario};
use duress_hunt::{BUDGET, Case, RunCheck, check_run};
use duress_scenario::{Options, Scenario};
use duress_sim::{Latency, SimRun};

use crate::metrics::{RunMetrics, mean, served_by_host};

/// The start and end of the partition, long enough for every node to detect it.
const PARTITION_SPAN: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(14));
/// The mean one-way latency of slow links.
const SLOW_LINK_LATENCY: Duration = Duration::from_millis(20);
/// The number of runs in each experiment.
pub const RUNS: u64 = 12;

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

/// Classifies the target of the scenario that `file` and `options` describe.
pub fn classify(engine: &Engine, file: Option<&Path>, options: &Options) -> Result<Classification, Failure> {
    let target = scenario::load(engine, file, options)?.target;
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
        let (concurrency, rate) = (Some("12".into()), Some("400".into()));
        scenario::load(engine, file, &Options { seed: Some(seed.clone()), set, concurrency, rate, ..options.clone() })
    };
    let (from, to) = (PARTITION_SPAN.0.as_secs(), PARTITION_SPAN.1.as_secs());
    let cut = format!("faults=[{{at: {from}s, lasts: {}s, partition: {{grudge: halves, clients: split}}}}]", to - from);
    let split = with(&["clients=4", &format!("time={}s", to + 1), &cut])?;
    assemble::require_simulatable(engine, &split)?;
    let healthy = with(&["clients=4", "time=6s", "faults=none"])?;

    // Measure availability after every node has had time to detect the partition.
    let detection_time = split.target.facts().notice;
    let detected_at = Time::from(PARTITION_SPAN.0 + (detection_time * 6).max(Duration::from_secs(4)));
    let share = |[served, unserved]: [u64; 2]| served as f64 / (served + unserved).max(1) as f64;
    let names = split.client_names();
    let (mut partition_violations, mut worst) = (0, Vec::new());
    for_each_run(
        engine,
        &split,
        |_| {},
        |run, checked| {
            partition_violations += u64::from(!checked.violations.is_empty());
            let hosts = served_by_host(run, detected_at, Time::from(PARTITION_SPAN.1 - Duration::from_secs(1)));
            // A host that is still blocked on earlier requests invokes nothing, and counts as not served.
            let measure = |name: &str| {
                hosts.iter().find(|(host, ..)| host == name).map_or((0.0, 0.0), |one| (share(one.1), share(one.2)))
            };
            let served = names.iter().map(|name| measure(name)).min_by(|a, b| (a.0 + a.1).total_cmp(&(b.0 + b.1)));
            worst.push(served.unwrap_or_default());
        },
    );
    let available = worst.iter().all(|(reads, writes)| reads.min(*writes) > 0.5);
    let (reads, writes): (Vec<f64>, Vec<f64>) = worst.into_iter().unzip();
    let (reads, writes) = (mean(&reads).0, mean(&writes).0);

    // Measure the cost of slow links without a partition.
    let (mut stale, mut metrics) = (0, Vec::new());
    let slow =
        |case: &mut Case| case.network.latency = Latency::between(SLOW_LINK_LATENCY / 2, SLOW_LINK_LATENCY * 3 / 2);
    for_each_run(engine, &healthy, slow, |run, checked| {
        stale += u64::from(!checked.violations.is_empty());
        metrics.push(RunMetrics::from_run(run));
    });
    let trips = |measure: fn(&RunMetrics) -> f64| {
        mean(&metrics.iter().map(measure).collect::<Vec<f64>>()).0 / (SLOW_LINK_LATENCY.as_secs_f64() * 2e3)
    };
    let (read, change) = (trips(|one| one.read_ms), trips(|one| one.write_ms));

    let class = format!("P{}/E{}", if available { "A" } else { "C" }, if stale > 0 { "L" } else { "C" });
    Ok(Classification {
        class,
        available,
        served: (reads, writes),
        partition_violations,
        round_trips: (read, change),
        slow_link_violations: stale,
        scenario: healthy,
    })
}

fn for_each_run(
    engine: &Engine,
    scenario: &Scenario,
    change: impl Fn(&mut Case),
    mut observe: impl FnMut(&SimRun, &RunCheck),
) {
    let mut simulator = simulator(engine);
    let checkers = simulator.checkers(scenario);
    for number in 0..RUNS {
        let seed = Some(scenario.seed.unwrap_or_default().wrapping_add(number));
        let mut case = Case::from_scenario(&Scenario { seed, ..scenario.clone() });
        change(&mut case);
        let run = simulator.simulate(&case);
        observe(&run, &check_run(&run, &checkers, &BUDGET));
        simulator.recycle(run);
    }
}
