//! Adds nodes to the cluster and removes them, one change at a time.
//!
//! A failed request may still take effect later. Its node then stays [unconfirmed](MemberStatus::Unconfirmed), so that
//! neither its exit nor its silence is blamed on the target.

use std::sync::Arc;

use duress_core::history::Outcome as OpOutcome;
use duress_core::plugin::admin::{MembershipPlan, Step, StepRequest, StepResult, StepStatus};
use duress_scheduler::FaultFindings;
use tokio::time::{Instant, sleep};

use super::{Deadline, Outcome, RETRY_DELAY, StartFailure, record};
use crate::cluster::MemberStatus;
use crate::nemesis::{InjectedFault, Nemesis, boxed};

/// The progress of one step of a membership change, over all its attempts.
struct Change {
    request: StepRequest,
    /// The description of the attempt that the target acknowledged.
    acknowledged: Option<String>,
    /// The peers whose member list has shown the state before the change. Only their lists can confirm an attempt that
    /// was not acknowledged, because another peer's list may be stale.
    witnesses: Vec<usize>,
}

impl Nemesis {
    /// Removes the fault's nodes and, unless it is permanent, adds them again when it is healed.
    pub(super) async fn run_removal(self: &Arc<Self>, fault: &InjectedFault) -> FaultFindings {
        let nodes = self.nodes_of(fault);
        let mut findings = FaultFindings::default();
        for node in &nodes {
            let _turn = self.reconfiguring.lock().await;
            record(&mut findings, self.remove_node(*node).await);
        }
        self.report_and_wait_for_heal(fault, findings).await;
        if fault.resolved.permanent { FaultFindings::default() } else { self.add_nodes(&nodes).await }
    }

    pub(super) async fn add_nodes(self: &Arc<Self>, nodes: &[usize]) -> FaultFindings {
        let mut findings = FaultFindings::default();
        for node in nodes {
            let _turn = self.reconfiguring.lock().await;
            record(&mut findings, self.add_node(*node).await);
        }
        findings
    }

    fn membership_plan(&self, node: usize) -> Result<MembershipPlan, String> {
        if node >= self.cluster.members.serving_nodes {
            return Err(format!("{} belongs to a group, whose membership is fixed", self.cluster.node_names[node]));
        }
        self.cluster.target.membership().ok_or_else(|| "the target does not support membership changes".into())
    }

    async fn remove_node(&self, node: usize) -> Outcome {
        let cluster = &self.cluster;
        let plan = self.membership_plan(node)?;
        let host = &cluster.node_names[node];
        if cluster.members.serving() == [node] {
            cluster.scheduler.lock().set_member(node, true);
            return Err(format!("{host} is the last member"));
        }
        // Many systems exit when they learn of their removal.
        cluster.set_maintenance(node, true);
        let removed = self.change(Step::Remove, node, plan).await;
        cluster
            .members
            .set_status(node, if removed.is_ok() { MemberStatus::Absent } else { MemberStatus::Unconfirmed });
        cluster.set_maintenance(node, false);
        let evidence = removed.map_err(|why| format!("cannot remove {host}: {why}"))?;
        self.kill(node).await?;
        Ok(format!("{host} was removed and stopped: {evidence}"))
    }

    async fn add_node(self: &Arc<Self>, node: usize) -> Outcome {
        let cluster = &self.cluster;
        let plan = self.membership_plan(node)?;
        let host = &cluster.node_names[node];
        if cluster.members.status(node) != MemberStatus::Absent {
            return Err(format!("cannot add {host}, which may still be a member"));
        }
        let mut evidence = Vec::new();
        if cluster.has_started(node) {
            evidence.push(self.wipe_data(host).await.map_err(|error| error.to_string())??);
        }
        let failed = |why| format!("cannot add {host}: {why}");
        // No heal may start the node before the cluster knows it.
        cluster.set_held(node, true);
        cluster.members.begin_join(node);
        if plan.has_add {
            evidence.push(self.change(Step::Add, node, plan).await.map_err(failed)?);
        }
        cluster.set_held(node, false);
        evidence.push(self.start_joining(node).await.map_err(failed)?);
        if plan.has_joined {
            evidence.push(self.change(Step::Joined, node, plan).await.map_err(failed)?);
        } else if plan.has_list && !plan.has_add {
            evidence.push(self.change(Step::List, node, plan).await.map_err(failed)?);
        }
        // The scheduler must know the member before its next exit can be recorded.
        cluster.scheduler.lock().set_member(node, true);
        cluster.members.set_status(node, MemberStatus::Member);
        self.restart(node).await.map_err(|failure| failed(failure.describe(host)))?;
        Ok(format!("{host} was added: {}", evidence.join("; ")))
    }

    /// Starts a new node until it is ready. It may exit meanwhile: etcd does if it cannot reach the other members.
    async fn start_joining(&self, node: usize) -> Outcome {
        let host = &self.cluster.node_names[node];
        let began = Instant::now();
        let mut deadline = Deadline::after(&self.cluster, self.cluster.timeouts.ready);
        let mut starts = 1;
        while let Err(failure) = self.start_and_wait(node, &mut deadline).await {
            if matches!(failure, StartFailure::TimedOut) || deadline.has_passed() {
                let earlier = if starts > 1 { format!("after {starts} starts, ") } else { String::new() };
                return Err(earlier + &failure.describe(host));
            }
            starts += 1;
            sleep(RETRY_DELAY).await;
        }
        let starts = if starts > 1 { format!(" and {starts} starts") } else { String::new() };
        Ok(format!("ready after {} ms{starts}", began.elapsed().as_millis()))
    }

    /// Repeats one step of a change on the other members in turn, until it has taken effect.
    async fn change(&self, step: Step, node: usize, plan: MembershipPlan) -> Outcome {
        let cluster = &self.cluster;
        let mut request = cluster.step_request(step, node, plan.timeout);
        if request.step == Step::Remove {
            request.state.members.retain(|member| *member != node);
        }
        let mut deadline = Deadline::after(cluster, request.timeout);
        let mut change = Change { request, acknowledged: None, witnesses: Vec::new() };
        let mut attempts = 0;
        let mut last = "no other member is running".to_owned();
        loop {
            if let Some(peer) = self.peers(node).into_iter().cycle().nth(attempts) {
                attempts += 1;
                change.request.host = peer;
                let result = boxed(self.attempt(&mut change, plan)).await;
                last = format!("on {}, {}", cluster.node_names[peer], result.description);
                match result.status {
                    StepStatus::Succeeded => return Ok(last),
                    StepStatus::NotStarted => return Err(last),
                    _ => {}
                }
            }
            if deadline.has_passed() {
                return Err(format!("{last} (attempts: {attempts})"));
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// The running members other than `node`, leaders first.
    fn peers(&self, node: usize) -> Vec<usize> {
        let mut peers = self.cluster.members.serving();
        let views = self.cluster.node_views();
        peers.retain(|peer| *peer != node && views[*peer].is_up);
        peers.sort_by_key(|peer| std::cmp::Reverse(views[*peer].leader_term));
        peers
    }

    /// Makes one attempt on one peer, and checks it against that peer's member list.
    async fn attempt(&self, change: &mut Change, plan: MembershipPlan) -> StepResult {
        let Change { request, acknowledged, witnesses } = change;
        if !plan.has_list || request.step == Step::List {
            return self.send(request).await;
        }
        let (before, after, confirmation) = match request.step {
            Step::Remove => (StepStatus::Succeeded, StepStatus::Unmatched, "the node is no longer listed"),
            // `add` has put the node on the list already.
            Step::Joined if plan.has_add => (StepStatus::Succeeded, StepStatus::Succeeded, "the node is listed"),
            _ => (StepStatus::Unmatched, StepStatus::Succeeded, "the node is listed"),
        };
        let list = StepRequest { step: Step::List, ..request.clone() };
        let reply = match acknowledged {
            Some(reply) => reply,
            None => {
                let listed = self.cluster.run_step(&list).await;
                if listed.status == before {
                    witnesses.push(request.host);
                } else if listed.status == after && witnesses.contains(&request.host) {
                    return StepResult::new(
                        StepStatus::Succeeded,
                        format!("the request was not acknowledged, but {confirmation}"),
                    );
                } else if !(listed.is_success() && request.step == Step::Joined) {
                    return unexpected_list("before", listed);
                }
                request.id = listed.is_success().then_some(listed.value);
                let result = self.send(request).await;
                if !result.is_success() {
                    return result;
                }
                acknowledged.insert(result.description)
            }
        };
        match self.cluster.run_step(&list).await {
            listed if listed.status == after => {
                StepResult::new(StepStatus::Succeeded, format!("{reply}; {confirmation}"))
            }
            listed => unexpected_list("after", listed),
        }
    }

    /// Sends a change to the target: as an operation of its own client if it has one for that, and otherwise as a step.
    async fn send(&self, request: &StepRequest) -> StepResult {
        let Some(op) = self.cluster.target.membership_op(request.node, request.step == Step::Add, &request.state)
        else {
            return self.cluster.run_step(request).await;
        };
        let mut session = self.clients.sessions().open(request.host, request.host);
        let completion = self.clients.call(&mut session, op).await;
        match completion.outcome {
            OpOutcome::Ok => StepResult::new(StepStatus::Succeeded, format!("the members are {}", completion.result)),
            _ => StepResult::new(
                StepStatus::NoReply,
                format!("the request failed: {}", completion.error.unwrap_or_default()),
            ),
        }
    }
}

/// The failure of an attempt whose member list could not be read, or does not show the expected state.
fn unexpected_list(when: &str, listed: StepResult) -> StepResult {
    let (status, problem) = match listed.status {
        StepStatus::Succeeded => (StepStatus::Failed, "the node is listed"),
        StepStatus::Unmatched => (StepStatus::Failed, "the node is not listed"),
        status => (status, "the members cannot be listed"),
    };
    StepResult::new(status, format!("{problem} {when} the change: {}", listed.description))
}
