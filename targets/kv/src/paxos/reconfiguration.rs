//! Membership changes through the log.
//!
//! This is the stop-sign method of Lamport, Malkhi and Zhou, "Reconfiguring a State Machine" (2010). The cluster is a
//! sequence of Paxos instances with fixed members, called *epochs*. A [`Command::Reconfigure`] is the last command of
//! its epoch and names the members of the next, which starts from the resulting state.
//!
//! - **Nothing is chosen after a stop sign.** A leader proposes nothing after one, whether it is new or recovered in
//!   phase 1. Followers accept in order, so a later slot could only be chosen with another value in the stop sign's.
//! - **Votes never cross epochs.** Each epoch has its own range of ballots, and a node votes only in its current epoch.
//!   The quorums of two epochs therefore need not intersect. A lagging node [fetches the state](super::transfer).
//! - **Leases end with their epoch.** The leader that commits the stop sign has outwaited all earlier leases, and any
//!   later leader of that epoch recovers the stop sign before it could serve a read.
//! - **A wiped node is a new member.** It has a new generation, so it cannot vote in an epoch in which its predecessor
//!   made promises.
//! - **A change is acknowledged only once any majority of the new members can carry on.** Until such a majority has the
//!   state, the leader may be the only node that knows of the change, and the others need a majority of the old members
//!   to learn it. The next epoch therefore acknowledges the client's retry, with [one exception](is_final_when_chosen).

use duress_target_api::{ClockReading, Effects, MembershipChange};
use smol_str::ToSmolStr;

use super::{Ballot, LeaseGrant, Paxos, RoleState, Timer};
use crate::api::{Refusal, Request};
use crate::bugs::Bug;
use crate::observations;
use crate::store::{Command, Membership};

/// Whether a change that results in `members` may be acknowledged as soon as its stop sign is chosen.
///
/// That holds for an addition that makes the size even, because every majority then includes a majority of the old
/// members. It is also necessary there: the next epoch may need the new node, which is started after the
/// acknowledgement. At an odd size, the old majority that chose the stop sign is a majority of the next epoch too.
pub(super) fn is_final_when_chosen(change: MembershipChange, members: Membership) -> bool {
    change.add && members.members().count().is_multiple_of(2)
}

impl Paxos {
    /// Whether this node votes in its current epoch.
    pub(super) fn is_member(&self) -> bool {
        let is_mine = |generation| generation == self.generation || self.bug(Bug::WipedNodeKeepsIdentity);
        self.membership.generation(self.me).is_some_and(is_mine)
    }

    /// The membership of the applied state, if this node has yet to [enter](Self::enter_epoch) its epoch.
    pub(super) fn next_membership(&self) -> Option<Membership> {
        self.store.membership().filter(|next| next.epoch() > self.membership.epoch()).copied()
    }

    /// Proposes a stop sign. If the change has been made already, proposes the request as an ordinary command, whose
    /// commit proves that a majority of the current members has the state.
    pub(super) fn propose_change(
        &mut self,
        request: Request,
        change: MembershipChange,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if self.membership.reflects(change) {
            self.propose(vec![Command::Request { request, at: now.wall }], now, effects);
        } else if let Some(next) = self.membership.after(change).filter(|_| change.node.0 < self.config.nodes) {
            self.propose(vec![Command::Reconfigure { request, next: Box::new(next) }], now, effects);
        } else if let Some(id) = self.requests.take((request.client, request.sequence)) {
            self.refuse(id, Refusal::NotSupported, effects);
        }
    }

    /// Leaves the current epoch for that of the applied state.
    pub(super) fn enter_epoch(&mut self, next: Membership, now: ClockReading, effects: &mut Effects<Self>) {
        let committed_here = matches!(&self.state, RoleState::Leader(leader) if leader.stop == Some(self.commit()));
        if committed_here {
            // Followers that learn of the commit need no state transfer.
            self.heartbeat(now, effects, |_| true);
        }
        let leader_removed = self.leader.take().is_some_and(|leader| next.generation(leader).is_none());
        self.membership = next;
        self.transfer = None;
        self.grant = LeaseGrant::default();
        self.last_heard = None;
        self.log.truncate_after(self.commit());
        self.log.compact_through(self.commit());
        // The snapshot precedes the promise in the journal, so no vote leaves before the new epoch is durable.
        self.write_snapshot(effects);
        self.promise(Ballot::before_epoch(next.epoch()), effects);
        observations::emit(observations::MEMBERS, duress_core::history::Value::Text(next.to_smolstr()), effects);
        self.become_follower(None, now, effects);
        self.reset_election_deadline(now);
        if committed_here && self.is_member() {
            self.prepare(Ballot { round: self.promised.round + 1, node: self.me }, now, effects);
            return;
        }
        if leader_removed && next.members().next() == Some(self.me) {
            self.deadline = now.monotonic;
        }
        effects.set_timer(Timer::Election, self.deadline - now.monotonic);
    }
}
