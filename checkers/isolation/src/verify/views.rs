//! Confirms that a history satisfies a level from monotonic atomic view to causal.
//!
//! This follows the axioms of Biswas and Enea (OOPSLA 2019, §2.2) directly: every writer of a key that is visible
//! to a read commits no later than the writer whose value the read returned, and one commit order satisfies all
//! these constraints. A list must contain the appends of every visible writer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use duress_checker_api::isolation::{Level, Order};

use super::{Refuted, key_orders, returned, writers};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionKind, TransactionOutcome, TransactionStep};

/// Why the confirmation ended early.
enum Stop {
    Refuted(String),
    OutOfTime,
}

impl TransactionHistory {
    /// Decides a level from monotonic atomic view to causal a second time, with code that shares nothing with
    /// [`check`](crate::check()). Returns `Ok(false)` for other levels and after the deadline. It takes
    /// the absence of aborted and intermediate reads for granted, and ignores commit timestamps.
    ///
    /// # Errors
    /// If a read misses a transaction that the level makes visible to it, or no commit order exists.
    pub fn verify_level(&self, level: Level, until: Option<Instant>) -> Result<bool, Refuted> {
        if !Level::Causal.implied().contains(level) || !level.implied().contains(Level::MonotonicAtomicView) {
            return Ok(false);
        }
        let final_writes = BTreeMap::new();
        match (Axioms { history: self, until, final_writes, before: vec![BTreeSet::new(); self.len()] }).check(level) {
            Ok(()) => Ok(true),
            Err(Stop::OutOfTime) => Ok(false),
            Err(Stop::Refuted(reason)) => Err(Refuted(reason)),
        }
    }
}

struct Axioms<'h> {
    history: &'h TransactionHistory,
    until: Option<Instant>,
    /// The last version that a transaction wrote to a key.
    final_writes: BTreeMap<(u32, u32), u32>,
    /// Per transaction: the transactions that must commit before it.
    before: Vec<BTreeSet<u32>>,
}

impl Axioms<'_> {
    fn check(mut self, level: Level) -> Result<(), Stop> {
        let history = self.history;
        // The committed transactions of each session. An indeterminate one precedes nothing in its session.
        let mut sessions: Vec<Vec<u32>> = vec![Vec::new(); history.sessions as usize];
        let mut indeterminate = Vec::new();
        for (transaction, at) in history.transactions.iter().zip(0..) {
            self.in_time()?;
            for step in history.steps(at) {
                if let StepOp::Write(version) = step.what {
                    self.final_writes.insert((at, step.key), version);
                }
            }
            let session = &mut sessions[transaction.session as usize];
            self.before[at as usize] = self.observed(at, history.steps(at));
            self.before[at as usize].extend(session.last().filter(|_| level.order() == Order::Session));
            match transaction.end {
                TransactionOutcome::Committed => session.push(at),
                TransactionOutcome::Unknown => indeterminate.push(vec![at]),
                TransactionOutcome::Aborted => {}
            }
        }
        let causes = self.before.clone();
        let order = self.commit_order()?;
        for reader in 0..history.len() as u32 {
            let steps = history.steps(reader);
            let mut visible = BTreeSet::new();
            if level.implied().contains(Level::ReadAtomic) {
                visible = self.observed(reader, steps);
            }
            for (at, step) in steps.iter().enumerate() {
                self.in_time()?;
                visible.extend(self.observed(reader, &steps[at..=at]));
                visible.iter().try_for_each(|writer| self.must_reflect(reader, step, *writer))?;
            }
        }
        if level.implied().contains(Level::SessionReadAtomic) {
            for session in sessions.iter().chain(&indeterminate) {
                self.session(session, (level == Level::Causal).then_some((&causes[..], &order[..])))?;
            }
        }
        self.version_order()?;
        for (earlier, later) in key_orders::assumed_pairs(history, |_| true) {
            let stale = || Stop::Refuted(format!("the initial state was read after transaction {earlier}'s write"));
            self.before.get_mut(later as usize).ok_or_else(stale)?.insert(earlier);
        }
        self.commit_order().map(drop)
    }

    /// Appends commit in the order of the longest list of their key, and those that it lacks commit later.
    fn version_order(&mut self) -> Result<(), Stop> {
        let history = self.history;
        let mut longest: Vec<&[u32]> = vec![&[]; history.keys as usize];
        for step in (0..history.len() as u32).flat_map(|reader| history.steps(reader)) {
            if let StepOp::List { from, length } = step.what
                && length as usize > longest[step.key as usize].len()
            {
                longest[step.key as usize] = history.list(from, length);
            }
        }
        self.in_time()?;
        let listed: BTreeSet<u32> = longest.iter().copied().flatten().copied().collect();
        let adjacent = longest.iter().flat_map(|list| list.windows(2)).map(|pair| (pair[0], pair[1]));
        let unlisted = self.final_writes.iter().filter(|(_, version)| !listed.contains(version));
        let last = unlisted.filter_map(|((_, key), version)| Some((*longest[*key as usize].last()?, *version)));
        for (earlier, later) in adjacent.chain(last) {
            let earlier = history.writer[earlier as usize];
            let later = history.writer[later as usize];
            if earlier != later && earlier != NONE && later != NONE {
                self.before[later as usize].insert(earlier);
            }
        }
        Ok(())
    }

    /// Checks the reads to which part of `session` is visible: its own, or, given the direct causes of each
    /// transaction and an order that respects them, those of its whole causal future.
    fn session(&mut self, session: &[u32], causal: Option<(&[BTreeSet<u32>], &[u32])>) -> Result<(), Stop> {
        let history = self.history;
        let mut writers_of: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
        for writer in session {
            for step in history.steps(*writer).iter().filter(|step| matches!(step.what, StepOp::Write(_))) {
                writers_of.entry(step.key).or_default().push(*writer);
            }
        }
        // Each reader, and the last transaction of the session that is visible to it.
        let mut readers: Vec<(u32, u32)> = session.windows(2).map(|pair| (pair[1], pair[0])).collect();
        if let Some((causes, order)) = causal {
            readers.clear();
            let mut latest: Vec<Option<u32>> = vec![None; history.len()];
            session.iter().for_each(|member| latest[*member as usize] = Some(*member));
            for reader in order.iter().map(|reader| *reader as usize) {
                let visible = causes[reader].iter().filter_map(|cause| latest[*cause as usize]).max();
                readers.extend(visible.map(|visible| (reader as u32, visible)));
                latest[reader] = latest[reader].max(visible);
            }
        }
        self.in_time()?;
        for (reader, visible) in readers {
            for step in history.steps(reader) {
                let Some(writers) = writers_of.get(&step.key) else { continue };
                if let Some(writer) = writers[..writers.partition_point(|writer| *writer <= visible)].last() {
                    self.must_reflect(reader, step, *writer)?;
                }
            }
        }
        Ok(())
    }

    /// The other transactions whose writes some steps of `reader` returned.
    fn observed(&self, reader: u32, steps: &[TransactionStep]) -> BTreeSet<u32> {
        writers(self.history, steps).filter(|writer| ![reader, NONE].contains(writer)).collect()
    }

    /// Applies the axiom to one step of `reader`, to which `writer` is visible.
    fn must_reflect(&mut self, reader: u32, step: &TransactionStep, writer: u32) -> Result<(), Stop> {
        let history = self.history;
        let Some(found) = returned(history, step) else { return Ok(()) };
        let Some(written) = self.final_writes.get(&(writer, step.key)) else { return Ok(()) };
        if found.contains(written) {
            return Ok(());
        }
        let source = found.last().filter(|_| history.kind == TransactionKind::Register);
        match source.and_then(|version| self.before.get_mut(history.writer[*version as usize] as usize)) {
            Some(before) => before.insert(writer),
            None => {
                let key = step.key;
                return Err(Stop::Refuted(format!("transaction {reader} misses transaction {writer} at key {key}")));
            }
        };
        Ok(())
    }

    /// A topological order of the constraints so far (Kahn's algorithm).
    fn commit_order(&self) -> Result<Vec<u32>, Stop> {
        self.in_time()?;
        let mut successors = vec![0u32; self.before.len()];
        self.before.iter().flatten().for_each(|earlier| successors[*earlier as usize] += 1);
        let mut ready: Vec<u32> = (0..successors.len() as u32).filter(|at| successors[*at as usize] == 0).collect();
        let mut order = Vec::new();
        while let Some(last) = ready.pop() {
            order.push(last);
            for earlier in &self.before[last as usize] {
                successors[*earlier as usize] -= 1;
                ready.extend(Some(*earlier).filter(|earlier| successors[*earlier as usize] == 0));
            }
        }
        if order.len() < self.before.len() {
            return Err(Stop::Refuted("no commit order satisfies the level".into()));
        }
        order.reverse();
        Ok(order)
    }

    fn in_time(&self) -> Result<(), Stop> {
        if self.until.is_some_and(|until| Instant::now() >= until) { Err(Stop::OutOfTime) } else { Ok(()) }
    }
}
