//! Finds out whether a long-running cluster serves, and how many of its nodes can reach each other.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Outcome;
use duress_deploy_api::ProcessState;
use duress_fault::{Effect, LinkFault};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::control::Availability;

/// A cluster that answers no request in this time does not serve.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) async fn examine(clients: &Arc<Clients>) -> Availability {
    let members = clients.cluster.members.serving();
    let answers = if clients.can_probe { Some(any_answers(clients, &members).await) } else { None };
    Availability { members: members.len(), connected: most_connected(&clients.cluster, &members), answers }
}

async fn any_answers(clients: &Arc<Clients>, nodes: &[usize]) -> bool {
    let mut probes = JoinSet::new();
    for &node in nodes {
        let (clients, mut session) = (clients.clone(), clients.sessions().open(node, node));
        probes.spawn(async move {
            let op = clients.sessions().next_probe();
            clients.call(&mut session, op).await.outcome
        });
    }
    let first_success = async {
        while let Some(outcome) = probes.join_next().await {
            if outcome.is_ok_and(|outcome| outcome == Outcome::Ok) {
                return true;
            }
        }
        false
    };
    let has_answer = timeout(clients.cluster.timeouts.scaled(REPLY_TIMEOUT), first_success).await.unwrap_or(false);
    // The others end at the clients' own timeout.
    probes.detach_all();
    has_answer
}

/// A leader needs a link to each node of its quorum, in both directions. The others need none among themselves.
fn most_connected(cluster: &Cluster, members: &[usize]) -> usize {
    let mut running: Vec<_> = members.iter().map(|node| &cluster.node_names[*node]).collect();
    running.retain(|host| cluster.process_state(host) == ProcessState::Running);
    let mut cut = Vec::new();
    for fault in cluster.scheduler.lock().active_faults() {
        if fault.resolved.effect == Effect::Links(LinkFault::Cut) && fault.resolved.port.is_none() {
            cut.extend(fault.resolved.links.iter().cloned());
        }
    }
    let is_cut = |one, other| cut.iter().any(|(from, to)| (from, to) == (one, other) || (to, from) == (one, other));
    let reached = running.iter().map(|one| running.iter().filter(|other| !is_cut(*one, **other)).count());
    reached.max().unwrap_or(0)
}
