//! The list of checkers that work on any history.

use duress_checker_api::Checker;

use crate::{
    bank, comments, consensus, consistency, counters, echo, exceptions, g2, kafka, locks, long_fork, queues, sets,
    unique_ids,
};

/// Every checker of this crate that accepts imported histories, in listing order.
#[inline(never)]
pub fn all() -> &'static [&'static dyn Checker] {
    const ALL: &[&dyn Checker] = &[
        &sets::final_read::SET_FINAL,
        &sets::full::SET_FULL,
        &counters::bounds::COUNTER_BOUNDS,
        &counters::pn_counter::PN_COUNTER,
        &queues::TOTAL_QUEUE,
        &queues::EXACTLY_ONCE_QUEUE,
        &unique_ids::UNIQUE_IDS,
        &echo::ECHO,
        &consensus::CONSENSUS,
        &kafka::KAFKA,
        &bank::BANK,
        &bank::BANK_OVERDRAFT,
        &bank::BANK_BOUNDS,
        &long_fork::LONG_FORK,
        &comments::COMMENTS,
        &g2::G2,
        &locks::semaphore::SEMAPHORE,
        &locks::read_write::RW_LOCK,
        &locks::fair::MUTEX_FAIR,
        &consistency::session::READ_YOUR_WRITES,
        &consistency::session::MONOTONIC_READS,
        &consistency::session::MONOTONIC_WRITES,
        &consistency::session::WRITES_FOLLOW_READS,
        &consistency::session::SESSION,
        &consistency::causal_register::CAUSAL_REGISTER,
        &consistency::causal::CAUSAL,
        &consistency::causal::CAUSAL_PER_KEY,
        &consistency::sequential::SEQUENTIAL,
        &consistency::sequential::SEQUENTIAL_PER_KEY,
        &consistency::staleness::STALENESS,
        &exceptions::EXCEPTIONS,
    ];
    ALL
}

/// Looks up one of [`all`] by name.
pub fn named(name: &str) -> Option<&'static dyn Checker> {
    all().iter().copied().find(|checker| checker.name() == name)
}
