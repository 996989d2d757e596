//! Features that measure how close a step comes to a violation.
//!
//! Replicated systems fail in few ways: two leaders serve at once, a node acts on old information, or a commit loses its
//! copies. A correct system keeps a margin from each, in time or in nodes. A run with an unusual margin is a good place
//! to search, as the branch distance is in search-based testing.

use duress_machine_sim::{Cause, NodeStep};

use super::cluster::{Changes, Cluster, MAX_AGE, Node};
use super::features::{Family, Feature, pack};

/// The number of failure-detection timeouts from which the silence of a node's peers is a feature when it ends.
const LONG_ABSENCE: u64 = 8;

/// A step, with the states around it.
pub(super) struct Observed<'a> {
    pub(super) step: &'a NodeStep,
    pub(super) changes: Changes,
    /// The node before the step.
    pub(super) before: &'a Node,
    /// The cluster after the step.
    pub(super) cluster: &'a Cluster,
    /// Whether the step made the first commit since an election.
    pub(super) is_first_commit: bool,
    pub(super) now: u64,
    /// The failure-detection timeout, in nanoseconds.
    pub(super) timeout: u64,
}

impl Observed<'_> {
    pub(super) fn report_margins(&self, report: &mut impl FnMut(Feature)) {
        let mut margin = |margin: Family, subject: u64, size: u64| {
            report(Feature::new(margin, (self.cluster.nodes.len(), subject, size)));
        };
        self.times(&mut |kind, subject, since| margin(kind, subject, self.magnitude(since)));
        self.counts(&mut margin);
        // The return from a long absence, after which long timers have expired.
        let timeouts = (self.now - self.before.heard_at) / self.timeout;
        if timeouts >= LONG_ABSENCE && matches!(self.step.cause, Cause::Message { .. }) {
            margin(Family::Silence, pack(4, [self.before.started_at > self.before.heard_at]), timeouts.ilog2().into());
        }
    }

    /// The time since `since`, in two buckets per doubling from an eighth of the timeout to four times the timeout.
    fn magnitude(&self, since: u64) -> u64 {
        let eighths = (self.now.saturating_sub(since).saturating_mul(8) / self.timeout).min(32);
        (eighths * eighths + 1).ilog2().into()
    }

    /// Another leader that has responded lately.
    fn rival(&self) -> Option<&Node> {
        let others = self.cluster.nodes.iter().enumerate().filter(|(index, _)| *index != self.step.node);
        let is_active = |other: &&Node| other.up && other.leads && self.now - other.served.0 < 2 * self.timeout;
        others.map(|(_, other)| other).filter(is_active).max_by_key(|other| other.served)
    }

    fn times(&self, report: &mut impl FnMut(Family, u64, u64)) {
        let Observed { step, changes, cluster, now, timeout, .. } = *self;
        let node = &cluster.nodes[step.node];
        if let Cause::Message { sent_at, .. } = step.cause
            && now - sent_at > timeout
            && node.leads
            && (changes.committed || step.response_type.is_some())
        {
            report(Family::OldMessage, pack(cluster.elections_since(sent_at), [changes.committed]), sent_at);
        }
        if step.response_type.is_some() {
            let subject = pack(0, [step.cause == Cause::Request, node.commit > self.before.commit]);
            if now - node.heard_at > timeout / 2 {
                report(Family::Silence, subject, node.heard_at);
            }
            if let Some((elected_at, _)) = cluster.elections.last().filter(|(_, term)| *term > node.term) {
                report(Family::Superseded, subject, *elected_at);
            }
            if let Some(rival) = self.rival().filter(|rival| node.leads && rival.term < node.term) {
                report(Family::Overlap, pack(subject, [rival.served.1]), rival.served.0);
            }
        }
        if changes.elected {
            let restarts = cluster.nodes.iter().map(|node| node.started_at);
            if let Some(restarted_at) = restarts.max().filter(|at| *at > timeout && now - at < timeout) {
                report(Family::Restart, self.rival().is_some().into(), restarted_at);
            }
            if let Some(rival) = self.rival() {
                report(Family::Handover, rival.served.1.into(), rival.served.0);
            }
        }
    }

    fn counts(&self, report: &mut impl FnMut(Family, u64, u64)) {
        let Observed { step, changes, cluster, .. } = *self;
        let node = &cluster.nodes[step.node];
        let is_behind = node.commit < cluster.max_commit;
        let copies = || cluster.count(|node| node.holds_commit);
        if self.is_first_commit && node.leads {
            let others = cluster
                .count(|other| other.written.term != node.term && cluster.age(other.written.epoch, MAX_AGE) == 1);
            let support = cluster.count(|other| other.durable.term == node.term);
            if support <= cluster.nodes.len() as u64 / 2 {
                report(Family::Support, others, support);
            }
        }
        // A node that compacts its log has usually just appended or committed.
        let is_replaced = step.rewrote && matches!(step.cause, Cause::Message { .. }) && !node.leads && !step.appended;
        if node.holds_commit && (is_replaced || step.cause == Cause::Start { lost_writes: true }) {
            let subject = pack(step.input_type << 2 | cluster.age(cluster.committed_in, MAX_AGE), [is_replaced]);
            report(if is_replaced && is_behind { Family::Replacement } else { Family::Loss }, subject, copies());
        }
        if matches!(step.cause, Cause::Fence | Cause::Start { .. }) {
            let is_fencing =
                |node: &Node| node.up && !node.leads && node.fenced_at.is_some_and(|at| self.now - at < self.timeout);
            if cluster.count(is_fencing) > 0 && cluster.leader().is_some() {
                report(Family::Fencing, (step.cause == Cause::Fence).into(), cluster.count(|node| node.up));
            }
        }
        if changes.elected {
            let running = cluster.count(|node| node.holds_commit && node.up);
            let has_forgotten = node.holds_commit && node.commit + 2 < cluster.max_commit;
            report(Family::Succession, pack(running, [node.holds_commit, has_forgotten]), copies());
            let unaware = cluster.nodes.iter().filter(|other| other.up && other.term < node.term);
            let subject = pack(unaware.clone().count() as u64, [unaware.clone().any(|other| other.leads)]);
            // A node that restarted during the election is most dangerous once it has rejoined the old leader.
            let restarted = unaware.filter(|other| other.started_at > node.term_changed_at);
            let rejoined =
                |other: &Node| pack(1, [other.heard_at > other.started_at, other.durable.at > other.started_at]);
            report(Family::Unaware, subject, restarted.map(rejoined).max().unwrap_or(0));
        }
    }
}

/// For each of the leaders since the last commit, the number of nodes whose latest write is from its time. Zero while
/// the latest leader commits.
pub(super) fn backlog(cluster: &Cluster) -> u64 {
    let elections = cluster.age(cluster.committed_in, MAX_AGE + 1);
    if elections == 0 {
        return 0;
    }
    let pending = cluster.nodes.iter().filter(|node| node.written.at > cluster.committed_at);
    let counts = pending.map(|node| 1u64 << (12 * cluster.age(node.written.epoch, MAX_AGE + 1))).sum::<u64>();
    // A leader that is elected again may still have messages of its earlier term in flight.
    let leaders = cluster.count(|node| node.elected_in >= cluster.committed_in.max(1));
    pack(counts << 2 | elections, [leaders <= elections])
}
