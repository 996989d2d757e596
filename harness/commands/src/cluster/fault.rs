//! `duress fault`, `kill`, `pause` and `power`: inject and list manual faults.

use std::process::ExitCode;
use std::time::Duration;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use duress_engine::{Failure, program, scenario};
use duress_fault::{Fault, Kind};
use duress_operate::faults::{from_arguments, to_inline_yaml};
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_operate::registry::RegisteredCluster;
use duress_real_run::FaultEvidence;
use duress_scenario::Scenario;
use serde_json::{Value, json};

use super::args::ClusterArgs;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress fault add partition 'n1,n2 | n3,n4,n5' --for 10s
  duress fault add partition leader-alone
  duress fault add clock-jump n1 --set by=500ms
  duress fault add loss halves --set share=20%
  duress fault add replace-node follower
  duress fault add action leader --set name=compact
  duress fault add action n1 -- redis-cli -h '{address}' bgsave
  duress fault add upgrade v2
  duress fault ls
  # Heal fault 3, or all faults
  duress heal 3
  duress heal --all

See `duress list faults`, `duress list selectors` and `duress list grudges`.
A fault heals automatically after --for, even if you have disconnected.
Upgrades, damage, add-node, and remove-node without --for are never undone.";

/// By default a manual fault heals after this time, even if the user has disconnected.
const DEFAULT_DURATION: &str = "5m";

#[derive(Debug, Subcommand)]
pub(crate) enum FaultSubcommand {
    /// Inject a fault and verify that it took effect
    #[command(after_help = EXAMPLES)]
    Add(AddArgs),
    /// List active faults
    Ls(ClusterArgs),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// The fault kind: partition, loss, kill, clock-jump, … (`duress list faults`)
    #[arg(value_parser = kinds(), hide_possible_values = true)]
    kind: String,
    /// The affected hosts or links: sides such as 'n1 | n2,n3', a grudge, hosts such as n1,n2, or a selector such as
    /// leader; or the name of an action or a variant
    #[arg(value_name = "HOSTS")]
    whom: Option<String>,
    /// Fault parameters in scenario syntax: by=500ms, share=20%
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// The program and arguments of an inline action
    #[arg(last = true)]
    command: Vec<String>,
    #[command(flatten)]
    options: InjectArgs,
}

fn kinds() -> PossibleValuesParser {
    PossibleValuesParser::new(Kind::ALL.iter().map(|(kind, _)| kind.name()))
}

// Options shared by the commands that inject faults.
#[derive(Debug, Args)]
pub(crate) struct InjectArgs {
    /// Heal the fault after this time [default: 5m, if it needs a duration]
    #[arg(long = "for", value_name = "DURATION")]
    duration: Option<String>,
    /// Show the fault without injecting it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

pub(crate) fn faults(command: &FaultSubcommand) -> Result<ExitCode, Failure> {
    match command {
        FaultSubcommand::Add(args) => {
            let nodes = scenario(&args.options.cluster_args)?.1.node_names();
            let mut set = args.set.clone();
            set.extend((!args.command.is_empty()).then(|| format!("command={}", json!(args.command))));
            inject(&from_arguments(&args.kind, args.whom.as_deref(), &set, &nodes)?, &args.options)
        }
        FaultSubcommand::Ls(cluster_args) => {
            let StatusReply { status, .. } = cluster_args.cluster()?.request(&ClusterRequest::Status)?;
            let print_text = || {
                for fault in &status.faults {
                    println!("{:>4}  {}", fault.number, fault.what);
                }
                if status.faults.is_empty() {
                    println!("no active faults");
                }
            };
            cluster_args
                .format
                .print(&json::FaultOutput { active: Some(status.faults.clone()), ..Default::default() }, print_text)
        }
    }
}

/// The selected cluster and its scenario.
pub(super) fn scenario(cluster_args: &ClusterArgs) -> Result<(RegisteredCluster, Scenario), Failure> {
    let cluster = cluster_args.cluster()?;
    let scenario = scenario::stored(engine(), &cluster.run()?)?;
    Ok((cluster, scenario))
}

/// Validates a fault locally, so that reporting an error needs no request to the cluster.
pub(super) fn parse(scenario: &Scenario, text: &str) -> Result<Fault, Failure> {
    scenario.fault(text, "the fault").map_err(|error| Failure::Usage(error.to_string()))
}

fn inject(fault: &Value, options: &InjectArgs) -> Result<ExitCode, Failure> {
    let period = options.duration.as_deref().unwrap_or(DEFAULT_DURATION);
    let duration = scenario::duration("--for", period)?;
    let (cluster, scenario) = scenario(&options.cluster_args)?;
    let text = to_inline_yaml(fault);
    let fault = parse(&scenario, &text)?;
    let kind = fault.kind();
    if options.duration.is_some() && kind.is_permanent() {
        return Err(Failure::Usage(format!("{kind} is never undone; remove --for")));
    }
    let is_timed = options.duration.is_some() || scenario.target.needs_duration(&fault);
    if options.dry_run {
        let span = if is_timed { format!(" for {period}") } else { String::new() };
        println!("{}: would inject {kind}{span}: {text}", cluster.name);
        return Ok(ExitCode::SUCCESS);
    }
    let duration = if is_timed { duration } else { Duration::ZERO };
    let injected: FaultEvidence = cluster.request(&ClusterRequest::Inject { fault: text, duration })?;
    let heals = match is_timed {
        true => format!("The fault heals in {period}, or with `{} heal {}`", program::name(), injected.number),
        false => "The fault has ended, and there is nothing to heal".into(),
    };
    print_evidence(
        &options.cluster_args,
        &json::FaultOutput { faults: Some(vec![injected.clone()]), active: None },
        &[injected],
        "injected",
        &heals,
    )
}

/// Prints each fault's evidence. The exit code is a failure if any fault is unverified.
pub(super) fn print_evidence(
    cluster_args: &ClusterArgs,
    output: &impl json::CommandOutput,
    results: &[FaultEvidence],
    verb: &str,
    footer: &str,
) -> Result<ExitCode, Failure> {
    cluster_args.format.print(output, || {
        for FaultEvidence { number, proven: verified, what: description } in results {
            let state = if *verified { format!("{verb} and verified") } else { "NOT VERIFIED".into() };
            println!("Fault {number} {state}: {description}");
        }
        println!("{footer}");
    })?;
    Ok(if results.iter().all(|one| one.proven) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

// Arguments of `kill`, `pause` and `power`.
#[derive(Debug, Args)]
pub(crate) struct HostFaultArgs {
    /// Hosts, such as n1 or n1,n2, or a selector such as leader
    #[arg(value_name = "NODE")]
    who: String,
    #[command(flatten)]
    options: InjectArgs,
}

/// Injects a fault of this kind on the selected hosts.
pub(crate) fn inject_on_hosts(kind: Kind, args: &HostFaultArgs) -> Result<ExitCode, Failure> {
    let hosts: Vec<&str> = args.who.split(',').collect();
    let hosts = if let [one] = hosts[..] { one.into() } else { json!(hosts) };
    inject(&json!({ kind.name(): hosts }), &args.options)
}
