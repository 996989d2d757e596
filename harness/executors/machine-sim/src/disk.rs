//! A node's disk: its log, crash behaviour and active faults.
//!
//! Records are stored as values and encoded only when a crash tears them. The remaining bytes are then recovered
//! through [`Logs::read_log`], with the same code that reads a real log.

mod backups;

use std::time::Duration;

use duress_core::seed::Decision;
use duress_fault::DiskFault;
use duress_target_api::wal::Tail;

use crate::erased::{Logs, Store, ValueHandle};

/// A record and its sync mark: the number of records known to be durable if this one is found. That is the durable
/// prefix when it was written, or the whole rewrite that contains it.
#[derive(Clone, Debug)]
struct StoredRecord {
    record: ValueHandle,
    synced: u32,
}

#[derive(Clone, Debug)]
enum PendingWrite {
    Append(StoredRecord),
    Rewrite(Vec<ValueHandle>),
}

/// A log with group commit: writes made during a sync wait for the next one, as in the real node's disk thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    log: Vec<StoredRecord>,
    pending: Vec<PendingWrite>,
    /// The number of durable writes in this incarnation.
    durable: u64,
    /// The last write that the current sync covers.
    syncing: Option<u64>,
    /// The last write of a sync requested during the current one.
    queued_sync: Option<u64>,
    /// The active faults.
    faults: Vec<DiskFault>,
    /// The log that is actually durable, after a sync has lied.
    durable_log: Option<Vec<StoredRecord>>,
    /// The offsets of the flipped bits in the encoded log.
    flipped: Vec<u64>,
    /// The effect of the last crash, reported at the next start.
    recovery: LogRecovery,
    /// Garbage bytes, each with the number of records before them. They remain when a node appends without truncating a
    /// torn tail.
    garbage: Vec<(usize, Vec<u8>)>,
    backups: backups::Backups,
    pub(crate) calls: DiskCalls,
}

/// The calls that a node has made on its disk in all incarnations, including those that failed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DiskCalls {
    pub(crate) opens: u64,
    pub(crate) writes: u64,
    pub(crate) syncs_begun: u64,
    pub(crate) syncs_ended: u64,
}

impl DiskCalls {
    /// The number of those that a fault affects. `None` if it changes data instead.
    pub(crate) fn affected_by(self, fault: DiskFault) -> Option<u64> {
        match fault {
            DiskFault::Slow(_) => Some(self.syncs_begun),
            DiskFault::SyncFails | DiskFault::SyncLies => Some(self.syncs_ended),
            DiskFault::Full | DiskFault::WriteError => Some(self.writes),
            DiskFault::ReadOnly => Some(self.writes + self.opens),
            DiskFault::ReadError => Some(self.opens),
            DiskFault::BitFlip => None,
        }
    }
}

/// The state of the log after a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LogRecovery {
    /// No writes were pending.
    #[default]
    Whole,
    /// All pending writes survived.
    Kept,
    /// Some pending writes were lost.
    Missing,
    /// A record was torn or follows a hole.
    Torn,
    /// Durable data was corrupted.
    Damaged,
}

impl LogRecovery {
    pub(crate) fn description(self) -> &'static str {
        match self {
            LogRecovery::Whole => "with nothing unsynced",
            LogRecovery::Kept => "with all unsynced records kept",
            LogRecovery::Missing => "with unsynced records lost",
            LogRecovery::Torn => "with a torn last record",
            LogRecovery::Damaged => "with a damaged log",
        }
    }
}

impl StoredRecord {
    fn copy(&self, logs: &mut (impl Store + ?Sized)) -> StoredRecord {
        StoredRecord { record: logs.copy(&self.record), synced: self.synced }
    }
}

impl Disk {
    /// Resets the disk, keeping its allocations. The records must already be freed.
    pub(crate) fn clear(&mut self) {
        let mut log = std::mem::take(&mut self.log);
        let mut pending = std::mem::take(&mut self.pending);
        log.clear();
        pending.clear();
        *self = Disk { log, pending, ..Disk::default() };
    }

    pub(crate) fn append(&mut self, record: ValueHandle) {
        let synced = if self.pending.iter().any(|write| matches!(write, PendingWrite::Rewrite(_))) {
            0
        } else {
            self.log.len() as u32
        };
        self.pending.push(PendingWrite::Append(StoredRecord { record, synced }));
    }

    pub(crate) fn has_unsynced_writes(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn rewrite(&mut self, records: Vec<ValueHandle>) {
        self.pending.push(PendingWrite::Rewrite(records));
    }

    /// Requests a sync of all writes so far. Returns the last write covered if the sync starts now.
    pub(crate) fn sync(&mut self) -> Option<u64> {
        let through = self.durable + self.pending.len() as u64;
        if self.syncing.is_some() {
            self.queued_sync = Some(through);
            return None;
        }
        self.syncing = Some(through);
        Some(through)
    }

    /// Injects a fault. For a bit flip, `decision` chooses the bit.
    pub(crate) fn inject(&mut self, fault: DiskFault, decision: Decision, logs: &dyn Logs) {
        if fault == DiskFault::BitFlip {
            let bits = self.bytes(logs).0.len() as u64 * 8;
            // An empty log has no bit to flip.
            self.flipped.extend((bits > 0).then(|| decision.below(bits)));
        }
        self.faults.push(fault);
    }

    /// Heals a fault. A flipped bit is restored unless it was overwritten.
    pub(crate) fn heal(&mut self, fault: DiskFault) {
        if let Some(at) = self.faults.iter().position(|other| *other == fault) {
            self.faults.swap_remove(at);
        }
        if fault == DiskFault::BitFlip {
            self.flipped.pop();
        }
    }

    /// Whether this fault is active.
    pub(crate) fn has_fault(&self, fault: DiskFault) -> bool {
        self.faults.contains(&fault)
    }

    /// Whether a bit of the log is flipped.
    pub(crate) fn is_flipped(&self) -> bool {
        !self.flipped.is_empty()
    }

    /// Whether writes fail.
    pub(crate) fn rejects_writes(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault, DiskFault::Full | DiskFault::ReadOnly | DiskFault::WriteError))
    }

    /// Whether a starting node fails to read or lock its log.
    pub(crate) fn fails_to_open(&self) -> bool {
        self.has_fault(DiskFault::ReadError) || self.has_fault(DiskFault::ReadOnly)
    }

    /// The extra latency of a sync.
    pub(crate) fn sync_delay(&self) -> Duration {
        let by = |fault: &DiskFault| if let DiskFault::Slow(by) = fault { *by } else { Duration::ZERO };
        self.faults.iter().map(by).max().unwrap_or_default()
    }

    /// Completes the current sync. If another one starts now, returns the last write that it covers.
    pub(crate) fn synced(&mut self, logs: &mut dyn Logs) -> Option<u64> {
        if !self.has_fault(DiskFault::SyncLies) {
            self.discard_durable_log(logs);
        } else if self.durable_log.is_none() {
            self.durable_log = Some(self.log.iter().map(|written| written.copy(logs)).collect());
        }
        if let Some(through) = self.syncing.take() {
            let writes = self.durable..=self.durable + self.pending.len() as u64;
            assert!(writes.contains(&through), "a sync covers only pending writes");
            self.commit((through - self.durable) as usize, logs);
            self.durable = through;
        }
        self.queued_sync.take()?;
        self.sync()
    }

    /// The first `count` pending writes become part of the log.
    fn commit(&mut self, count: usize, logs: &mut dyn Logs) {
        for write in self.pending.drain(..count) {
            match write {
                PendingWrite::Append(written) => self.log.push(written),
                PendingWrite::Rewrite(records) => {
                    self.log.drain(..).for_each(|written| logs.free(written.record));
                    self.flipped.clear();
                    self.garbage.clear();
                    self.backups.extends_last = false;
                    let synced = records.len() as u32;
                    self.log.extend(records.into_iter().map(|record| StoredRecord { record, synced }));
                }
            }
        }
    }

    fn discard_pending(&mut self, logs: &mut dyn Logs) {
        for write in self.pending.drain(..) {
            match write {
                PendingWrite::Append(written) => logs.free(written.record),
                PendingWrite::Rewrite(records) => records.into_iter().for_each(|record| logs.free(record)),
            }
        }
        self.backups.extends_last = false;
        self.durable = 0;
        self.syncing = None;
        self.queued_sync = None;
    }

    fn discard_durable_log(&mut self, logs: &mut dyn Logs) {
        self.durable_log.take().into_iter().flatten().for_each(|written| logs.free(written.record));
    }

    /// Handles a process kill. A prefix of the pending writes had reached the kernel and survives.
    pub(crate) fn kill(&mut self, decision: Decision, logs: &mut dyn Logs) {
        let pending = self.pending.len();
        let kept = decision.below(pending as u64 + 1) as usize;
        self.recovery = match pending {
            0 => LogRecovery::Whole,
            _ if kept == pending => LogRecovery::Kept,
            _ => LogRecovery::Missing,
        };
        self.commit(kept, logs);
        self.discard_pending(logs);
    }

    /// Handles a power loss in which all unsynced writes are lost.
    pub(crate) fn power_loss(&mut self, logs: &mut dyn Logs) {
        let lied = self.durable_log.take();
        if self.recovery != LogRecovery::Damaged && (lied.is_some() || !self.pending.is_empty()) {
            self.recovery = LogRecovery::Missing;
        }
        if let Some(durable_log) = lied {
            // Flips beyond the durable end were in data that never reached the disk.
            let lies = std::mem::replace(&mut self.log, durable_log);
            lies.into_iter().for_each(|written| logs.free(written.record));
            let bits = self.bytes(logs).0.len() as u64 * 8;
            self.flipped.retain(|bit| *bit < bits);
        }
        self.discard_pending(logs);
    }

    /// Handles a power loss in which unsynced writes may reach the disk partially and in any order.
    pub(crate) fn tear(&mut self, mode: Decision, position: Decision, logs: &mut dyn Logs) {
        if self.durable_log.is_some() {
            return self.power_loss(logs);
        }
        if self.pending.is_empty() {
            self.recovery = LogRecovery::Whole;
            return self.discard_pending(logs);
        }
        // A rewrite is an atomic rename: it either replaces all earlier records or does not happen.
        let unsynced = self.log.len();
        let reached = mode.below(4);
        let upto = match reached {
            0 => 0,
            1 => position.below(self.pending.len() as u64 + 1) as usize,
            _ => self.pending.len(),
        };
        let all = self.pending.len();
        let rewritten = self.pending[..upto].iter().any(|write| matches!(write, PendingWrite::Rewrite(_)));
        self.commit(upto, logs);
        self.discard_pending(logs);
        self.recovery = if upto == all { LogRecovery::Kept } else { LogRecovery::Missing };
        let first_torn = if rewritten { self.log.len().saturating_sub(1) } else { unsynced };
        if reached < 2 || first_torn >= self.log.len() || rewritten {
            return;
        }
        // Torn: the end is missing, or there is a hole of zeros.
        let (mut bytes, starts) = self.bytes(logs);
        let from = starts[first_torn];
        let length = (bytes.len() - from) as u64;
        if reached == 2 {
            bytes.truncate(from + position.below(length) as usize);
        } else {
            let hole = from + position.below(length) as usize;
            let end = (hole + 1 + mode.below(64) as usize).min(bytes.len());
            bytes[hole..end].fill(0);
        }
        self.recovery = LogRecovery::Torn;
        self.read_back(&bytes, logs);
    }

    /// How many unsynced appends precede the first unsynced rewrite.
    fn pending_appends(&self) -> usize {
        self.pending.iter().take_while(|write| matches!(write, PendingWrite::Append(_))).count()
    }

    /// Whether there is an earlier unsynced record to lose and a later one to keep.
    pub(crate) fn can_reorder(&self) -> bool {
        self.durable_log.is_none() && self.pending_appends() >= 2
    }

    /// A power loss in which one unsynced record reads as zeros while the later ones reached the disk. With
    /// `torn`, the second half of the last record is missing too. Requires [`can_reorder`](Self::can_reorder).
    pub(crate) fn reorder(&mut self, torn: bool, position: Decision, logs: &mut dyn Logs) {
        let first = self.log.len();
        let appends = self.pending_appends();
        self.commit(appends, logs);
        self.discard_pending(logs);
        let (mut bytes, starts) = self.bytes(logs);
        let lost = first + position.below(appends as u64 - 1) as usize;
        bytes[starts[lost]..starts[lost + 1]].fill(0);
        if torn {
            bytes.truncate(starts[first + appends - 1].midpoint(bytes.len()));
        }
        self.recovery = LogRecovery::Torn;
        self.read_back(&bytes, logs);
    }

    /// Flips a bit of durable data.
    pub(crate) fn corrupt(&mut self, decision: Decision, logs: &mut dyn Logs) {
        let (mut bytes, _) = self.bytes(logs);
        if bytes.is_empty() {
            return;
        }
        let bit = decision.below(bytes.len() as u64 * 8);
        bytes[(bit / 8) as usize] ^= 1 << (bit % 8);
        // Corruption of the last record looks like a torn write. The reader detects any other.
        self.recovery = LogRecovery::Torn;
        self.read_back(&bytes, logs);
    }

    /// The encoded log and the offset of each record, followed by the end offset.
    fn bytes(&self, logs: &dyn Logs) -> (Vec<u8>, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut starts = vec![0];
        let garbage = |at: usize, bytes: &mut Vec<u8>| {
            let here = self.garbage.iter().filter(|(before, _)| *before == at);
            here.for_each(|(_, garbage)| bytes.extend_from_slice(garbage));
        };
        for (at, written) in self.log.iter().enumerate() {
            garbage(at, &mut bytes);
            starts[at] = bytes.len();
            logs.encode(&written.record, 0, &mut bytes);
            starts.push(bytes.len());
        }
        garbage(self.log.len(), &mut bytes);
        starts[self.log.len()] = bytes.len();
        // Sync marks have a fixed size but may point forwards, so encode again with the real offsets.
        bytes.clear();
        for (at, written) in self.log.iter().enumerate() {
            garbage(at, &mut bytes);
            let synced = starts.get(written.synced as usize).copied().unwrap_or_default();
            logs.encode(&written.record, synced as u64, &mut bytes);
        }
        garbage(self.log.len(), &mut bytes);
        (bytes, starts)
    }

    fn read_back(&mut self, bytes: &[u8], logs: &mut dyn Logs) {
        match logs.read_log(bytes) {
            Ok(recovered) => {
                let surviving = recovered.records.len().min(self.log.len());
                self.log.drain(surviving..).for_each(|written| logs.free(written.record));
                // Keep the decoded records, which may differ from those written.
                for (at, record) in recovered.records.into_iter().enumerate() {
                    logs.free(match self.log.get_mut(at) {
                        Some(written) => std::mem::replace(&mut written.record, record),
                        None => record,
                    });
                }
                if self.recovery == LogRecovery::Torn && recovered.tail == Tail::Clean {
                    self.recovery = LogRecovery::Missing;
                }
                // The reader decides where the next record goes. All bytes before that offset stay, even garbage.
                self.garbage.clear();
                if recovered.tail == Tail::Clean {
                    let records = self.bytes(logs).0.len();
                    let garbage = bytes.get(records..recovered.length).filter(|rest| !rest.is_empty());
                    self.garbage.extend(garbage.map(|garbage| (self.log.len(), garbage.to_vec())));
                }
            }
            Err(_) => self.recovery = LogRecovery::Damaged,
        }
    }

    /// Recovers the log for a starting node. Unless the log is damaged, all its [records](Disk::records) are then
    /// durable.
    pub(crate) fn start(&mut self, logs: &mut dyn Logs) -> LogRecovery {
        if self.recovery != LogRecovery::Damaged && (self.is_flipped() || !self.garbage.is_empty()) {
            let (mut bytes, _) = self.bytes(logs);
            for bit in &self.flipped {
                if let Some(byte) = bytes.get_mut((bit / 8) as usize) {
                    *byte ^= 1 << (bit % 8);
                }
            }
            let recovery = std::mem::replace(&mut self.recovery, LogRecovery::Torn);
            self.read_back(&bytes, logs);
            if self.recovery == LogRecovery::Damaged {
                // The damage lasts only until the bit is restored.
                self.recovery = recovery;
                return LogRecovery::Damaged;
            }
            // Corruption that looked like a torn record has been truncated.
            self.flipped.clear();
        }
        if !self.has_fault(DiskFault::SyncLies) {
            self.discard_durable_log(logs);
        }
        if self.recovery == LogRecovery::Damaged {
            return LogRecovery::Damaged;
        }
        std::mem::replace(&mut self.recovery, LogRecovery::Whole)
    }

    /// The log's records, oldest first.
    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = &ValueHandle> {
        self.log.iter().map(|written| &written.record)
    }
}

#[cfg(test)]
mod tests;
