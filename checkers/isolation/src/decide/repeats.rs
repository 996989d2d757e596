//! Histories that write a value to a key more than once, so that a read does not identify its writer.
//!
//! Such a history is valid if some attribution of reads to writes is. The search backtracks over partial attributions.
//! Blanking the reads that are still open only removes constraints, so a violation without them refutes every
//! completion. Otherwise the likeliest completion is checked, and its counterexample selects the next read to branch on.

use std::collections::BTreeMap;

use duress_checker_api::isolation::{Level, Levels, Order, Phenomenon};

use super::{Decision, Effort, Undecided, Verdict, evaluate};
use crate::history::{NONE, StepOp, TransactionHistory, TransactionKind, TransactionOutcome};
use crate::read::Read;

/// The writes of one value to one key that a read may have observed.
#[derive(Default)]
struct Writes {
    /// When each write took effect, and its version, in ascending order. [`NONE`] is the initial state.
    plausible: Vec<(u32, u32)>,
    /// Aborted writes, and intermediate writes of registers.
    dirty: Vec<u32>,
}

impl Writes {
    fn len(&self) -> usize {
        self.plausible.len() + self.dirty.len()
    }
}

/// A register read, or the n-th occurrence of a value in a list, whose writer is open.
struct Choice {
    /// The first version with this key and value.
    value: u32,
    /// How many plausible writes probably precede the read. The last of these is tried first.
    earlier: usize,
}

struct Ambiguous {
    /// Every write has its own version. Open reads still have their `value`.
    history: TransactionHistory,
    writes: BTreeMap<u32, Writes>,
    choices: Vec<Choice>,
    /// The choice of each register read, by transaction and step.
    of_step: BTreeMap<(u32, usize), usize>,
    /// The choice of each list element, by its index in [`TransactionHistory::elements`].
    of_element: BTreeMap<u32, usize>,
}

/// For each choice, the rank of the selected candidate; `None` while it is open.
type Attribution = Vec<Option<usize>>;

/// Decides `request` for a history with repeated values. `restoring`: the versions that equal the initial value.
pub(crate) fn search(read: &mut Read<'_>, restoring: &[u32], request: Levels, effort: Effort) -> Decision {
    let ambiguous = Ambiguous::new(read, restoring, tolerates_dirty_reads(request));
    let mut ranks: Attribution =
        ambiguous.choices.iter().map(|choice| (ambiguous.writes[&choice.value].len() == 1).then_some(0)).collect();
    let open = ranks.iter().filter(|rank| rank.is_none()).count();
    let check = |ranks: &Attribution, complete: bool| {
        let mut history = ambiguous.attribute(ranks, complete);
        let decision = evaluate(&mut history, request, Effort { survey: open == 0, ..effort });
        (history, Decision { ambiguous: open > 0, ..decision })
    };
    let (history, mut certain) = check(&ranks, false);
    read.history = history;
    if open == 0 {
        return certain;
    }
    certain.report.holds = Levels::default();
    certain.report.order = None;
    if certain.verdict == Verdict::Invalid {
        return certain;
    }
    // The choices that were branched on, oldest first.
    let mut trail: Vec<usize> = Vec::new();
    let mut likeliest = None;
    let mut undecided = None;
    loop {
        if effort.bounds.passed() {
            undecided = Some(Undecided::Time);
            break;
        }
        let is_refuted = !trail.is_empty() && check(&ranks, false).1.verdict == Verdict::Invalid;
        if !is_refuted {
            let (history, mut decision) = check(&ranks, true);
            let next = ambiguous.next_choice(&ranks, &decision);
            if !matches!(
                decision.verdict,
                Verdict::Invalid | Verdict::Unknown(Undecided::Masked | Undecided::StrongerViolated(_))
            ) {
                // Anomalies of one attribution prove nothing about the history.
                (decision.report.violated, decision.report.anomalies) =
                    (certain.report.violated, certain.report.anomalies);
                read.history = history;
                return decision;
            }
            match (decision.verdict, next) {
                (Verdict::Unknown(reason), None) => undecided = Some(reason),
                (Verdict::Invalid, _) if likeliest.is_none() => likeliest = Some((history, decision)),
                _ => {}
            }
            if let Some(choice) = next {
                ranks[choice] = Some(0);
                trail.push(choice);
                continue;
            }
        }
        if !ambiguous.backtrack(&mut ranks, &mut trail) {
            break;
        }
    }
    let Some((history, mut decision)) = likeliest.filter(|_| undecided.is_none()) else {
        return Decision { verdict: Verdict::Unknown(undecided.unwrap_or(Undecided::Masked)), ..certain };
    };
    read.history = history;
    // With several requirements, different attributions may violate different ones.
    let violated = match request.strongest()[..] {
        [level] if request.rules().is_empty() => level.implying(),
        _ => Levels::default(),
    };
    decision.report.violated = certain.report.violated.union(violated);
    decision.subjects =
        if violated.is_empty() { certain.subjects } else { request.strongest().into_iter().map(Level::name).collect() };
    decision.notes.push(format!(
        "Values repeat, so reads have several possible writers ({open} in total). Every choice of writers gives a \
         violation; the likeliest is shown."
    ));
    decision
}

/// Whether reading an aborted or intermediate write can meet the request.
fn tolerates_dirty_reads(request: Levels) -> bool {
    let mut levels = request.iter().chain(request.rules().models().flat_map(|model| model.levels.iter().copied()));
    !levels.any(|level| level.implied().contains(Level::ReadCommitted))
        || [Phenomenon::G1a, Phenomenon::G1b]
            .into_iter()
            .any(|dirty| request.rules().allowed.contains(dirty, Order::Free))
}

/// The best estimate of when a transaction took effect.
fn time(history: &TransactionHistory, transaction: u32) -> u32 {
    let transaction = history.transactions[transaction as usize];
    if transaction.completed == NONE { transaction.invoked } else { transaction.completed }.saturating_add(1)
}

/// Gives every write its own version, and returns the value of each version: the first version equal to it.
fn separate_writes(read: &mut Read<'_>) -> Vec<u32> {
    let history = &mut read.history;
    let mut values: Vec<u32> = (0..history.writer.len() as u32).collect();
    let mut is_written = vec![false; values.len()];
    for writer in 0..history.len() as u32 {
        for at in 0..history.steps(writer).len() {
            let step = history.steps(writer)[at];
            if let StepOp::Write(value) = step.what
                && std::mem::replace(&mut is_written[value as usize], true)
            {
                history.steps_mut(writer)[at].what = StepOp::Write(values.len() as u32);
                history.writer.push(writer);
                history.key_of.push(step.key);
                read.names.repeat(value);
                values.push(value);
            }
        }
    }
    values
}

impl Ambiguous {
    fn new(read: &mut Read<'_>, restoring: &[u32], dirty_reads: bool) -> Ambiguous {
        let distinct = read.history.writer.len();
        let values = separate_writes(read);
        let history = read.history.clone();
        let mut writes: BTreeMap<u32, Writes> =
            values[distinct..].iter().map(|value| (*value, Writes::default())).collect();
        writes.extend(restoring.iter().map(|value| (*value, Writes { plausible: vec![(0, NONE)], dirty: Vec::new() })));
        let intermediate = history.intermediate_versions();
        for (value, version) in values.iter().zip(0..) {
            let Some(writes) = writes.get_mut(value) else { continue };
            let writer = history.writer[version as usize];
            let is_aborted = history.transactions[writer as usize].end == TransactionOutcome::Aborted;
            if is_aborted || history.kind == TransactionKind::Register && intermediate[version as usize] {
                writes.dirty.push(version);
            } else {
                writes.plausible.push((time(&history, writer), version));
            }
        }
        for writes in writes.values_mut() {
            writes.plausible.sort_unstable();
            if !dirty_reads {
                writes.dirty.truncate(usize::from(writes.plausible.is_empty()));
            }
        }
        let of_step = BTreeMap::new();
        let of_element = BTreeMap::new();
        let mut ambiguous = Ambiguous { history, writes, choices: Vec::new(), of_step, of_element };
        match ambiguous.history.kind {
            TransactionKind::Register => ambiguous.register_choices(&values, restoring),
            TransactionKind::ListAppend => ambiguous.list_choices(),
        }
        ambiguous
    }

    fn register_choices(&mut self, values: &[u32], restoring: &[u32]) {
        let history = &mut self.history;
        let initial: BTreeMap<u32, u32> =
            restoring.iter().map(|value| (history.key_of[*value as usize], *value)).collect();
        for reader in 0..history.len() as u32 {
            let mut own = BTreeMap::new();
            let now = time(history, reader);
            for (at, step) in history.steps_mut(reader).iter_mut().enumerate() {
                let value = match step.what {
                    StepOp::Write(version) => {
                        own.insert(step.key, version);
                        continue;
                    }
                    StepOp::Read(NONE) => initial.get(&step.key).copied().unwrap_or(NONE),
                    StepOp::Read(value) => value,
                    _ => continue,
                };
                if let Some(own) = own.get(&step.key).filter(|own| values[**own as usize] == value) {
                    step.what = StepOp::Read(*own);
                } else if let Some(writes) = self.writes.get(&value) {
                    self.of_step.insert((reader, at), self.choices.len());
                    self.choices
                        .push(Choice { value, earlier: writes.plausible.partition_point(|(time, _)| *time < now) });
                }
            }
        }
    }

    /// All reads of a list are prefixes of one order, so they share the writer of the n-th occurrence of a value.
    fn list_choices(&mut self) {
        let history = &self.history;
        // Lists that share elements begin at the same index.
        let mut lengths: BTreeMap<u32, u32> = BTreeMap::new();
        for step in (0..history.len() as u32).flat_map(|reader| history.steps(reader)) {
            if let StepOp::List { from, length } = step.what {
                let longest = lengths.entry(from).or_default();
                *longest = length.max(*longest);
            }
        }
        let mut known: BTreeMap<(u32, usize), usize> = BTreeMap::new();
        for (from, length) in lengths {
            let mut occurrences: BTreeMap<u32, usize> = BTreeMap::new();
            for (value, index) in history.list(from, length).iter().copied().zip(from..) {
                let Some(writes) = self.writes.get(&value) else { continue };
                let occurrence = *occurrences.entry(value).and_modify(|count| *count += 1).or_insert(1);
                let choice = known.entry((value, occurrence)).or_insert_with(|| {
                    self.choices.push(Choice { value, earlier: occurrence.min(writes.plausible.len()) });
                    self.choices.len() - 1
                });
                self.of_element.insert(index, *choice);
            }
        }
    }

    /// The candidate of a rank: earlier writes from the latest back, then later writes, then dirty ones.
    fn candidate(&self, choice: usize, rank: usize) -> u32 {
        let Choice { value, earlier } = self.choices[choice];
        let Writes { plausible, dirty } = &self.writes[&value];
        match plausible.get(if rank < earlier { earlier - 1 - rank } else { rank }) {
            Some((_, version)) => *version,
            None => dirty[rank - plausible.len()],
        }
    }

    /// The choices in one step.
    fn choices_of(&self, reader: u32, at: usize) -> impl Iterator<Item = usize> {
        let elements = match self.history.steps(reader)[at].what {
            StepOp::List { from, length } => from..from + length,
            _ => 0..0,
        };
        let in_list = self.of_element.range(elements).map(|(_, choice)| choice);
        self.of_step.get(&(reader, at)).into_iter().chain(in_list).copied()
    }

    /// The history under an attribution. Open reads get their likeliest writer if `complete`, and are blanked otherwise.
    fn attribute(&self, ranks: &Attribution, complete: bool) -> TransactionHistory {
        let mut history = self.history.clone();
        let version = |choice: usize| self.candidate(choice, ranks[choice].unwrap_or(0));
        for (index, choice) in &self.of_element {
            history.elements[*index as usize] = version(*choice);
        }
        for ((reader, at), choice) in &self.of_step {
            history.steps_mut(*reader)[*at].what = StepOp::Read(version(*choice));
        }
        // Cursor stability constrains only the last read before a write, so earlier reads of the key are blanked too.
        let mut blanked_by = vec![NONE; history.keys as usize];
        for reader in (0..history.len() as u32).filter(|_| !complete) {
            for (at, step) in history.steps_mut(reader).iter_mut().enumerate().rev() {
                let blanked = &mut blanked_by[step.key as usize];
                if matches!(step.what, StepOp::Write(_)) {
                    *blanked = NONE;
                } else if *blanked == reader || self.choices_of(reader, at).any(|choice| ranks[choice].is_none()) {
                    (*blanked, step.what) = (reader, StepOp::Unseen);
                }
            }
        }
        history
    }

    /// An open choice, preferably in the counterexample of `decision`.
    fn next_choice(&self, ranks: &Attribution, decision: &Decision) -> Option<usize> {
        let evidence = decision.violations.first().map(|at| &decision.report.anomalies[*at].evidence);
        let involved = evidence.map(|evidence| evidence.transactions(&self.history.writer)).unwrap_or_default();
        let steps =
            involved.into_iter().flat_map(|reader| (0..self.history.steps(reader).len()).map(move |at| (reader, at)));
        steps
            .flat_map(|(reader, at)| self.choices_of(reader, at))
            .chain(0..ranks.len())
            .find(|choice| ranks[*choice].is_none())
    }

    /// Moves the newest choice that has another candidate to that candidate. Returns `false` if there is none.
    fn backtrack(&self, ranks: &mut Attribution, trail: &mut Vec<usize>) -> bool {
        while let Some(choice) = trail.last().copied() {
            let candidates = self.writes[&self.choices[choice].value].len();
            ranks[choice] = ranks[choice].map(|rank| rank + 1).filter(|rank| *rank < candidates);
            if ranks[choice].is_some() {
                return true;
            }
            trail.pop();
        }
        false
    }
}
