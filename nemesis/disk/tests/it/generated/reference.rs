//! A naive account of a sequence: every state that programs saw, and the states that syncs made durable.
//!
//! It knows nothing of the disk's implementation, and its rules are checked on the real file systems too.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use libc::{O_APPEND, O_DSYNC, O_TRUNC};

use super::sequence::{Id, KEEP_SIZE, PAGE, SECTOR, SET_UP, Slot, Step};

const ZERO: u8 = b'.';
/// `steps.c` adds this to the result of a store whose `msync` has failed.
const MSYNC_FAILED: usize = 1000;

type Entry = (Id, String);

/// The contents of a file system.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct State {
    entries: BTreeMap<Entry, Id>,
    files: BTreeMap<Id, Vec<u8>>,
}

/// A part of a state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Entry(Entry),
    Length(Id),
    Cell(Id, usize),
}

impl State {
    /// Parses the output of the step `list`.
    pub(super) fn parse(line: &str) -> State {
        let mut state = State::default();
        for entry in line.split_whitespace().rev().skip(1) {
            let fields: Vec<&str> = entry.split(',').collect();
            let id = fields[2].parse().unwrap();
            state.entries.insert((fields[0].parse().unwrap(), fields[1].into()), id);
            state.files.extend(fields.get(3).map(|cells| (id, cells.as_bytes().into())));
        }
        state
    }

    pub(super) fn value(&self, part: &Part) -> usize {
        match part {
            Part::Entry(entry) => self.entries.get(entry).copied().unwrap_or(0),
            Part::Length(id) => self.files.get(id).map_or(0, Vec::len),
            Part::Cell(id, at) => (*self.files.get(id).and_then(|cells| cells.get(*at)).unwrap_or(&ZERO)).into(),
        }
    }

    fn links(&self, id: Id) -> usize {
        self.entries.values().filter(|named| **named == id).count()
    }

    /// Whether the file or directory of a part has a name.
    fn shows(&self, (Part::Entry((id, _)) | Part::Length(id) | Part::Cell(id, _)): &Part) -> bool {
        *id == 0 || self.links(*id) > 0
    }

    fn entry(&self, path: &str) -> Entry {
        path.rsplit_once('/').map_or((0, path.into()), |(parent, name)| (self.id(parent), name.into()))
    }

    fn id(&self, path: &str) -> Id {
        self.value(&Part::Entry(self.entry(path)))
    }

    /// The cells of a file, which is extended to include a range.
    fn cells(&mut self, id: Id, range: Range<usize>) -> &mut [u8] {
        let cells = self.files.entry(id).or_default();
        cells.resize(cells.len().max(range.end), ZERO);
        &mut cells[range]
    }
}

#[derive(Clone, Default)]
pub(super) struct Reference {
    /// The state after each step. An index is a *time*.
    states: Vec<State>,
    slots: BTreeMap<Slot, (Id, i32)>,
    /// Every part that has ever changed, with the time of its last sync.
    synced: BTreeMap<Part, usize>,
    unsynced: BTreeSet<Part>,
    /// The files and directories that have lost a name other than by a move.
    unlinked: BTreeSet<Id>,
    /// Whether a range was synced below a length that was not.
    pub(super) has_partial_sync: bool,
}

impl Reference {
    /// The file and the flags of a descriptor.
    pub(super) fn descriptor(&self, slot: Slot) -> Option<(Id, i32)> {
        self.slots.get(&slot).copied()
    }

    /// The latest state, without the files that have no name.
    pub(super) fn visible(&self) -> State {
        let latest = self.states.last().unwrap();
        let named = latest.files.clone().into_iter().filter(|(id, _)| latest.links(*id) > 0);
        State { entries: latest.entries.clone(), files: named.collect() }
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.synced.keys()
    }

    /// Adds a step with the result that `steps.c` printed.
    pub(super) fn record(&mut self, step: &Step, result: i64) {
        let before = self.states.last().cloned().unwrap_or_default();
        let mut state = before.clone();
        let time = self.states.len();
        let (step, is_failing) = if let Step::Failing(step) = step { (&**step, true) } else { (step, false) };
        if let Step::Open(slot, ..) | Step::Close(slot) = step {
            self.slots.remove(slot);
        }
        // A synchronous write changes the page cache before its sync fails.
        let count = match step {
            Step::Write(_, range, _) if result == -i64::from(libc::EIO) => Some(range.len()),
            _ => usize::try_from(result).ok(),
        };
        let written = count.and_then(|count| self.apply(&mut state, step, count % MSYNC_FAILED));
        let mut parts: Vec<Part> =
            before.entries.keys().chain(state.entries.keys()).cloned().map(Part::Entry).collect();
        for (id, cells) in state.files.iter().filter(|(id, cells)| before.files.get(id) != Some(cells)) {
            let length = cells.len().max(before.value(&Part::Length(*id)));
            parts.extend((0..length).map(|at| Part::Cell(*id, at)).chain([Part::Length(*id)]));
        }
        for part in parts.into_iter().filter(|part| before.value(part) != state.value(part)) {
            self.synced.entry(part.clone()).or_insert(0);
            self.unsynced.insert(part);
        }
        let file = |slot| self.slots.get(slot).map(|(id, _)| *id).filter(|id| state.links(*id) > 0);
        let is_covered = |part: &Part| match (step, part) {
            (Step::Sync | Step::Syncfs(_) | Step::Fill, _) => true,
            (Step::SyncDirectory(path), Part::Entry((id, _))) => *id == state.id(path),
            (Step::Fsync(slot) | Step::Fdatasync(slot), Part::Length(id) | Part::Cell(id, _)) => {
                file(slot) == Some(*id)
            }
            (Step::Write(slot, ..), Part::Length(id) | Part::Cell(id, _)) if is_failing => file(slot) == Some(*id),
            (Step::Write(slot, ..), Part::Cell(id, at)) => {
                file(slot) == Some(*id) && written.as_ref().is_some_and(|range| range.contains(at))
            }
            (Step::Store(path, _, _, range), Part::Cell(id, at)) => {
                *id == state.id(path) && range.contains(at) && *at < state.value(&Part::Length(*id))
            }
            _ => false,
        };
        let synced_range = match step {
            Step::Write(slot, ..) => self.descriptor(*slot).map(|(id, _)| id).zip(written.clone()),
            Step::Store(path, _, _, range) if count.is_some() && !range.is_empty() => {
                Some((state.id(path), range.clone()))
            }
            _ => None,
        };
        self.has_partial_sync |= synced_range.is_some_and(|(id, range)| {
            let length = Part::Length(id);
            let shortest = self.states[self.synced.get(&length).copied().unwrap_or(0)..]
                .iter()
                .map(|one| one.value(&length))
                .min()
                .unwrap();
            shortest < before.value(&length)
                && range.end > shortest / PAGE * PAGE
                && range.start < before.value(&length)
        });
        // After a failure, no later sync guarantees a part until it changes again.
        if is_failing || (0..MSYNC_FAILED as i64).contains(&result) {
            let covered: Vec<Part> = self.unsynced.extract_if(.., is_covered).collect();
            self.synced.extend(covered.into_iter().filter(|_| !is_failing).map(|part| (part, time)));
        }
        self.states.push(state);
    }

    /// Applies a step that has succeeded. Returns the range of a synchronous write.
    fn apply(&mut self, state: &mut State, step: &Step, count: usize) -> Option<Range<usize>> {
        match step.clone() {
            Step::Open(slot, path, flags, id) => {
                let id = *state.entries.entry(state.entry(path)).or_insert(id);
                state.files.entry(id).or_default().retain(|_| flags & O_TRUNC == 0);
                self.slots.insert(slot, (id, flags));
            }
            Step::Write(slot, range, value) => {
                let (id, flags) = self.slots[&slot];
                let start = if flags & O_APPEND == 0 { range.start } else { state.files[&id].len() };
                state.cells(id, start..start + count).fill(value);
                return (flags & O_DSYNC != 0).then_some(start..start + count);
            }
            Step::Store(path, range, value, _) if count > 0 => {
                state.cells(state.id(path), range.start..range.start + count).fill(value);
            }
            Step::Truncate(slot, length) => state.files.get_mut(&self.slots[&slot].0)?.resize(length, ZERO),
            Step::Allocate(slot, range, mode) => {
                let id = self.slots[&slot].0;
                let limit = if mode & KEEP_SIZE == 0 { usize::MAX } else { state.files[&id].len() };
                let cells = state.cells(id, range.start.min(limit)..range.end.min(limit));
                if mode & !KEEP_SIZE != 0 {
                    cells.fill(ZERO);
                }
            }
            Step::MakeDirectory(path, id) => drop(state.entries.insert(state.entry(path), id)),
            Step::Remove(path) => self.unlinked.extend(state.entries.remove(&state.entry(path))),
            Step::Link(from, to) => drop(state.entries.insert(state.entry(to), state.id(from))),
            Step::Rename(from, to) if state.id(from) != state.id(to) => {
                let to = state.entry(to);
                let moved = state.entries.remove(&state.entry(from))?;
                self.unlinked.extend(state.entries.insert(to, moved));
            }
            Step::Exchange(a, b) => {
                state.entries.extend([(state.entry(a), state.id(b)), (state.entry(b), state.id(a))])
            }
            _ => {}
        }
        None
    }

    /// The times since its last sync at which a part had the value that a power loss left.
    fn times(&self, part: &Part, left: &State) -> impl Iterator<Item = usize> {
        let value = left.value(part);
        let since = self.synced[part];
        (since..self.states.len()).filter(move |time| {
            let now = self.states[*time].value(part);
            // A file grows page by page.
            let grows_past = || *time > since && (self.states[time - 1].value(part)..now).contains(&(value.max(1) - 1));
            now == value || matches!(part, Part::Length(_)) && value > 0 && grows_past()
        })
    }

    /// The parts in which one outcome of a power loss is older than another.
    pub(super) fn older_parts(&self, one: &State, other: &State) -> Vec<Part> {
        let differs = |part: &&Part| one.value(part) != other.value(part) && one.shows(part) && other.shows(part);
        let is_older = |part: &&Part| self.times(part, one).max() < self.times(part, other).min();
        self.parts().filter(differs).filter(is_older).cloned().collect()
    }

    /// Whether a part is a cell that a truncation has cut off, in the page where the file then ended.
    pub(super) fn is_truncated_tail(&self, part: &Part) -> bool {
        let Part::Cell(id, at) = *part else { return false };
        let lengths: Vec<usize> = self.states.iter().map(|state| state.value(&Part::Length(id))).collect();
        lengths.windows(2).any(|pair| (pair[1]..pair[0].min(pair[1].next_multiple_of(PAGE))).contains(&at))
    }

    /// Whether a part is one of the names of an inode that came from another directory, and then lost a name here.
    pub(super) fn changed_after_move(&self, part: &Part) -> bool {
        let Part::Entry((directory, _)) = part else { return false };
        let latest = self.visible().entries;
        self.states.iter().map(|state| state.value(part)).any(|id| {
            let names = || self.states.iter().flat_map(|state| &state.entries).filter(|(_, named)| **named == id);
            names().any(|(entry, _)| entry.0 != *directory)
                && names().any(|(entry, _)| entry.0 == *directory && latest.get(entry) != Some(&id))
        })
    }

    /// The parts that are older than their last sync.
    pub(super) fn lost_parts(&self, left: &State) -> Vec<&Part> {
        self.parts().filter(|part| self.times(part, left).next().is_none() && left.shows(part)).collect()
    }

    /// Checks that everything synced has survived, that sectors are whole, and that no rename lost a file.
    pub(super) fn check_guarantees(&self, left: &State) -> Result<(), String> {
        if let Some(part) = self.lost_parts(left).first() {
            return Err(format!("{part:?} is older than its last sync"));
        }
        for (id, cells) in &left.files {
            if let Some(start) = (0..cells.len()).step_by(SECTOR).find(|start| !self.had_sector(*id, *start, left)) {
                return Err(format!(
                    "sector {} in page {} of file {id} never existed",
                    start % PAGE / SECTOR,
                    start / PAGE
                ));
            }
        }
        let mut durable = self.states[SET_UP.len() - 1].entries.values().filter(|id| !self.unlinked.contains(id));
        match durable.find(|id| left.links(**id) != 1 && !left.files.contains_key(id)) {
            Some(id) => Err(format!("inode {id} has {} names", left.links(*id))),
            None => Ok(()),
        }
    }

    /// Whether a sector once had this content, apart from a tail that a truncation has removed.
    fn had_sector(&self, id: Id, start: usize, left: &State) -> bool {
        let cells = &left.files[&id];
        let ends = || self.states.iter().map(|state| state.value(&Part::Length(id))).chain([usize::MAX]);
        let ends: BTreeSet<usize> = ends().map(|end| end.clamp(start, start + SECTOR)).collect();
        self.states.iter().rev().any(|state| {
            let cell = |at, end| if at < end { state.value(&Part::Cell(id, at)) as u8 } else { ZERO };
            ends.iter().any(|&end| (start..cells.len().min(start + SECTOR)).all(|at| cells[at] == cell(at, end)))
        })
    }

    /// Checks that the names are those of one moment, and that no file is longer than it has been since.
    pub(super) fn check_journal(&self, left: &State) -> Result<(), String> {
        let commit = self.states.iter().position(|state| state.entries == left.entries);
        let later = &self.states[commit.ok_or("the names never existed together")?..];
        let is_too_long = |part: &Part| later.iter().all(|state| state.value(part) < left.value(part));
        match left.files.keys().map(|id| Part::Length(*id)).find(is_too_long) {
            Some(part) => Err(format!("{part:?} misses a truncation that preceded the names")),
            None => Ok(()),
        }
    }
}
