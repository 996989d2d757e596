//! The follower's side of phase 2: accepting entries in order and acknowledging them.

use std::sync::Arc;

use duress_target_api::{ClockReading, Effects, NodeId, Observation};

use super::log::Entry;
use super::reconfiguration::is_final_when_chosen;
use super::{Ballot, LeaseGrant, Message, Paxos, Reads, Record, RoleState, Round};
use crate::api::Op;
use crate::bugs::Bug;
use crate::store::{Command, is_checkpoint};

impl Paxos {
    /// Recognizes `from` as the leader unless a higher ballot has been promised. Returns true on success.
    pub(super) fn follow(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        round: Round,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) -> bool {
        let unchecked = self.bug(Bug::AcceptWithoutCheckingPromise);
        if ballot < self.promised && !unchecked {
            effects.send(from, Message::Reject { ballot, promised: self.promised });
            return false;
        }
        if ballot.node != from {
            return false;
        }
        self.become_follower(Some(from), now, effects);
        if ballot > self.promised || (unchecked && ballot < self.promised) {
            self.promise(ballot, effects);
        }
        self.state = RoleState::Follower { returning: false };
        self.leader = Some(from);
        self.last_heard = Some(now.monotonic);
        self.reset_election_deadline(now);
        if self.config.reads == Reads::Lease {
            // A majority promised this ballot, so any lease granted to another leader has expired on enough nodes.
            let holder = self.grant.to.filter(|_| self.bug(Bug::GrantKeepsOldHolder)).unwrap_or(from);
            self.grant = LeaseGrant { to: Some(holder), until: now.monotonic + self.config.lease };
        }
        self.last_round = self.last_round.max(round);
        true
    }

    /// Promises a higher ballot. No message may reveal the promise before it is durable.
    pub(super) fn promise(&mut self, ballot: Ballot, effects: &mut Effects<Self>) {
        self.promised = ballot;
        self.highest_round = self.highest_round.max(ballot.round);
        self.write(Record::Promise { ballot }, effects);
        self.promise_position = self.journal.written();
        // Entries accepted in earlier ballots do not count in this one, unless they are chosen.
        self.accepted = self.commit();
        self.synced = self.commit();
        if !self.bug(Bug::AcceptanceOutlivesPromise) {
            self.syncing.clear();
        }
        // Each leader numbers its own rounds. The new leader would mistake an echo of its predecessor's round for an
        // acknowledgement of a round that it has not sent yet.
        if !self.bug(Bug::RoundEchoedToNextLeader) {
            self.last_round = Round::default();
        }
        self.has_gap = false;
        self.ack_pending = false;
        self.incoming = None;
    }

    pub(super) fn accept(&mut self, first: u64, commit: u64, commands: Arc<Vec<Command>>, effects: &mut Effects<Self>) {
        if first > self.accepted + 1 {
            self.has_gap = true;
            self.learn(commit, effects);
            self.ack_leader(effects);
            return;
        }
        self.has_gap = false;
        let known = usize::try_from(self.accepted + 1 - first).unwrap_or(usize::MAX);
        if known >= commands.len() {
            self.learn(commit, effects);
            self.ack_leader(effects);
            return;
        }
        let new = if known == 0 { commands } else { Arc::new(commands[known..].to_vec()) };
        self.accept_new(new, effects);
        self.learn(commit, effects);
    }

    /// Accepts `commands` in the promised ballot, in the slots following `accepted`.
    pub(super) fn accept_new(&mut self, commands: Arc<Vec<Command>>, effects: &mut Effects<Self>) {
        let ballot = self.promised;
        let first = self.accepted + 1;
        for command in commands.iter() {
            let is_known = |old: &&Entry| self.bug(Bug::ReacceptKeepsOldBallot) && old.command == *command;
            let ballot = self.log.get(self.accepted + 1).filter(is_known).map_or(ballot, |old| old.ballot);
            if !self.log.set(self.accepted + 1, Entry { ballot, command: command.clone() }) {
                return;
            }
            self.accepted += 1;
        }
        self.write(Record::Accept { ballot, commit: self.commit(), first, commands }, effects);
        self.syncing.push_back((self.journal.written(), self.accepted));
        let leads = matches!(self.state, RoleState::Leader(_));
        if !leads && self.bug(Bug::AckBeforeDurable) || leads && self.bug(Bug::LeaderCountsItselfBeforeDurable) {
            self.synced = self.accepted;
            self.ack_leader(effects);
        }
    }

    /// Applies entries up to the leader's commit index. An entry accepted in the leader's ballot equals the leader's
    /// proposal, and so equals the chosen value in a chosen slot.
    fn learn(&mut self, commit: u64, effects: &mut Effects<Self>) {
        self.apply_through(commit.min(self.accepted), effects);
    }

    /// Acknowledges the leader's latest message, deferring until the promise for its ballot is durable.
    pub(super) fn ack_leader(&mut self, effects: &mut Effects<Self>) {
        let Some(leader) = self.leader.filter(|leader| *leader != self.me) else { return };
        self.ack_pending = self.promise_position > self.journal.durable_position();
        if self.ack_pending {
            self.journal.sync(effects);
            return;
        }
        let missing_from = self.has_gap.then_some(self.accepted);
        let ballot = self.promised;
        let round = self.last_round;
        effects.send(leader, Message::Accepted { ballot, round, through: self.synced, missing_from });
    }

    /// Applies every slot up to `commit`, which must be chosen, and responds to the waiting clients.
    pub(super) fn apply_through(&mut self, commit: u64, effects: &mut Effects<Self>) {
        while self.commit() < commit {
            let Some(entry) = self.log.get(self.commit() + 1) else { break };
            let outcome = self.store.apply_with(&entry.command, self.config.max_clock_offset, self.config.bug);
            // Other changes are left indeterminate here. The next epoch acknowledges the client's retry.
            let is_final = match &entry.command {
                Command::Reconfigure { request, next } => {
                    matches!(request.op, Op::Reconfigure(change) if is_final_when_chosen(change, **next))
                }
                _ => true,
            };
            if let Some(request) = entry.command.request().filter(|_| is_final)
                && let Some(id) = self.requests.take((request.client, request.sequence))
            {
                let response = self.response(outcome);
                effects.respond(id, response);
            }
            let index = self.commit();
            if is_checkpoint(index) {
                effects.observe(Observation::Committed { index, digest: self.store.digest() });
            }
        }
        self.accepted = self.accepted.max(self.commit());
        if self.next_membership().is_none() {
            self.snapshot_when_due(effects);
        }
    }

    /// Appends a record and requests a sync.
    pub(super) fn write(&mut self, record: Record, effects: &mut Effects<Self>) {
        self.journal.append(record, effects);
        self.records += 1;
        self.journal.sync(effects);
    }
}
