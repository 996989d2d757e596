//! Recognizes the key and the value of an operation in messages, writes and log lines.

use duress_core::history::{Operation, Value};
use duress_stream::escape;

/// The spellings by which an operation can be recognized.
pub(crate) struct Marks {
    key: Option<String>,
    /// The words of the value.
    words: Vec<String>,
    /// The escaped bytes of an integer.
    binary: Option<String>,
}

impl Marks {
    /// The marks of an operation's argument, or else of its result.
    pub(crate) fn new(operation: &Operation) -> Marks {
        const MAX_WORDS: usize = 8;
        let value = match (&operation.op.value, &operation.result) {
            (Value::Nil, Some(result)) if !operation.op.f.is_read() => result,
            (argument, _) => argument,
        };
        let text = value.to_string();
        let number = value.as_int().and_then(|number| u32::try_from(number).ok());
        Marks {
            key: operation.key().filter(|key| key.len() > 1).map(ToString::to_string),
            words: words(&text).filter(|word| *word != "nil").take(MAX_WORDS).map(String::from).collect(),
            binary: number.map(|number| escape(&number.to_le_bytes(), usize::MAX)),
        }
    }

    pub(crate) fn has_value(&self) -> bool {
        !self.words.is_empty()
    }

    /// Whether a text has the value. A small number occurs by chance too, so this needs other evidence, such as its time.
    pub(crate) fn value_is_in(&self, text: &str) -> bool {
        self.words.iter().any(|word| carries(text, word))
            || self.binary.as_ref().is_some_and(|bytes| text.contains(bytes))
    }

    /// Whether a log line names the value as a word. A single digit would be in too many lines.
    pub(crate) fn value_is_named_in(&self, line: &str) -> bool {
        words(line).any(|word| word.len() > 1 && self.words.iter().any(|own| own == word))
    }

    /// 2 if a text has the key and the value, and 1 if it has one of them that is hard to mistake.
    pub(crate) fn score(&self, text: &str) -> u8 {
        let has_key = self.key.as_ref().is_some_and(|key| carries(text, key));
        let has_value = self.words.iter().any(|word| (has_key || word.len() > 2) && carries(text, word));
        u8::from(has_key) + u8::from(has_value)
    }
}

pub(crate) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Whether escaped text has `wanted`, and not as a part of a longer number or of an escape.
fn carries(text: &str, wanted: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    for (at, _) in text.match_indices(wanted) {
        let before = &text.as_bytes()[..at];
        let after = &text[at + wanted.len()..];
        let has_escape_at =
            |distance: usize| before.len() >= distance && before[before.len() - distance..].starts_with(b"\\x");
        let is_in_escape = has_escape_at(2) || has_escape_at(3);
        let continues_number = wanted.starts_with(is_digit) && before.last().is_some_and(u8::is_ascii_digit);
        if !is_in_escape && !after.starts_with(is_digit) && (!continues_number || has_escape_at(4)) {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_number_is_found_only_on_its_own() {
        for (text, expected) in [
            ("add/12 HTTP", true),
            (r"\x0212\x00", true),
            ("add/112", false),
            ("add/120", false),
            (r"a\x12b", false),
            (r"a\x012", false),
        ] {
            assert_eq!(super::carries(text, "12"), expected, "{text}");
        }
    }
}
