//! Bounded reading of untrusted YAML. Every YAML file that Duress reads passes through this crate.
//!
//! Aliases let a short file stand for a huge one, and deep nesting overflows the stack of whatever walks the result.
//! [`Limits`] therefore apply to the document with its aliases expanded, and are checked before it is built.
//!
//! [`from_str`] and [`check`] serve readers that use serde. [`events`] serves readers that need the position and
//! quoting style of every value.

mod events;
mod measure;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::de::{DeserializeOwned, Error as _};

pub use events::{EventError, events};
pub use measure::{check, nested_too_deep};
pub use saphyr_parser::{Event, ScalarStyle, Span};

/// The most levels of lists and maps in any document.
pub const MAX_DEPTH: usize = 64;

/// Limits on the size of a file with its aliases expanded.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The most scalars, lists and maps. Keys count.
    pub values: usize,
    /// The most text in all scalars, in MiB.
    pub text_mib: usize,
}

impl Limits {
    /// Enough for the largest repro files and suites.
    pub const DEFAULT: Limits = Limits { values: 400_000, text_mib: 16 };

    fn admit(self, size: Size) -> Result<(), Exceeded> {
        match size.values <= self.values && size.bytes <= self.text_mib << 20 {
            true => Ok(()),
            false => Err(Exceeded::Size(self)),
        }
    }
}

/// The quantities that [`Limits`] bound.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
}

/// The limit that a document exceeds.
#[derive(Clone, Copy, Debug)]
pub enum Exceeded {
    /// [`MAX_DEPTH`].
    Depth,
    /// The number of values or the amount of text.
    Size(Limits),
    /// An alias refers to a list or map that contains it, so the expansion is infinite.
    Cycle,
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exceeded::Depth => write!(f, "lists and maps are nested deeper than {MAX_DEPTH} levels"),
            Exceeded::Size(Limits { values, text_mib }) => {
                write!(f, "the file has more than {values} values or {text_mib} MiB with its aliases expanded")
            }
            Exceeded::Cycle => f.write_str("an alias refers to a value that contains it"),
        }
    }
}

/// Deserializes one document within [`Limits::DEFAULT`].
///
/// # Errors
/// If the text is not YAML, exceeds a limit or does not match `T`. The message includes the line.
pub fn from_str<T: DeserializeOwned>(text: &str) -> serde_yaml::Result<T> {
    let text = without_bom(text);
    check(text, Limits::DEFAULT)?;
    serde_yaml::from_str(text)
}

/// [`from_str`] for the bytes of a file.
///
/// # Errors
/// Also if the bytes are not UTF-8.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> serde_yaml::Result<T> {
    from_str(std::str::from_utf8(bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        serde_yaml::Error::custom(format!("the text is not UTF-8 at line {line}"))
    })?)
}

fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}
