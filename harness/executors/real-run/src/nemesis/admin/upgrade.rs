//! Rolling upgrades: restarts one node at a time with another binary, flags or files.

use duress_scheduler::FaultFindings;
use smol_str::SmolStr;
use tokio::time::Instant;

use super::{Outcome, record};
use crate::nemesis::{Nemesis, blocking};

impl Nemesis {
    /// Upgrades the nodes in order, and stops at the first that fails, as an operator would.
    pub(super) async fn upgrade_nodes(&self, nodes: &[usize], variant: &SmolStr) -> FaultFindings {
        let mut findings = FaultFindings::default();
        let _turn = self.reconfiguring.lock().await;
        for &node in nodes {
            let host = &self.cluster.node_names[node];
            let began = Instant::now();
            if !self.cluster.members.contains(node) {
                self.cluster.members.set_variant(node, Some(variant.clone()));
                findings.confirmed.push(format!("{host} has left the cluster, and would rejoin as {variant}"));
                continue;
            }
            self.cluster.set_maintenance(node, true);
            record(&mut findings, self.upgrade_node(node, variant).await);
            self.cluster.set_maintenance(node, false);
            findings.add_metric("restart_ms", host, began.elapsed().as_millis() as f64);
            if !findings.problems.is_empty() {
                break;
            }
        }
        findings
    }

    async fn upgrade_node(&self, node: usize, variant: &SmolStr) -> Outcome {
        let cluster = self.cluster.clone();
        let host = &self.cluster.node_names[node];
        let previous = cluster.members.set_variant(node, Some(variant.clone()));
        let stopped = blocking(move || cluster.stop_node(node)).await.and_then(|stopped| stopped);
        let stopped = stopped.map_err(|error| error.to_string())?;
        let began = Instant::now();
        let Err(failure) = self.restart(node).await else {
            return Ok(format!("{stopped} and was ready as {variant} after {} ms", began.elapsed().as_millis()));
        };
        // The variant may be a mistake in the scenario, for which the target must not be blamed. A panic in the node's
        // log remains a finding.
        self.cluster.members.set_variant(node, previous);
        self.kill(node).await?;
        let rollback = match self.restart(node).await {
            Ok(()) => "was rolled back",
            Err(_) => "did not start after a rollback either",
        };
        Err(format!("{variant} failed and {host} {rollback}: {}", failure.describe(host)))
    }
}
