//! The seeds of generated tests.

use std::ops::Range;

/// The range in `DURESS_ORACLE_SEEDS`, or else `default`.
pub(crate) fn oracle_seeds(default: Range<u64>) -> Range<u64> {
    let Ok(chosen) = std::env::var("DURESS_ORACLE_SEEDS") else { return default };
    let (first, end) = chosen.split_once("..").expect("a range such as 0..2000");
    first.parse().unwrap()..end.parse().unwrap()
}
