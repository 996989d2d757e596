//! Bounded reading of untrusted YAML. Every YAML file that Duress reads passes through this crate.
//!
//! Aliases let a short file stand for a huge one, and deep nesting overflows the stack of whatever walks the result.
//! [`Limits`] therefore apply to the document with its aliases expanded, and are checked before it is built.
//!
//! [`Reader`] builds a tree of [`Node`]s that know their locations. [`from_str`] serves readers that use serde.

mod error;
mod event;
mod libyaml;
mod meter;
mod node;
mod reader;
mod saphyr;
mod spaces;
#[cfg(test)]
mod tests;

use std::collections::HashSet;

use serde::de::{DeserializeOwned, Error as _};

pub use error::{Error, ErrorKind};
use event::EventKind;
pub use event::{Dialect, Limits, MAX_DEPTH, Position, Span};
pub use node::{Entry, Node, Value};
pub use reader::Reader;
pub use spaces::misplaced_space;

/// Deserializes one document within [`Limits::DEFAULT`].
///
/// # Errors
/// If the text is not YAML, exceeds a limit or does not match `T`. The message includes the line.
pub fn from_str<T: DeserializeOwned>(text: &str) -> serde_yaml::Result<T> {
    let read = check(text).map_err(serde_yaml::Error::custom);
    let read = read.and_then(|()| serde_yaml::from_str(event::without_bom(text)));
    read.map_err(|error| misplaced_space(text, Dialect::Compose).map_or(error, serde_yaml::Error::custom))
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

/// Checks that `serde_yaml` can read `text` within the limits.
fn check(text: &str) -> Result<(), Error> {
    let mut anchors = HashSet::new();
    let mut has_redefinition = false;
    for event in meter::events(text, Dialect::Compose, Limits::DEFAULT) {
        let event = event?;
        if event.kind == EventKind::DocumentStart {
            anchors.clear();
        }
        let Some(anchor) = event.anchor else { continue };
        // serde_yaml would give this anchor the number of the redefined one, and expand aliases to the wrong value.
        if has_redefinition {
            return Err(Error::new(event.span, ErrorKind::Syntax("an earlier anchor's name is not unique".into())));
        }
        has_redefinition = !anchors.insert(anchor);
    }
    Ok(())
}
