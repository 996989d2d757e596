//! Wipes a disk, or restores it to an earlier state.

use std::collections::VecDeque;

use super::{Disk, LogRecovery, StoredRecord};
use crate::erased::Logs;

/// The recent states of a log. Between two rewrites or restarts it only grows, so each record is copied once.
#[derive(Clone, Debug, Default)]
pub(super) struct Backups {
    /// Oldest first.
    segments: VecDeque<Segment>,
    /// Whether the log has only been appended to since the last backup.
    pub(super) extends_last: bool,
}

#[derive(Clone, Debug, Default)]
struct Segment {
    records: Vec<StoredRecord>,
    /// The time and the number of records of each backup. Never empty.
    lengths: Vec<(u64, usize)>,
}

impl Disk {
    /// Backs up the synced log, and drops the backups that no restore of up to `max_age` nanoseconds needs.
    pub(crate) fn back_up(&mut self, now: u64, max_age: u64, logs: &mut dyn Logs) {
        let Backups { segments, extends_last } = &mut self.backups;
        if !std::mem::replace(extends_last, true) {
            segments.push_back(Segment::default());
        }
        let Some(Segment { records, lengths }) = segments.back_mut() else { return };
        records.extend(self.log.iter().skip(records.len()).map(|written| written.copy(logs)));
        lengths.push((now, records.len()));
        while segments.get(1).is_some_and(|next| now - next.lengths[0].0 >= max_age)
            && let Some(oldest) = segments.pop_front()
        {
            oldest.records.into_iter().for_each(|written| logs.free(written.record));
        }
    }

    /// Deletes all data. Active faults stay active.
    pub(crate) fn wipe(&mut self, logs: &mut dyn Logs) {
        self.discard_pending(logs);
        self.discard_durable_log(logs);
        self.log.drain(..).for_each(|written| logs.free(written.record));
        self.flipped.clear();
        self.garbage.clear();
        self.recovery = LogRecovery::Whole;
    }

    /// Replaces the data by the log as it was synced at `time`.
    pub(crate) fn restore(&mut self, time: u64, logs: &mut dyn Logs) {
        self.wipe(logs);
        let backup = self.backups.segments.iter().rev().find_map(|segment| {
            let (_, length) = segment.lengths.iter().rfind(|(taken, _)| *taken <= time)?;
            Some(&segment.records[..*length])
        });
        self.log.extend(backup.into_iter().flatten().map(|written| written.copy(logs)));
    }
}
