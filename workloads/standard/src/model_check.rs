//! Keys and values of the minimal workloads that the model checker runs.

use smol_str::{SmolStr, format_smolstr};

/// The thing that everything is about.
pub(crate) const THING: &str = "x";

/// A value that no other operation has: a letter, as long as there are some.
pub(crate) fn letter(number: usize) -> SmolStr {
    let letter = char::from(b'a' + (number % 26) as u8);
    if number < 26 { format_smolstr!("{letter}") } else { format_smolstr!("{letter}{}", number / 26) }
}
