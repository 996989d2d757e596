//! Log recovery and compaction.

use std::sync::Arc;

use duress_target_api::{ClockReading, Effects};

use super::log::Entry;
use super::{Ballot, LeaseGrant, Paxos, Reads, Record, RoleState};
use crate::bugs::Bug;
use crate::observations;
use crate::store::Store;

impl Paxos {
    pub(super) fn start(&mut self, recovered: Vec<Record>, now: ClockReading, effects: &mut Effects<Self>) {
        let fresh = recovered.is_empty();
        self.damaged = self.replay(recovered).is_none();
        self.state = RoleState::Follower { returning: !fresh };
        if self.damaged {
            return;
        }
        if self.snapshot_index > 0 {
            observations::emit(observations::STARTED_FROM_SNAPSHOT, self.snapshot_index, effects);
        }
        self.reset_election_deadline(now);
        if fresh && self.membership.members().next() == Some(self.me) {
            // A new cluster has no leader, so campaign immediately.
            self.deadline = now.monotonic;
        }
        if !fresh && self.config.reads == Reads::Lease && !self.bug(Bug::LeaseGrantLostOnRestart) {
            self.grant = LeaseGrant { to: None, until: now.monotonic + self.config.lease };
        }
        self.election_timer(now, effects);
    }

    /// Replays the recovered records. Returns `None` if they are inconsistent.
    fn replay(&mut self, mut recovered: Vec<Record>) -> Option<()> {
        if self.bug(Bug::LastRecordDroppedOnRestart) {
            recovered.pop();
        }
        let mut snapshot = Vec::new();
        self.records = recovered.len() as u64;
        for record in recovered {
            match record {
                Record::Snapshot { bytes, last } => {
                    snapshot.extend_from_slice(&bytes);
                    if last {
                        self.store = Store::from_bytes(&std::mem::take(&mut snapshot))?;
                        self.snapshot_index = self.commit();
                        self.log.compact_through(self.commit());
                    }
                }
                Record::Promise { .. } if self.bug(Bug::LostBallotOnRestart) => {}
                Record::Promise { ballot } => self.promised = self.promised.max(ballot),
                Record::Accept { ballot, commit, first, commands } => {
                    self.promised = self.promised.max(ballot);
                    self.replay_commits(commit);
                    (first <= self.log.last() + 1).then_some(())?;
                    for (slot, command) in (first..).zip(commands.iter()) {
                        let entry = Entry { ballot, command: command.clone() };
                        (slot <= self.commit() || self.log.set(slot, entry)).then_some(())?;
                    }
                }
            }
        }
        if self.bug(Bug::AcceptorForgetsAfterSnapshot) && self.snapshot_index > 0 {
            self.promised = Ballot::default();
            self.log.truncate_after(self.commit());
        }
        self.membership = self.next_membership().unwrap_or(self.membership);
        self.promised = self.promised.max(Ballot::before_epoch(self.membership.epoch()));
        self.highest_round = self.promised.round;
        let accepted =
            self.log.entries_from(self.commit() + 1).take_while(|entry| entry.ballot == self.promised).count();
        self.accepted = self.commit() + accepted as u64;
        self.synced = self.accepted;
        snapshot.is_empty().then_some(())
    }

    fn replay_commits(&mut self, commit: u64) {
        while self.commit() < commit
            && let Some(entry) = self.log.get(self.commit() + 1)
        {
            let _ = self.store.apply_with(&entry.command, self.config.max_clock_offset, self.config.bug);
        }
    }

    pub(super) fn snapshot_when_due(&mut self, effects: &mut Effects<Self>) {
        let every = self.config.snapshot_every.max(1);
        let entries = self.commit() - self.snapshot_index;
        // Records that add no entries (promises, repeated acceptances) also grow the log.
        if entries >= every || self.records >= every.saturating_mul(2).saturating_add(1000) || self.exceeds_byte_limit()
        {
            self.write_snapshot(effects);
            // Some chosen entries stay in memory for followers that are only a little behind.
            let retained = if self.exceeds_byte_limit() { 0 } else { every / 2 };
            self.log.compact_through(self.commit().saturating_sub(retained).max(self.log.base()));
        }
    }

    fn exceeds_byte_limit(&self) -> bool {
        self.log.bytes() > self.config.snapshot_bytes && self.log.base() < self.commit()
    }

    /// Rewrites the log as a snapshot followed by the uncommitted entries.
    pub(super) fn write_snapshot(&mut self, effects: &mut Effects<Self>) {
        let state = self.store.to_bytes_with(self.config.bug);
        let chunk_bytes = self.config.chunk_bytes(|| state.len());
        let chunks = state.len().div_ceil(chunk_bytes);
        let mut records: Vec<Record> = state
            .chunks(chunk_bytes)
            .enumerate()
            .map(|(i, bytes)| Record::Snapshot { bytes: bytes.to_vec(), last: i + 1 == chunks })
            .collect();
        let commit = self.commit();
        let mut open = self.log.entries_from(commit + 1).zip(commit + 1..).peekable();
        while let Some((entry, first)) = open.next() {
            let ballot = entry.ballot;
            let mut commands = vec![entry.command.clone()];
            while let Some((next, _)) = open.next_if(|(next, _)| next.ballot == ballot) {
                commands.push(next.command.clone());
            }
            let ballot = if self.bug(Bug::SnapshotRelabelsOpenEntries) { self.promised } else { ballot };
            records.push(Record::Accept { ballot, commit, first, commands: Arc::new(commands) });
        }
        records.push(Record::Promise { ballot: self.promised });
        self.records = records.len() as u64;
        self.journal.rewrite(records, effects);
        self.journal.sync(effects);
        self.snapshot_index = commit;
    }
}
