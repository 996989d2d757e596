//! Finds known values in a text, also where they are encoded or cut short.

use std::ops::Range;
use std::path::Path;

use aho_corasick::AhoCorasick;
use duress_core::text::CUT_MARK;

use crate::spellings::{self, Encoding, MIN_ENCODED_CHARS, UNMISTAKABLE_BYTES};

/// Default passwords, and words of histories and reports. They mean something else nearly everywhere they occur.
const COMMON: &str = "admin append async data default duress enqueue dequeue etcd example fail false guest info invalid \
    invoke leader local localhost main mariadb master mysql nats node pass password postgres primary rabbitmq read redis \
    register replica root secret server test token true unknown user valid write";
/// The mark with which programs show a cut. It also ends many of their sentences.
const DOTS: &str = "...";
/// A shorter part of a value is too often a coincidence, unless it is all that Duress has left of a word.
const MIN_PART_BYTES: usize = 3;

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

/// The place of an occurrence, and the index of its value.
type Occurrence = (Range<usize>, usize);

/// One spelling of a value.
struct Needle {
    text: String,
    /// The index of the value.
    index: usize,
    encoding: Encoding,
    /// A part of a path is another path, and no trace of this one.
    is_path: bool,
}

impl Needle {
    /// Whether the first `length` bytes, followed by `rest`, are this value cut short and not another word.
    fn is_cut_after(&self, length: usize, rest: &[u8]) -> bool {
        let (start, lost) = self.text.as_bytes().split_at(length);
        let is_marked = [CUT_MARK, DOTS, "\n"].iter().any(|mark| rest.starts_with(mark.as_bytes()));
        let Some(next) = rest.first().filter(|_| !is_marked) else { return true };
        !next.is_ascii_alphanumeric() && !is_own_word(start, lost[0])
    }

    /// Whether the last `length` bytes, which follow `before`, are the rest of this value and not another word.
    fn is_cut_before(&self, length: usize, before: &[u8]) -> bool {
        let (lost, end) = self.text.as_bytes().split_at(self.text.len() - length);
        let is_marked = [CUT_MARK, DOTS].iter().any(|mark| before.ends_with(mark.as_bytes()));
        is_marked || !before.last().is_some_and(u8::is_ascii_alphanumeric) && !is_own_word(end, lost[lost.len() - 1])
    }

    /// Whether `text[part]`, which equals an end of this value and touches the `mark` of a cut, comes from the value.
    fn is_source_of(&self, text: &[u8], part: &Range<usize>, mark: &str) -> bool {
        if self.encoding != Encoding::Plain {
            return part.len() >= MIN_ENCODED_CHARS;
        }
        let is_long = part.len() >= MIN_PART_BYTES;
        if mark == CUT_MARK {
            return is_long || stands_alone(text, part);
        }
        is_long && stands_alone(text, part) && !is_common(&String::from_utf8_lossy(&text[part.clone()]))
    }
}

/// Whether a part of a value is a word of its own, as `production` is in `production-db-7`.
fn is_own_word(part: &[u8], neighbour: u8) -> bool {
    part.iter().all(u8::is_ascii_lowercase) && !neighbour.is_ascii_lowercase()
}

/// Searches for many values at once.
pub(crate) struct Finder {
    needles: Vec<Needle>,
    /// Finds the first [`UNMISTAKABLE_BYTES`] of each needle, and with the further patterns the last ones.
    ends: AhoCorasick,
}

impl Finder {
    /// A search for those `values` that are distinctive.
    pub(crate) fn new<'a>(values: impl Iterator<Item = &'a str>) -> Finder {
        let mut needles = Vec::new();
        for (index, value) in values.enumerate().filter(|(_, value)| is_distinctive(value)) {
            let spellings = spellings::all(value).into_iter().filter(|(text, _)| is_distinctive(text));
            // A key in Base64 may start with a slash too.
            let is_path = value.starts_with('/') && Path::new(value).exists();
            needles.extend(spellings.map(|(text, encoding)| Needle { text, index, encoding, is_path }));
        }
        let texts = needles.iter().map(|needle| needle.text.as_bytes());
        let firsts = texts.clone().map(|text| &text[..text.len().min(UNMISTAKABLE_BYTES)]);
        let duration = texts.map(|text| &text[text.len().saturating_sub(UNMISTAKABLE_BYTES)..]);
        let ends =
            AhoCorasick::new(firsts.chain(duration)).expect("bounded inputs have far fewer than 2^31 bytes of values");
        Finder { needles, ends }
    }

    /// All whole or partial occurrences. They may overlap.
    pub(crate) fn find(&self, text: &str) -> Vec<Occurrence> {
        self.search_decoded(text, |text| [self.by_ends(text, true), self.beside_marks(text)].concat())
    }

    /// Like [`Finder::find`], without the values that are cut short.
    pub(crate) fn find_whole(&self, text: &str) -> Vec<Occurrence> {
        self.search_decoded(text, |text| self.by_ends(text, false))
    }

    /// Searches a text as it is, and without its URL encoding.
    fn search_decoded(&self, text: &str, search: impl Fn(&[u8]) -> Vec<Occurrence>) -> Vec<Occurrence> {
        if self.needles.is_empty() {
            return Vec::new();
        }
        let mut found = search(text.as_bytes());
        if text.contains('%') {
            let (decoded, offsets) = percent_decoded(text.as_bytes());
            for (range, index) in search(&decoded) {
                found.push((offsets[range.start]..offsets[range.end], index));
            }
        }
        found.retain(|(range, _)| text.get(range.clone()).is_some());
        found
    }

    /// The occurrences that have one of the unmistakable ends of their value.
    fn by_ends(&self, text: &[u8], accepts_cut: bool) -> Vec<Occurrence> {
        let mut found = Vec::new();
        for hit in self.ends.find_overlapping_iter(text) {
            let needle = &self.needles[hit.pattern().as_usize() % self.needles.len()];
            let value = needle.text.as_bytes();
            let may_be_cut = accepts_cut && !needle.is_path;
            let range = if hit.pattern().as_usize() < self.needles.len() {
                let length = common_length(value.iter(), text[hit.start()..].iter());
                let end = hit.start() + length;
                (length == value.len() || may_be_cut && needle.is_cut_after(length, &text[end..]))
                    .then_some(hit.start()..end)
            } else {
                let length = common_length(value.iter().rev(), text[..hit.end()].iter().rev());
                let start = hit.end() - length;
                (length < value.len() && may_be_cut && needle.is_cut_before(length, &text[..start]))
                    .then_some(start..hit.end())
            };
            match (range, needle.encoding) {
                (Some(range), Encoding::Base64 { offset }) => {
                    found.push((with_edges(text, range, offset), needle.index))
                }
                (Some(range), _) if stands_alone(text, &range) => found.push((range, needle.index)),
                _ => {}
            }
        }
        found
    }

    /// The starts of values before the mark of a cut, and their ends after one.
    fn beside_marks(&self, text: &[u8]) -> Vec<Occurrence> {
        let mut found = Vec::new();
        for mark in [CUT_MARK, DOTS] {
            for at in memchr::memmem::find_iter(text, mark) {
                let before = &text[..at];
                let after = &text[at + mark.len()..];
                // Test runners print long rows of dots.
                if before.ends_with(b".") && after.starts_with(b".") {
                    continue;
                }
                for needle in self.needles.iter().filter(|needle| !needle.is_path) {
                    let value = needle.text.as_bytes();
                    // Longer parts are found without a mark.
                    let lengths = (1..value.len().min(UNMISTAKABLE_BYTES)).rev();
                    let start = lengths.clone().find(|length| before.ends_with(&value[..*length]));
                    let end = lengths.clone().find(|length| after.starts_with(&value[value.len() - length..]));
                    let start = start.map(|length| at - length..at);
                    let end = end.map(|length| at + mark.len()..at + mark.len() + length);
                    let parts = start.into_iter().chain(end).filter(|part| needle.is_source_of(text, part, mark));
                    found.extend(parts.map(|part| (part, needle.index)));
                }
            }
        }
        found
    }
}

fn common_length<'a>(one: impl Iterator<Item = &'a u8>, other: impl Iterator<Item = &'a u8>) -> usize {
    one.zip(other).take_while(|(one, other)| one == other).count()
}

/// Extends a range of Base64 by the characters that have some bits of the value, and by the padding.
fn with_edges(text: &[u8], mut range: Range<usize>, offset: usize) -> Range<usize> {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte);
    range.start -= usize::from(offset > 0 && text[..range.start].last().is_some_and(is_digit));
    range.end += usize::from(text.get(range.end).is_some_and(is_digit));
    range.end += text[range.end..].iter().take(2).take_while(|byte| **byte == b'=').count();
    range
}

/// A text without its `%XX` escapes, and the original offset of each byte and of the end. An escape that a cut has split
/// belongs to the byte before it.
fn percent_decoded(text: &[u8]) -> (Vec<u8>, Vec<usize>) {
    let digit = |at: usize| char::from(*text.get(at)?).to_digit(16);
    let mut decoded = Vec::new();
    let mut offsets = vec![0];
    let mut at = 0;
    while at < text.len() {
        let split_escape_end = at + 1 + usize::from(digit(at + 1).is_some());
        if let (b'%', Some(high), Some(low)) = (text[at], digit(at + 1), digit(at + 2)) {
            decoded.push((high * 16 + low) as u8);
            at += 3;
        } else if text[at] == b'%' && text[split_escape_end..].starts_with(CUT_MARK.as_bytes()) {
            offsets.pop();
            at = split_escape_end;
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
    use base64::Engine;
    use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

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
            ("bad key s…", Some("s")),
            ("loading keys…", None),
            ("stderr: 2Lm9Xc4Vb8N was refused", Some("2Lm9Xc4Vb8N")),
            ("0x6865726F6E00", Some("6865726F6E")),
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
