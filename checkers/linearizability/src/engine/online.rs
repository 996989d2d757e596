//! Online checking: consumes events one at a time and reports a violation at the return that causes it.
//!
//! A read's result is known only at its return but constrains its whole interval. The checker therefore snapshots the
//! state at each read's invocation and replays the later events when the read returns. Completed operations are
//! discarded and idle keys are tiny, so memory depends on in-flight and indeterminate operations, not on the history's
//! length.
//!
//! After each return, the verdict equals that of [`super::check`] on the prefix, with in-flight operations treated as
//! pending.

use std::collections::{BTreeMap, VecDeque};

use duress_checker_api::{Budget, Deadline, RegisterOp};
use duress_core::history::registers::{Action, PENDING};

use super::frontier::{BudgetMeter, Frontier};
use super::incremental::FrontierSnapshot;

/// The maximum number of concurrent operations per key.
const SLOTS: usize = 64 * WORDS;
const WORDS: usize = 4;

/// The maximum number of events buffered per key for an in-flight read. A longer read is not checked.
const MAX_EVENTS: usize = 1 << 14;

/// A completion, successful or failed, that makes the history non-linearizable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The register's key.
    pub key: u32,
    /// The operation's index in invocation order, starting at 0.
    pub operation: u64,
}

/// The verdict on one register's history so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Linearizable.
    Valid,
    /// Not linearizable.
    Invalid(Violation),
    /// The key exceeded its concurrency limit or budget and is no longer checked.
    Undecided,
}

/// Checks the registers of a growing history.
pub struct Online {
    initial: u32,
    budget: Budget,
    keys: BTreeMap<u32, KeyState>,
    /// Each process's in-flight operation, as a key and an index into [`ActiveKey::ops`].
    open: BTreeMap<u64, (u32, u32)>,
    invoked: u64,
    unchecked: u64,
    /// A pool of reusable key states.
    spare: Vec<ActiveKey>,
}

/// One register.
enum KeyState {
    /// No in-flight or pending operations. Holds the possible values.
    Idle(Vec<u32>),
    /// Some operations are in flight or pending.
    ActiveKey(Box<ActiveKey>),
    Invalid(Violation),
    Undecided,
}

/// An operation that is in flight, or completed but still needed for replay.
#[derive(Clone)]
struct TrackedOp {
    /// `None`: a read in progress.
    action: Option<Action>,
    slot: u32,
    number: u64,
    /// Whether the operation completed without effect.
    void: bool,
    /// For an in-flight read, the state and event count at its invocation.
    start: Option<(FrontierSnapshot<WORDS>, u64)>,
}

#[derive(Clone, Copy)]
enum ReplayEvent {
    Call(u32),
    Return(u32),
    /// The operation failed.
    Void(u32),
    /// The operation is indeterminate.
    Pending(u32),
}

struct ActiveKey {
    frontier: Frontier<WORDS>,
    ops: Vec<Option<TrackedOp>>,
    free_ops: Vec<u32>,
    free_slots: Vec<u32>,
    /// The events since the invocation of the oldest in-flight read.
    events: VecDeque<ReplayEvent>,
    /// The number of events dropped from the front of `events`.
    dropped: u64,
    in_progress: usize,
    numbers: BTreeMap<u32, u32>,
    values: Vec<Option<u32>>,
    free_values: Vec<u32>,
    sweep_at: usize,
    any_pending: bool,
}

impl Online {
    /// Creates a checker whose registers start at `initial`. The time budget is per event and the memory budget per
    /// key. A key that exceeds either becomes undecided.
    pub fn new(initial: u32, budget: Budget) -> Online {
        let keys = BTreeMap::new();
        let open = BTreeMap::new();
        let spare = Vec::new();
        Online { initial, budget, keys, open, invoked: 0, unchecked: 0, spare }
    }

    /// Records an invocation and returns its index. The process must have no operation in flight.
    pub fn invoke(&mut self, process: u64, key: u32, op: RegisterOp<u32>) -> u64 {
        let number = self.invoked;
        self.invoked += 1;
        let initial = self.initial;
        let entry = self.keys.entry(key).or_insert_with(|| KeyState::Idle(vec![initial]));
        if let KeyState::Idle(values) = entry {
            let mut active = self.spare.pop().unwrap_or_default();
            active.start(values);
            *entry = KeyState::ActiveKey(Box::new(active));
        }
        let KeyState::ActiveKey(active) = entry else { return number };
        active.sweep_if_due();
        let action = match op {
            RegisterOp::Read => None,
            RegisterOp::Write(to) => Some(Action::Write(active.number(to))),
            // A CAS that leaves the value unchanged is a read.
            RegisterOp::Cas { from, to } if from == to => Some(Action::Read(active.number(from))),
            RegisterOp::Cas { from, to } => Some(Action::Cas { from: active.number(from), to: active.number(to) }),
        };
        match active.free_slots.pop() {
            Some(slot) => {
                let op = active.begin(TrackedOp { action, slot, number, void: false, start: None });
                self.open.insert(process, (key, op));
            }
            None => *entry = KeyState::Undecided,
        }
        number
    }

    /// Records a successful completion; `seen` is a read's result. Returns the resulting violation if it is the key's
    /// first.
    pub fn ok(&mut self, process: u64, seen: Option<u32>) -> Option<Violation> {
        self.end(process, ReplayEvent::Return, seen)
    }

    /// Records a definite failure, including a CAS mismatch, which is not itself checked. Returns a violation if other
    /// operations depended on this one's effect.
    pub fn fail(&mut self, process: u64) -> Option<Violation> {
        self.end(process, ReplayEvent::Void, None)
    }

    /// Records an indeterminate completion: the operation may take effect at any time, or never.
    pub fn info(&mut self, process: u64) {
        self.end(process, ReplayEvent::Pending, None);
    }

    fn end(&mut self, process: u64, completion: impl Fn(u32) -> ReplayEvent, seen: Option<u32>) -> Option<Violation> {
        let (key, op) = self.open.remove(&process)?;
        let entry = self.keys.get_mut(&key)?;
        let KeyState::ActiveKey(active) = entry else { return None };
        let mut meter = BudgetMeter::new(Deadline::after(self.budget.time), self.budget.memory_bytes);
        match active.end(op, completion(op), seen, &mut meter) {
            Ok(checked) => self.unchecked += u64::from(!checked),
            Err(KeyFailure::Budget) => *entry = KeyState::Undecided,
            Err(KeyFailure::NoOrder(operation)) => {
                let violation = Violation { key, operation };
                *entry = KeyState::Invalid(violation);
                return Some(violation);
            }
        }
        if let KeyState::ActiveKey(active) = entry {
            if active.bytes() > self.budget.memory_bytes {
                *entry = KeyState::Undecided;
            } else if active.in_progress == 0 && !active.any_pending {
                let values = active.possible_values();
                if let KeyState::ActiveKey(active) = std::mem::replace(entry, KeyState::Idle(values))
                    && self.spare.len() < 16
                {
                    self.spare.push(*active);
                }
            }
        }
        None
    }

    /// The current verdict on a register.
    pub fn state(&self, key: u32) -> State {
        match self.keys.get(&key) {
            Some(KeyState::Invalid(violation)) => State::Invalid(*violation),
            Some(KeyState::Undecided) => State::Undecided,
            _ => State::Valid,
        }
    }

    /// The registers that are undecided.
    pub fn undecided(&self) -> impl Iterator<Item = u32> + '_ {
        self.keys.iter().filter(|(_, entry)| matches!(entry, KeyState::Undecided)).map(|(key, _)| *key)
    }

    /// The number of reads left unchecked because they overlapped too many events or returned no value.
    pub fn unchecked(&self) -> u64 {
        self.unchecked
    }

    /// Forgets a register that will not be used again.
    pub fn retire(&mut self, key: u32) {
        self.keys.remove(&key);
        self.open.retain(|_, (op_key, _)| *op_key != key);
    }

    /// Estimated bytes in use.
    pub fn bytes(&self) -> usize {
        let key_bytes = |key: &KeyState| match key {
            KeyState::Idle(values) => values.capacity() * 4,
            KeyState::ActiveKey(active) => active.bytes(),
            _ => 0,
        };
        let entries =
            self.keys.len() * 2 * size_of::<(u32, KeyState)>() + self.open.len() * 2 * size_of::<(u64, u64)>();
        entries + self.keys.values().map(key_bytes).sum::<usize>() + self.spare.iter().map(|a| a.bytes()).sum::<usize>()
    }
}

/// The reason why a key is no longer checked.
enum KeyFailure {
    Budget,
    /// The history became non-linearizable at this operation's return.
    NoOrder(u64),
}

impl Default for ActiveKey {
    fn default() -> Self {
        ActiveKey {
            frontier: Frontier::new(),
            ops: Vec::new(),
            free_ops: Vec::new(),
            free_slots: Vec::new(),
            events: VecDeque::new(),
            dropped: 0,
            in_progress: 0,
            numbers: BTreeMap::new(),
            values: Vec::new(),
            free_values: Vec::new(),
            sweep_at: 0,
            any_pending: false,
        }
    }
}

impl ActiveKey {
    /// Resets the state to these possible register values.
    fn start(&mut self, values: &[u32]) {
        self.ops.clear();
        self.free_ops.clear();
        self.free_slots.clear();
        self.free_slots.extend((0..SLOTS as u32).rev());
        self.events.clear();
        (self.dropped, self.in_progress, self.any_pending) = (0, 0, false);
        self.numbers.clear();
        self.values.clear();
        self.free_values.clear();
        self.sweep_at = 1024;
        self.frontier.reset(0, 0, false);
        self.frontier.enable_online();
        let numbers: Vec<u32> = values.iter().map(|value| self.number(*value)).collect();
        self.frontier.set_possible_values(&numbers);
    }

    /// The values that the register may hold, when nothing is in progress.
    fn possible_values(&self) -> Vec<u32> {
        let possible_values = self.frontier.configurations().iter().filter_map(|c| self.values[c.value as usize]);
        let mut possible_values: Vec<u32> = possible_values.collect();
        possible_values.sort_unstable();
        possible_values.dedup();
        possible_values
    }

    /// Interns a value.
    fn number(&mut self, value: u32) -> u32 {
        if let Some(number) = self.numbers.get(&value) {
            return *number;
        }
        let number = self.free_values.pop().unwrap_or_else(|| {
            self.values.push(None);
            self.frontier.reserve_values(self.values.len());
            self.values.len() as u32 - 1
        });
        self.values[number as usize] = Some(value);
        self.numbers.insert(value, number);
        number
    }

    /// Periodically frees the IDs of unreferenced values.
    fn sweep_if_due(&mut self) {
        if self.numbers.len() < self.sweep_at {
            return;
        }
        let mut live = vec![false; self.values.len()];
        let mut mark = |value: u32| {
            live[value as usize] = true;
            value
        };
        for op in self.ops.iter().flatten() {
            op.action.map(|action| action.map(&mut mark));
            if let Some((snapshot, _)) = &op.start {
                snapshot.values().for_each(|value| _ = mark(value));
            }
        }
        self.frontier.values().for_each(|value| _ = mark(value));
        for (number, live) in live.into_iter().enumerate() {
            if !live && let Some(value) = self.values[number].take() {
                self.numbers.remove(&value);
                self.free_values.push(number as u32);
            }
        }
        self.sweep_at = (self.numbers.len() * 2).max(1024);
    }

    fn begin(&mut self, op: TrackedOp) -> u32 {
        let index = self.free_ops.pop().unwrap_or_else(|| {
            self.ops.push(None);
            self.ops.len() as u32 - 1
        });
        self.ops[index as usize] = Some(op);
        self.in_progress += 1;
        self.call(index, self.dropped + self.events.len() as u64);
        self.record(ReplayEvent::Call(index));
        index
    }

    /// Buffers an event for as long as it may be replayed.
    fn record(&mut self, event: ReplayEvent) {
        self.events.push_back(event);
        let first = |active: &ActiveKey| {
            let starts = active.ops.iter().flatten().filter_map(|op| op.start.as_ref().map(|(_, at)| *at));
            starts.min().unwrap_or(u64::MAX)
        };
        if self.events.len() > MAX_EVENTS {
            // The read that began first has taken too long.
            let oldest = first(self);
            for op in self.ops.iter_mut().flatten() {
                op.start.take_if(|(_, at)| *at == oldest);
            }
        }
        // Amortize the scan for the oldest read.
        let is_due = (self.dropped + self.events.len() as u64).is_multiple_of(16);
        if !is_due && self.events.len() > 1 && self.has_snapshots() {
            return;
        }
        let first = first(self);
        while self.dropped < first
            && let Some(event) = self.events.pop_front()
        {
            self.dropped += 1;
            if let ReplayEvent::Return(op) | ReplayEvent::Void(op) | ReplayEvent::Pending(op) = event {
                self.ops[op as usize] = None;
                self.free_ops.push(op);
            }
        }
    }

    fn has_snapshots(&self) -> bool {
        self.ops.iter().flatten().any(|op| op.start.is_some())
    }

    /// Completes an operation. Returns whether it was checked.
    fn end(
        &mut self,
        op: u32,
        completion: ReplayEvent,
        seen: Option<u32>,
        meter: &mut BudgetMeter,
    ) -> Result<bool, KeyFailure> {
        let seen = seen.map(|value| self.number(value));
        let Some(tracked) = self.ops[op as usize].as_mut() else { return Ok(false) };
        let start = tracked.start.take();
        let mut checked = true;
        if tracked.action.is_none() {
            match (completion, seen, start) {
                (ReplayEvent::Return(_), Some(value), Some((snapshot, at))) => {
                    tracked.action = Some(Action::Read(value));
                    self.frontier.restore(&snapshot);
                    let from = (at - self.dropped) as usize;
                    for event in from..self.events.len() {
                        self.apply(self.events[event], self.dropped + event as u64, meter)?;
                    }
                }
                (completion, ..) => {
                    tracked.void = true;
                    checked = !matches!(completion, ReplayEvent::Return(_));
                }
            }
        }
        self.apply(completion, 0, meter)?;
        self.in_progress -= 1;
        if let Some(tracked) = &self.ops[op as usize] {
            self.free_slots.push(tracked.slot);
        }
        self.record(completion);
        Ok(checked)
    }

    fn call(&mut self, op: u32, at: u64) {
        let Some(tracked) = self.ops[op as usize].as_mut() else { return };
        match tracked.action {
            _ if tracked.void => {}
            Some(action) => self.frontier.call(tracked.slot as usize, op, action, PENDING),
            None => tracked.start = Some((self.frontier.snapshot(), at)),
        }
    }

    fn apply(&mut self, event: ReplayEvent, at: u64, meter: &mut BudgetMeter) -> Result<(), KeyFailure> {
        let (ReplayEvent::Call(op) | ReplayEvent::Return(op) | ReplayEvent::Void(op) | ReplayEvent::Pending(op)) =
            event;
        let Some(tracked) = &self.ops[op as usize] else { return Ok(()) };
        let slot = tracked.slot as usize;
        let number = tracked.number;
        if tracked.void && !matches!(event, ReplayEvent::Call(_)) && tracked.action.is_none() {
            return Ok(());
        }
        match event {
            ReplayEvent::Call(_) => self.call(op, at),
            ReplayEvent::Return(_) => self.frontier.on_return(slot, 0, meter).map_err(|_| KeyFailure::Budget)?,
            ReplayEvent::Void(_) => self.frontier.on_fail(slot),
            ReplayEvent::Pending(_) => {
                self.any_pending = true;
                self.frontier.on_indeterminate(slot);
            }
        }
        if self.frontier.configurations().is_empty() { Err(KeyFailure::NoOrder(number)) } else { Ok(()) }
    }

    fn bytes(&self) -> usize {
        let snapshots = self.ops.iter().flatten().filter_map(|op| op.start.as_ref());
        let snapshots: usize = snapshots.map(|(snapshot, _)| snapshot.bytes()).sum();
        let values = self.values.capacity() * (8 + size_of::<u32>() * 6);
        let ops = self.ops.capacity() * size_of::<TrackedOp>() + self.events.capacity() * size_of::<ReplayEvent>();
        self.frontier.bytes() + SLOTS * 64 + snapshots + values + ops
    }
}
