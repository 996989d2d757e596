//! Runs the target's final checks on every member, and records their results for the `final-checks` checker.

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::EventKind;
use duress_core::history::admin::FinalCheckResult;
use duress_core::plugin::admin::{FinalCheckPlan, Step, StepResult, StepStatus};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;

/// The pause between two rounds of a check that has not passed yet.
const RETRY_DELAY: Duration = Duration::from_millis(250);

pub(crate) async fn run_final_checks(cluster: &Arc<Cluster>) {
    for check in cluster.target.final_checks() {
        for (node, result) in last_round(cluster, &check).await {
            let (succeeded, output) = match result.status {
                StepStatus::Succeeded => (Some(true), result.value),
                StepStatus::Failed | StepStatus::Unmatched => (Some(false), result.description),
                StepStatus::NoReply | StepStatus::NotStarted => (None, result.description),
            };
            let node = cluster.node_names[node].clone();
            let name = check.name.clone();
            let result = FinalCheckResult { node, name, compares: check.compares, succeeded, output: output.into() };
            cluster.recorder.record(EventKind::Fact(result.to_fact()));
        }
    }
}

/// Repeats a check on all members at once, until it passes or a round that began after the time limit has failed.
async fn last_round(cluster: &Arc<Cluster>, check: &FinalCheckPlan) -> Vec<(usize, StepResult)> {
    let deadline = Instant::now() + cluster.timeouts.scaled(check.timeout);
    loop {
        let is_last = Instant::now() >= deadline;
        let mut running = JoinSet::new();
        for node in cluster.members.serving() {
            let request = cluster.step_request(Step::FinalCheck(check.name.clone()), node, check.timeout);
            let cluster = cluster.clone();
            running.spawn(async move { (node, cluster.run_step(&request).await) });
        }
        let mut round = running.join_all().await;
        round.sort_unstable_by_key(|(node, _)| *node);
        let results = || round.iter().map(|(_, result)| result);
        let passed =
            results().all(|result| result.is_success() && (!check.compares || result.value == round[0].1.value));
        if passed || is_last || results().all(|result| result.status == StepStatus::NotStarted) {
            return round;
        }
        sleep(RETRY_DELAY).await;
    }
}
