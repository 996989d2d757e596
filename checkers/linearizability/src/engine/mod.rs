//! The linearizability engine for read/write and CAS registers.
//!
//! Linearizability is local (Herlihy and Wing, TOPLAS 1990, §3.3), so each key is checked separately with the cheapest
//! sound method:
//!
//! 1. Direct refutation, if an observed value cannot have been written.
//! 2. Zones, if every value is written at most once and there is no CAS.
//! 3. A heuristic depth-first search for one linearization.
//! 4. A forward search over configurations: first of the events just before the point where step 3 stopped, then of all
//!    events.
//!
//! [`crate::search::wgl`] is the test oracle, and the fallback when the concurrency exceeds the mask width.
//!
//! [`KeySearch`] resumes a search with a new budget, and [`online`] checks a growing history. On request, a valid
//! result includes a linearization, which [`verify`] checks independently of the search.

mod antichain;
mod certificate;
mod depth_first;
mod frontier;
mod history;
mod incremental;
mod key_search;
mod mask;
pub mod online;
mod pending;
mod prepare;
mod search;
mod segments;
mod sort;
mod values;
pub mod verify;
mod window;
mod zones;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use duress_checker_api::{Budget, Deadline, Limit, RegisterOp};

use self::key_search::{KeyChecker, map_indices};
use self::sort::PARALLEL_THRESHOLD;
use crate::models::register::{Register, RegisterRet};
use crate::search::{Entry, Outcome, wgl};

pub use self::key_search::KeySearch;
pub use duress_core::history::registers::{Action, History, Operation, PENDING};

/// The method that decided a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Method {
    /// A value was observed before any operation could have written it.
    Refutation,
    /// The zones of Gibbons and Korach.
    Zones,
    /// The heuristic depth-first search.
    Dive,
    /// A forward search of the events just before the depth-first search's failure.
    Window,
    /// The forward search over configurations.
    Configurations,
    /// Wing, Gong and Lowe's search.
    WingGongLowe,
}

/// The result for one key. Operations are identified by their index in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyAnswer {
    /// The verdict. The order in [`Outcome::Linearizable`] is empty unless certificates were requested.
    pub outcome: Outcome,
    /// The deciding method.
    pub method: Method,
    /// How many of the key's operations returned.
    pub completed: usize,
}

/// Each parallel search gets this fraction of the memory; a key that needs more continues alone. Fixed so that results
/// do not depend on the thread count.
const MEMORY_SHARES: usize = 32;

/// The number of out-of-memory searches kept for resumption. The others restart.
const MAX_PARKED: usize = 4;

/// The maximum number of operations that can be indexed.
const MAX_OPERATIONS: usize = 1 << 30;

/// Checks every key and returns the results in key order. With `certify`, valid results include a linearization, which
/// costs memory. More than 2³⁰ operations exceed any budget.
pub fn check(history: &History, budget: &Budget, certify: bool) -> Vec<KeyAnswer> {
    let deadline = Deadline::after(budget.time);
    let count = history.operations.len();
    if count > MAX_OPERATIONS {
        let outcome = Outcome::Unknown { valid_up_to: 0, limit: Limit::Memory };
        let answer = KeyAnswer { outcome, method: Method::Configurations, completed: 0 };
        return vec![answer; history.keys as usize];
    }
    if history.keys == 1 && !certify && count > 2 * segments::MIN_LENGTH {
        return vec![segments::check(history, segments::MIN_LENGTH, deadline, budget.memory_bytes)];
    }
    if history.keys == 1 {
        let mut checker = KeyChecker::new(deadline, budget.memory_bytes, certify);
        return vec![checker.operations(history.initial, &history.operations)];
    }
    let sorted = sort::by_key(history);
    let largest_first = sorted.largest_first(history.keys);
    let next = AtomicUsize::new(0);
    let parked = Mutex::new(BTreeMap::new());
    let share = budget.memory_bytes / MEMORY_SHARES;
    let work = || {
        let mut checker = KeyChecker::new(deadline, share, certify);
        let mut answers = Vec::new();
        while let Some(key) = largest_first.get(next.fetch_add(1, Ordering::Relaxed)) {
            let answer = checker.key(history.initial, &sorted, *key);
            if needs_memory(&answer)
                && let Ok(mut parked) = parked.lock()
                && parked.len() < MAX_PARKED
            {
                parked.insert(*key, std::mem::replace(&mut checker, KeyChecker::new(deadline, share, certify)));
            }
            answers.push((*key, answer));
        }
        answers
    };
    let mut answers: Vec<(u32, KeyAnswer)> =
        if count < PARALLEL_THRESHOLD { work() } else { rayon::broadcast(|_| work()).into_iter().flatten().collect() };
    answers.sort_by_key(|(key, _)| *key);
    let mut parked = parked.into_inner().unwrap_or_default();
    // Parked searches keep their memory shares.
    let solo_memory = budget.memory_bytes - share * MAX_PARKED;
    let mut checker = KeyChecker::new(deadline, solo_memory, certify);
    let retry = |(key, answer): (u32, KeyAnswer)| match parked.remove(&key) {
        Some(mut parked) => parked.resume(deadline, solo_memory),
        None if needs_memory(&answer) => checker.key(history.initial, &sorted, key),
        None => answer,
    };
    answers.into_iter().map(retry).collect()
}

fn needs_memory(answer: &KeyAnswer) -> bool {
    matches!(answer.outcome, Outcome::Unknown { limit: Limit::Memory, .. })
}

/// Equivalent to [`wgl::search`] for one register, but uses the cheapest method.
pub fn search(initial: u32, entries: &[Entry<RegisterOp<u32>, RegisterRet<u32>>], budget: &Budget) -> Outcome {
    search_until(initial, entries, Deadline::after(budget.time), budget.memory_bytes, true)
}

pub(crate) fn search_until(
    initial: u32,
    entries: &[Entry<RegisterOp<u32>, RegisterRet<u32>>],
    deadline: Deadline,
    memory_bytes: usize,
    certify: bool,
) -> Outcome {
    let Some((history, ids)) = history::from_entries(initial, entries) else {
        return wgl::search_until(Register(initial), entries, deadline, memory_bytes);
    };
    let mut checker = KeyChecker::new(deadline, memory_bytes, certify);
    let mut outcome = checker.operations(initial, &history.operations).outcome;
    map_indices(&mut outcome, |op| ids[op]);
    outcome
}
