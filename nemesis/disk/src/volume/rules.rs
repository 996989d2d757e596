//! Decides which calls the active [rules](DiskRule) select, and counts them as evidence.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::mem::discriminant;
use std::path::PathBuf;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::disks::{DiskEffect, DiskRule, MAX_PROBE_DELAY, RuleReport};
use glob::PatternError;

use super::{ROOT, SyncBehavior, Volume};
use crate::delay::Latency;
use crate::file_glob::FileGlob;
use crate::tree::{CANARY_FILE, InodeKind, is_probe_name};

/// The reports of this many removed rules are kept.
const MAX_REMOVED: usize = 64;
/// A report lists at most this many files that do not match.
const MAX_OTHER_FILES: usize = 8;
/// Stands for any delay.
const DELAY: DiskEffect = DiskEffect::Delay(Duration::ZERO);

/// The subject of a call.
#[derive(Clone, Copy, Debug)]
pub(super) enum Subject<'a> {
    /// A file, under any of its names, or a directory.
    Inode(u64),
    /// The name of a file in a directory. The file need not exist.
    Name(u64, &'a OsStr),
}

#[derive(Debug, Default)]
pub(super) struct Rules {
    active: Vec<ActiveRule>,
    /// The reports of removed rules, oldest first.
    removed: Vec<(u64, RuleReport)>,
}

#[derive(Debug)]
struct ActiveRule {
    rule: DiskRule,
    glob: Option<FileGlob>,
    report: RuleReport,
}

impl ActiveRule {
    /// Whether one of a subject's paths matches. Otherwise the report lists the subject.
    fn matches(&mut self, paths: &[PathBuf]) -> bool {
        if self.glob.as_ref().is_none_or(|glob| paths.iter().any(|path| glob.matches(path))) {
            return true;
        }
        let others = &mut self.report.other_files;
        if others.len() < MAX_OTHER_FILES
            && let Some(path) = paths.first().map(|path| path.to_string_lossy().escape_debug().to_string())
            && !others.contains(&path)
        {
            others.push(path);
        }
        false
    }

    fn selects(&mut self, paths: &[PathBuf]) -> bool {
        if !self.matches(paths) {
            return false;
        }
        let selected = Seed(self.rule.seed).decide(&[self.report.matched]).unit() < self.rule.share;
        self.report.matched += 1;
        self.report.affected += u64::from(selected);
        selected
    }
}

/// The bit of [`Inode::calls`](crate::tree::Inode::calls) for the calls that an effect concerns.
fn call_bit(effect: DiskEffect) -> u8 {
    match effect {
        DiskEffect::NoSpace => 1,
        DiskEffect::ReadOnly => 1 << 1,
        DiskEffect::ReadError => 1 << 2,
        DiskEffect::WriteError => 1 << 3,
        DiskEffect::SyncFails | DiskEffect::SyncLies => 1 << 4,
        _ => 1 << 5,
    }
}

impl Volume {
    /// Replaces the rules. A rule whose ID is already active keeps its report.
    pub(crate) fn set_rules(&mut self, rules: &[DiskRule]) -> Result<(), PatternError> {
        let compile = |rule: &DiskRule| rule.files.as_deref().map(FileGlob::new).transpose();
        let globs = rules.iter().map(compile).collect::<Result<Vec<_>, _>>()?;
        let mut reports: BTreeMap<u64, RuleReport> =
            self.rules.active.drain(..).map(|active| (active.rule.id, active.report)).collect();
        for (rule, glob) in rules.iter().zip(globs) {
            let mut active = ActiveRule { rule: rule.clone(), glob, report: RuleReport::default() };
            match reports.remove(&rule.id) {
                Some(report) => active.report = report,
                None => self.match_earlier_calls(&mut active),
            }
            self.rules.active.push(active);
        }
        let removed = &mut self.rules.removed;
        let excess = removed.len().saturating_sub(MAX_REMOVED);
        removed.drain(..excess);
        removed.extend(reports);
        Ok(())
    }

    fn match_earlier_calls(&self, active: &mut ActiveRule) {
        let bit = call_bit(active.rule.effect);
        for (number, _) in self.tree.inodes.iter().filter(|(_, inode)| inode.calls & bit != 0) {
            active.report.matched_before |= active.matches(&self.paths(Subject::Inode(*number)));
        }
    }

    pub(crate) fn rules(&self) -> impl Iterator<Item = &DiskRule> {
        self.rules.active.iter().map(|active| &active.rule)
    }

    pub(crate) fn rule_reports(&self) -> BTreeMap<u64, RuleReport> {
        let active = self.rules.active.iter().map(|active| (active.rule.id, active.report.clone()));
        self.rules.removed.iter().cloned().chain(active).collect()
    }

    /// Whether a condition or a rule delays some calls.
    pub(crate) fn is_slow(&self) -> bool {
        !self.conditions.slow.is_zero() || self.rules().any(|rule| matches!(rule.effect, DiskEffect::Delay(_)))
    }

    /// Whether a sync of a file may fail or lie.
    pub(super) fn has_sync_fault(&self, inode: u64) -> bool {
        let matches = |glob: &FileGlob| self.paths(Subject::Inode(inode)).iter().any(|path| glob.matches(path));
        let applies = |active: &ActiveRule| {
            matches!(active.rule.effect, DiskEffect::SyncFails | DiskEffect::SyncLies)
                && active.glob.as_ref().is_none_or(matches)
        };
        self.conditions.syncs != SyncBehavior::Work || self.rules.active.iter().any(applies)
    }

    /// The paths that globs are matched against. Directories and files without a name have none.
    fn paths(&self, subject: Subject<'_>) -> Vec<PathBuf> {
        match subject {
            Subject::Name(parent, name) => self.tree.path_in(parent, name).into_iter().collect(),
            Subject::Inode(number) => match self.tree.inode(number) {
                Ok(inode) if !matches!(inode.kind, InodeKind::Directory(_)) => {
                    inode.links.iter().filter_map(|(parent, name)| self.tree.path_in(*parent, name)).collect()
                }
                _ => Vec::new(),
            },
        }
    }

    /// Records a call on an inode, for the rules that are set later.
    pub(super) fn note_call(&mut self, effect: DiskEffect, inode: u64) {
        if let Ok(inode) = self.tree.inode_mut(inode)
            && !inode.is_probe
            && !self.maintenance
        {
            inode.calls |= call_bit(effect);
        }
    }

    /// The IDs and effects of the rules with this kind of effect that select a call. Each call must be passed here at
    /// most once for each kind.
    fn select(&mut self, effect: DiskEffect, subjects: &[Subject<'_>]) -> Vec<(u64, DiskEffect)> {
        let mut is_probe = false;
        for subject in subjects {
            match *subject {
                Subject::Inode(inode) => {
                    is_probe |= self.is_probe(inode);
                    self.note_call(effect, inode);
                }
                Subject::Name(_, name) => is_probe |= is_probe_name(name),
            }
        }
        let is_concerned = |rule: &DiskRule| discriminant(&rule.effect) == discriminant(&effect);
        if self.maintenance || !self.rules().any(is_concerned) {
            return Vec::new();
        }
        let paths: Vec<PathBuf> = subjects.iter().flat_map(|subject| self.paths(*subject)).collect();
        let concerned = self.rules.active.iter_mut().filter(|active| is_concerned(&active.rule));
        let selection = |active: &mut ActiveRule| {
            let selects = if is_probe { active.rule.selects_all() } else { active.selects(&paths) };
            selects.then_some((active.rule.id, active.rule.effect))
        };
        concerned.filter_map(selection).collect()
    }

    /// Counts a write into allocated space for the rules of a full disk, which concern it but do not fail it.
    pub(super) fn note_overwrite(&mut self, inode: u64) {
        let is_concerned = |rule: &DiskRule| rule.effect == DiskEffect::NoSpace;
        if !self.maintenance && !self.is_probe(inode) && self.rules().any(is_concerned) {
            let paths = self.paths(Subject::Inode(inode));
            for active in self.rules.active.iter_mut().filter(|active| is_concerned(&active.rule)) {
                active.report.matched += u64::from(active.matches(&paths));
            }
        }
    }

    /// Whether a rule with this effect selects a call.
    pub(super) fn is_selected(&mut self, effect: DiskEffect, subjects: &[Subject<'_>]) -> bool {
        !self.select(effect, subjects).is_empty()
    }

    /// The delays that rules add to a read, write or sync of an inode. `None` stands for a sync of the whole disk.
    pub(crate) fn rule_latency(&mut self, inode: Option<u64>) -> Latency {
        let inodes = inode.map_or_else(|| [ROOT].into_iter().chain(self.dirty_files()).collect(), |inode| vec![inode]);
        let subjects: Vec<Subject<'_>> = inodes.into_iter().map(Subject::Inode).collect();
        let delays = self.select(DELAY, &subjects).into_iter().filter_map(|(id, effect)| match effect {
            DiskEffect::Delay(by) => Some((id, by)),
            _ => None,
        });
        Latency { whole_disk: Duration::ZERO, rules: delays.collect() }
    }

    /// How long such a call waits before it takes effect. Counts the call if it waits.
    pub(crate) fn latency(&mut self, inode: Option<u64>) -> Latency {
        let counted = inode.unwrap_or(ROOT);
        // A simulation delays the calls itself.
        if self.is_simulated() {
            self.note_call(DELAY, counted);
            return Latency::default();
        }
        let mut latency = Latency { whole_disk: self.conditions.slow, ..self.rule_latency(inode) };
        // The canary is written just before a power loss, and the node's slow calls must not complete meanwhile.
        if self.tree.lookup(ROOT, CANARY_FILE.as_ref()) == Ok(counted) {
            latency = Latency::default();
        } else if self.is_probe(counted) {
            latency = Latency { whole_disk: latency.total().min(MAX_PROBE_DELAY), rules: Vec::new() };
        } else if !latency.total().is_zero() {
            self.counters.slowed += 1;
        }
        latency
    }
}
