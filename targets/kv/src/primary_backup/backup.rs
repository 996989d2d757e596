//! The backup role: receives log entries and snapshots from the primary.

use duress_target_api::{ClockReading, Effect, Effects, NodeId, Observation, Role};

use super::PrimaryBackup;
use super::log::Log;
use super::message::{Entry, Message, Position};
use crate::bugs::Bug;
use crate::observations;
use crate::store::{Store, is_checkpoint};

/// The maximum size of a received snapshot.
const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

/// A partially received snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PartialSnapshot {
    position: Position,
    total: u64,
    bytes: Vec<u8>,
}

impl PrimaryBackup {
    /// Becomes a backup of `from` and returns true, if `from` is the primary of the current view or a newer one.
    pub(super) fn follow(&mut self, from: NodeId, view: u64, now: ClockReading, effects: &mut Effects<Self>) -> bool {
        if from != self.config.primary(view) || from == self.me {
            return false;
        }
        if view < self.view {
            effects.send(from, Message::Newer { view: self.view });
            return false;
        }
        self.enter_view(view, now, effects);
        self.role = Role::Backup;
        self.leader = Some(from);
        self.candidacy = None;
        self.deferred = None;
        self.peer_is_ahead = false;
        self.last_heard = now.monotonic;
        self.attempts = 0;
        self.reset_failover_deadline(now);
        true
    }

    /// Appends the primary's entries to the log, and acknowledges or rejects them.
    pub(super) fn on_append(
        &mut self,
        from: NodeId,
        mut previous: Position,
        mut entries: Vec<Entry>,
        last: u64,
        probe: u64,
        effects: &mut Effects<Self>,
    ) {
        let end = previous.index.saturating_add(entries.len() as u64);
        if end > self.verified {
            let base = self.log.base();
            if end < base.index {
                // The message ends before the start of the log, so the two cannot be compared. The primary has
                // every entry of its own view, so a shorter log in that case only shows that the message is old.
                let is_ahead = last < base.index && base.view < self.view;
                return self.reject(from, base.index, is_ahead, effects);
            }
            if previous.index < base.index {
                let skipped = (base.index - previous.index) as usize;
                let view = entries[skipped - 1].view;
                entries.drain(..skipped);
                previous = Position { view, index: base.index };
            }
            let applied = self.log.applied();
            match self.log.view_at(previous.index) {
                None => return self.reject(from, self.log.last(), false, effects),
                Some(view) if view != previous.view => {
                    // Applied entries are committed and present on every eligible primary. A conflict among them means
                    // that a failover was unsafe. The primary resends after the entries that are known to match.
                    return self.reject(from, applied.max(self.verified), previous.index <= applied, effects);
                }
                Some(_) => {}
            }
            let differs = |(entry, index): (&Entry, u64)| self.log.view_at(index) != Some(entry.view);
            let known = entries.iter().zip(previous.index + 1..).take_while(|pair| !differs(*pair)).count();
            let first = previous.index + 1 + known as u64;
            if known < entries.len() {
                if first <= applied {
                    return self.reject(from, applied, true, effects);
                }
                self.log.truncate(first);
                let new_entries = entries.split_off(known);
                self.write(new_entries, effects);
            }
            self.verified = end;
        }
        let view = self.view;
        let incarnation = self.incarnation;
        let ack =
            |matched| Effect::Send { to: from, message: Message::Ack { view, life: incarnation, matched, probe } };
        // A probe is echoed without waiting for the entries to sync, provided that the incarnation number is durable.
        if probe > 0 && self.journal.durable_position() > 0 && self.log.durable() < self.log.last() {
            effects.push(ack(0));
        }
        if self.bug(Bug::AckBeforeDurable) {
            return effects.push(ack(self.verified));
        }
        self.journal.when_durable(ack(self.verified), effects);
    }

    fn reject(&mut self, to: NodeId, last: u64, reset: bool, effects: &mut Effects<Self>) {
        self.reset |= reset;
        if reset {
            self.in_sync = false;
        }
        effects.send(to, Message::Reject { view: self.view, life: self.incarnation, last, reset });
    }

    /// Handles a snapshot chunk from the primary.
    pub(super) fn on_snapshot(
        &mut self,
        from: NodeId,
        position: Position,
        total: u64,
        offset: u64,
        chunk: &[u8],
        effects: &mut Effects<Self>,
    ) {
        let view = self.view;
        let incarnation = self.incarnation;
        if position.index <= self.verified && !self.reset {
            let message = Message::Ack { view, life: incarnation, matched: self.verified, probe: 0 };
            return self.journal.when_durable(Effect::Send { to: from, message }, effects);
        }
        if position.index <= self.log.applied() && !self.reset {
            // The snapshot is older than the local state, which may still match the primary's log.
            return self.reject(from, self.log.applied(), false, effects);
        }
        if self.incoming.as_ref().is_none_or(|i| i.position != position || i.total != total) {
            self.incoming = Some(PartialSnapshot { position, total, bytes: Vec::new() });
        }
        let Some(incoming) = &mut self.incoming else { return };
        let room = total.min(MAX_SNAPSHOT_BYTES).saturating_sub(incoming.bytes.len() as u64);
        if offset == incoming.bytes.len() as u64 && chunk.len() as u64 <= room {
            incoming.bytes.extend_from_slice(chunk);
        }
        let received = incoming.bytes.len() as u64;
        if received < total {
            return effects
                .send(from, Message::SnapshotAck { view, life: incarnation, index: position.index, received });
        }
        let store = self.incoming.take().and_then(|incoming| Store::from_bytes(&incoming.bytes));
        let Some(store) = store.filter(|store| store.index() == position.index) else { return };
        self.install(store, position.view, effects);
        let message = Message::Ack { view, life: incarnation, matched: self.verified, probe: 0 };
        self.journal.when_durable(Effect::Send { to: from, message }, effects);
    }

    /// Installs the primary's snapshot, keeping later entries if the log matches it. A single rewrite stores both, so
    /// the change is atomic across crashes.
    fn install(&mut self, store: Store, view: u64, effects: &mut Effects<Self>) {
        let index = store.index();
        let digest = store.digest();
        if self.reset || self.bug(Bug::SnapshotReplacesWholeLog) {
            // The applied entries diverge from the primary's log and must be discarded.
            self.log = Log::from_snapshot(store, view);
        } else {
            self.log.install(store, view);
        }
        self.rewrite(effects);
        observations::emit(observations::INSTALLED_SNAPSHOT, index, effects);
        self.verified = index;
        self.reset = false;
        if is_checkpoint(index) {
            effects.observe(Observation::Committed { index, digest });
        }
    }
}
