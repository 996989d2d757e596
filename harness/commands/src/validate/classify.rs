//! `duress classify`: where a configuration stands in CAP and PACELC, by measurement.
//!
//! S. Gilbert and N. Lynch, "Brewer's conjecture and the feasibility of consistent, available, partition-tolerant
//! web services" (2002): available is a service in which every node that has not failed answers. D. Abadi,
//! "Consistency tradeoffs in modern distributed database system design" (2012): if there is a partition, availability
//! or consistency; else latency or consistency.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_core::history::Time;
use duress_hunt::{BUDGET, Case, Judgement, judge, target_checkers};
use duress_scenario::Scenario;
use duress_sim::{Latency, SimRun};
use serde_json::json;

use super::figures::{Figures, answered, mean};
use crate::args::ScenarioArgs;
use crate::exit::Failure;
use crate::simulated::simulator;
use crate::{assemble, options, out};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress classify --target paxos                                   PC/EC
  duress classify --target paxos --set target.reads=local          PC/EL
  duress classify --target primary-backup --set target.failover=timeout

Simulated runs show it: one half of the nodes is cut off from the other, with clients on both sides, and
then links are whole and slow. Exit codes: 0 measured; 254 the harness failed; 255 usage.";

#[derive(Debug, Args)]
pub(crate) struct ClassifyArgs {
    #[command(flatten)]
    asked: ScenarioArgs,
}

/// The partition lasts from here to there; long enough for everybody to notice.
const CUT: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(14));
/// How long a message takes where links are slow.
const SLOW: Duration = Duration::from_millis(20);
/// So many runs each.
const RUNS: u64 = 12;

pub(crate) fn classify(args: &ClassifyArgs) -> Result<ExitCode, Failure> {
    let target = options::scenario(&args.asked, None)?.target;
    if !["read", "write"].iter().all(|function| target.facts().serves(function)) {
        let kind = target.kind();
        return Err(Failure::Usage(format!(
            "{kind} serves neither reads nor writes, by which a target is classified; paxos, quorum and primary-backup do"
        )));
    }
    let seed = Some(args.asked.seed.unwrap_or_else(options::fresh_seed));
    let with = |more: &[&str]| {
        let set = args.asked.set.iter().cloned().chain(more.iter().map(|one| (*one).to_owned())).collect();
        let asked =
            ScenarioArgs { seed, set, concurrency: Some("12".into()), rate: Some("400".into()), ..args.asked.clone() };
        options::scenario(&asked, None)
    };
    let (from, to) = (CUT.0.as_secs(), CUT.1.as_secs());
    let cut = format!("faults=[{{at: {from}s, lasts: {}s, partition: {{grudge: halves, clients: split}}}}]", to - from);
    let split = with(&["clients=4", &format!("time={}s", to + 1), &cut])?;
    assemble::can_be_simulated(&split)?;
    let whole = with(&["clients=4", "time=6s", "faults=none"])?;

    // Who is served once everybody had the time to notice the cut?
    let notice = split.target.facts().notice;
    let noticed = Time::from(CUT.0 + (notice * 6).max(Duration::from_secs(4)));
    let share = |[served, not]: [u64; 2]| served as f64 / (served + not).max(1) as f64;
    let names = split.client_names();
    let (mut torn, mut worst) = (0, Vec::new());
    each(
        &split,
        |_| {},
        |run, judged| {
            torn += u64::from(!judged.violations.is_empty());
            let hosts = answered(run, noticed, Time::from(CUT.1 - Duration::from_secs(1)));
            // Whoever still waits for what it asked before has begun nothing, and was not served.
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

    // What do links cost where nothing is cut?
    let (mut stale, mut figures) = (0, Vec::new());
    let slow = |case: &mut Case| case.network.latency = Latency::between(SLOW / 2, SLOW * 3 / 2);
    each(&whole, slow, |run, judged| {
        stale += u64::from(!judged.violations.is_empty());
        figures.push(Figures::of(run));
    });
    let trips =
        |of: fn(&Figures) -> f64| mean(&figures.iter().map(of).collect::<Vec<f64>>()).0 / (SLOW.as_secs_f64() * 2e3);
    let (read, change) = (trips(|one| one.read_ms), trips(|one| one.change_ms));

    let class = format!("P{}/E{}", if available { "A" } else { "C" }, if stale > 0 { "L" } else { "C" });
    if args.asked.json {
        let result = json!({
            "class": class,
            "runs": RUNS,
            "cut": { "reads_served": reads, "changes_served": changes, "inconsistent_runs": torn },
            "whole": { "read_round_trips": read, "change_round_trips": change, "inconsistent_runs": stale },
        });
        out::json("classify", Some(&whole), result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("{}: {class}\n", options::describe_with(&whole, "partitions, then slow links"));
    let kept = match (available, stale > 0) {
        (true, _) => "availability",
        (false, false) => "consistency",
        // What it gives up it has given up before.
        (false, true) => "consistency, as much as there is without one",
    };
    println!("If there is a partition: {kept}");
    println!(
        "  the clients that fared worst: {:.0} % of their reads and {:.0} % of their writes were served",
        reads * 100.0,
        changes * 100.0
    );
    println!("  {torn} of {RUNS} runs were inconsistent\nElse: {}", if stale > 0 { "latency" } else { "consistency" });
    println!("  a read takes {read:.1} round trips, a write {change:.1}\n  {stale} of {RUNS} runs were inconsistent");
    Ok(ExitCode::SUCCESS)
}

fn each(scenario: &Scenario, change: impl Fn(&mut Case), mut see: impl FnMut(&SimRun, &Judgement)) {
    let mut simulator = simulator();
    let checkers = target_checkers(simulator.as_ref(), scenario);
    for number in 0..RUNS {
        let seed = Some(scenario.seed.unwrap_or_default().wrapping_add(number));
        let mut case = Case::of(&Scenario { seed, ..scenario.clone() });
        change(&mut case);
        let run = simulator.simulate(&case);
        see(&run, &judge(&run, &checkers, &BUDGET));
        simulator.recycle(run);
    }
}
