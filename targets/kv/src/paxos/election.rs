//! Leader election: pre-vote, phase 1 and stepping down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{ClockReading, Effect, Effects, NodeId};

use super::{Ballot, Config, LeaseGrant, Message, Paxos, Reads, RoleState, Timer};
use crate::bugs::Bug;
use crate::store::Command;

/// Promises carry at most about this many bytes.
const MAX_PROMISE_BYTES: usize = 8 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Candidate {
    ballot: Ballot,
    stage: CampaignStage,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum CampaignStage {
    PreVote {
        granted: BTreeSet<NodeId>,
    },
    Prepare {
        /// The journal position of this node's own promise.
        position: u64,
        promises: BTreeMap<NodeId, PromisePayload>,
    },
}

/// The contents of a promise.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PromisePayload {
    pub first: u64,
    pub commit: u64,
    pub entries: Vec<(Ballot, Command)>,
}

impl Paxos {
    /// Resets the election deadline using the current attempt's timeout.
    pub(super) fn reset_election_deadline(&mut self, now: ClockReading) {
        self.deadline = now.monotonic + self.timeout;
    }

    /// Starts a new attempt with a fresh random timeout.
    fn begin_attempt(&mut self) {
        self.attempt += 1;
        self.timeout = self.draw_timeout();
    }

    pub(super) fn draw_timeout(&self) -> Duration {
        let base = self.config.election_timeout;
        if self.bug(Bug::DuellingProposers) {
            return base;
        }
        let key = [u64::from(self.me.0), self.attempt];
        self.config.seed.derive("election").decide(&key).between(base, base * 2)
    }

    pub(super) fn election_timer(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        if matches!(self.state, RoleState::Leader(_)) || !self.is_member() {
            return;
        }
        if self.is_blocked_by_lease(self.me, now) {
            self.deadline = self.deadline.max(self.grant.until);
        }
        if now.monotonic >= self.deadline {
            self.campaign(now, effects);
        } else {
            effects.set_timer(Timer::Election, self.deadline - now.monotonic);
        }
    }

    /// Whether this node must not support `node` now because it granted another one a lease.
    fn is_blocked_by_lease(&self, node: NodeId, now: ClockReading) -> bool {
        self.config.reads == Reads::Lease
            && now.monotonic < self.grant.until
            && self.grant.to != Some(node)
            && !self.bug(Bug::StaleLeaseAfterLeaderChange)
            && !(node == self.me && self.bug(Bug::CandidateIgnoresOwnGrant))
    }

    /// Whether no leader has been heard from lately.
    fn is_leaderless(&self, now: ClockReading) -> bool {
        let silent = |heard: Duration| now.monotonic.saturating_sub(heard) >= self.config.election_timeout;
        !matches!(self.state, RoleState::Leader(_)) && self.last_heard.is_none_or(silent)
    }

    /// Whether a promise can carry all the entries missing from a candidate with this commit index.
    fn can_bring_up_to_date(&self, commit: u64) -> bool {
        commit >= self.log.base()
            && self.commit().saturating_sub(commit) <= self.config.max_lag
            && self.log.entries_from(commit.saturating_add(1)).map(|entry| entry.command.size()).sum::<usize>()
                <= MAX_PROMISE_BYTES
    }

    fn campaign(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        self.become_follower(None, now, effects);
        self.begin_attempt();
        self.reset_election_deadline(now);
        effects.set_timer(Timer::Election, self.deadline.saturating_sub(now.monotonic));
        effects.set_timer(Timer::Tick, self.config.heartbeat / 2);
        let ballot = Ballot { round: self.highest_round.saturating_add(1), node: self.me };
        self.leader = None;
        if self.bug(Bug::DuellingProposers) {
            return self.prepare(ballot, now, effects);
        }
        self.state =
            RoleState::Candidate(Candidate { ballot, stage: CampaignStage::PreVote { granted: BTreeSet::new() } });
        self.request_votes(effects);
        self.check_pre_votes(now, effects);
    }

    /// Sends the current vote request to every peer whose vote is outstanding.
    fn request_votes(&mut self, effects: &mut Effects<Self>) {
        let RoleState::Candidate(Candidate { ballot, stage }) = &self.state else { return };
        let ballot = *ballot;
        let commit = self.commit();
        for peer in self.peers() {
            match stage {
                CampaignStage::PreVote { granted } if !granted.contains(&peer) => {
                    effects.send(peer, Message::PreVote { ballot, commit });
                }
                CampaignStage::Prepare { position, promises }
                    if !promises.contains_key(&peer) && *position <= self.journal.durable_position() =>
                {
                    effects.send(peer, Message::Prepare { ballot, commit });
                }
                _ => {}
            }
        }
    }

    pub(super) fn candidate_tick(&mut self, effects: &mut Effects<Self>) {
        self.request_votes(effects);
        effects.set_timer(Timer::Tick, self.config.heartbeat / 2);
    }

    pub(super) fn on_pre_vote(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        commit: u64,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let granted = ballot > self.promised
            && self.is_leaderless(now)
            && !self.is_blocked_by_lease(from, now)
            && self.can_bring_up_to_date(commit);
        let highest_round = self.highest_round;
        effects.send(from, Message::PreVoted { ballot, highest_round, granted });
    }

    pub(super) fn on_pre_voted(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        highest_round: u64,
        granted: bool,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        self.highest_round = self.highest_round.max(highest_round);
        if let RoleState::Candidate(Candidate { ballot: requested, stage: CampaignStage::PreVote { granted: voters } }) =
            &mut self.state
            && *requested == ballot
        {
            if granted {
                let from = voter(&self.config, from, |voter| voters.contains(voter));
                voters.insert(from);
                self.check_pre_votes(now, effects);
            } else if highest_round >= ballot.round {
                // Retry with a ballot above the highest round seen.
                *requested = Ballot { round: self.highest_round.saturating_add(1), node: self.me };
                voters.clear();
            }
        }
    }

    fn check_pre_votes(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let RoleState::Candidate(Candidate { ballot, stage: CampaignStage::PreVote { granted } }) = &self.state else {
            return;
        };
        if granted.len() + 1 >= self.majority() {
            self.prepare(*ballot, now, effects);
        }
    }

    /// Phase 1a. Persists this node's own promise first, so that a ballot is never reused after a restart.
    pub(super) fn prepare(&mut self, ballot: Ballot, now: ClockReading, effects: &mut Effects<Self>) {
        if ballot <= self.promised
            || ballot.epoch() != self.membership.epoch()
            || self.is_blocked_by_lease(self.me, now)
        {
            return;
        }
        self.promise(ballot, effects);
        self.leader = None;
        let stage = CampaignStage::Prepare { position: self.promise_position, promises: BTreeMap::new() };
        self.state = RoleState::Candidate(Candidate { ballot, stage });
        let commit = self.commit();
        for peer in self.peers() {
            let message = Message::Prepare { ballot, commit };
            if self.bug(Bug::PromiseBeforeDurable) {
                effects.send(peer, message);
            } else {
                self.journal.when_durable(Effect::Send { to: peer, message }, effects);
            }
        }
        self.reset_election_deadline(now);
        effects.set_timer(Timer::Election, self.deadline.saturating_sub(now.monotonic));
        effects.set_timer(Timer::Tick, self.config.heartbeat / 2);
    }

    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        commit: u64,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if ballot < self.promised {
            effects.send(from, Message::Reject { ballot, promised: self.promised });
            return;
        }
        let blocked = self.is_blocked_by_lease(from, now) && !self.bug(Bug::LeaseCheckedOnlyInPreVote);
        if ballot.node != from || blocked || !self.can_bring_up_to_date(commit) {
            return;
        }
        if ballot > self.promised {
            let duels = self.bug(Bug::DuellingProposers) && !matches!(self.state, RoleState::Follower { .. });
            self.become_follower(None, now, effects);
            self.promise(ballot, effects);
            self.leader = None;
            self.last_heard = Some(now.monotonic);
            self.reset_election_deadline(now);
            if duels {
                self.campaign(now, effects);
                return;
            }
        }
        let first = commit.saturating_add(1);
        let entries = self.log.entries_from(first).map(|entry| (entry.ballot, entry.command.clone())).collect();
        let message = Message::Promise { ballot, first, commit: self.commit(), entries };
        if self.bug(Bug::PromiseBeforeDurable) {
            return effects.send(from, message);
        }
        self.journal.when_durable(Effect::Send { to: from, message }, effects);
    }

    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        promised: PromisePayload,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let next = self.commit() + 1;
        if let RoleState::Candidate(Candidate { ballot: requested, stage: CampaignStage::Prepare { promises, .. } }) =
            &mut self.state
            && *requested == ballot
            && promised.first == next
        {
            let from = voter(&self.config, from, |voter| promises.contains_key(voter));
            promises.insert(from, promised);
            self.check_promises(now, effects);
        }
    }

    /// Becomes leader once a majority has promised and this node's own promise is durable.
    pub(super) fn check_promises(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        let durable = self.journal.durable_position();
        let majority = self.majority();
        let unsynced = self.bug(Bug::PromiseBeforeDurable);
        let RoleState::Candidate(Candidate { stage: CampaignStage::Prepare { position, promises }, .. }) =
            &mut self.state
        else {
            return;
        };
        if (*position > durable && !unsynced) || promises.len() + 1 < majority {
            return;
        }
        let promises = std::mem::take(promises);
        let mut commands = self.commands_to_repropose(promises.into_values());
        if let Some(stop) = commands.iter().position(Command::is_stop_sign) {
            commands.truncate(stop + 1);
        }
        self.become_leader(commands, now, effects);
    }

    /// The commands that a new leader must propose above its commit index: in each slot the chosen value, or else the
    /// value accepted in the highest ballot ("Paxos Made Simple", section 2.2).
    fn commands_to_repropose(&self, promises: impl Iterator<Item = PromisePayload>) -> Vec<Command> {
        let first = self.commit() + 1;
        let mut best: BTreeMap<u64, (bool, Ballot, Command)> = self
            .log
            .entries_from(first)
            .zip(first..)
            .map(|(entry, slot)| (slot, (false, entry.ballot, entry.command.clone())))
            .collect();
        for promise in promises {
            for (slot, (ballot, command)) in (promise.first..).zip(promise.entries) {
                let chosen = slot <= promise.commit;
                let rank = |(chosen, ballot, _): &(bool, Ballot, Command)| (*chosen, *ballot);
                if self.bug(Bug::HighestAcceptedBallotIgnored) && best.contains_key(&slot) {
                    continue;
                }
                if best.get(&slot).is_none_or(|known| rank(known) < (chosen, ballot)) {
                    best.insert(slot, (chosen, ballot, command));
                }
            }
        }
        let last = best.keys().next_back().map_or(self.commit(), |slot| *slot);
        (first..=last).map(|slot| best.remove(&slot).map_or(Command::Noop, |(_, _, command)| command)).collect()
    }

    pub(super) fn on_reject(
        &mut self,
        ballot: Ballot,
        promised: Ballot,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        self.highest_round = self.highest_round.max(promised.round);
        if ballot != self.promised || promised <= ballot || ballot.node != self.me {
            return;
        }
        match self.state {
            // A node that promised a higher ballot cannot follow, so move to a ballot above that one. Phase 1 recovers
            // the proposals in flight.
            RoleState::Leader(_) => {
                let ballot = Ballot { round: self.highest_round.saturating_add(1), node: self.me };
                self.prepare(ballot, now, effects);
            }
            RoleState::Candidate(_) if self.bug(Bug::DuellingProposers) => self.campaign(now, effects),
            // Another candidate is competing. Back off for a random time.
            RoleState::Candidate(_) => {
                self.become_follower(None, now, effects);
                self.begin_attempt();
                self.reset_election_deadline(now);
                effects.set_timer(Timer::Election, self.deadline.saturating_sub(now.monotonic));
            }
            RoleState::Follower { .. } => {}
        }
    }

    /// Stops leading or campaigning, and responds to all waiting clients.
    pub(super) fn become_follower(&mut self, leader: Option<NodeId>, now: ClockReading, effects: &mut Effects<Self>) {
        if matches!(self.state, RoleState::Follower { .. }) {
            return;
        }
        self.state = RoleState::Follower { returning: false };
        self.leader = leader;
        if self.grant.to == Some(self.me) {
            // Give up this node's own lease, since it no longer serves reads.
            self.grant = LeaseGrant::default();
        }
        self.abort_requests(leader, effects);
        self.reset_election_deadline(now);
        effects.set_timer(Timer::Election, self.deadline.saturating_sub(now.monotonic));
    }
}

/// The node to which a vote is attributed, normally its sender. [`Bug::VoteCountedTwice`] attributes a duplicate vote
/// to a nonexistent node.
fn voter(config: &Config, from: NodeId, mut voted: impl FnMut(&NodeId) -> bool) -> NodeId {
    if config.bug == Some(Bug::VoteCountedTwice) && voted(&from) {
        return NodeId(from.0.saturating_add(config.nodes));
    }
    from
}
