//! Turns a file, directory or pipe into UTF-8 text: decompression, decoding and a sliding window.

mod compressed;
pub(crate) mod directory;
pub(crate) mod source;
mod xz;

use std::io::Read;

use crate::{Options, ReadError};

/// The text of a file or pipe, however it is compressed.
pub(crate) fn open<'r>(from: Box<dyn Read + 'r>, options: &Options) -> Result<Box<dyn Read + 'r>, ReadError> {
    let unreadable = |error| ReadError { line: 0, column: 0, message: format!("cannot read the history: {error}") };
    compressed::open(from, options.max_bytes).map_err(unreadable)
}
