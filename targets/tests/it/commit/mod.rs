//! Tests of `duress-commit`.

mod messages;
mod paxos;
