//! Agreement as it is taught: several clients propose values for one thing, and whoever asks is told the same one.
//!
//! | target | how | it stands | it needs |
//! |---|---|---|---|
//! | [`synod`] | single-decree Paxos, its roles on nodes of their own | any delay, loss and crash | a majority of acceptors, a learner, a proposer |
//! | [`ben_or`] | rounds of votes, and a coin where they are split | the same, but for lasting losses | a majority; and luck, which comes soon |
//! | [`generals`] | orders that are passed on, with or without signatures | liars | rounds whose length everybody keeps |
//! | [`pbft`] | a quorum is told the same, and a quorum knows it; who leads badly is replaced | liars, any delay, loss and crash | more than two thirds that are loyal and there |
//! | [`two_generals`] | acknowledgements of acknowledgements | nothing: a lost message is enough | – |
//!
//! Clients ask all of them in the same words, as the workload `consensus` does: [`api`].

pub mod api;
pub mod ben_or;
pub mod generals;
pub mod pbft;
pub mod synod;
pub mod two_generals;
mod waiting;
