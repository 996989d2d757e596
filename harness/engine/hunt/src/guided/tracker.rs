//! Turns the steps of one run into [features](super::features).

use std::time::Duration;

use duress_machine_sim::{Cause, NodeStep};

use super::cluster::{Changes, Cluster, MAX_AGE, Node};
use super::features::{Family, Feature, hash, pack};
use super::margins::{self, Observed};

/// The number of steps after a crash or a role change that form [`Family::Sequence`] features.
const SEQUENCE_STEPS: u8 = 3;

/// The recent behaviour of a node.
#[derive(Clone, Copy, Debug, Default)]
struct Recent {
    /// The last reaction that wrote or sent something.
    reaction: u64,
    /// The reaction before the last crash or role change, and the number of further steps that are paired with it.
    before_change: (u64, u8),
}

#[derive(Clone, Debug)]
pub(super) struct Tracker {
    pub(super) cluster: Cluster,
    recent: Vec<Recent>,
    /// The last reported states of their families.
    state: u64,
    backlog: u64,
    /// The failure-detection timeout, in nanoseconds.
    timeout: u64,
}

/// 0, 1 or 2 for less, equal or greater.
fn compare(left: u64, right: u64) -> u64 {
    u64::from(left >= right) + u64::from(left > right)
}

impl Tracker {
    pub(super) fn new(nodes: usize, timeout: Duration) -> Tracker {
        let timeout = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX).clamp(1, u64::MAX / 8);
        Tracker { cluster: Cluster::new(nodes), recent: vec![Recent::default(); nodes], state: 0, backlog: 0, timeout }
    }

    /// A node's role, and its term, commit index and log relative to the cluster's. The lowest bit is set while it syncs.
    fn summarize(&self, node: &Node) -> u64 {
        let cluster = &self.cluster;
        let ages = cluster.elections_above(node.term) << 2 | cluster.age(node.written.epoch, MAX_AGE);
        let flags = [node.up, node.term < cluster.max_term, node.commit < cluster.max_commit, node.unsynced];
        node.role << 8 | pack(ages, flags)
    }

    /// Applies a step at `now`, and reports its features.
    pub(super) fn apply(&mut self, step: &NodeStep, now: u64, report: &mut impl FnMut(Feature)) -> Changes {
        let before = self.cluster.nodes[step.node];
        let (summary, (cause, age, sender)) = (self.summarize(&before), self.describe_cause(step, &before));
        let has_committed = self.cluster.committed_in == self.cluster.elections.len();
        let changes = self.cluster.apply(step, now);
        let (cluster, timeout) = (&self.cluster, self.timeout);
        let node = &cluster.nodes[step.node];

        let output = pack(0, [step.sent > 0, step.appended, step.rewrote, changes.committed]);
        let progress = compare(node.term, before.term) << 2 | compare(node.commit, before.commit);
        let answer = step.response_type.unwrap_or(0) << 8 | output << 4 | progress;
        let reaction = hash((step.input_type << 8 | cause, before.role, node.role, answer));
        // A node that has missed an election is more dangerous once the new leader has committed.
        let superseded = cluster.elections_above(before.term).min(1) << u64::from(has_committed);
        report(Feature::new(Family::Reaction, (reaction, age << 2 | superseded)));
        report(Feature::new(Family::Transition, (reaction, summary, sender << 8 | age)));
        step.marks.iter().for_each(|mark| report(Feature::new(Family::Mark, (mark.as_str(), summary))));
        let is_first_commit = changes.committed && !has_committed;
        Observed { step, changes, before: &before, cluster, is_first_commit, now, timeout }.report_margins(report);

        let recent = &mut self.recent[step.node];
        if changes.role || step.cause == Cause::Exit {
            recent.before_change = (hash((recent.reaction, cause)), SEQUENCE_STEPS);
        } else if output != 0 {
            recent.reaction = reaction;
            if let (earlier, left @ 1..) = recent.before_change {
                recent.before_change.1 = left - 1;
                report(Feature::new(Family::Sequence, (earlier, reaction)));
            }
        }
        if changes.role || changes.term || changes.elected || is_first_commit || node.up != before.up {
            // Whether a write is being synced changes too often to describe the cluster.
            let states = cluster.nodes.iter().map(|node| hash(self.summarize(node) >> 1));
            let state = states.fold(cluster.age(cluster.committed_in, MAX_AGE), u64::wrapping_add);
            if std::mem::replace(&mut self.state, state) != state {
                report(Feature::new(Family::Cluster, state));
            }
        }
        if step.appended || changes.elected {
            let backlog = margins::backlog(cluster);
            if std::mem::replace(&mut self.backlog, backlog) != backlog {
                report(Feature::new(Family::Backlog, (cluster.nodes.len(), backlog)));
            }
        }
        changes
    }

    /// Codes for the kind of input, for what happened while a message or a sync was pending, and for the state of a
    /// message's sender.
    fn describe_cause(&self, step: &NodeStep, node: &Node) -> (u64, u64, u64) {
        let age = |since| pack(self.cluster.elections_since(since), [node.term_changed_at > since]);
        match step.cause {
            Cause::Message { from, sent_at } => {
                let sender = &self.cluster.nodes[from];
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
