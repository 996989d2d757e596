//! Checks each key with the cheapest sound method.

use duress_checker_api::{Budget, Deadline};
use duress_core::history::registers::{History, Operation};

use super::depth_first::DepthFirstSearch;
use super::frontier::BudgetMeter;
use super::prepare::KeyProblem;
use super::search::FrontierSearch;
use super::sort::{Record, SortedByKey};
use super::{KeyAnswer, Method, window, zones};
use crate::models::register::Register;
use crate::search::{Outcome, wgl};

/// The first window's length in events per concurrency slot, and the growth factor of later windows.
const WINDOW: usize = 8;
/// The memory limit for searching a window.
const WINDOW_BYTES: usize = 4 << 20;

/// Checks keys sequentially, reusing its buffers.
pub(super) struct KeyChecker {
    problem: KeyProblem,
    depth_first: DepthFirstSearch,
    /// The number of events that the depth-first search linearized.
    reached: usize,
    search: FrontierSearch,
    meter: BudgetMeter,
    certify: bool,
}

impl KeyChecker {
    pub(super) fn new(deadline: Deadline, memory_bytes: usize, certify: bool) -> KeyChecker {
        let meter = BudgetMeter::new(deadline, memory_bytes);
        KeyChecker {
            problem: KeyProblem::default(),
            depth_first: DepthFirstSearch::new(),
            reached: 0,
            search: FrontierSearch::default(),
            meter,
            certify,
        }
    }

    /// Checks the operations of a single key.
    pub(super) fn operations(&mut self, initial: u32, operations: &[Operation]) -> KeyAnswer {
        self.problem.fill(initial, || operations.iter().enumerate().map(|(id, op)| Record::new(op, id)));
        self.check()
    }

    /// Checks one key of a multi-key history.
    pub(super) fn key(&mut self, initial: u32, sorted: &SortedByKey, key: u32) -> KeyAnswer {
        self.problem.fill(initial, || sorted.records(key));
        self.check()
    }

    /// Resumes the last, undecided key with a new budget.
    pub(super) fn resume(&mut self, deadline: Deadline, memory_bytes: usize) -> KeyAnswer {
        self.meter = BudgetMeter::new(deadline, memory_bytes);
        match self.search.resume(&self.problem, &mut self.meter) {
            Some(outcome) => self.answer(outcome, Method::Configurations),
            None => self.check(),
        }
    }

    fn check(&mut self) -> KeyAnswer {
        let (outcome, method) = self.outcome();
        self.answer(outcome, method)
    }

    fn answer(&self, mut outcome: Outcome, method: Method) -> KeyAnswer {
        map_indices(&mut outcome, |op| self.problem.ids[op] as usize);
        if let Outcome::Unknown { valid_up_to, .. } = &mut outcome {
            let returns = self.problem.events[..self.reached].iter().filter(|event| *event % 2 == 1);
            *valid_up_to = returns.count().max(*valid_up_to);
        }
        KeyAnswer { outcome, method, completed: self.problem.completed }
    }

    fn outcome(&mut self) -> (Outcome, Method) {
        let KeyChecker { problem, depth_first, reached, search, meter, certify } = self;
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
            *reached = depth_first.reach(problem, meter);
            if *reached == problem.events.len() {
                return (Outcome::Linearizable { order: Vec::new() }, Method::Dive);
            }
            if let Some(stuck) = refute_in_window(problem, *reached, search, meter) {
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
            _ => map_indices(&mut outcome, |entry| ids[entry]),
        }
        (outcome, Method::WingGongLowe)
    }
}

/// Returns the operation that returns at `event`, if a preceding window proves that it cannot be linearized.
fn refute_in_window(
    problem: &KeyProblem,
    event: usize,
    search: &mut FrontierSearch,
    meter: &BudgetMeter,
) -> Option<usize> {
    // A window may be harder than the whole history: its prelude has a concurrent write per possible value.
    let meter = &mut BudgetMeter::new(meter.deadline.halfway(), meter.memory_bytes.min(WINDOW_BYTES));
    let blamed = problem.events[event] / 2;
    let mut part = KeyProblem::default();
    let lengths =
        std::iter::successors(Some(WINDOW * problem.max_concurrency.max(1)), |length| length.checked_mul(WINDOW));
    for length in lengths.take_while(|length| *length < event / 2) {
        let records = window::extract(problem, (event - length) as u32, event as u32);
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
pub(super) fn map_indices(outcome: &mut Outcome, map: impl Fn(usize) -> usize) {
    match outcome {
        Outcome::Linearizable { order } => order.iter_mut().for_each(|op| *op = map(*op)),
        Outcome::NotLinearizable { stuck } => *stuck = map(*stuck),
        Outcome::Unknown { .. } => {}
    }
}

/// A search of one key that keeps its progress and can be resumed with a new budget.
pub struct KeySearch {
    checker: KeyChecker,
    operations: Vec<Record>,
    initial: u32,
    answer: Option<KeyAnswer>,
}

impl KeySearch {
    /// Prepares the search. With `certify`, a valid result includes a linearization.
    pub fn new(history: &History, key: u32, certify: bool) -> KeySearch {
        let records = history.operations.iter().enumerate().filter(|(_, operation)| operation.key == key);
        let operations = records.map(|(id, operation)| Record::new(operation, id)).collect();
        let checker = KeyChecker::new(Deadline::after(std::time::Duration::ZERO), 0, certify);
        KeySearch { checker, operations, initial: history.initial, answer: None }
    }

    /// Searches until the key is decided or the budget runs out. The time limit starts now; the memory limit includes
    /// retained state.
    pub fn resume(&mut self, budget: &Budget) -> &KeyAnswer {
        let deadline = Deadline::after(budget.time);
        let answer = match self.answer.take() {
            None => {
                self.checker.meter = BudgetMeter::new(deadline, budget.memory_bytes);
                self.checker.problem.fill(self.initial, || self.operations.iter().copied());
                self.operations = Vec::new();
                self.checker.check()
            }
            Some(KeyAnswer { outcome: Outcome::Unknown { .. }, .. }) => {
                self.checker.resume(deadline, budget.memory_bytes)
            }
            Some(known) => known,
        };
        self.answer.insert(answer)
    }
}
