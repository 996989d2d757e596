//! Finds known values in a text, also where a URL encodes them or a message has cut them short.

use std::collections::BTreeSet;
use std::ops::Range;

use aho_corasick::AhoCorasick;
use percent_encoding::percent_decode_str;

/// Default passwords, and words of histories and reports. They mean something else nearly everywhere they occur.
const COMMON: &str = "admin append async data default duress enqueue dequeue etcd example fail false guest info invalid \
    invoke leader local localhost main mariadb master mysql nats node pass password postgres primary rabbitmq read redis \
    register replica root secret server test token true unknown user valid write";
/// A value of this length does not occur by coincidence, and neither does this much of a longer one.
const UNMISTAKABLE_BYTES: usize = 10;

/// Whether an occurrence of `value` in arbitrary text is likely to be that value, and not a coincidence.
pub(crate) fn is_distinctive(value: &str) -> bool {
    let min_length = if value.bytes().all(|byte| byte.is_ascii_digit()) { 6 } else { 4 };
    value.len() >= min_length && !COMMON.split_whitespace().any(|word| word.eq_ignore_ascii_case(value))
}

/// Whether `text[range]` counts as an occurrence. A short value does only as a word, or directly after a flag such as `-p`.
pub(crate) fn stands_alone(text: &[u8], range: &Range<usize>) -> bool {
    let is_word = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let before = &text[..range.start];
    let starts_word = !is_word(before.last()) || matches!(before, [b'-', _] | [.., b' ' | b'"' | b'\'', b'-', _]);
    range.len() >= UNMISTAKABLE_BYTES || starts_word && !is_word(text.get(range.end))
}

/// The ways in which programs and printed commands spell a value.
pub(crate) fn spellings(value: &str) -> BTreeSet<String> {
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

/// The part of a value that the signature of a finding would keep, unless that is too little to recognize.
pub(crate) fn as_signature(value: &str) -> Option<String> {
    let words = value.split(|c: char| !c.is_alphanumeric());
    let kept: Vec<&str> = words.filter(|word| word.len() > 1 && !word.contains(char::is_numeric)).collect();
    Some(kept.join(" ")).filter(|signature| signature.len() >= UNMISTAKABLE_BYTES)
}

/// Searches for many values at once.
pub(crate) struct Finder {
    values: Vec<String>,
    /// Finds the first [`UNMISTAKABLE_BYTES`] of each value.
    starts: AhoCorasick,
}

impl Finder {
    pub(crate) fn new(values: Vec<String>) -> Finder {
        let starts = values.iter().map(|value| &value.as_bytes()[..value.len().min(UNMISTAKABLE_BYTES)]);
        let starts = AhoCorasick::new(starts).expect("bounded inputs have far fewer than 2^31 bytes of values");
        Finder { values, starts }
    }

    /// The place of each occurrence, and the index of its value. Places may overlap.
    pub(crate) fn find(&self, text: &str) -> Vec<(Range<usize>, usize)> {
        let mut found = self.find_literal(text.as_bytes());
        if text.contains('%') {
            let (decoded, offsets) = percent_decoded(text.as_bytes());
            for (range, index) in self.find_literal(&decoded) {
                found.push((offsets[range.start]..offsets[range.end], index));
            }
        }
        found.retain(|(range, _)| text.get(range.clone()).is_some());
        found
    }

    fn find_literal(&self, text: &[u8]) -> Vec<(Range<usize>, usize)> {
        let mut found = Vec::new();
        for hit in self.starts.find_overlapping_iter(text) {
            let index = hit.pattern().as_usize();
            let value = self.values[index].as_bytes();
            let length = value.iter().zip(&text[hit.start()..]).take_while(|(one, other)| one == other).count();
            let range = hit.start()..hit.start() + length;
            let rest = &text[range.end..];
            let is_cut = rest.is_empty() || ["\n", "…", "..."].iter().any(|mark| rest.starts_with(mark.as_bytes()));
            // The start of a path is another path.
            let is_enough = length == value.len() || is_cut && !value.starts_with(b"/");
            if is_enough && stands_alone(text, &range) {
                found.push((range, index));
            }
        }
        found
    }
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

    #[test]
    fn values_are_found_in_every_encoding_and_when_cut_short() {
        let finder = Finder::new(["p@ss/wörd 1", "heron"].into_iter().flat_map(spellings).collect());
        for (text, expected) in [
            ("é?x=p%40ss%2Fw%C3%B6rd%201&y", Some("p%40ss%2Fw%C3%B6rd%201")),
            ("p%40ss/w%c3%b6rd+1", Some("p%40ss/w%c3%b6rd+1")),
            ("ends with: p@ss/wörd…", Some("p@ss/wörd")),
            ("p@ss/wörds", None),
            ("sqlcmd -Pheron", Some("heron")),
            ("me%3Aheron%40db", Some("heron")),
            ("100% herons %", None),
        ] {
            assert_eq!(finder.find(text).first().map(|(range, _)| &text[range.clone()]), expected, "{text}");
        }
    }
}
