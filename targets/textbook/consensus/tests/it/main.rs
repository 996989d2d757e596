//! Integration tests of `duress-consensus`.

mod adversary;
mod messages;
