//! Tests of `duress-consensus`.

mod adversary;
mod messages;
