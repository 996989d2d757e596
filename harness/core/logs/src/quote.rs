//! Prepares a program's text for a message of ours.

/// The text as one line of at most `max_chars` characters, without control characters, which a terminal would interpret.
///
/// A cut is marked with `…`. Masking needs that mark to recognize the start of a secret.
pub fn one_line(text: &str, max_chars: usize) -> String {
    let mut line = String::new();
    for (count, character) in text.trim_end().chars().enumerate() {
        if count == max_chars {
            line.push('…');
            break;
        }
        line.push(if character.is_control() { ' ' } else { character });
    }
    line
}
