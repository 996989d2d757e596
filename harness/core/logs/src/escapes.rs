//! Removes colours and other terminal control sequences (ECMA-48, section 5).

use std::borrow::Cow;

const ESCAPE: u8 = 0x1b;
/// Terminals of the `screen` family end a colour with this byte.
const SHIFT_IN: u8 = 0x0f;
const BELL: u8 = 0x07;

/// The text that a terminal would show.
pub fn without_escapes(text: &str) -> Cow<'_, str> {
    let mut shown = String::new();
    let mut rest = text;
    while let Some(at) = memchr::memchr2(ESCAPE, SHIFT_IN, rest.as_bytes()) {
        shown += &rest[..at];
        rest = &rest[at + sequence_length(&rest.as_bytes()[at..])..];
    }
    if rest.len() == text.len() { Cow::Borrowed(text) } else { Cow::Owned(shown + rest) }
}

/// The length of the sequence at the start of `bytes`. It ends at a character boundary, and before any line break.
fn sequence_length(bytes: &[u8]) -> usize {
    let with_final_byte = |from: usize, last_parameter: u8| {
        let end = from + bytes[from..].iter().take_while(|byte| (b' '..=last_parameter).contains(byte)).count();
        end + usize::from(bytes.get(end).is_some_and(u8::is_ascii_graphic))
    };
    match bytes {
        [ESCAPE, b'[', ..] => with_final_byte(2, b'?'),
        // A control string, such as a window title or the address of a link. An unterminated one stays visible.
        [ESCAPE, b']' | b'P' | b'X' | b'^' | b'_', string @ ..] => {
            match memchr::memchr3(BELL, ESCAPE, b'\n', string).map(|at| (at, &string[at..])) {
                Some((at, [BELL, ..])) => at + 3,
                Some((at, [ESCAPE, b'\\', ..])) => at + 4,
                _ => 2,
            }
        }
        [ESCAPE, ..] => with_final_byte(1, b'/'),
        _ => 1,
    }
}
