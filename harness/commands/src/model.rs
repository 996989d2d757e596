//! `duress model`: explores every reachable state of a tiny cluster.

use std::io::IsTerminal;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::ExitCode;

use clap::Args;
use duress_checker_api::text::count;
use duress_engine::model_check::{ModelCheck, ModelCheckOptions, ModelCheckReport};
use duress_engine::scenario::{duration, resolve};
use duress_engine::{Failure, exit};
use duress_hunt::statistics::grouped;
use duress_hunt::{TraceEvent, trace};
use duress_model_check::{ExplorationProgress, StepLocation, ViolationPath};
use duress_scenario::{Options, Scenario};
use indicatif::{ProgressBar, ProgressStyle};
use smol_str::ToSmolStr;

use crate::console;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Find a split brain
  duress model primary-backup --set target.failover=timeout
  # Explore every state of two nodes with one crash
  duress model paxos --nodes 2 --crashes 1
  duress model quorum --client write,read --client write
  duress model paxos --nodes 3 --max-states 500000 --time-limit 2m
  # Browse the state space at http://127.0.0.1:3000
  duress model primary-backup --explore 3000

The stateright model checker explores the same state machines that real runs use. The search is breadth-first,
so --jobs 1 gives a shortest counterexample. The result holds only within the printed bounds. Messages can
always be lost or delayed; the options limit all other events.

Exit codes: 0 no violation in any state within the bounds, 1 counterexample found, 2 incomplete search,
255 usage error.";

#[derive(Debug, Args)]
pub(crate) struct ModelArgs {
    /// The target to explore; see `list targets`
    #[arg(value_name = "TARGET", required_unless_present = "named")]
    target: Option<String>,
    /// The target to explore, as an option
    #[arg(id = "named", long = "target", value_name = "TARGET", conflicts_with = "target")]
    named: Option<String>,
    /// The workload, such as register or lock [default: the first that the target and the model checker support]
    #[arg(long, value_name = "KIND")]
    workload: Option<String>,
    /// Number of nodes [default: 3, or the fewest above that the target allows, or its default if smaller]
    #[arg(long, value_name = "N")]
    nodes: Option<String>,
    /// Plant a bug (duress list bugs)
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Override a target key, such as target.read_quorum=1; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Number of operations, each by its own client, alternating writes and reads
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=30))]
    ops: u8,
    /// One client's operations in order, such as write,read; may be repeated, and replaces --ops
    #[arg(long = "client", value_name = "OPS", conflicts_with = "ops")]
    clients: Vec<String>,
    /// Maximum number of timer expirations across all nodes
    #[arg(long, value_name = "N", default_value_t = 1)]
    timeouts: u8,
    /// Maximum number of crashes, in which a node loses its memory and restarts
    #[arg(long, value_name = "N", default_value_t = 0)]
    crashes: u8,
    /// Maximum number of duplicated messages
    #[arg(long, value_name = "N", default_value_t = 0)]
    duplicates: u8,
    /// Maximum number of client retries
    #[arg(long, value_name = "N", default_value_t = 0)]
    retries: u8,
    /// Maximum term of any node
    #[arg(long, value_name = "N", default_value_t = 4)]
    terms: u64,
    /// Maximum number of messages in flight per link
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..))]
    in_flight: u8,
    /// Allow a link to reorder messages
    #[arg(long)]
    reordering: bool,
    /// Let nodes continue while a disk sync is pending
    #[arg(long)]
    overlapping_syncs: bool,
    /// Set wall clocks an hour apart
    #[arg(long)]
    skewed_clocks: bool,
    /// Start from freshly booted nodes instead of a serving cluster
    #[arg(long)]
    cold: bool,
    /// Stop at about this many states; each takes about a kilobyte
    #[arg(long, value_name = "N", default_value_t = 3_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    max_states: u64,
    /// Time limit
    #[arg(long = "time-limit", value_name = "DURATION", default_value = "60s")]
    time: String,
    /// Number of threads [default: one per core]
    #[arg(long = "jobs", value_name = "N", value_parser = clap::value_parser!(u16).range(1..=512))]
    threads: Option<u16>,
    /// Serve stateright's explorer at this address, or at this port of the loopback interface
    #[arg(long, value_name = "ADDR", value_parser = address, conflicts_with = "json")]
    explore: Option<SocketAddr>,
    /// Draw a counterexample as a message sequence chart, too
    #[arg(long)]
    chart: bool,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
}

fn address(text: &str) -> Result<SocketAddr, String> {
    let on = |ip: Ipv4Addr, port| SocketAddr::new(IpAddr::V4(ip), port);
    let port = text.parse().map(|port| on(Ipv4Addr::LOCALHOST, port));
    port.or_else(|_| text.parse()).map_err(|_| "expected a port, or an address such as 127.0.0.1:3000".into())
}

impl ModelArgs {
    fn options(&self) -> Result<ModelCheckOptions, Failure> {
        Ok(ModelCheckOptions {
            ops: self.ops,
            timeouts: self.timeouts,
            crashes: self.crashes,
            duplicates: self.duplicates,
            retries: self.retries,
            terms: self.terms,
            in_flight: self.in_flight,
            reordering: self.reordering,
            overlapping_syncs: self.overlapping_syncs,
            skewed_clocks: self.skewed_clocks,
            cold: self.cold,
            clients: self.clients.clone(),
            max_states: usize::try_from(self.max_states).unwrap_or(usize::MAX),
            time: duration("--time-limit", &self.time)?,
            threads: self.threads.map(usize::from),
        })
    }
}

pub(crate) fn model(args: &ModelArgs) -> Result<ExitCode, Failure> {
    let scenario = scenario(args)?;
    let model = ModelCheck::new(engine(), &scenario, &args.options()?)?;
    let bounds = model.bounds().to_string();
    if let Some(addr) = args.explore {
        model.serve(addr, &|addr| {
            println!("Serving the explorer at http://{addr}/ (Ctrl-C to stop)\nBounds: {bounds}")
        })?;
        return Ok(ExitCode::SUCCESS);
    }
    if !args.json {
        println!("{}\nBounds: {bounds}\n", describe_target(&scenario));
    }
    let report = run_with_progress(model);
    if args.json {
        console::json(Some(&scenario), &results(&scenario, &report));
    } else {
        println!("{report}");
        if let Some(counterexample) = report.outcome.counterexample.as_ref().filter(|_| args.chart) {
            println!();
            console::print_unwrapped(chart(&scenario, counterexample).trim_end());
        }
    }
    Ok(exit::code_for(report.verdict))
}

/// Builds a scenario for the target, so that its options have the same names and defaults as in runs.
fn scenario(args: &ModelArgs) -> Result<Scenario, Failure> {
    let build = |workload: Option<String>, nodes: Option<String>| {
        let options = Options {
            target: args.target.clone().or_else(|| args.named.clone()),
            bug: args.bug.clone(),
            workload,
            faults: Some("none".into()),
            nodes,
            seed: Some("1".into()),
            set: args.set.clone(),
            ..Options::default()
        };
        resolve(engine(), None, &options)
    };
    let keys = args.set.iter().filter_map(|setting| Some(setting.split_once('=')?.0));
    let is_obeyed =
        |key: &&str| key.starts_with("target") || ["workload", "workload.kind", "workload.fresh_reads"].contains(key);
    for key in keys.filter(|key| !is_obeyed(key)) {
        engine().warn(&format!("warning: --set {key} has no effect on a model check"));
    }
    let mut scenario = build(args.workload.clone(), args.nodes.clone())?;
    let modelled = engine().workloads().iter().filter(|workload| workload.small().is_some());
    let mut modelled: Vec<&str> = modelled.map(|workload| workload.name()).collect();
    let mut workload = args.workload.clone();
    if workload.is_none() && !modelled.contains(&scenario.workload.kind()) {
        modelled.retain(|name| build(Some((*name).into()), args.nodes.clone()).is_ok());
        workload = modelled.first().map(|name| (*name).into());
        scenario = build(workload.clone(), args.nodes.clone())?;
    }
    // Each additional node multiplies the number of states.
    let mut sizes = (3..scenario.target.nodes()).filter(|_| args.nodes.is_none());
    Ok(sizes.find_map(|nodes| build(workload.clone(), Some(nodes.to_string())).ok()).unwrap_or(scenario))
}

fn describe_target(scenario: &Scenario) -> String {
    let bug =
        scenario.target.bug().map_or_else(String::new, |bug| format!("; planted bug: {}: {}", bug.name, bug.about));
    count(scenario.target.nodes().into(), &format!("{} node", scenario.target.kind())) + &bug
}

/// Runs the model checker, showing progress on a terminal.
fn run_with_progress(model: ModelCheck) -> ModelCheckReport {
    let bar = match std::io::stderr().is_terminal() {
        true => ProgressBar::new_spinner(),
        false => ProgressBar::hidden(),
    };
    bar.set_style(
        ProgressStyle::with_template("{spinner} {wide_msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()),
    );
    let report = model.run(&mut |progress| {
        let ExplorationProgress { elapsed, unique_states, depth, .. } = progress;
        let rate = (unique_states as f64 / elapsed.as_secs_f64().max(1e-6)) as u64;
        bar.set_message(format!(
            "{:.1} s | {} states, {}/s | {depth} steps deep",
            elapsed.as_secs_f64(),
            grouped(unique_states as u64),
            grouped(rate)
        ));
        bar.tick();
    });
    bar.finish_and_clear();
    report
}

/// Charts a counterexample, with each message at the step that delivers it.
fn chart(scenario: &Scenario, failure_path: &ViolationPath) -> String {
    let steps: Vec<TraceEvent> = failure_path
        .steps
        .iter()
        .map(|step| match &step.location {
            StepLocation::Link { from, to, message } => {
                TraceEvent::Received { from: from.to_smolstr(), to: to.to_smolstr(), message: message.clone() }
            }
            StepLocation::Node(node) => {
                TraceEvent::Local { node: node.to_smolstr(), event: step.action.clone(), is_routine: false }
            }
            StepLocation::Client => TraceEvent::History(step.action.clone()),
        })
        .collect();
    trace::numbered(&scenario.node_names(), &steps)
}

fn results(scenario: &Scenario, report: &ModelCheckReport) -> json::ModelOutput {
    let ModelCheckReport { verdict, outcome, elapsed, .. } = report;
    let counterexample = outcome.counterexample.as_ref().map(|failure_path| {
        let steps: Vec<_> = failure_path
            .steps
            .iter()
            .map(|step| json::ModelStep { what: step.action.to_string(), then: step.effects.clone() })
            .collect();
        json::ModelTrace {
            property: failure_path.property.to_string(),
            start: failure_path.start.to_string(),
            steps,
            end: failure_path.end.to_string(),
        }
    });
    json::ModelOutput {
        verdict: *verdict,
        target: scenario.target.kind().to_string(),
        nodes: scenario.target.nodes(),
        bug: scenario.target.bug().map(|bug| bug.name).map(String::from),
        bounds: outcome.bounds.to_string(),
        complete: outcome.is_complete(),
        extent: report.extent().to_string(),
        unique_states: outcome.unique_states,
        steps: outcome.steps,
        depth: outcome.max_depth,
        seconds: elapsed.as_secs_f64(),
        states_per_second: report.states_per_second(),
        never_seen: outcome.never_seen.iter().map(ToString::to_string).collect(),
        counterexample,
    }
}
