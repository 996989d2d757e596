//! Shortens text that is too long for a message.
//!
//! Programs print secrets, and the controller and the checkers that quote them do not know those. So every cut gets one
//! mark directly beside the text that remains, and the mask hides any part of a secret that touches the mark.

use std::borrow::Cow;

/// Stands for the text that was cut off.
pub const CUT_MARK: &str = "…";

/// The first `max_chars` characters of a text, and the [`CUT_MARK`] if it has more.
pub fn shorten(text: &str, max_chars: usize) -> Cow<'_, str> {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}{CUT_MARK}", &text[..end]).into(),
        None => text.into(),
    }
}
