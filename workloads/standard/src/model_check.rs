//! Keys and values of the minimal workloads that the model checker runs.

use smol_str::{SmolStr, format_smolstr};

/// The single key.
pub(crate) const KEY: &str = "x";

/// A unique value for an operation: a letter, with a number after the first 26.
pub(crate) fn letter(number: usize) -> SmolStr {
    let letter = char::from(b'a' + (number % 26) as u8);
    if number < 26 { format_smolstr!("{letter}") } else { format_smolstr!("{letter}{}", number / 26) }
}
