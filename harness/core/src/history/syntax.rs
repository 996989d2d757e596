//! The EDN and JSON parser behind [`Value`](super::Value), for readers of history formats.

pub use super::value::edn::{MAX_DEPTH, MAX_DIGITS, Parser, SyntaxError, is_token, quote, unclosed};
pub use super::value::number::number;
pub use super::value::wide::{from_exact_json, unescape_wide_integers};
