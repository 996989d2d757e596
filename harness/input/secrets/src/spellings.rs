//! The ways in which programs, messages and printed commands spell a value.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;

/// A value of this length does not occur by coincidence, and neither does this much of a longer one.
pub(crate) const UNMISTAKABLE_BYTES: usize = 10;
/// This many characters of Base64 or hexadecimal do not occur by coincidence in the place of a value.
pub(crate) const MIN_ENCODED_CHARS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Encoding {
    /// The value itself, possibly with some characters escaped.
    Plain,
    Hexadecimal,
    /// `offset` is the position of the value in its first group of three bytes.
    Base64 {
        offset: usize,
    },
}

/// All spellings of a value. URL encoding is missing, because encoders differ too much for a list.
pub(crate) fn all(value: &str) -> BTreeSet<(String, Encoding)> {
    let mut all: BTreeSet<_> = plain(value).into_iter().map(|text| (text, Encoding::Plain)).collect();
    all.extend(base64(value));
    let hexadecimal: String = value.bytes().map(|byte| format!("{byte:02x}")).collect();
    if hexadecimal.len() >= UNMISTAKABLE_BYTES {
        all.insert((hexadecimal.to_uppercase(), Encoding::Hexadecimal));
        all.insert((hexadecimal, Encoding::Hexadecimal));
    }
    all
}

fn plain(value: &str) -> Vec<String> {
    let json = serde_json::Value::from(value).to_string();
    let mut all = vec![
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.escape_debug().to_string(),
        value.replace('\'', "''"),
        value.replace('\'', "'\\''"),
        value.replace('$', "$$"),
        value.replace(' ', "+"),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
    ];
    // Logs are masked by line.
    all.extend(value.lines().filter(|line| line.len() >= 16).map(str::to_owned));
    all.extend(as_signature(value));
    all
}

/// The characters that depend only on `value` when it is encoded as part of a longer text, such as `user:password`.
/// They differ for the three positions that its first byte can have in a group.
fn base64(value: &str) -> Vec<(String, Encoding)> {
    let mut all = Vec::new();
    for offset in 0..3 {
        let bytes = [&[0; 2][..offset], value.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;
        if own.len() >= MIN_ENCODED_CHARS {
            for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
                all.push((alphabet.encode(&bytes)[own.clone()].to_owned(), Encoding::Base64 { offset }));
            }
        }
    }
    all
}

/// The part of a value that the signature of a finding would keep, unless that is too little to recognize.
fn as_signature(value: &str) -> Option<String> {
    let words = value.split(|c: char| !c.is_alphanumeric());
    let kept: Vec<&str> = words.filter(|word| word.len() > 1 && !word.contains(char::is_numeric)).collect();
    Some(kept.join(" ")).filter(|signature| signature.len() >= UNMISTAKABLE_BYTES)
}
