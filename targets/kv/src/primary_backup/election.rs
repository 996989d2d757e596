//! Failover and view changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{ClockReading, Effect, Effects, NodeId, Role};

use super::message::{Message, Position};
use super::{DeferredAction, Failover, PrimaryBackup};
use crate::bugs::Bug;

/// An attempt to become primary. The node first runs a non-disruptive pre-vote, then enters the view and requests
/// binding (`firm`) promises.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidacy {
    view: u64,
    firm: bool,
    promises: BTreeMap<NodeId, ViewChangeVote>,
    /// The nodes fenced since the attempt began.
    fenced: BTreeSet<NodeId>,
    /// Whether the second fencing round has started, after every peer promised or was fenced. See
    /// [`PrimaryBackup::advance_candidacy`].
    sealed: bool,
}

/// A peer's response to a view change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ViewChangeVote {
    pub(super) granted: bool,
    pub(super) in_sync: bool,
    pub(super) position: Position,
}

impl PrimaryBackup {
    /// Restarts the failover timeout.
    pub(super) fn reset_failover_deadline(&mut self, now: ClockReading) {
        self.deadline = now.monotonic + self.config.failover_delay(self.me, self.view, self.attempts);
    }

    /// Handles an expired failover timeout.
    pub(super) fn on_failover_timeout(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let restarted = self.role == Role::Recovering;
        let previous = self.candidacy.take();
        self.leader = None;
        match self.config.failover {
            Failover::None if self.me == NodeId(0) => self.promote(now, effects),
            Failover::None => {}
            // A restarted node first defers to a peer with a more up-to-date log.
            Failover::Timeout if restarted && self.peer_is_ahead && self.attempts == 0 => {
                self.start_pre_vote(now, effects)
            }
            Failover::Timeout => self.promote(now, effects),
            Failover::Vote => self.start_pre_vote(now, effects),
            Failover::Oracle => self.propose_takeover(effects),
            Failover::Fenced => {
                self.start_pre_vote(now, effects);
                if self.in_sync {
                    self.fence_silent(previous.as_ref(), effects);
                }
            }
        }
        self.attempts += 1;
        self.reset_failover_deadline(now);
    }

    /// Fences the nodes that block failover: the unresponsive primary on the first attempt, then any node that did not
    /// respond to the previous attempt.
    fn fence_silent(&mut self, previous: Option<&Candidacy>, effects: &mut Effects<Self>) {
        let primary = self.config.primary(self.view);
        for node in self.others() {
            let silent = match previous {
                None => node == primary,
                Some(previous) => !previous.promises.contains_key(&node),
            };
            if silent {
                effects.push(Effect::Fence { node });
            }
        }
    }

    /// Becomes primary of this node's next view without a vote.
    pub(super) fn promote(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let old = self.config.primary(self.view);
        if let Some(view) = self.config.next_view(self.view, self.me) {
            self.enter_view(view, now, effects);
            self.deferred = Some((self.journal.written(), DeferredAction::Lead(Some(old))));
        }
    }

    /// Asks all peers whether they would accept this node as primary.
    pub(super) fn start_pre_vote(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let Some(view) = self.config.next_view(self.view, self.me) else { return };
        let candidacy =
            Candidacy { view, firm: false, promises: BTreeMap::new(), fenced: BTreeSet::new(), sealed: false };
        self.request_promises(candidacy, now, effects);
    }

    fn request_promises(&mut self, candidacy: Candidacy, now: ClockReading, effects: &mut Effects<Self>) {
        let view = candidacy.view;
        let firm = candidacy.firm;
        let position = self.log.position();
        self.candidacy = Some(candidacy);
        for node in self.others() {
            effects.send(node, Message::ViewChange { view, firm, position });
        }
        self.advance_candidacy(now, effects);
    }

    /// Runs the deferred action if its log write is now durable.
    pub(super) fn run_deferred(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        match self.deferred {
            Some((position, action)) if position <= self.journal.durable_position() => {
                self.deferred = None;
                match action {
                    DeferredAction::Lead(old) => {
                        // Timeout failover assumes that the old primary is dead. Dead backups time out later.
                        let mut active = self.others();
                        match self.config.failover {
                            Failover::Timeout => active.retain(|node| Some(*node) != old),
                            // A backup is admitted once it answers.
                            Failover::Fenced => active.clear(),
                            Failover::Oracle => active.retain(|node| self.possible_members.contains(node)),
                            Failover::None | Failover::Vote => {}
                        }
                        self.become_primary(&active, now, effects);
                    }
                    DeferredAction::Campaign => {
                        if let Some(candidacy) = self.candidacy.take() {
                            self.request_promises(candidacy, now, effects);
                        }
                    }
                }
            }
            _ => {}
        }
    }

    /// Handles a peer's `ViewChange`.
    pub(super) fn on_view_change(
        &mut self,
        from: NodeId,
        view: u64,
        firm: bool,
        position: Position,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if from == self.me || from != self.config.primary(view) || self.config.failover == Failover::None {
            return;
        }
        let is_retry = view == self.view && firm && self.leader.is_none() && self.leading.is_none();
        if view <= self.view && !is_retry {
            return effects.send(from, Message::Newer { view: self.view });
        }
        let own_position = self.log.position();
        let recent = now.monotonic.saturating_sub(self.last_heard) < self.config.failover_timeout;
        let has_primary = self.leading.is_some() || (self.leader.is_some() && recent);
        let granted = !has_primary
            && match self.config.failover {
                Failover::Vote => position >= own_position || self.bug(Bug::PromotionWithoutCatchUp),
                Failover::Fenced => true,
                Failover::None | Failover::Timeout | Failover::Oracle => false,
            };
        // Prefer a node that is in sync or has a more up-to-date log.
        let better = match self.config.failover {
            Failover::Vote => own_position > position,
            Failover::Fenced => own_position > position || self.in_sync,
            Failover::None | Failover::Timeout | Failover::Oracle => false,
        };
        if !has_primary && better && self.candidacy.is_none() {
            let soon = now.monotonic + self.config.heartbeat;
            self.deadline = self.deadline.min(soon);
        }
        if granted && firm {
            self.enter_view(view, now, effects);
        }
        let message = Message::Promise { view, firm, granted, in_sync: self.in_sync, position: own_position };
        if firm && !self.bug(Bug::PromiseBeforeDurable) {
            self.journal.when_durable(Effect::Send { to: from, message }, effects);
        } else {
            effects.send(from, message);
        }
    }

    /// Handles a peer's `Promise`.
    pub(super) fn promised(
        &mut self,
        from: NodeId,
        view: u64,
        firm: bool,
        promised: ViewChangeVote,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        self.peer_is_ahead |= promised.position > self.log.position();
        let any_stage = self.bug(Bug::PreVoteCountedAsVote);
        let Some(candidacy) = &mut self.candidacy else { return };
        if candidacy.view != view || (candidacy.firm != firm && !any_stage) || from == self.me {
            return;
        }
        candidacy.promises.insert(from, promised);
        self.advance_candidacy(now, effects);
    }

    /// Handles the controller's confirmation that `node` is fenced.
    pub(super) fn fenced(&mut self, node: NodeId, now: ClockReading, effects: &mut Effects<Self>) {
        if self.leading.is_some() {
            return self.drop_fenced_backup(node, now, effects);
        }
        if let Some(candidacy) = &mut self.candidacy {
            candidacy.fenced.insert(node);
            self.advance_candidacy(now, effects);
        }
    }

    /// Advances the candidacy to its next stage once enough peers agree.
    fn advance_candidacy(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        if self.deferred.is_some() {
            return;
        }
        let others = self.others();
        let own_position = self.log.position();
        let Some(candidacy) = &mut self.candidacy else { return };
        let granted = |node: &NodeId| candidacy.promises.get(node).filter(|promised| promised.granted);
        let enough = match self.config.failover {
            Failover::None | Failover::Timeout | Failover::Oracle => false,
            Failover::Vote => others.iter().filter_map(granted).count() + 1 >= self.config.majority(),
            Failover::Fenced if self.in_sync => {
                others.iter().all(|node| granted(node).is_some() || candidacy.fenced.contains(node))
            }
            Failover::Fenced if self.config.bug == Some(Bug::LongestLogWinsAfterOutage) => {
                others.iter().all(|node| granted(node).is_some_and(|p| p.position.index <= own_position.index))
            }
            // Every peer must agree, and none may have a more up-to-date log.
            Failover::Fenced => others.iter().all(|node| granted(node).is_some_and(|p| p.position <= own_position)),
        };
        if !enough {
            return;
        }
        if !candidacy.firm {
            candidacy.firm = true;
            candidacy.promises.clear();
            let candidacy = self.candidacy.take();
            let view = candidacy.as_ref().map_or(self.view, |c| c.view);
            self.enter_view(view, now, effects);
            self.candidacy = candidacy;
            self.role = Role::Candidate;
            if self.bug(Bug::PromiseBeforeDurable) {
                return self.candidacy.take().map_or((), |candidacy| self.request_promises(candidacy, now, effects));
            }
            self.deferred = Some((self.journal.written(), DeferredAction::Campaign));
            return;
        }
        // A fenced node may have restarted and been readmitted by the old primary before that was stopped. No primary
        // remains to readmit nodes, so fencing every node that has not promised once more closes the race.
        let seals = self.config.bug != Some(Bug::SealingRoundLeftOut);
        if self.config.failover == Failover::Fenced && !candidacy.sealed && others.len() > 1 && seals {
            candidacy.sealed = true;
            let to_fence: Vec<NodeId> = others.iter().copied().filter(|node| granted(node).is_none()).collect();
            candidacy.fenced.clear();
            if !to_fence.is_empty() {
                to_fence.into_iter().for_each(|node| effects.push(Effect::Fence { node }));
                return;
            }
        }
        // In-sync nodes that promised assume that no write is acknowledged without them.
        let active: Vec<NodeId> =
            candidacy.promises.iter().filter(|(_, p)| p.granted && p.in_sync).map(|(node, _)| *node).collect();
        self.become_primary(&active, now, effects);
    }

    /// Handles the discovery of a newer view.
    pub(super) fn on_newer_view(&mut self, view: u64, now: ClockReading, effects: &mut Effects<Self>) {
        if view <= self.view {
            return;
        }
        let was_primary = self.leading.is_some();
        self.enter_view(view, now, effects);
        if self.config.failover == Failover::None && self.me == NodeId(0) {
            return self.promote(now, effects);
        }
        // The previous primary is the most likely to win the next election.
        if was_primary && matches!(self.config.failover, Failover::Vote | Failover::Fenced) {
            self.deadline = now.monotonic + self.campaign_jitter();
        }
    }

    fn campaign_jitter(&self) -> Duration {
        let key = [u64::from(self.me.0), self.view];
        self.config.seed.derive("pause").decide(&key).between(Duration::ZERO, self.config.heartbeat)
    }
}
