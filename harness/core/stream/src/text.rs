//! Renders the bytes and the stacks of programs.

use std::fmt::Write;

use duress_core::history::fault_details::StackFrame;

/// Renders the first `limit` bytes as one line that is safe to print on a terminal.
pub fn escape(bytes: &[u8], limit: usize) -> String {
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

/// Replaces each run of [escaped](escape) bytes by one dot, so that the strings of binary data fit in a line.
pub fn legible(escaped: &str) -> String {
    let mut parts = escaped.split("\\x");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        if !text.ends_with('·') {
            text.push('·');
        }
        text.extend(part.chars().skip(2));
    }
    text
}

/// As in `in save at store.c:36, called by main at store.c:80`. Empty if there are no frames.
pub fn describe_stack(frames: &[StackFrame]) -> String {
    let mut text = String::new();
    for frame in frames {
        text.push_str(if text.is_empty() { "in " } else { ", called by " });
        text.push_str(&frame.function);
        if let Some(source) = &frame.source {
            let _ = write!(text, " at {}", source.rsplit('/').next().unwrap_or(source));
        }
    }
    text
}
