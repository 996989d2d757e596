//! Prepares a program's text for a message of ours.

use std::io::{self, Read, Seek, SeekFrom};

use duress_core::text::{CUT_MARK, shorten};

/// The text as one line of at most `max_chars` characters, without control characters, which a terminal would interpret.
pub fn one_line(text: &str, max_chars: usize) -> String {
    shorten(text.trim_end(), max_chars).replace(char::is_control, " ")
}

/// The last `max_bytes` of a log, after the [`CUT_MARK`] if it has more.
pub fn tail(mut log: impl Read + Seek, max_bytes: u64) -> io::Result<String> {
    let start = log.seek(SeekFrom::End(0))?.saturating_sub(max_bytes);
    log.seek(SeekFrom::Start(start))?;
    let mut bytes = if start > 0 { Vec::from(CUT_MARK) } else { Vec::new() };
    log.take(max_bytes).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
