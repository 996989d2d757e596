//! The membership and the variant of each node.
//!
//! The fault scheduler tracks the intended membership, to select nodes. This module tracks how far each change has come.

use duress_core::history::admin::membership_fact;
use duress_core::history::{EventKind, Host};
use duress_core::plugin::admin::NodeState;
use duress_lifecycle::Session;
use parking_lot::Mutex;
use smol_str::SmolStr;

use crate::Recorder;

/// Whether a node belongs to the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MemberStatus {
    /// Clients use the node, and it must recover.
    #[default]
    Member,
    /// The node is joining, or a failed change has left its status unknown. It runs, but nothing is required of it.
    Unconfirmed,
    /// The node is never started.
    Absent,
}

/// The administrative state of one node.
#[derive(Default)]
struct Member {
    status: MemberStatus,
    joins: u32,
    variant: Option<SmolStr>,
    is_previous_release: bool,
    deployments: u32,
    /// The number of running operations that may stop and start the node at any time.
    maintenance: usize,
}

/// The administrative state of all nodes.
pub(crate) struct Members {
    all: Mutex<Vec<Member>>,
    names: Vec<Host>,
    /// The number of nodes, from the first, that serve clients while they are members.
    pub(crate) serving_nodes: usize,
    recorder: Recorder,
}

impl Members {
    /// All nodes start as members.
    pub(super) fn new(names: Vec<Host>, serving_nodes: usize, recorder: Recorder) -> Members {
        Members { all: Mutex::new(names.iter().map(|_| Member::default()).collect()), names, serving_nodes, recorder }
    }

    /// Counts an operation during which the node may be stopped and started at any time.
    pub(super) fn count_maintenance(&self, node: usize, active: bool) {
        let count = &mut self.all.lock()[node].maintenance;
        *count = if active { *count + 1 } else { *count - 1 };
    }

    /// Makes a node's first container one of the previous release.
    pub(super) fn select_previous_release(&self, node: usize) {
        self.all.lock()[node].is_previous_release = true;
    }

    /// Notes that a node's container is replaced by one of the current release.
    pub(super) fn deploy_current_release(&self, node: usize) {
        let member = &mut self.all.lock()[node];
        member.is_previous_release = false;
        member.deployments += 1;
    }

    pub(super) fn is_previous_release(&self, node: usize) -> bool {
        self.all.lock()[node].is_previous_release
    }

    pub(crate) fn status(&self, node: usize) -> MemberStatus {
        self.all.lock()[node].status
    }

    pub(crate) fn contains(&self, node: usize) -> bool {
        self.status(node) == MemberStatus::Member
    }

    /// Changes a node's status, and records whether it is a member.
    pub(crate) fn set_status(&self, node: usize, status: MemberStatus) {
        let was_member = std::mem::replace(&mut self.all.lock()[node].status, status) == MemberStatus::Member;
        if was_member != (status == MemberStatus::Member) {
            self.recorder.record(EventKind::Fact(membership_fact(self.names[node].clone(), !was_member)));
        }
    }

    /// Marks an absent node as joining.
    pub(crate) fn begin_join(&self, node: usize) {
        self.all.lock()[node].joins += 1;
        self.set_status(node, MemberStatus::Unconfirmed);
    }

    /// Selects the variant of a node's future incarnations, and returns the previous one.
    pub(crate) fn set_variant(&self, node: usize, variant: Option<SmolStr>) -> Option<SmolStr> {
        std::mem::replace(&mut self.all.lock()[node].variant, variant)
    }

    pub(crate) fn node_state(&self, node: usize) -> NodeState {
        let all = self.all.lock();
        let members = (0..all.len()).filter(|other| all[*other].status != MemberStatus::Absent).collect();
        let Member { joins, is_previous_release, deployments, .. } = all[node];
        NodeState { members, joins, variant: all[node].variant.clone(), is_previous_release, deployments }
    }

    /// The members that serve clients.
    pub(crate) fn serving(&self) -> Vec<usize> {
        (0..self.serving_nodes).filter(|node| self.contains(*node)).collect()
    }

    /// The next serving member at or after `node`, wrapping around.
    pub(crate) fn nearest(&self, node: usize) -> usize {
        let mut candidates = (node..self.serving_nodes).chain(0..node);
        candidates.find(|candidate| self.contains(*candidate)).unwrap_or(node)
    }

    /// Sends a session to a member for as long as its own node is not one.
    pub(crate) fn avoid_non_members(&self, session: &mut Session) {
        session.redirect(|node| self.nearest(node));
    }

    /// The administrative reason why the node may have no process, if there is one.
    pub(crate) fn maintenance_reason(&self, node: usize) -> Option<&'static str> {
        match self.all.lock()[node] {
            Member { status: MemberStatus::Member, maintenance: 0, .. } => None,
            Member { status: MemberStatus::Member, .. } => Some("an action, an upgrade or its removal stopped it"),
            _ => Some("it is not a member"),
        }
    }
}
