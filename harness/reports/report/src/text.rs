//! Escapes for text that comes from users and from systems under test, so that it stays text wherever it is shown.

use std::fmt::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The colours that reports use. Each is ended by [`RESET`].
const COLOURS: [&str; 3] = ["\x1b[31m", "\x1b[32m", "\x1b[33m"];
const RESET: &str = "\x1b[0m";

/// Whether a character can move the cursor, start an escape sequence or reorder the text around it.
fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Replaces control characters other than line breaks and tabs with `\uXXXX`, which keeps JSON valid and equal.
///
/// With `colour`, the colour codes of verdicts pass if they are reset later in `text`.
pub fn printable(text: &str, colour: bool) -> String {
    let last_reset = text.rfind(RESET).filter(|_| colour);
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let rest = &text[at..];
        let is_colour = || {
            last_reset.is_some_and(|last| at <= last)
                && COLOURS.iter().chain([&RESET]).any(|code| rest.starts_with(code))
        };
        if !is_unsafe(c) || c == '\n' || c == '\t' || rest.starts_with("\r\n") || is_colour() {
            escaped.push(c);
        } else {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        }
    }
    escaped
}

/// Escapes what CI servers would run as a command in a job's log: `::error::` at the start of a line for GitHub, and
/// `##[`, `##vso[` and `##teamcity[` anywhere. Apply it after wrapping, which can move a word to the start of a line.
pub fn without_log_commands(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        match line.trim_start().strip_prefix("::").is_some_and(|rest| rest.contains("::")) {
            true => escaped.push_str(&line.replacen(':', "\\u003a", 1)),
            false => escaped.push_str(line),
        }
    }
    if escaped.contains("##") {
        for server in ["", "vso", "teamcity"] {
            escaped = escaped.replace(&format!("##{server}["), &format!("##{server}\\u005b"));
        }
    }
    escaped
}

/// One word of a POSIX shell command, quoted if necessary.
pub fn shell_word(word: &str) -> String {
    shell_bytes(word.as_bytes())
}

/// A path as one word of a POSIX shell command. It is never taken for an option, and need not be UTF-8.
pub fn shell_path(path: &Path) -> String {
    let bytes = path.as_os_str().as_bytes();
    if bytes.starts_with(b"-") { shell_bytes(&[b"./", bytes].concat()) } else { shell_bytes(bytes) }
}

fn shell_bytes(word: &[u8]) -> String {
    let plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_./,=:+%@".contains(byte);
    if !word.is_empty() && word.iter().all(plain) {
        return String::from_utf8_lossy(word).into_owned();
    }
    // `$'\377'` would be shorter, but dash does not have it.
    let by_printf = |bytes: &[u8]| {
        format!("'\"$(printf '{}')\"'", bytes.iter().map(|byte| format!("\\{byte:03o}")).collect::<String>())
    };
    let mut quoted = String::from("'");
    for chunk in word.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\'' => quoted.push_str("'\\''"),
                // Command substitution would drop a line break.
                c if is_unsafe(c) && c != '\n' => quoted.push_str(&by_printf(c.to_string().as_bytes())),
                c => quoted.push(c),
            }
        }
        if !chunk.invalid().is_empty() {
            quoted.push_str(&by_printf(chunk.invalid()));
        }
    }
    quoted + "'"
}

/// Text for one line or table cell of a Markdown document.
pub fn markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '&' => escaped.push_str("&amp;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '#' | '\\' | '~' | '$' | '@' => escaped.extend(['\\', c]),
            c if is_unsafe(c) => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

/// The sum of some quantities. `Iterator::sum` gives -0.0 for none, which prints with its sign.
pub fn total(values: impl Iterator<Item = f64>) -> f64 {
    values.fold(0.0, |sum, value| sum + value)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsStr;
    use std::process::Command;

    use super::*;

    #[test]
    fn control_characters_are_escaped_except_the_colours_of_verdicts() {
        for (text, colour, expected) in [
            ("a\tb\r\nc\n", false, "a\tb\r\nc\n"),
            ("a\rb\x07\u{9b}\u{202e}", false, r"a\u000db\u0007\u009b\u202e"),
            ("\x1b[31mINVALID\x1b[0m", true, "\x1b[31mINVALID\x1b[0m"),
            ("\x1b[31mINVALID\x1b[0m", false, r"\u001b[31mINVALID\u001b[0m"),
            ("\x1b[31mnever reset", true, r"\u001b[31mnever reset"),
            ("\x1b[2J\x1b]0;title\x1b[0m", true, "\\u001b[2J\\u001b]0;title\x1b[0m"),
        ] {
            assert_eq!(printable(text, colour), expected);
        }
    }

    #[test]
    fn an_empty_total_has_no_sign() {
        assert_eq!(format!("{:.1} {:.1}", total([].into_iter()), total([1.0, 0.5].into_iter())), "0.0 1.5");
    }

    #[test]
    fn log_commands_are_escaped_and_addresses_are_not() {
        let text = "::error::x\n  ::add-mask::y\n::1 is local\na ##[error]b ##vso[task.complete]";
        let expected =
            "\\u003a:error::x\n  \\u003a:add-mask::y\n::1 is local\na ##\\u005berror]b ##vso\\u005btask.complete]";
        assert_eq!(without_log_commands(text), expected);
    }

    #[test]
    fn escaping_json_keeps_its_value() {
        let value = serde_json::json!({ "f": "\x7f\u{9b}\u{2028}##[error]\n::error::x\\##[" });
        let escaped = without_log_commands(&printable(&format!("{value:#}"), false));
        assert!(escaped.is_ascii() && !escaped.contains("##["), "{escaped}");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }

    #[test]
    fn a_shell_reads_quoted_paths_back() {
        let names: [&[u8]; 8] =
            [b"a/b.yaml", b"a b", b"it's", b"$(x)`y`;*", b"", b"line\n", b"\x1b[2J\t", b"caf\xe9 \xc3\xa9"];
        for name in names {
            let word = shell_path(Path::new(OsStr::from_bytes(name)));
            assert_eq!(printable(&word, false), word);
            let output = Command::new("sh").arg("-c").arg(format!("printf %s {word}")).output().unwrap();
            assert_eq!(output.stdout, name, "{word}");
        }
        assert_eq!(shell_path(Path::new("a/b.yaml")), "a/b.yaml");
        assert_eq!(shell_path(Path::new("-rf")), "./-rf");
    }
}
