//! Decides which test command starts next. The rules are those of Antithesis's reference for test commands.

use std::time::Duration;

use duress_core::history::commands::CommandKind::{self, Anytime, Parallel, Serial, Singleton};
use duress_core::seed::Seed;

#[derive(Debug)]
struct Entry {
    /// The command's index in the run.
    command: usize,
    kind: CommandKind,
    starts: u64,
    running: usize,
}

/// The commands that run under faults.
#[derive(Debug)]
pub(super) struct Schedule {
    seed: Seed,
    entries: Vec<Entry>,
    concurrency: usize,
    /// The entry of the next driver. It keeps its turn, or a serial driver would wait forever.
    waiting: Option<usize>,
}

impl Schedule {
    /// Chooses the drivers of a run: one singleton, or all others.
    pub(super) fn new(kinds: &[CommandKind], concurrency: usize, seed: Seed) -> Schedule {
        let singletons = (0..kinds.len()).filter(|at| kinds[*at] == Singleton).map(Some);
        let others = kinds.iter().any(|kind| matches!(kind, Parallel | Serial)).then_some(None);
        let singleton = seed.decide(&[]).pick(&singletons.chain(others).collect::<Vec<_>>()).copied().flatten();
        let chosen = kinds.iter().enumerate().filter(|(at, kind)| match kind {
            Parallel | Serial => singleton.is_none(),
            kind => **kind == Anytime || singleton == Some(*at),
        });
        let entries = chosen.map(|(command, &kind)| Entry { command, kind, starts: 0, running: 0 }).collect();
        Schedule { seed, entries, concurrency, waiting: None }
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = usize> {
        self.entries.iter().map(|entry| entry.command)
    }

    /// Starts a command among those that are available, unless the rules allow none now. `turn` counts the calls.
    pub(super) fn start(&mut self, turn: u64, is_available: impl Fn(usize) -> bool) -> Option<usize> {
        let may_wait = |entry: &Entry| is_available(entry.command) && (entry.kind != Singleton || entry.starts == 0);
        let is_check = |entry: &Entry| may_wait(entry) && entry.kind == Anytime && entry.running == 0;
        let waiting = self.waiting.take().filter(|at| may_wait(&self.entries[*at]));
        let mut next = waiting
            .or_else(|| self.choose(turn, |entry| is_check(entry) || may_wait(entry) && entry.kind != Anytime))?;
        if !self.has_room_for(self.entries[next].kind) {
            self.waiting = Some(next);
            next = self.choose(turn, is_check)?;
        }
        let entry = &mut self.entries[next];
        (entry.starts, entry.running) = (entry.starts + 1, entry.running + 1);
        Some(entry.command)
    }

    /// Starts a parallel or serial driver out of turn, if the rules allow it and no other driver is waiting.
    pub(super) fn repeat(&mut self, command: usize) -> bool {
        let at = self.entries.iter().position(|entry| entry.command == command && self.has_room_for(entry.kind));
        at.filter(|_| self.waiting.is_none()).map(|at| self.entries[at].running += 1).is_some()
    }

    /// The time until the next turn. Half of the turns follow at once, so that even the shortest commands overlap.
    pub(super) fn pause(&self, turn: u64, mean: Duration) -> Duration {
        let draw = self.seed.derive("pause").decide(&[turn]).unit();
        mean.mul_f64(8.0 * (draw - 0.5).max(0.0))
    }

    pub(super) fn finish(&mut self, command: usize) {
        self.entries.iter_mut().filter(|entry| entry.command == command).for_each(|entry| entry.running -= 1);
    }

    /// A random entry. Those that have not run yet come first.
    fn choose(&self, turn: u64, is_allowed: impl Fn(&Entry) -> bool) -> Option<usize> {
        let allowed = (0..self.entries.len()).filter(|at| is_allowed(&self.entries[*at]));
        let (new, old): (Vec<_>, Vec<_>) = allowed.partition(|at| self.entries[*at].starts == 0);
        self.seed.decide(&[turn]).pick(if new.is_empty() { &old } else { &new }).copied()
    }

    fn has_room_for(&self, kind: CommandKind) -> bool {
        let running =
            |kind| self.entries.iter().filter(|entry| entry.kind == kind).map(|entry| entry.running).sum::<usize>();
        match kind {
            Parallel => running(Serial) == 0 && running(Parallel) < self.concurrency,
            Serial => running(Serial) + running(Parallel) == 0,
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn exactly_the_documented_kinds_overlap_and_no_command_starves() {
        let kinds =
            [CommandKind::First, Parallel, Parallel, Serial, Singleton, Singleton, Anytime, CommandKind::Finally];
        let mut overlaps = BTreeSet::new();
        let mut runs = BTreeSet::new();
        for seed in (0..100).map(Seed) {
            let mut schedule = Schedule::new(&kinds, 3, seed);
            let mut running = Vec::new();
            let mut started = Vec::new();
            for turn in 0..100 {
                if let Some(command) = schedule.start(turn, |_| true) {
                    overlaps
                        .extend(running.iter().map(|other: &usize| BTreeSet::from([kinds[command], kinds[*other]])));
                    running.push(command);
                    started.push(command);
                }
                assert!(running.iter().filter(|command| kinds[**command] != Anytime).count() <= 3);
                let ends = |command: &mut usize| seed.derive("end").decide(&[turn, *command as u64]).chance(0.2);
                running.extract_if(.., ends).for_each(|command| schedule.finish(command));
            }
            assert!(started.iter().filter(|command| kinds[**command] == Singleton).count() <= 1);
            runs.insert(BTreeSet::from_iter(started));
        }
        let allowed = [[Parallel, Parallel], [Parallel, Anytime], [Serial, Anytime], [Singleton, Anytime]];
        assert_eq!(overlaps, allowed.map(BTreeSet::from).into());
        assert_eq!(runs, [[1, 2, 3, 6].into(), [4, 6].into(), [5, 6].into()].into());
    }
}
