//! Finds known values in a text, also where they are encoded or a message has cut them short.

use std::collections::BTreeSet;
use std::ops::Range;

use aho_corasick::AhoCorasick;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;

/// Default passwords, and words of histories and reports. They mean something else nearly everywhere they occur.
const COMMON: &str = "admin append async data default duress enqueue dequeue etcd example fail false guest info invalid \
    invoke leader local localhost main mariadb master mysql nats node pass password postgres primary rabbitmq read redis \
    register replica root secret server test token true unknown user valid write";
/// A value of this length does not occur by coincidence, and neither does this much of a longer one.
const UNMISTAKABLE_BYTES: usize = 10;
/// This much of a value is recognized next to the mark of a cut.
const MIN_CUT_BYTES: usize = 3;
/// This many characters of Base64, which stand for five bytes, do not occur by coincidence.
const MIN_BASE64_CHARS: usize = 6;
/// The marks of a cut.
const ELLIPSES: [&str; 2] = ["…", "..."];

/// Whether an occurrence of `value` in arbitrary text is likely to be that value, and not a coincidence.
pub(crate) fn is_distinctive(value: &str) -> bool {
    let min_length = if value.bytes().all(|byte| byte.is_ascii_digit()) { 6 } else { 4 };
    value.len() >= min_length && !is_common(value)
}

fn is_common(value: &str) -> bool {
    COMMON.split_whitespace().any(|word| word.eq_ignore_ascii_case(value))
}

/// Whether `text[range]` counts as an occurrence. A short value does only as a word, or directly after a flag such as `-p`.
pub(crate) fn stands_alone(text: &[u8], range: &Range<usize>) -> bool {
    let is_word = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let before = &text[..range.start];
    let follows_escape = matches!(before, [.., b'\\', b'n' | b'r' | b't']);
    let follows_flag = matches!(before, [b'-', _] | [.., b' ' | b'"' | b'\'', b'-', _]);
    let starts_word = !is_word(before.last()) || follows_escape || follows_flag;
    range.len() >= UNMISTAKABLE_BYTES || starts_word && !is_word(text.get(range.end))
}

/// The ways in which programs and printed commands spell a value.
fn spellings(value: &str) -> BTreeSet<String> {
    let json = serde_json::Value::from(value).to_string();
    let mut all = BTreeSet::from([
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.replace('\'', "''"),
        value.replace('\'', "'\\''"),
        value.replace('$', "$$"),
        value.replace(' ', "+"),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
    ]);
    // Logs are masked by line.
    all.extend(value.lines().filter(|line| line.len() >= 16).map(str::to_owned));
    all.retain(|spelling| is_distinctive(spelling));
    all
}

/// The characters that depend only on `value` when it is encoded as part of a longer text, such as `user:password`.
/// They differ for the three positions that its first byte can have in a group, so each comes with its position.
fn base64_spellings(value: &str) -> BTreeSet<(String, usize)> {
    let mut all = BTreeSet::new();
    for offset in 0..3 {
        let bytes = [&[0; 2][..offset], value.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;
        if own.len() >= MIN_BASE64_CHARS {
            all.extend(
                [STANDARD_NO_PAD, URL_SAFE_NO_PAD]
                    .map(|alphabet| (alphabet.encode(&bytes)[own.clone()].to_owned(), offset)),
            );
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

/// One spelling of a value.
struct Needle {
    text: String,
    /// The index of the value.
    index: usize,
    /// For Base64, the position of the value in its first group of three bytes.
    base64_offset: Option<usize>,
}

/// Searches for many values at once.
pub(crate) struct Finder {
    needles: Vec<Needle>,
    /// Finds the first [`UNMISTAKABLE_BYTES`] of each needle.
    starts: AhoCorasick,
}

impl Finder {
    /// A search for those `values` that are distinctive.
    pub(crate) fn new<'a>(values: impl Iterator<Item = &'a str>) -> Finder {
        let mut needles = Vec::new();
        for (index, value) in values.enumerate().filter(|(_, value)| is_distinctive(value)) {
            let mut plain = spellings(value);
            plain.extend(as_signature(value));
            needles.extend(plain.into_iter().map(|text| Needle { text, index, base64_offset: None }));
            needles.extend(base64_spellings(value).into_iter().map(|(text, offset)| Needle {
                text,
                index,
                base64_offset: Some(offset),
            }));
        }
        let starts = needles.iter().map(|needle| &needle.text.as_bytes()[..needle.text.len().min(UNMISTAKABLE_BYTES)]);
        let starts = AhoCorasick::new(starts).expect("bounded inputs have far fewer than 2^31 bytes of values");
        Finder { needles, starts }
    }

    /// The place of each whole or partial occurrence, and the index of its value. Places may overlap.
    pub(crate) fn find(&self, text: &str) -> Vec<(Range<usize>, usize)> {
        let mut found = self.find_encoded(text, true);
        if !self.needles.is_empty() {
            for (at, mark) in ELLIPSES.iter().flat_map(|mark| text.match_indices(mark)) {
                found.extend(self.next_to_cut(text.as_bytes(), at..at + mark.len()));
            }
        }
        found.retain(|(range, _)| text.get(range.clone()).is_some());
        found
    }

    /// Like [`Finder::find`], without the values that are cut short.
    pub(crate) fn find_whole(&self, text: &str) -> Vec<(Range<usize>, usize)> {
        let mut found = self.find_encoded(text, false);
        found.retain(|(range, _)| text.get(range.clone()).is_some());
        found
    }

    fn find_encoded(&self, text: &str, accepts_cut: bool) -> Vec<(Range<usize>, usize)> {
        let mut found = self.find_literal(text.as_bytes(), accepts_cut);
        if !self.needles.is_empty() && text.contains('%') {
            let (decoded, offsets) = percent_decoded(text.as_bytes());
            for (range, index) in self.find_literal(&decoded, accepts_cut) {
                found.push((offsets[range.start]..offsets[range.end], index));
            }
        }
        found
    }

    fn find_literal(&self, text: &[u8], accepts_cut: bool) -> Vec<(Range<usize>, usize)> {
        let mut found = Vec::new();
        for hit in self.starts.find_overlapping_iter(text) {
            let needle = &self.needles[hit.pattern().as_usize()];
            let value = needle.text.as_bytes();
            let length = value.iter().zip(&text[hit.start()..]).take_while(|(one, other)| one == other).count();
            let range = hit.start()..hit.start() + length;
            if length < value.len() && !(accepts_cut && is_cut(value, length, &text[range.end..])) {
                continue;
            }
            if let Some(offset) = needle.base64_offset {
                found.push((with_edges(text, range, offset), needle.index));
            } else if stands_alone(text, &range) {
                found.push((range, needle.index));
            }
        }
        found
    }

    /// The starts of values before the `mark` of a cut, and their ends after it.
    fn next_to_cut(&self, text: &[u8], mark: Range<usize>) -> Vec<(Range<usize>, usize)> {
        let mut found = Vec::new();
        // Test runners print long rows of dots.
        let is_text = |byte: Option<&u8>| byte.is_some_and(|byte| *byte != b'.' && !byte.is_ascii_whitespace());
        let follows_text = is_text(text[..mark.start].last());
        let precedes_text = is_text(text.get(mark.end));
        if !follows_text && !precedes_text {
            return found;
        }
        for Needle { text: value, index, base64_offset } in &self.needles {
            let value = value.as_bytes();
            // The start of a path is another path.
            if value.starts_with(b"/") {
                continue;
            }
            // Longer starts are found without a mark.
            let mut lengths = (MIN_CUT_BYTES..value.len().min(UNMISTAKABLE_BYTES)).rev();
            let start = lengths.find(|length| follows_text && text[..mark.start].ends_with(&value[..*length]));
            let mut lengths = (MIN_CUT_BYTES..if precedes_text { value.len() } else { 0 }).rev();
            let end = lengths.find(|length| text[mark.end..].starts_with(&value[value.len() - length..]));
            let start = start.map(|length| mark.start - length..mark.start);
            for range in start.into_iter().chain(end.map(|length| mark.end..mark.end + length)) {
                let is_part =
                    if base64_offset.is_some() { range.len() >= MIN_BASE64_CHARS } else { stands_alone(text, &range) };
                if is_part && !is_common(&String::from_utf8_lossy(&text[range.clone()])) {
                    found.push((range, *index));
                }
            }
        }
        found
    }
}

/// Whether the first `length` bytes of `value`, followed by `rest`, are that value cut short and not another word.
fn is_cut(value: &[u8], length: usize, rest: &[u8]) -> bool {
    let is_marked =
        rest.is_empty() || rest[0] == b'\n' || ELLIPSES.iter().any(|mark| rest.starts_with(mark.as_bytes()));
    // `production` is a word of its own, although `production-db-7` starts with it.
    let is_word = value[..length].iter().all(u8::is_ascii_lowercase) && !value[length].is_ascii_lowercase();
    // The start of a path is another path.
    !value.starts_with(b"/") && (is_marked || !rest[0].is_ascii_alphanumeric() && !is_word)
}

/// Extends a range of Base64 by the characters that have some bits of the value, and by the padding.
fn with_edges(text: &[u8], mut range: Range<usize>, offset: usize) -> Range<usize> {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte);
    range.start -= usize::from(offset > 0 && text[..range.start].last().is_some_and(is_digit));
    range.end += usize::from(text.get(range.end).is_some_and(is_digit));
    range.end += text[range.end..].iter().take(2).take_while(|byte| **byte == b'=').count();
    range
}

/// A text without its `%XX` escapes, and the original offset of each byte and of the end. Encoders differ in the
/// characters that they escape and in the case of the digits, so no list of encoded spellings would be complete.
fn percent_decoded(text: &[u8]) -> (Vec<u8>, Vec<usize>) {
    let digit = |at: usize| char::from(*text.get(at)?).to_digit(16);
    let (mut decoded, mut offsets, mut at) = (Vec::new(), vec![0], 0);
    while at < text.len() {
        if let (b'%', Some(high), Some(low)) = (text[at], digit(at + 1), digit(at + 2)) {
            decoded.push((high * 16 + low) as u8);
            at += 3;
        } else {
            decoded.push(text[at]);
            at += 1;
        }
        offsets.push(at);
    }
    (decoded, offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of overlapping occurrences, a mask replaces the longest.
    fn longest(finder: &Finder, text: &str) -> Option<Range<usize>> {
        finder.find(text).into_iter().map(|(range, _)| range).max_by_key(Range::len)
    }

    #[test]
    fn values_are_found_in_every_encoding_and_when_cut_short() {
        let finder = Finder::new(["p@ss/wörd 1", "heron", "production-db-7", "sk7Qw2Lm9Xc4Vb8N"].into_iter());
        for (text, expected) in [
            ("é?x=p%40ss%2Fw%C3%B6rd%201&y", Some("p%40ss%2Fw%C3%B6rd%201")),
            ("p%40ss/w%c3%b6rd+1", Some("p%40ss/w%c3%b6rd+1")),
            ("ends with: p@ss/wörd…", Some("p@ss/wörd")),
            ("p@ss/wörds", None),
            ("sqlcmd -Pheron", Some("heron")),
            ("me%3Aheron%40db", Some("heron")),
            ("100% herons %", None),
            ("bad key 'sk7Qw2Lm9Xc4' in line 3", Some("sk7Qw2Lm9Xc4")),
            ("bad key sk7Q…`", Some("sk7Q")),
            ("…4Vb8N was refused", Some("4Vb8N")),
            ("in production, task7Q...", None),
            ("Basic YXBwOmhlcm9u", Some("mhlcm9u")),
        ] {
            assert_eq!(longest(&finder, text).map(|range| &text[range]), expected, "{text}");
        }
    }

    #[test]
    fn base64_is_found_at_every_offset_and_in_both_alphabets() {
        let value = "w@lrus?>~tusk";
        let finder = Finder::new([value].into_iter());
        for before in ["", "a", "me", "me:"] {
            for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
                let text = alphabet.encode(format!("{before}{value}"));
                assert_eq!(longest(&finder, &text), Some(before.len() * 8 / 6..text.len()), "{text}");
            }
        }
    }
}
