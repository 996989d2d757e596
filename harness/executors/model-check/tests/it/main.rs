//! Integration tests of `duress-model-check`.

mod check;
mod explorer;
mod support;
