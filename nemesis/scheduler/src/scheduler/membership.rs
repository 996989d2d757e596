//! The current members of the cluster, and the rules that keep planned administrative faults survivable.

use std::collections::BTreeSet;

use duress_core::history::Stage;
use duress_fault::{ClusterView, Fault, Host, Kind, ResolvedFault, Selector, TimedFault, Unresolvable};

use super::ScheduleState;
use crate::{FaultScheduler, RunConfig};

/// The lasting effects of administrative faults.
#[derive(Clone, Debug)]
pub(super) struct Membership {
    /// The nodes that were never added, or have been removed.
    pub(super) absent: BTreeSet<Host>,
    /// Whether every node has always been a member.
    is_fixed: bool,
    /// The nodes of auxiliary groups, which membership changes never select.
    auxiliary: Vec<Host>,
    /// Whether the schedule has administrative faults and no overlaps. Such faults take an unknown time, so planned faults
    /// then queue up to stay apart.
    is_serial: bool,
    /// The nodes that have damaged files.
    damaged: BTreeSet<Host>,
}

impl Membership {
    pub(super) fn new(RunConfig { nodes, absent, serving_nodes, schedule, has_rollout, .. }: &RunConfig) -> Membership {
        let has_admin = schedule.iter().any(|timed| timed.fault.kind().is_admin() && !timed.has_timeout());
        Membership {
            absent: absent.iter().cloned().collect(),
            is_fixed: absent.is_empty(),
            auxiliary: nodes.iter().skip(*serving_nodes).cloned().collect(),
            is_serial: has_admin && !has_rollout && schedule.windows(2).all(|pair| pair[0].end() <= pair[1].at),
            damaged: BTreeSet::new(),
        }
    }

    fn set(&mut self, node: &Host, is_member: bool) {
        self.is_fixed = false;
        if is_member {
            self.absent.remove(node);
        } else {
            self.absent.insert(node.clone());
        }
    }

    /// Applies the injection or the heal of a fault.
    fn update(&mut self, fault: &ResolvedFault, stage: Stage) {
        let kind = fault.effect.kind();
        for node in &fault.hosts {
            match (kind, stage) {
                (Kind::AddNode, Stage::Start) => self.set(node, true),
                (Kind::RemoveNode | Kind::ReplaceNode, Stage::Start) => self.set(node, false),
                (Kind::RemoveNode | Kind::ReplaceNode, Stage::End) if !fault.permanent => self.set(node, true),
                _ => {}
            }
            if kind == Kind::Damage {
                self.damaged.insert(node.clone());
            } else if matches!(kind, Kind::RemoveNode | Kind::ReplaceNode | Kind::Wipe) {
                self.damaged.remove(node);
            }
        }
    }

    /// Limits a view to the nodes that a fault of this kind can select.
    pub(super) fn restrict(&self, mut view: ClusterView, kind: Kind) -> ClusterView {
        if kind.changes_membership() {
            view.nodes.retain(|node| !self.auxiliary.contains(node));
        }
        view
    }

    /// The size of a quorum of `members` nodes. The configured size holds only for a fixed membership.
    pub(super) fn quorum(&self, configured: usize, members: usize) -> usize {
        if self.is_fixed { configured } else { members / 2 + 1 }
    }

    /// Redirects planned damage of one node to an already damaged node, if a further one would leave no intact
    /// majority. Damage persists, so a long plan would otherwise reach every replica.
    pub(super) fn confine_damage(&self, fault: &Fault, members: usize) -> Option<Fault> {
        let Fault::Admin { selector: Selector::One | Selector::Leader | Selector::Follower, effect } = fault else {
            return None;
        };
        let node = self.damaged.first().filter(|_| effect.kind() == Kind::Damage)?;
        let selector = Selector::Names(vec![node.clone()]);
        (2 * (self.damaged.len() + 1) >= members).then(|| Fault::Admin { selector, effect: effect.clone() })
    }
}

/// Whether an operator would let one fault of this kind finish before starting another.
fn is_exclusive(kind: Kind) -> bool {
    kind.changes_membership() || matches!(kind, Kind::Wipe | Kind::Restore | Kind::Upgrade)
}

impl FaultScheduler {
    /// Whether a node is currently a member of the cluster.
    pub fn is_member(&self, node: usize) -> bool {
        self.nodes.get(node).is_some_and(|name| !self.membership.absent.contains(name))
    }

    /// The current members, in order.
    pub fn members(&self) -> Vec<Host> {
        self.nodes.iter().filter(|name| !self.membership.absent.contains(*name)).cloned().collect()
    }

    /// Corrects a node's membership after a change has failed. The scheduler assumes that changes succeed.
    pub fn set_member(&mut self, node: usize, is_member: bool) {
        self.membership.set(&self.nodes[node], is_member);
    }

    pub(super) fn update_membership(&mut self, number: u64, stage: Stage) {
        if let Some(active) = self.active_faults.iter().find(|active| active.number == number) {
            self.membership.update(&active.resolved, stage);
        }
    }

    /// The hosts that an administrative fault would also select if no node were down or temporarily removed.
    pub(super) fn skipped_members(&self, timed: &TimedFault, view: &ClusterView, hit: &ResolvedFault) -> Vec<Host> {
        if !timed.fault.kind().is_admin() || timed.fault.kind() == Kind::AddNode {
            return Vec::new();
        }
        let will_return = |node: &Host| {
            let mut temporary = self.active_faults.iter().map(|active| &active.resolved).filter(|one| !one.permanent);
            temporary.any(|one| one.effect.kind().changes_membership() && one.hosts.contains(node))
        };
        let mut whole = view.clone();
        let returning = view.absent.iter().filter(|node| will_return(node));
        whole.nodes.extend(returning.cloned());
        whole.absent.retain(|node| !will_return(node));
        whole.down.clear();
        let selected = timed.fault.resolve(&whole, self.seed.derive("nemesis"), timed.number);
        // A random choice among fewer hosts skips no member.
        let selected = selected.ok().filter(|selected| selected.hosts.len() > hit.hosts.len());
        selected.into_iter().flat_map(|selected| selected.hosts).filter(|host| !hit.hosts.contains(host)).collect()
    }

    /// The number of an active membership change, wipe, restore or upgrade.
    pub(super) fn exclusive_fault(&self) -> Option<u64> {
        self.active_faults.iter().find(|active| is_exclusive(active.resolved.effect.kind())).map(|active| active.number)
    }

    /// Postpones a planned membership change, wipe, restore or upgrade while another one is active, or while so many
    /// nodes are down that stopping one more would leave no majority. In a serial schedule, every fault waits for its turn.
    pub(super) fn check_planned(&self, index: usize, view: &ClusterView) -> Result<(), Unresolvable> {
        if self.membership.is_serial {
            let queued = self.planned[..index].iter().find(|other| {
                matches!((other.state, &other.last_error), (ScheduleState::Due { .. }, Some(Unresolvable::Busy(_))))
            });
            let active = self.active_faults.first().map(|active| active.number);
            if let Some(other) = active.or(queued.map(|other| other.timed.number)) {
                return Err(Unresolvable::Busy(other));
            }
        }
        let kind = self.planned[index].timed.fault.kind();
        if !is_exclusive(kind) {
            return Ok(());
        }
        if let Some(other) = self.exclusive_fault() {
            return Err(Unresolvable::Busy(other));
        }
        let down = view.nodes.iter().filter(|node| view.down.contains(*node)).count();
        // A joining node counts towards the quorum before it can vote.
        let size = view.nodes.len() + usize::from(kind == Kind::AddNode);
        if down > 0 && 2 * (down + 1) >= size { Err(Unresolvable::NoMajority) } else { Ok(()) }
    }
}
