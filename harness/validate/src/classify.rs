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
use duress_hunt::{BUDGET, Case, Judgement, judge};
use duress_scenario::{Options, Scenario};
use duress_sim::{Latency, SimRun};

use crate::metrics::{Figures, answered, mean};

/// The start and end of the partition, long enough for every node to detect it.
const CUT: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(14));
/// The mean one-way latency of slow links.
const SLOW: Duration = Duration::from_millis(20);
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
            "{kind} serves neither reads nor writes, by which a target is classified; paxos, quorum and primary-backup do"
        )));
    }
    let seed = options.seed.clone().unwrap_or_else(|| scenario::fresh_seed().to_string());
    let with = |more: &[&str]| {
        let set = options.set.iter().cloned().chain(more.iter().map(|one| (*one).to_owned())).collect();
        let (concurrency, rate) = (Some("12".into()), Some("400".into()));
        scenario::load(engine, file, &Options { seed: Some(seed.clone()), set, concurrency, rate, ..options.clone() })
    };
    let (from, to) = (CUT.0.as_secs(), CUT.1.as_secs());
    let cut = format!("faults=[{{at: {from}s, lasts: {}s, partition: {{grudge: halves, clients: split}}}}]", to - from);
    let split = with(&["clients=4", &format!("time={}s", to + 1), &cut])?;
    assemble::can_be_simulated(engine, &split)?;
    let whole = with(&["clients=4", "time=6s", "faults=none"])?;

    // Measure availability after every node has had time to detect the partition.
    let notice = split.target.facts().notice;
    let noticed = Time::from(CUT.0 + (notice * 6).max(Duration::from_secs(4)));
    let share = |[served, not]: [u64; 2]| served as f64 / (served + not).max(1) as f64;
    let names = split.client_names();
    let (mut torn, mut worst) = (0, Vec::new());
    each(
        engine,
        &split,
        |_| {},
        |run, judged| {
            torn += u64::from(!judged.violations.is_empty());
            let hosts = answered(run, noticed, Time::from(CUT.1 - Duration::from_secs(1)));
            // A host that is still blocked on earlier requests invokes nothing, and counts as not served.
            let of = |name: &str| {
                hosts.iter().find(|(host, ..)| host == name).map_or((0.0, 0.0), |one| (share(one.1), share(one.2)))
            };
            let served = names.iter().map(|name| of(name)).min_by(|a, b| (a.0 + a.1).total_cmp(&(b.0 + b.1)));
            worst.push(served.unwrap_or_default());
        },
    );
    let available = worst.iter().all(|(reads, changes)| reads.min(*changes) > 0.5);
    let (reads, changes): (Vec<f64>, Vec<f64>) = worst.into_iter().unzip();
    let (reads, changes) = (mean(&reads).0, mean(&changes).0);

    // Measure the cost of slow links without a partition.
    let (mut stale, mut figures) = (0, Vec::new());
    let slow = |case: &mut Case| case.network.latency = Latency::between(SLOW / 2, SLOW * 3 / 2);
    each(engine, &whole, slow, |run, judged| {
        stale += u64::from(!judged.violations.is_empty());
        figures.push(Figures::of(run));
    });
    let trips =
        |of: fn(&Figures) -> f64| mean(&figures.iter().map(of).collect::<Vec<f64>>()).0 / (SLOW.as_secs_f64() * 2e3);
    let (read, change) = (trips(|one| one.read_ms), trips(|one| one.change_ms));

    let class = format!("P{}/E{}", if available { "A" } else { "C" }, if stale > 0 { "L" } else { "C" });
    Ok(Classification {
        class,
        available,
        served: (reads, changes),
        partition_violations: torn,
        round_trips: (read, change),
        slow_link_violations: stale,
        scenario: whole,
    })
}

fn each(engine: &Engine, scenario: &Scenario, change: impl Fn(&mut Case), mut see: impl FnMut(&SimRun, &Judgement)) {
    let mut simulator = simulator(engine);
    let checkers = simulator.checkers(scenario);
    for number in 0..RUNS {
        let seed = Some(scenario.seed.unwrap_or_default().wrapping_add(number));
        let mut case = Case::of(&Scenario { seed, ..scenario.clone() });
        change(&mut case);
        let run = simulator.simulate(&case);
        see(&run, &judge(&run, &checkers, &BUDGET));
        simulator.recycle(run);
    }
}
