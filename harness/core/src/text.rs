//! Shortens text that is too long for a message.
//!
//! Programs print secrets, and the controller and the checkers that quote them do not know those. So every cut gets one
//! mark directly beside the text that remains, and the mask hides any part of a secret that touches the mark.

use std::borrow::Cow;
use std::io::Read;

use encoding_rs_io::DecodeReaderBytesBuilder;

/// Stands for the text that was cut off.
pub const CUT_MARK: &str = "…";

/// The first `max_chars` characters of a text, and the [`CUT_MARK`] if it has more.
pub fn shorten(text: &str, max_chars: usize) -> Cow<'_, str> {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}{CUT_MARK}", &text[..end]).into(),
        None => text.into(),
    }
}

/// The bytes of a text file as UTF-8. A byte order mark selects UTF-16, and is removed. Other bytes pass unchanged, so the
/// caller can locate an invalid one.
pub fn as_utf8(file: impl Read) -> impl Read {
    DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(file)
}

/// [`as_utf8`] for a whole file.
pub fn to_utf8(file: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(file.len());
    as_utf8(file).read_to_end(&mut text).expect("reading from memory cannot fail");
    text
}
