//! Tests of the log contents that survive crashes and disk faults.

use super::*;
use std::collections::BTreeMap;
use std::fmt::Debug;

use duress_core::seed::Seed;
use duress_target_api::wal::{self, LogCorruption, Recovered};

/// A store whose records are numbers.
#[derive(Default)]
struct NumberStore {
    values: BTreeMap<u32, u64>,
    next: u32,
    /// Simulates a bug: a torn tail is treated as part of the log.
    keeps_torn_tail: bool,
}

impl NumberStore {
    fn hold(&mut self, number: u64) -> ValueHandle {
        self.next += 1;
        self.values.insert(self.next, number);
        ValueHandle(self.next)
    }

    fn all(&mut self, numbers: impl IntoIterator<Item = u64>) -> Vec<ValueHandle> {
        numbers.into_iter().map(|number| self.hold(number)).collect()
    }
}

impl Store for NumberStore {
    fn copy(&mut self, handle: &ValueHandle) -> ValueHandle {
        self.hold(self.values[&handle.0])
    }

    fn free(&mut self, handle: ValueHandle) {
        self.values.remove(&handle.0).expect("a record is freed only once");
    }

    fn size(&self, _: &ValueHandle) -> usize {
        8
    }

    fn show(&self, handle: &ValueHandle) -> &dyn Debug {
        &self.values[&handle.0]
    }
}

impl Logs for NumberStore {
    fn encode(&self, record: &ValueHandle, synced: u64, bytes: &mut Vec<u8>) {
        wal::encode(&self.values[&record.0], synced, bytes).expect("numbers can be encoded");
    }

    fn read_log(&mut self, bytes: &[u8]) -> Result<Recovered<ValueHandle>, LogCorruption> {
        let Recovered { records, length, tail } = wal::recover(bytes)?;
        let records = self.all(records);
        match tail {
            Tail::Torn if self.keeps_torn_tail => Ok(Recovered { records, length: bytes.len(), tail: Tail::Clean }),
            _ => Ok(Recovered { records, length, tail }),
        }
    }
}

/// Recovers the log and returns its records unless it is damaged. Asserts that no record leaked.
fn start(disk: &mut Disk, logs: &mut NumberStore) -> (LogRecovery, Option<Vec<u64>>) {
    let recovery = disk.start(logs);
    let truth = disk.durable_log.as_ref().map_or(0, Vec::len);
    assert_eq!(logs.values.len(), disk.log.len() + truth, "unused records must be freed");
    (recovery, (recovery != LogRecovery::Damaged).then(|| disk.records().map(|held| logs.values[&held.0]).collect()))
}

fn sync(disk: &mut Disk, logs: &mut NumberStore) {
    disk.sync();
    disk.synced(logs);
}

#[test]
fn reordering_leaves_a_hole_in_front_of_later_records() {
    for seed in 0..20 {
        let mut disk = Disk::default();
        let mut logs = NumberStore::default();
        disk.append(logs.hold(1));
        sync(&mut disk, &mut logs);
        disk.append(logs.hold(2));
        assert!(!disk.can_reorder());
        (3..=4).for_each(|number| disk.append(logs.hold(number)));
        disk.reorder(seed % 2 == 0, Seed(seed).decide(&[]), &mut logs);
        let (recovery, records) = start(&mut disk, &mut logs);
        assert_eq!(recovery, LogRecovery::Torn);
        assert!(matches!(records.as_deref(), Some([1] | [1, 2])), "{records:?}");
    }
}

/// Writes numbered records at random, then loses power or kills the process, and recovers.
fn crash(seed: u64, power: bool) -> (LogRecovery, Vec<u64>, u64, u64) {
    let decide = |topic: u64, number: u64| Seed(seed).decide(&[topic, number]);
    let mut disk = Disk::default();
    let mut logs = NumberStore::default();
    let mut written = 0;
    let mut durable = 0;
    for step in 0..decide(0, 0).below(40) {
        match decide(1, step).below(6) {
            0..3 => {
                written += 1;
                disk.append(logs.hold(written));
            }
            3 => disk.rewrite(logs.all(1..=written)),
            4 => {
                disk.sync();
            }
            _ => {
                disk.synced(&mut logs);
                durable = disk.records().last().map_or(0, |last| logs.values[&last.0]);
            }
        }
    }
    if power {
        disk.tear(decide(2, 0), decide(2, 1), &mut logs)
    } else {
        disk.kill(decide(2, 0), &mut logs)
    }
    let (recovery, records) = start(&mut disk, &mut logs);
    (recovery, records.expect("a crash damages nothing that was durable"), durable, written)
}

#[test]
fn crash_keeps_durable_records_and_invents_none() {
    let mut seen = std::collections::BTreeMap::new();
    for seed in 0..4000 {
        for power in [false, true] {
            let (recovery, records, durable, written) = crash(seed, power);
            let expected: Vec<u64> = (1..=records.len() as u64).collect();
            assert_eq!(records, expected, "seed {seed}");
            assert!((durable..=written).contains(&(records.len() as u64)), "seed {seed}: {records:?}");
            *seen.entry((power, recovery.description())).or_insert(0) += 1;
        }
    }
    for recovery in [LogRecovery::Whole, LogRecovery::Kept, LogRecovery::Missing, LogRecovery::Torn] {
        assert!(seen.get(&(true, recovery.description())).is_some_and(|count| *count > 50), "{seen:?}");
    }
    assert_eq!(seen.get(&(false, LogRecovery::Torn.description())), None);
}

/// The machine's log reader decides where the next record goes.
#[test]
fn appending_after_torn_tail_damages_log() {
    let mut lost = 0;
    for seed in 0..100 {
        for keeps_torn_tail in [false, true] {
            let (mut disk, mut logs) = with_records(3);
            logs.keeps_torn_tail = keeps_torn_tail;
            disk.append(logs.hold(3));
            disk.tear(Seed(seed).decide(&[1]), Seed(seed).decide(&[2]), &mut logs);
            let torn = disk.recovery == LogRecovery::Torn || !disk.garbage.is_empty();
            start(&mut disk, &mut logs);
            disk.append(logs.hold(4));
            sync(&mut disk, &mut logs);
            disk.kill(Seed(seed).decide(&[3]), &mut logs);
            let (recovery, records) = start(&mut disk, &mut logs);
            assert_eq!(recovery == LogRecovery::Damaged, torn && keeps_torn_tail, "seed {seed}");
            assert!(records.is_none_or(|records| records.last() == Some(&4)));
            lost += u32::from(recovery == LogRecovery::Damaged);
        }
    }
    assert!(lost > 20, "{lost} of 100");
}

#[test]
fn a_flipped_bit_ahead_of_a_durable_mark_is_found_at_the_start() {
    let mut damaged = 0;
    for seed in 0..200 {
        let (mut disk, mut logs) = with_records(10);
        disk.corrupt(Seed(seed).decide(&[1]), &mut logs);
        match start(&mut disk, &mut logs) {
            (LogRecovery::Damaged, None) => damaged += 1,
            // Corruption of the last record is indistinguishable from a torn write.
            (_, Some(records)) => assert_eq!(records, (0..9).collect::<Vec<_>>()),
            other => panic!("{other:?}"),
        }
    }
    assert!(damaged > 150, "{damaged} of 200");
}

/// A disk with `records` records, each synced separately.
fn with_records(records: u64) -> (Disk, NumberStore) {
    let mut disk = Disk::default();
    let mut logs = NumberStore::default();
    for record in 0..records {
        disk.append(logs.hold(record));
        sync(&mut disk, &mut logs);
    }
    (disk, logs)
}

#[test]
fn power_loss_drops_exactly_unsynced_writes() {
    let (mut disk, mut logs) = with_records(3);
    disk.append(logs.hold(3));
    disk.power_loss(&mut logs);
    assert_eq!(start(&mut disk, &mut logs), (LogRecovery::Missing, Some(vec![0, 1, 2])));
    disk.power_loss(&mut logs);
    assert_eq!(start(&mut disk, &mut logs), (LogRecovery::Whole, Some(vec![0, 1, 2])));
}

#[test]
fn lying_sync_loses_data_unless_real_sync_follows() {
    let decision = Seed(1).decide(&[]);
    for honest in [false, true] {
        let (mut disk, mut logs) = with_records(2);
        disk.inject(DiskFault::SyncLies, decision, &logs);
        disk.append(logs.hold(2));
        sync(&mut disk, &mut logs);
        disk.rewrite(logs.all([7, 8]));
        sync(&mut disk, &mut logs);
        // The data still survives a process restart.
        disk.kill(decision, &mut logs);
        assert_eq!(start(&mut disk, &mut logs).1, Some(vec![7, 8]));
        disk.heal(DiskFault::SyncLies);
        if honest {
            disk.append(logs.hold(9));
            sync(&mut disk, &mut logs);
        }
        disk.power_loss(&mut logs);
        let recovery = if honest { vec![7, 8, 9] } else { vec![0, 1] };
        assert_eq!(start(&mut disk, &mut logs).1, Some(recovery));
    }
}

#[test]
fn bit_flip_is_detected_until_healed_or_overwritten() {
    let mut damaged = 0;
    for seed in 0..200 {
        let (mut disk, mut logs) = with_records(10);
        disk.inject(DiskFault::BitFlip, Seed(seed).decide(&[1]), &logs);
        match start(&mut disk, &mut logs) {
            (LogRecovery::Damaged, None) => {
                damaged += 1;
                disk.heal(DiskFault::BitFlip);
                assert_eq!(start(&mut disk, &mut logs).1, Some((0..10).collect()));
            }
            // Corruption of the last record is indistinguishable from a torn write.
            (_, Some(records)) => assert_eq!(records, (0..9).collect::<Vec<_>>()),
            other => panic!("{other:?}"),
        }
        disk.inject(DiskFault::BitFlip, Seed(seed).decide(&[2]), &logs);
        disk.rewrite(logs.all([5, 6, 7]));
        sync(&mut disk, &mut logs);
        assert_eq!(start(&mut disk, &mut logs).1, Some(vec![5, 6, 7]));
        // An atomic rewrite can't be torn, so corruption is detected even in its last record.
        disk.inject(DiskFault::BitFlip, Seed(seed).decide(&[3]), &logs);
        assert_eq!(start(&mut disk, &mut logs).1, None);
    }
    assert!(damaged > 150, "{damaged} of 200");
}
