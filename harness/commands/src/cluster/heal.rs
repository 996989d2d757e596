//! `duress heal`, `restart`, `join` and `resume`: heal manual faults.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_fault::Kind;
use duress_operate::faults::{Recovery, recovery};
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_run::FaultEvidence;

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

// Arguments of `restart`, `join` and `resume`.
#[derive(Debug, Args)]
pub(crate) struct HealNodeArgs {
    /// The node's name
    node: String,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

/// Heals the faults of these kinds that affect a node.
pub(crate) fn heal_node(kinds: &[Kind], args: &HealNodeArgs) -> Result<ExitCode, Failure> {
    let cluster = args.cluster_args.cluster()?;
    let StatusReply { look: status, .. } = cluster.request(&ClusterRequest::Look)?;
    if !status.nodes.iter().any(|node| node.name == args.node) {
        return Err(Failure::Usage(format!("{} has no node {}", cluster.name, args.node)));
    }
    let is_selected = |kind: &str| kinds.iter().any(|one| one.name() == kind);
    let hits = status
        .faults
        .iter()
        .filter(|fault| is_selected(&fault.kind) && fault.hosts.iter().any(|host| *host == args.node));
    let faults: Vec<u64> = hits.map(|fault| fault.number).collect();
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
