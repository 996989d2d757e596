//! Membership faults. As on real processes, a client requests each change over the network until it succeeds. A removed
//! node is then killed, and an added one starts with an empty disk.

use std::time::Duration;

use duress_core::history::admin::membership_fact;
use duress_core::history::{EventKind, Outcome, Stage, Value};
use duress_lifecycle::Done;
use duress_scheduler::FaultCommand;
use duress_target_api::{MembershipChange, NodeId};

use crate::admin::PendingChange;
use crate::event::Event;
use crate::node::Death;
use crate::plan::nanos;
use crate::slot::SlotPurpose;
use crate::state::ActiveRun;

/// The pause before a failed request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(50);

impl ActiveRun<'_> {
    /// Requests a change for one stage of a fault, which stays [busy](crate::admin::Admin::is_busy) until it has ended.
    pub(super) fn request_change(&mut self, fault: u64, stage: Stage, node: u16, add: bool) {
        if self.current_change(node).is_none() {
            self.after(0, Event::Reconfigure { node });
        }
        self.s.admin.changes.push(PendingChange { fault, stage, node, add, since: self.s.now });
    }

    fn current_change(&self, node: u16) -> Option<usize> {
        self.s.admin.changes.iter().position(|change| change.node == node)
    }

    /// Sends the request for a node's current change.
    pub(crate) fn attempt_change(&mut self, node: u16) {
        let Some(at) = self.current_change(node) else { return };
        let add = self.s.admin.changes[at].add;
        let index = usize::from(node);
        let state = &mut self.s.nodes[index];
        if add && !state.absent && !state.leaving {
            return self
                .end_change(at, Ok(format!("{} has been added by another fault", self.plan.config.nodes[index])));
        }
        state.leaving |= !add;
        let change = MembershipChange { node: NodeId(node), generation: state.generation + u32::from(add), add };
        let purpose = SlotPurpose::Membership { node };
        let existing = self.s.slots.iter().position(|slot| slot.purpose == purpose);
        let slot = existing.unwrap_or_else(|| self.new_slot(purpose, self.sessions.unrecorded(index)) as usize);
        // Start at the latest leader, and rotate through the client hosts in case one is cut off.
        let term =
            |node: usize| self.s.nodes[node].report.filter(|status| status.role.leads()).map(|status| status.term);
        let leader = (0..self.plan.config.serving_nodes).max_by_key(|node| term(*node)).unwrap_or_default();
        let state = &mut self.s.slots[slot];
        state.session.assign(leader);
        state.session.client = state.operations as usize % self.plan.config.clients.len();
        self.perform_op(slot as u32, change.to_op());
    }

    /// Handles the result of a request. Other faults may block a change, so only the time after the main phase counts
    /// towards the recovery limit.
    pub(crate) fn change_answered(&mut self, node: u16, done: Done) {
        let Some(at) = self.current_change(node) else { return };
        let PendingChange { add, since, .. } = self.s.admin.changes[at];
        let index = usize::from(node);
        let name = &self.plan.config.nodes[index];
        let verb = if add { "added" } else { "removed" };
        let waited = Duration::from_nanos(self.s.now - since);
        if done.outcome != Outcome::Ok {
            let unhindered = waited.min(self.lifecycle.elapsed(Duration::from_nanos(self.s.now)));
            if self.in_main() || unhindered < self.plan.config.recovery {
                return self.after(nanos(RETRY_DELAY), Event::Reconfigure { node });
            }
            let why = format!("not {verb} after {waited:.1?}; last error: {}", done.error.unwrap_or_default());
            self.s.admin.stuck.push((name.clone(), why.clone()));
            return self.end_change(at, Err(format!("{name} was {why}")));
        }
        self.record(EventKind::Fact(membership_fact(name.clone(), add)));
        self.kill(node, Death::Killed);
        let state = &mut self.s.nodes[index];
        (state.absent, state.leaving) = (!add, false);
        if add {
            state.generation += 1;
            state.disk.wipe(self.machines);
            self.start_node(node);
        } else {
            self.node_settled(node, true);
        }
        let members =
            if let Value::Text(members) = done.result { format!("; members: {members}") } else { String::new() };
        self.end_change(at, Ok(format!("{name} was {verb} after {} ms{members}", waited.as_millis())));
    }

    /// Records a change's evidence, starts the node's next change, and resumes the fault if this was its last.
    fn end_change(&mut self, at: usize, evidence: Result<String, String>) {
        let PendingChange { fault: number, stage, node, .. } = self.s.admin.changes.remove(at);
        let findings = self.s.admin.findings.entry(number).or_default();
        findings.record(evidence.map_or_else(|problem| (problem, false), |confirmed| (confirmed, true)));
        if self.current_change(node).is_some() {
            self.after(0, Event::Reconfigure { node });
        }
        if self.s.admin.is_busy(number) {
            return;
        }
        let commands = match stage {
            Stage::Start => vec![FaultCommand::Measure { number, stage }],
            Stage::End => self.s.scheduler.healed(number, Vec::new(), self.s.now),
        };
        self.execute_commands(commands);
    }

    /// The first serving member, counting cyclically from `node`.
    #[inline]
    pub(crate) fn member_from(&self, node: usize) -> usize {
        let mut nodes = (node..self.plan.config.serving_nodes).chain(0..node);
        nodes.find(|node| !self.s.nodes[*node].absent).unwrap_or(node)
    }
}
