//! Checks each key with the cheapest sound method.

use duress_checker_api::{Budget, Deadline};
use duress_core::history::registers::{History, Operation};

use super::depth_first::Dive;
use super::frontier::Meter;
use super::prepare::Problem;
use super::search::Search;
use super::sort::{Record, Sorted};
use super::{KeyAnswer, Method, window, zones};
use crate::models::register::Register;
use crate::search::{Outcome, wgl};

/// The first window's length in events per concurrency slot, and the growth factor of later windows.
const WINDOW: usize = 8;
/// The memory limit for searching a window.
const WINDOW_BYTES: usize = 4 << 20;

/// Checks keys sequentially, reusing its buffers.
pub(super) struct Judge {
    problem: Problem,
    dive: Dive,
    /// The number of events that the depth-first search linearized.
    reached: usize,
    search: Search,
    meter: Meter,
    certify: bool,
}

impl Judge {
    pub(super) fn new(deadline: Deadline, memory_bytes: usize, certify: bool) -> Judge {
        let meter = Meter::new(deadline, memory_bytes);
        Judge { problem: Problem::default(), dive: Dive::new(), reached: 0, search: Search::default(), meter, certify }
    }

    /// Checks the operations of a single key.
    pub(super) fn operations(&mut self, initial: u32, operations: &[Operation]) -> KeyAnswer {
        self.problem.fill(initial, || operations.iter().enumerate().map(|(id, op)| Record::new(op, id)));
        self.judge()
    }

    /// Checks one key of a multi-key history.
    pub(super) fn key(&mut self, initial: u32, sorted: &Sorted, key: u32) -> KeyAnswer {
        self.problem.fill(initial, || sorted.records(key));
        self.judge()
    }

    /// Resumes the last, undecided key with a new budget.
    pub(super) fn resume(&mut self, deadline: Deadline, memory_bytes: usize) -> KeyAnswer {
        self.meter = Meter::new(deadline, memory_bytes);
        match self.search.resume(&self.problem, &mut self.meter) {
            Some(outcome) => self.answer(outcome, Method::Configurations),
            None => self.judge(),
        }
    }

    fn judge(&mut self) -> KeyAnswer {
        let (outcome, method) = self.outcome();
        self.answer(outcome, method)
    }

    fn answer(&self, mut outcome: Outcome, method: Method) -> KeyAnswer {
        rename(&mut outcome, |op| self.problem.ids[op] as usize);
        if let Outcome::Unknown { valid_up_to, .. } = &mut outcome {
            let returns = self.problem.events[..self.reached].iter().filter(|event| *event % 2 == 1);
            *valid_up_to = returns.count().max(*valid_up_to);
        }
        KeyAnswer { outcome, method, completed: self.problem.completed }
    }

    fn outcome(&mut self) -> (Outcome, Method) {
        let Judge { problem, dive, reached, search, meter, certify } = self;
        *reached = 0;
        if let Some(op) = problem.refuted {
            return (Outcome::NotLinearizable { stuck: op as usize }, Method::Refutation);
        }
        // Zones cannot identify the failing return, so violations fall through to the search.
        if problem.unique
            && let Some(order) = zones::order(problem, *certify)
        {
            return (Outcome::Linearizable { order }, Method::Zones);
        }
        // Certificates always come from the same method, however often the search is resumed.
        if !*certify {
            *reached = dive.reach(problem, meter);
            if *reached == problem.events.len() {
                return (Outcome::Linearizable { order: Vec::new() }, Method::Dive);
            }
            if let Some(stuck) = refuted_nearby(problem, *reached, search, meter) {
                return (Outcome::NotLinearizable { stuck }, Method::Window);
            }
        }
        if let Some(outcome) = search.run(problem, meter, *certify) {
            return (outcome, Method::Configurations);
        }
        let (entries, ids) = problem.entries();
        let mut outcome = wgl::search_until(Register(problem.initial), &entries, meter.deadline, meter.memory_bytes);
        match &mut outcome {
            Outcome::Linearizable { order } if !*certify => order.clear(),
            _ => rename(&mut outcome, |entry| ids[entry]),
        }
        (outcome, Method::WingGongLowe)
    }
}

/// Returns the operation that returns at `event`, if a preceding window proves that it cannot be linearized.
fn refuted_nearby(problem: &Problem, event: usize, search: &mut Search, meter: &Meter) -> Option<usize> {
    // A window may be harder than the whole history: its prelude has a concurrent write per possible value.
    let meter = &mut Meter::new(meter.deadline.halfway(), meter.memory_bytes.min(WINDOW_BYTES));
    let blamed = problem.events[event] / 2;
    let mut part = Problem::default();
    let lengths = std::iter::successors(Some(WINDOW * problem.widest.max(1)), |length| length.checked_mul(WINDOW));
    for length in lengths.take_while(|length| *length < event / 2) {
        let records = window::of(problem, (event - length) as u32, event as u32);
        part.fill(window::OTHER, || records.iter().copied());
        match search.run(&part, meter, false)? {
            // A later failure may be due to calls beyond the window.
            Outcome::NotLinearizable { stuck } if part.ids[stuck] == blamed => return Some(blamed as usize),
            Outcome::Unknown { .. } => return None,
            _ => {}
        }
    }
    None
}

/// Maps the operation indices in an outcome.
pub(super) fn rename(outcome: &mut Outcome, name: impl Fn(usize) -> usize) {
    match outcome {
        Outcome::Linearizable { order } => order.iter_mut().for_each(|op| *op = name(*op)),
        Outcome::NotLinearizable { stuck } => *stuck = name(*stuck),
        Outcome::Unknown { .. } => {}
    }
}

/// A search of one key that keeps its progress and can be resumed with a new budget.
pub struct KeySearch {
    judge: Judge,
    operations: Vec<Record>,
    initial: u32,
    answer: Option<KeyAnswer>,
}

impl KeySearch {
    /// Prepares the search. With `certify`, a valid result includes a linearization.
    pub fn new(history: &History, key: u32, certify: bool) -> KeySearch {
        let records = history.operations.iter().enumerate().filter(|(_, operation)| operation.key == key);
        let operations = records.map(|(id, operation)| Record::new(operation, id)).collect();
        let judge = Judge::new(Deadline::after(std::time::Duration::ZERO), 0, certify);
        KeySearch { judge, operations, initial: history.initial, answer: None }
    }

    /// Searches until the key is decided or the budget runs out. The time limit starts now; the memory limit includes
    /// retained state.
    pub fn resume(&mut self, budget: &Budget) -> &KeyAnswer {
        let deadline = Deadline::after(budget.time);
        let answer = match self.answer.take() {
            None => {
                self.judge.meter = Meter::new(deadline, budget.memory_bytes);
                self.judge.problem.fill(self.initial, || self.operations.iter().copied());
                self.operations = Vec::new();
                self.judge.judge()
            }
            Some(KeyAnswer { outcome: Outcome::Unknown { .. }, .. }) => {
                self.judge.resume(deadline, budget.memory_bytes)
            }
            Some(known) => known,
        };
        self.answer.insert(answer)
    }
}
