//! `duress heal`, `restart` and `resume`: heal manual faults.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_fault::Kind;
use duress_operate::faults::{Recovery, recovery};
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_operate::registry::RegisteredCluster;
use duress_real_run::{FaultEvidence, RunStatus};

use super::args::ClusterArgs;
use super::fault::print_evidence;
use crate::frontend::engine;
use crate::json;

#[derive(Debug, Args)]
pub(crate) struct HealArgs {
    /// Faults, by the numbers that `fault ls` shows
    #[arg(required_unless_present = "all")]
    faults: Vec<u64>,
    /// Heal all active faults
    #[arg(long, conflicts_with = "faults")]
    all: bool,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

pub(crate) fn heal(args: &HealArgs) -> Result<ExitCode, Failure> {
    let cluster = args.cluster_args.cluster()?;
    let healed: Vec<FaultEvidence> = cluster.request(&ClusterRequest::Heal { faults: args.faults.clone() })?;
    let footer = match healed.len() {
        0 => "no matching fault is active".to_owned(),
        _ => match recovery(engine(), &cluster)? {
            Recovery::NotProbed => "healed".into(),
            Recovery::Recovered(after) => {
                format!("The cluster is serving: a write succeeded {after:.1?} after the heal")
            }
            Recovery::TimedOut(timeout) => format!("The cluster is not serving: no write succeeded within {timeout:?}"),
        },
    };
    print_evidence(&args.cluster_args, &json::HealOutput { faults: healed.clone() }, &healed, "healed", &footer)
}

// Arguments of `restart` and `resume`.
#[derive(Debug, Args)]
pub(crate) struct HealNodeArgs {
    /// The node's name
    node: String,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

/// The numbers of the active faults of these kinds that affect a node.
pub(super) fn faults_on(
    cluster: &RegisteredCluster,
    status: &RunStatus,
    node: &str,
    kinds: &[Kind],
) -> Result<Vec<u64>, Failure> {
    if !status.nodes.iter().any(|one| one.name == node) {
        return Err(Failure::Usage(format!("{} has no node {node}", cluster.name)));
    }
    let selected = status.faults.iter().filter(|fault| kinds.iter().any(|kind| kind.name() == fault.kind));
    Ok(selected.filter(|fault| fault.hosts.iter().any(|host| host == node)).map(|fault| fault.number).collect())
}

/// Heals the faults of these kinds that affect a node.
pub(crate) fn heal_node(kinds: &[Kind], args: &HealNodeArgs) -> Result<ExitCode, Failure> {
    let cluster = args.cluster_args.cluster()?;
    let StatusReply { status, .. } = cluster.request(&ClusterRequest::Status)?;
    let faults = faults_on(&cluster, &status, &args.node, kinds)?;
    if faults.is_empty() {
        let message = format!("{} has no matching active fault", args.node);
        return args.cluster_args.format.print(&json::HealOutput { faults: Vec::new() }, || println!("{message}"));
    }
    let healed: Vec<FaultEvidence> = cluster.request(&ClusterRequest::Heal { faults })?;
    print_evidence(
        &args.cluster_args,
        &json::HealOutput { faults: healed.clone() },
        &healed,
        "healed",
        &format!("{} is running again", args.node),
    )
}
