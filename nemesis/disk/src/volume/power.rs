//! A power loss: which unsynced changes survive it, and the report of those that do not.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::mem::take;
use std::ops::Range;

use duress_core::seed::Seed;

use super::durability::Write;
use super::{LossReport, LostChange, LostPath, Model, Pending, PowerCut, SyncBehavior, Volume};
use crate::content::{FileContent, PAGE, SECTOR, WHOLE_FILE, pages};
use crate::tree::{Entry, InodeKind, ROOT, is_probe_name};

/// A report lists at most this many paths.
const MAX_PATHS: usize = 10;

/// The parts of a file that survive a torn write, in ascending order. Of several sectors, at least one survives and at
/// least one is lost. With `is_ordered`, appended data survives as a prefix, because the length follows the data.
fn torn_parts(content: &FileContent, write: Range<u64>, is_ordered: bool, seed: Seed) -> Vec<Range<u64>> {
    let appends = is_ordered && write.end > content.durable_size();
    let tail = content.durable_size() / SECTOR;
    let first = if appends { tail.min(write.start / SECTOR) } else { write.start / SECTOR };
    let count = write.end.div_ceil(SECTOR) - first;
    let bytes = |from: u64, to: u64| (first + from) * SECTOR..(first + to) * SECTOR;
    let choice = seed.derive("kept").decide(&[]);
    if appends && count > 1 {
        return vec![bytes(0, 1 + choice.below(count - 1))];
    }
    let survivor = choice.below(count);
    let survives = |sector: &u64| match *sector {
        sector if count > 1 && sector == survivor => true,
        sector if count > 1 && sector == (survivor + 1) % count => false,
        sector => seed.decide(&[sector]).chance(0.5),
    };
    (0..count).filter(survives).map(|sector| bytes(sector, sector + 1)).collect()
}

impl Volume {
    /// Discards everything that is not durable, except what `cut` lets survive, and invalidates all open files. Also
    /// returns the directory entries that have changed.
    pub(crate) fn power_loss(&mut self, cut: PowerCut) -> nix::Result<(LossReport, Vec<Entry>)> {
        self.suspend_direct_calls();
        self.tick(self.now())?;
        take(&mut self.pending.interrupted).into_iter().for_each(|write| self.resume_write(&write));
        let mut report = LossReport::default();
        self.keep_survivors(cut, &mut report)?;
        let named: BTreeSet<u64> = self.tree.durable_files().into_values().collect();
        let mut lost = BTreeMap::new();
        for (number, inode) in self.tree.inodes.iter().filter(|(_, inode)| inode.names > 0 && !inode.is_probe) {
            if let InodeKind::File(content) = &inode.kind {
                lost.insert(*number, if named.contains(number) { content.unsynced() } else { content.size() });
            }
        }
        report.loss.bytes = lost.values().sum();
        self.list_lost_paths(&lost, &mut report)?;
        let reverted = self.tree.revert_to_durable()?;
        report.loss.names = reverted.iter().filter(|(_, name)| !is_probe_name(name)).count() as u64;
        self.flips.retain(|flip| self.tree.inodes.contains_key(&flip.inode));
        self.pending = Pending::default();
        self.handles.clear();
        self.unsynced = 0;
        self.counters.power_losses += 1;
        self.counters.bytes_lost += report.loss.bytes;
        self.counters.names_lost += report.loss.names;
        self.counters.bytes_torn += report.loss.torn;
        Ok((report, reverted))
    }

    /// Makes the unsynced data durable that a torn or reordered write leaves behind.
    fn keep_survivors(&mut self, cut: PowerCut, report: &mut LossReport) -> nix::Result<()> {
        let is_pending = |write: &Write| {
            self.tree.file(write.inode).is_some_and(|content| content.has_pending_data(write.range.clone()))
        };
        self.pending.recent.retain(is_pending);
        let torn = self.pending.recent.back().filter(|_| cut.torn).cloned();
        let files_where = |volume: &Volume, condition: &dyn Fn(&FileContent) -> bool| -> BTreeSet<u64> {
            let may_survive = |inode: &u64| cut.reorder || torn.as_ref().is_some_and(|write| write.inode == *inode);
            let files = volume.tree.durable_files().into_values().filter(may_survive);
            files.filter(|inode| !volume.is_probe(*inode) && volume.tree.file(*inode).is_some_and(condition)).collect()
        };
        // On ext4, data that needs a new layout is found after a crash only if the journal has committed.
        let is_journaled = self.model == Model::Ext4 && self.conditions.syncs == SyncBehavior::Work;
        let needs_commit = |content: &FileContent| {
            content.dirty(WHOLE_FILE).any(|part| content.has_pending_layout() || part.end > content.durable_size())
        };
        if is_journaled && !files_where(self, &needs_commit).is_empty() {
            // This commit follows the writeback, so the surviving data decides the lengths.
            self.pending.early_lengths.clear();
            self.commit()?;
        }
        let files = files_where(self, &|content| !(is_journaled && content.has_pending_layout()));
        for inode in &files {
            self.modify_content(*inode, |content, _| {
                content.recall_submitted();
                Ok(())
            })?;
        }
        if cut.reorder {
            report.reordered = self.keep_random_pages(&files, cut)?;
        }
        if let Some(write) = torn.filter(|write| files.contains(&write.inode)) {
            report.loss.torn = self.tear(write, Seed(cut.seed))?;
        }
        Ok(())
    }

    /// Keeps some sectors of a write, including any earlier bytes in them. Returns the bytes kept.
    fn tear(&mut self, Write { inode, range }: Write, seed: Seed) -> nix::Result<u64> {
        let is_ordered = self.model == Model::Ext4;
        let parts = self.modify_content(inode, |content, _| {
            let range = range.start..range.end.min(content.size());
            // POSIX lets the new length become durable before the data.
            if !is_ordered && seed.derive("length").decide(&[]).chance(0.25) {
                content.journal_length(range.end);
            }
            Ok(torn_parts(content, range, is_ordered, seed))
        })?;
        let kept = self.keep(inode, &parts)?;
        self.commit_file(inode).map(|()| kept)
    }

    /// Makes each unsynced page of these files durable with probability 1/2. To guarantee a reordering, the latest
    /// write survives (unless it is to be torn) and the latest write to another page does not. Returns the bytes kept.
    fn keep_random_pages(&mut self, files: &BTreeSet<u64>, cut: PowerCut) -> nix::Result<u64> {
        let touches = |write: &Option<Write>, inode: u64, at: u64| {
            write.as_ref().is_some_and(|write| write.inode == inode && pages(write.range.clone()).contains(&at))
        };
        let mut writes = self.pending.recent.iter().rev().filter(|write| files.contains(&write.inode)).cloned();
        let latest = writes.next();
        let earlier = writes.find(|write| !touches(&latest, write.inode, write.range.start));
        let seed = Seed(cut.seed).derive("reorder");
        let mut kept = 0;
        for inode in files.iter().copied() {
            let survives = |at: &u64| match touches(&latest, inode, *at) {
                true => !cut.torn,
                false => !touches(&earlier, inode, *at) && seed.decide(&[inode, at / PAGE]).chance(0.5),
            };
            let dirty = self.tree.file(inode).into_iter().flat_map(|content| content.dirty(WHOLE_FILE));
            let starts = dirty.flat_map(|part| pages(part).step_by(PAGE as usize)).filter(survives);
            kept += self.keep(inode, &starts.map(|at| at..at + PAGE).collect::<Vec<_>>())?;
        }
        Ok(kept)
    }

    /// Makes the dirty data in some ascending parts of a file durable. Returns the number of bytes.
    fn keep(&mut self, inode: u64, parts: &[Range<u64>]) -> nix::Result<u64> {
        // From the end, so that each cut is cheap.
        let submit = |content: &mut FileContent| parts.iter().rev().map(|part| content.submit(part.clone())).sum();
        let kept = self.modify_content(inode, |content, _| Ok(submit(content)))?;
        // Without the layout, new data would appear among old data that a truncation had removed.
        if kept > 0 {
            self.commit_file(inode)?;
        }
        Ok(kept)
    }

    /// Adds every path whose durable state differs from what programs see. `lost` has the lost bytes of each file.
    fn list_lost_paths(&self, lost: &BTreeMap<u64, u64>, report: &mut LossReport) -> nix::Result<()> {
        let mut waiting = vec![(String::new(), ROOT)];
        while let Some((prefix, inode)) = waiting.pop() {
            let directory = self.tree.directory(inode)?;
            let names: BTreeSet<&OsString> = directory.entries.keys().chain(directory.durable.keys()).collect();
            for name in names.into_iter().filter(|name| !is_probe_name(name)) {
                let seen = directory.entries.get(name);
                let durable = directory.durable.get(name);
                let Some(&child) = seen.or(durable) else { continue };
                let kind = &self.tree.inode(child)?.kind;
                let slash = if matches!(kind, InodeKind::Directory(_)) { "/" } else { "" };
                let path = format!("{prefix}{}{slash}", name.display());
                let change = match (kind, lost.get(&child)) {
                    _ if durable.is_none() => LostChange::Creation,
                    _ if seen.is_none() => LostChange::Removal,
                    _ if seen != durable => LostChange::Replacement,
                    (InodeKind::File(_), Some(&bytes @ 1..)) => LostChange::Data(bytes),
                    (InodeKind::File(content), _) if content.has_pending_layout() => LostChange::Resize,
                    (InodeKind::Directory(_), _) => {
                        waiting.push((path, child));
                        continue;
                    }
                    _ => continue,
                };
                if report.paths.len() < MAX_PATHS {
                    report.paths.push(LostPath { path, change });
                } else {
                    report.omitted += 1;
                }
            }
        }
        Ok(())
    }
}
