//! Integration tests of `duress-rpc`.

mod duplicates;
