//! Integration tests of `duress-election`.

mod messages;
