//! Turns the steps of one run into [features](super::features).

use duress_machine_sim::{Cause, NodeStep};

use super::cluster::{Changes, Cluster, Node};
use super::features::{Family, Feature, hash, pack};
use super::margins::Margins;

/// 0, 1 or 2 for less, equal or greater.
fn compare(left: u64, right: u64) -> u64 {
    u64::from(left >= right) + u64::from(left > right)
}

impl Cluster {
    /// A node's role, and its term, commit index and log relative to the cluster's. The lowest bit is set while it syncs.
    fn summarize(&self, node: &Node) -> u64 {
        let ages = self.elections_above(node.term) << 2 | self.age(node.written.epoch);
        let flags = [node.up, node.term < self.max_term, node.commit < self.max_commit, node.unsynced];
        node.role << 8 | pack(ages, flags)
    }

    /// Applies a step at `now`, and reports its features.
    pub(super) fn track(&mut self, step: &NodeStep, now: u64, report: &mut impl FnMut(Feature)) -> Changes {
        let before = self.nodes[step.node];
        let summary = self.summarize(&before);
        let (cause, age, sender) = self.describe_cause(step, &before);
        let has_committed = self.committed_in == self.elections.len();
        let changes = self.apply(step, now);
        let node = &self.nodes[step.node];

        let output = pack(0, [step.sent > 0, step.appended, step.rewrote, changes.committed]);
        let progress = compare(node.term, before.term) << 2 | compare(node.commit, before.commit);
        let answer = step.response_type.unwrap_or(0) << 8 | output << 4 | progress;
        let reaction = hash((step.input_type << 8 | cause, before.role, node.role, answer));
        // A node that has missed an election is more dangerous once the new leader has committed.
        let superseded = self.elections_above(before.term).min(1) << u64::from(has_committed);
        report(Feature::new(Family::Reaction, (reaction, age << 2 | superseded)));
        report(Feature::new(Family::Transition, (reaction, summary, sender << 8 | age)));
        step.marks.iter().for_each(|mark| report(Feature::new(Family::Mark, (mark.as_str(), summary))));
        if let Some(timeout) = self.timeout {
            Margins { step, changes, before: &before, cluster: self, now, timeout, report }.report_all();
        }
        changes
    }

    /// Codes for the kind of input, for what happened while a message or a sync was pending, and for the state of a
    /// message's sender.
    fn describe_cause(&self, step: &NodeStep, node: &Node) -> (u64, u64, u64) {
        let age = |since| pack(self.elections_since(since), [node.term_changed_at > since]);
        match step.cause {
            Cause::Message { from, sent_at } => {
                let sender = &self.nodes[from];
                let restarted = [node.started_at > sent_at, sender.started_at > sent_at || !sender.up];
                (0, age(sent_at), pack(compare(sender.term, node.term), restarted))
            }
            Cause::Timer => (1, 0, 0),
            Cause::Request => (2, 0, 0),
            Cause::Sync => (3, if node.syncing == node.durable { 0 } else { age(node.syncing.at) }, 0),
            Cause::Fence => (4, 0, 0),
            Cause::Exit => (5, 0, 0),
            Cause::Start { lost_writes } => (6 + u64::from(lost_writes), 0, 0),
        }
    }
}
