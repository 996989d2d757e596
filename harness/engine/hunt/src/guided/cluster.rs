//! A protocol-independent model of a cluster, built from the steps of its nodes.

use duress_fault::{DiskCall, TriggerRole};
use duress_machine_sim::{Cause, NodeStep};
use smol_str::SmolStr;

use super::features::hash;
use crate::aiming::EventClass;

/// Ages beyond this many elections are equivalent.
pub(super) const MAX_AGE: usize = 2;

/// The changes in one step at which a fault is most likely to matter.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Changes {
    pub(super) elected: bool,
    pub(super) role: bool,
    pub(super) term: bool,
    /// The cluster's highest commit index rose.
    pub(super) committed: bool,
}

/// Reports the classes of the events in a step. Marks stand for log lines.
#[inline]
pub(super) fn classify(step: &NodeStep, changes: Changes, report: &mut impl FnMut(EventClass)) {
    let disk = |call| EventClass::Disk(call, SmolStr::new_static("log"), true, None);
    match step.cause {
        Cause::Start { .. } => report(EventClass::Role(TriggerRole::Recovering)),
        Cause::Exit => report(EventClass::Role(TriggerRole::Down)),
        Cause::Sync => report(disk(DiskCall::Sync)),
        Cause::Message { .. } => report(EventClass::Step(step.input_type << 2)),
        Cause::Request => report(EventClass::Step(step.input_type << 2 | 1)),
        Cause::Timer | Cause::Fence => report(EventClass::Step(step.input_type << 2 | 2)),
    }
    step.response_type.into_iter().for_each(|kind| report(EventClass::Step(kind << 2 | 3)));
    if changes.elected {
        report(EventClass::Role(TriggerRole::Primary));
    } else if let Some(role) = step.status.filter(|_| changes.role).and_then(|one| TriggerRole::named(one.role.name()))
    {
        report(EventClass::Role(role));
    }
    for (name, _) in [("term", changes.term), ("commit", changes.committed)].into_iter().filter(|one| one.1) {
        report(EventClass::Value(SmolStr::new_static(name)));
    }
    for (call, _) in
        [(DiskCall::Write, step.appended), (DiskCall::Rename, step.rewrote)].into_iter().filter(|one| one.1)
    {
        report(disk(call));
    }
    step.marks.iter().for_each(|mark| report(EventClass::Log(mark.clone())));
}

/// A write to a node's log, other than a vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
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
    pub(super) heard_at: u64,
    /// The time at which the node last learned that it had fenced another.
    pub(super) fenced_at: Option<u64>,
    /// The time of the last successful response, and whether that came directly from the request.
    pub(super) served: (u64, bool),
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
}

impl Cluster {
    pub(super) fn new(nodes: usize) -> Cluster {
        let nodes = vec![Node::default(); nodes];
        Cluster { nodes, elections: Vec::new(), max_term: 0, max_commit: 0, committed_in: 0, committed_at: 0 }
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

    /// The number of elections since an epoch, up to `max`.
    pub(super) fn age(&self, epoch: usize, max: usize) -> u64 {
        (self.elections.len() - epoch).min(max) as u64
    }

    /// Applies a step at `now`.
    pub(super) fn apply(&mut self, step: &NodeStep, now: u64) -> Changes {
        let is_from_leader = matches!(step.cause, Cause::Message { from, .. } if self.nodes[from].leads);
        let node = &mut self.nodes[step.node];
        let (was_up, was_syncing) = (node.up, node.unsynced);
        (node.up, node.unsynced) = (step.status.is_some(), step.unsynced);
        let Some(status) = step.status else { return Changes::default() };
        let (role, leads) = (hash(status.role) >> 8, status.role.leads());
        let changes = Changes {
            elected: leads && !(node.leads && was_up && node.term == status.term),
            role: role != node.role && was_up,
            term: status.term != node.term,
            // A new leader's commit index is one that it has learned from its voters.
            committed: status.commit_index > self.max_commit && (node.leads || !leads),
        };
        (node.role, node.leads, node.term, node.commit) = (role, leads, status.term, status.commit_index);
        self.max_term = self.max_term.max(node.term);
        if changes.elected {
            self.elections.push((now, self.elections.last().map_or(0, |(_, term)| *term).max(node.term)));
            node.elected_in = self.elections.len();
        }
        if changes.term {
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
        let is_vote = changes.term && !changes.elected && !is_from_leader;
        if (step.appended || step.rewrote) && !is_vote {
            node.written = Write { term: node.term, at: now, epoch: self.elections.len() };
            node.syncing = if was_syncing { node.syncing } else { node.written };
        }
        if step.response_type.is_some() {
            node.served = (now, step.cause == Cause::Request);
        }
        self.max_commit = self.max_commit.max(status.commit_index);
        if changes.committed {
            self.record_commit(status.term, now);
        }
        changes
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
