//! Features that measure how close a step comes to a violation.
//!
//! Replicated systems fail in few ways: two leaders serve at once, a node acts on old information, or a commit loses its
//! copies. A correct system keeps a margin from each, in time or in nodes. A run with an unusual margin is a good place
//! to search, as the branch distance is in search-based testing.

use duress_machine_sim::{Cause, NodeStep};

use super::cluster::{Changes, Cluster, MAX_AGE, Node};
use super::features::{Family, Feature, pack};

/// The number of failure-detection timeouts from which the silence of a node's peers is a feature when it ends. Only then
/// have long timers expired.
const LONG_ABSENCE: u64 = 8;

/// Reports the margins of one step.
pub(super) struct Margins<'a, R: FnMut(Feature)> {
    pub(super) step: &'a NodeStep,
    pub(super) changes: Changes,
    /// The node before the step.
    pub(super) before: &'a Node,
    /// The cluster after the step.
    pub(super) cluster: &'a Cluster,
    /// The time of the step, and the failure-detection timeout, in nanoseconds.
    pub(super) now: u64,
    pub(super) timeout: u64,
    pub(super) report: R,
}

impl<'a, R: FnMut(Feature)> Margins<'a, R> {
    pub(super) fn report_all(&mut self) {
        match self.step.cause {
            Cause::Message { sent_at, .. } => self.message(sent_at),
            Cause::Start { lost_writes } => {
                self.fencing();
                if lost_writes {
                    self.lost_copy(false);
                }
            }
            Cause::Fence => self.fencing(),
            _ => {}
        }
        if self.step.response_type.is_some() {
            self.response();
        }
        if self.changes.is_first_commit && self.node().leads {
            self.first_commit();
        }
        if self.changes.is_elected() {
            self.election();
            self.unaware_nodes();
        }
        if self.step.appended || self.changes.is_elected() {
            self.backlog();
        }
    }

    fn node(&self) -> &'a Node {
        &self.cluster.nodes[self.step.node]
    }

    fn add(&mut self, family: Family, subject: u64, size: u64) {
        (self.report)(Feature::new(family, (self.cluster.nodes.len(), subject, size)));
    }

    /// Adds the time since `since`, in two buckets per doubling from an eighth of the timeout to four times the timeout.
    fn add_time(&mut self, family: Family, subject: u64, since: u64) {
        let eighths = (self.now.saturating_sub(since).saturating_mul(8) / self.timeout).min(32);
        self.add(family, subject, (eighths * eighths + 1).ilog2().into());
    }

    /// The other leader that has responded last, if that was within two timeouts.
    fn other_leader(&self) -> Option<&'a Node> {
        let mut latest: Option<&Node> = None;
        for (index, other) in self.cluster.nodes.iter().enumerate() {
            let is_active = other.up && other.leads && self.now - other.responded_at < 2 * self.timeout;
            if is_active && index != self.step.node && latest.is_none_or(|one| one.responded_at <= other.responded_at) {
                latest = Some(other);
            }
        }
        latest
    }

    fn message(&mut self, sent_at: u64) {
        let step = self.step;
        let node = self.node();
        let committed = self.changes.committed;
        if self.now - sent_at > self.timeout && node.leads && (committed || step.response_type.is_some()) {
            self.add_time(Family::OldMessage, pack(self.cluster.elections_since(sent_at), [committed]), sent_at);
        }
        let silent_timeouts = (self.now - self.before.heard_at) / self.timeout;
        if silent_timeouts >= LONG_ABSENCE {
            let has_restarted = self.before.started_at > self.before.heard_at;
            self.add(Family::Silence, pack(4, [has_restarted]), silent_timeouts.ilog2().into());
        }
        // A node that compacts its own log has usually just appended or committed.
        if step.rewrote && !step.appended && !node.leads {
            self.lost_copy(true);
        }
    }

    fn response(&mut self) {
        let node = self.node();
        let subject = pack(0, [node.responded_at_once, node.commit > self.before.commit]);
        if self.now - node.heard_at > self.timeout / 2 {
            self.add_time(Family::Silence, subject, node.heard_at);
        }
        if let Some(&(elected_at, term)) = self.cluster.elections.last()
            && term > node.term
        {
            self.add_time(Family::Superseded, subject, elected_at);
        }
        if let Some(other) = self.other_leader()
            && node.leads
            && other.term < node.term
        {
            self.add_time(Family::Overlap, pack(subject, [other.responded_at_once]), other.responded_at);
        }
    }

    fn first_commit(&mut self) {
        let cluster = self.cluster;
        let term = self.node().term;
        let support = cluster.count(|other| other.durable.term == term);
        if support <= cluster.nodes.len() as u64 / 2 {
            let conflicts = cluster.count(|other| other.written.term != term && cluster.age(other.written.epoch) == 1);
            self.add(Family::Support, conflicts, support);
        }
    }

    /// The node's log has lost writes, or was replaced by that of another node.
    fn lost_copy(&mut self, is_replaced: bool) {
        let cluster = self.cluster;
        let node = self.node();
        if !node.holds_commit {
            return;
        }
        let family = if is_replaced && node.commit < cluster.max_commit { Family::Replacement } else { Family::Loss };
        let subject = pack(self.step.input_type << 2 | cluster.age(cluster.committed_in), [is_replaced]);
        self.add(family, subject, cluster.count(|other| other.holds_commit));
    }

    fn fencing(&mut self) {
        let cluster = self.cluster;
        let now = self.now;
        let timeout = self.timeout;
        let is_fencing = |node: &Node| node.up && !node.leads && node.fenced_at.is_some_and(|at| now - at < timeout);
        if cluster.count(is_fencing) > 0 && cluster.leader().is_some() {
            self.add(Family::Fencing, (self.step.cause == Cause::Fence).into(), cluster.count(|node| node.up));
        }
    }

    fn election(&mut self) {
        let cluster = self.cluster;
        let node = self.node();
        let other_leader = self.other_leader();
        let restarted_at = cluster.nodes.iter().map(|other| other.started_at).max().unwrap_or(0);
        if restarted_at > self.timeout && self.now - restarted_at < self.timeout {
            self.add_time(Family::Restart, other_leader.is_some().into(), restarted_at);
        }
        if let Some(other) = other_leader {
            self.add_time(Family::Handover, other.responded_at_once.into(), other.responded_at);
        }
        let running_copies = cluster.count(|other| other.holds_commit && other.up);
        let has_forgotten = node.holds_commit && node.commit + 2 < cluster.max_commit;
        let subject = pack(running_copies, [node.holds_commit, has_forgotten]);
        self.add(Family::Succession, subject, cluster.count(|other| other.holds_commit));
    }

    fn unaware_nodes(&mut self) {
        let leader = self.node();
        let mut count = 0;
        let mut has_leader = false;
        let mut rejoined = 0;
        for other in &self.cluster.nodes {
            if !other.up || other.term >= leader.term {
                continue;
            }
            count += 1;
            has_leader |= other.leads;
            // A node that restarted during the election is most dangerous once it has rejoined the old leader.
            if other.started_at > leader.term_changed_at {
                let progress = [other.heard_at > other.started_at, other.durable.at > other.started_at];
                rejoined = rejoined.max(pack(1, progress));
            }
        }
        self.add(Family::Unaware, pack(count, [has_leader]), rejoined);
    }

    /// For each of the leaders since the last commit, the number of nodes whose latest write is from its time.
    fn backlog(&mut self) {
        let cluster = self.cluster;
        let age = |epoch: usize| (cluster.elections.len() - epoch).min(MAX_AGE + 1) as u64;
        let elections = age(cluster.committed_in);
        if elections == 0 {
            return;
        }
        // Each age has 12 bits, which can count all nodes.
        let mut counts = 0;
        for node in &cluster.nodes {
            if node.written.at > cluster.committed_at {
                counts += 1 << (12 * age(node.written.epoch));
            }
        }
        // A leader that is elected again may still have messages of its earlier term in flight.
        let leaders = cluster.count(|node| node.elected_in >= cluster.committed_in.max(1));
        self.add(Family::Backlog, pack(elections, [leaders <= elections]), counts);
    }
}
