//! The text of a trace.

use std::fmt::Write;

/// The supervisor's part of [`TRACE_FILE`](crate::TRACE_FILE), to which the engine adds the history. Each line has a
/// time in nanoseconds, a space and a text.
pub const RAW_TRACE_FILE: &str = "trace.raw";

/// Renders the first `limit` bytes as one line that is safe to print on a terminal.
pub fn trace_text(bytes: &[u8], limit: usize) -> String {
    let mut text = String::new();
    for chunk in bytes[..bytes.len().min(limit)].utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                ' '..='~' => text.push(c),
                '\0'..='\x7f' => text.extend((c as u8).escape_ascii().map(char::from)),
                _ => text.extend(c.escape_debug()),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if bytes.len() > limit {
        let _ = write!(text, "… ({} bytes)", bytes.len());
    }
    text
}
