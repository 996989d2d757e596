//! Consistency models for registers that are weaker than linearizability.

pub(crate) mod causal;
pub(crate) mod causal_register;
mod order;
mod search;
pub(crate) mod sequential;
pub(crate) mod session;
pub(crate) mod staleness;
mod versions;
