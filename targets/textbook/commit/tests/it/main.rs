//! Integration tests of `duress-commit`.

mod messages;
mod paxos;
