//! A protocol-independent model of a cluster, built from the steps of its nodes.

use std::time::Duration;

use duress_fault::TriggerRole;
use duress_machine_sim::{Cause, NodeStep};

use super::features::hash;

/// Ages beyond this many elections are equivalent.
pub(super) const MAX_AGE: usize = 2;

/// The changes in one step.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Changes {
    /// The role that the node has taken. A leader takes its role again with each term.
    pub(super) role: Option<TriggerRole>,
    /// Whether the cluster's highest commit index rose.
    pub(super) committed: bool,
    /// Whether that was the first rise since an election.
    pub(super) is_first_commit: bool,
}

impl Changes {
    pub(super) fn is_elected(self) -> bool {
        self.role == Some(TriggerRole::Leader)
    }
}

/// A write to a node's log, other than a vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Write {
    /// The node's term.
    pub(super) term: u64,
    pub(super) at: u64,
    /// The number of elections before the write.
    pub(super) epoch: usize,
}

/// The state of a node. Times are nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Node {
    pub(super) up: bool,
    /// A hash of the role.
    pub(super) role: u64,
    pub(super) leads: bool,
    /// The term and the commit index survive a crash here, so that a restart shows whether they regress.
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) unsynced: bool,
    /// The latest write, the latest one that the current sync covers, and the latest durable one.
    pub(super) written: Write,
    pub(super) syncing: Write,
    pub(super) durable: Write,
    /// Whether the node is among those that wrote last before the latest commit.
    pub(super) holds_commit: bool,
    /// The number of elections up to the node's own last one.
    pub(super) elected_in: usize,
    pub(super) term_changed_at: u64,
    pub(super) started_at: u64,
    /// The time of the last message from another node.
    pub(super) heard_at: u64,
    /// The time at which the node last learned that it had fenced another.
    pub(super) fenced_at: Option<u64>,
    /// The time of the last successful response, and whether that came in the step of its request.
    pub(super) responded_at: u64,
    pub(super) responded_at_once: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Cluster {
    pub(super) nodes: Vec<Node>,
    /// The time of each election, and the highest term that has had a leader since.
    pub(super) elections: Vec<(u64, u64)>,
    pub(super) max_term: u64,
    pub(super) max_commit: u64,
    /// The number of elections before `max_commit` was reached, and the time.
    pub(super) committed_in: usize,
    pub(super) committed_at: u64,
    /// The failure-detection timeout in nanoseconds, if the run reports [margins](super::margins).
    pub(super) timeout: Option<u64>,
}

impl Cluster {
    pub(super) fn new(nodes: usize, timeout: Option<Duration>) -> Cluster {
        let timeout = timeout.map(|timeout| timeout.as_nanos().clamp(1, (u64::MAX / 8).into()) as u64);
        let nodes = vec![Node::default(); nodes];
        Cluster { nodes, elections: Vec::new(), max_term: 0, max_commit: 0, committed_in: 0, committed_at: 0, timeout }
    }

    /// The running leader with the highest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leaders = self.nodes.iter().enumerate().filter(|(_, node)| node.up && node.leads);
        leaders.max_by_key(|(_, node)| node.term).map(|(index, _)| index)
    }

    pub(super) fn count(&self, condition: impl Fn(&Node) -> bool) -> u64 {
        self.nodes.iter().filter(|node| condition(node)).count() as u64
    }

    /// The number of elections after a time, up to [`MAX_AGE`].
    pub(super) fn elections_since(&self, time: u64) -> u64 {
        self.elections.iter().rev().take(MAX_AGE).filter(|(at, _)| *at > time).count() as u64
    }

    /// The number of elections in terms above this one, up to [`MAX_AGE`].
    pub(super) fn elections_above(&self, term: u64) -> u64 {
        self.elections.iter().rev().take(MAX_AGE).filter(|(_, elected)| *elected > term).count() as u64
    }

    /// The number of elections since an epoch, up to [`MAX_AGE`].
    pub(super) fn age(&self, epoch: usize) -> u64 {
        (self.elections.len() - epoch).min(MAX_AGE) as u64
    }

    /// Applies a step at `now`.
    pub(super) fn apply(&mut self, step: &NodeStep, now: u64) -> Changes {
        let is_from_leader = matches!(step.cause, Cause::Message { from, .. } if self.nodes[from].leads);
        let node = &mut self.nodes[step.node];
        let was_up = node.up;
        let was_syncing = node.unsynced;
        (node.up, node.unsynced) = (step.status.is_some(), step.unsynced);
        let Some(status) = step.status else { return Changes::default() };
        let role = hash(status.role) >> 8;
        let leads = status.role.leads();
        let is_elected = leads && !(node.leads && was_up && node.term == status.term);
        let has_new_term = status.term != node.term;
        // A new leader's commit index is one that it has learned from its voters.
        let committed = status.commit_index > self.max_commit && (node.leads || !leads);
        let is_first_commit = committed && self.committed_in != self.elections.len();
        let new_role = if is_elected {
            Some(TriggerRole::Leader)
        } else if role != node.role && was_up {
            TriggerRole::from_report(status.role.name(), false)
        } else {
            None
        };

        (node.role, node.leads, node.term, node.commit) = (role, leads, status.term, status.commit_index);
        self.max_term = self.max_term.max(node.term);
        self.max_commit = self.max_commit.max(node.commit);
        if is_elected {
            self.elections.push((now, self.elections.last().map_or(0, |(_, term)| *term).max(node.term)));
            node.elected_in = self.elections.len();
        }
        if has_new_term {
            node.term_changed_at = now;
        }
        match step.cause {
            Cause::Start { lost_writes } => {
                node.started_at = now;
                node.durable = if lost_writes { node.durable } else { node.written };
                (node.written, node.syncing) = (node.durable, node.durable);
            }
            Cause::Sync => (node.durable, node.syncing) = (node.syncing, node.written),
            Cause::Message { .. } => node.heard_at = now,
            Cause::Fence => node.fenced_at = Some(now),
            _ => {}
        }
        let is_vote = has_new_term && !is_elected && !is_from_leader;
        if (step.appended || step.rewrote) && !is_vote {
            node.written = Write { term: node.term, at: now, epoch: self.elections.len() };
            node.syncing = if was_syncing { node.syncing } else { node.written };
        }
        if step.response_type.is_some() {
            (node.responded_at, node.responded_at_once) = (now, step.cause == Cause::Request);
        }
        if committed {
            self.record_commit(status.term, now);
        }
        Changes { role: new_role, committed, is_first_commit }
    }

    fn record_commit(&mut self, term: u64, now: u64) {
        let since = std::mem::replace(&mut self.committed_at, now);
        self.committed_in = self.elections.len();
        let is_recent = |node: &Node| node.durable.term == term && node.durable.at > since;
        // Commits that follow each other closely share their writes.
        let is_new = self.count(is_recent) > 0;
        for node in &mut self.nodes {
            node.holds_commit = is_recent(node) || (!is_new && node.holds_commit);
        }
    }
}
