//! `duress fault`, `kill`, `pause`, `power` and `leave`: inject and list manual faults.

use std::process::ExitCode;

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, Subcommand};
use duress_core::history::fault_names::standard_description;
use duress_engine::{Failure, program, scenario};
use duress_fault::Kind;
use duress_operate::faults::{from_arguments, to_inline_yaml};
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_operate::registry::RegisteredCluster;
use duress_run::FaultEvidence;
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
  duress fault ls
  # Heal fault 3, or all faults
  duress heal 3
  duress heal --all

See `duress list faults`, `duress list selectors` and `duress list grudges`.
A fault heals automatically after --for, even if you have disconnected.";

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
    /// leader
    #[arg(value_name = "HOSTS")]
    whom: Option<String>,
    /// Fault parameters in scenario syntax: by=500ms, share=20%
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    options: InjectArgs,
}

fn kinds() -> PossibleValuesParser {
    PossibleValuesParser::new(
        Kind::ALL.iter().map(|(kind, _)| PossibleValue::new(kind.standard_name()).alias(kind.name())),
    )
}

// Options shared by the commands that inject faults.
#[derive(Debug, Args)]
pub(crate) struct InjectArgs {
    /// Heal the fault after this time
    #[arg(long = "for", value_name = "DURATION", default_value = DEFAULT_DURATION)]
    lasts: String,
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
            inject(&from_arguments(&args.kind, args.whom.as_deref(), &args.set, &nodes)?, &args.options)
        }
        FaultSubcommand::Ls(cluster_args) => {
            let StatusReply { look: status, .. } = cluster_args.cluster()?.request(&ClusterRequest::Look)?;
            let print_text = || {
                for fault in &status.faults {
                    println!("{:>4}  {}", fault.number, standard_description(&fault.what));
                }
                if status.faults.is_empty() {
                    println!("no active faults");
                }
            };
            cluster_args
                .format
                .print(&json::FaultOutput { in_force: Some(status.faults.clone()), ..Default::default() }, print_text)
        }
    }
}

/// The selected cluster and its scenario.
fn scenario(cluster_args: &ClusterArgs) -> Result<(RegisteredCluster, Scenario), Failure> {
    let cluster = cluster_args.cluster()?;
    let scenario = scenario::stored(engine(), &cluster.run()?)?;
    Ok((cluster, scenario))
}

fn inject(fault: &Value, options: &InjectArgs) -> Result<ExitCode, Failure> {
    let duration = scenario::duration("--for", &options.lasts)?;
    let (cluster, scenario) = scenario(&options.cluster_args)?;
    let text = to_inline_yaml(fault);
    // Validate locally, so that reporting an error needs no request to the cluster.
    let checked = scenario.fault(&text, "the fault").map_err(|error| Failure::Usage(error.to_string()))?;
    if options.dry_run {
        println!("{}: would inject {} for {}: {text}", cluster.name, checked.kind().standard_name(), options.lasts);
        return Ok(ExitCode::SUCCESS);
    }
    let injected: FaultEvidence = cluster.request(&ClusterRequest::Inject { fault: text, lasts: duration })?;
    let heals = format!("The fault heals in {}, or with `{} heal {}`", options.lasts, program::name(), injected.number);
    print_evidence(
        &options.cluster_args,
        &json::FaultOutput { faults: Some(vec![injected.clone()]), in_force: None },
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
    inject(&json!({ kind.standard_name(): hosts }), &args.options)
}

#[derive(Debug, Args)]
pub(crate) struct LeaveArgs {
    /// The node to stop
    node: String,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

/// Stops a node until it rejoins. No target supports membership changes, so the other nodes see it as crashed.
pub(crate) fn leave(args: &LeaveArgs) -> Result<ExitCode, Failure> {
    let options = InjectArgs { lasts: "24h".into(), dry_run: false, cluster_args: args.cluster_args.clone() };
    inject(&json!({ Kind::Crash.name(): args.node }), &options)
}
