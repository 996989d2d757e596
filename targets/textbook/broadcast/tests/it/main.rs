//! Integration tests of `duress-broadcast`.

mod order;
