//! `duress leave` and `join`: change a cluster's membership or, if it is fixed, stop and restart a node.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_engine::{Failure, program};
use duress_fault::Kind;
use duress_operate::faults::to_inline_yaml;
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_operate::registry::RegisteredCluster;
use duress_operate::status::is_absent;
use duress_real_run::FaultEvidence;
use duress_scenario::Scenario;
use serde_json::json;

use super::args::ClusterArgs;
use super::fault::{parse, print_evidence, scenario};
use super::heal::faults_on;
use crate::json;

/// The duration of a `leave`, which is the longest lifetime of a cluster.
const UNTIL_JOIN: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Args)]
pub(crate) struct MemberArgs {
    /// The node's name
    node: String,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

fn inject(cluster: &RegisteredCluster, scenario: &Scenario, kind: Kind, node: &str) -> Result<FaultEvidence, Failure> {
    let fault = to_inline_yaml(&json!({ kind.name(): node }));
    parse(scenario, &fault)?;
    cluster.request(&ClusterRequest::Inject {
        fault,
        duration: if kind.is_permanent() { Duration::ZERO } else { UNTIL_JOIN },
    })
}

/// Takes a node out of service. This is an active fault, so `heal` undoes it too.
pub(crate) fn leave(MemberArgs { node, cluster_args }: &MemberArgs) -> Result<ExitCode, Failure> {
    let (cluster, scenario) = scenario(cluster_args)?;
    let StatusReply { status, .. } = cluster.request(&ClusterRequest::Status)?;
    let members = status.nodes.iter().filter(|one| !is_absent(one)).count();
    let running = status.nodes.iter().filter(|one| one.state == "running").count();
    let (kind, outcome) = if !scenario.target.can_leave(node) {
        (Kind::Kill, "was only stopped: the target cannot remove it from the membership")
    } else if members == 1 {
        (Kind::Kill, "was only stopped: the last member cannot be removed")
    } else if 2 * running <= members {
        (Kind::Kill, "was only stopped: a removal needs a running majority")
    } else {
        (Kind::RemoveNode, "was removed from the membership")
    };
    let faults = vec![inject(&cluster, &scenario, kind, node)?];
    let footer = match faults[0].proven {
        true => format!("{node} {outcome}. Undo this with `{} join`", program::name()),
        false => format!("{node} may not have left; see `{} status`", program::name()),
    };
    let output = json::FaultOutput { faults: Some(faults.clone()), active: None };
    print_evidence(cluster_args, &output, &faults, "injected", &footer)
}

/// Adds an absent node to the membership, or restarts a stopped member.
pub(crate) fn join(MemberArgs { node, cluster_args }: &MemberArgs) -> Result<ExitCode, Failure> {
    let (cluster, scenario) = scenario(cluster_args)?;
    let StatusReply { status, .. } = cluster.request(&ClusterRequest::Status)?;
    let active = faults_on(&cluster, &status, node, &[Kind::Kill, Kind::RemoveNode, Kind::ReplaceNode])?;
    let was_absent = status.nodes.iter().any(|one| one.name == *node && is_absent(one));
    let has_left = !active.is_empty();
    let (verb, faults): (_, Vec<FaultEvidence>) = match (has_left, was_absent) {
        (true, _) => ("healed", cluster.request(&ClusterRequest::Heal { faults: active })?),
        (false, true) => ("injected", vec![inject(&cluster, &scenario, Kind::AddNode, node)?]),
        (false, false) => ("healed", Vec::new()),
    };
    let footer = if faults.is_empty() {
        format!("{node} is already a member and has no matching active fault")
    } else if faults.iter().any(|fault| !fault.proven) {
        format!("{node} may not have joined; see `{} status`", program::name())
    } else if was_absent {
        let again = if has_left { " again" } else { "" };
        format!("{node} is running{again}: it was added to the membership with an empty disk")
    } else {
        format!("{node} is running again with its existing data; the membership did not change")
    };
    print_evidence(cluster_args, &json::HealOutput { faults: faults.clone() }, &faults, verb, &footer)
}
