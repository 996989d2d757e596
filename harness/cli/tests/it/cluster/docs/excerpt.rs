//! Compares the output that the manual shows with the real output.
//!
//! An excerpt consists of whole, consecutive lines, and may start and end anywhere in the output. It has three
//! placeholders: `<N>` stands for a number, `...` within a line for any text, and a line of only `...` for any lines.

const NUMBER: &str = "<N>";
const ANYTHING: &str = "...";

/// The first group of consecutive lines of `excerpt` that `output` lacks.
pub(super) fn missing_lines<'a>(excerpt: &'a [String], output: &str) -> Option<&'a [String]> {
    let lines: Vec<&str> = output.lines().map(str::trim_end).collect();
    let mut rest = &lines[..];
    for group in excerpt.split(|line| line.trim() == ANYTHING) {
        if group.is_empty() {
            continue;
        }
        let Some(start) = rest.windows(group.len()).position(|lines| all_match(group, lines)) else {
            return Some(group);
        };
        rest = &rest[start + group.len()..];
    }
    None
}

fn all_match(patterns: &[String], lines: &[&str]) -> bool {
    patterns.iter().zip(lines).all(|(pattern, line)| matches(pattern.as_bytes(), line.as_bytes()))
}

fn matches(pattern: &[u8], line: &[u8]) -> bool {
    if let Some(rest) = pattern.strip_prefix(ANYTHING.as_bytes()) {
        return (0..=line.len()).any(|skipped| matches(rest, &line[skipped..]));
    }
    if let Some(rest) = pattern.strip_prefix(NUMBER.as_bytes()) {
        let length = number_length(line);
        return length > 0 && matches(rest, &line[length..]);
    }
    match (pattern.split_first(), line.split_first()) {
        (Some((expected, pattern)), Some((actual, line))) => expected == actual && matches(pattern, line),
        (None, None) => true,
        _ => false,
    }
}

/// The length of the number, such as `1,024.5`, with which `text` starts.
fn number_length(text: &[u8]) -> usize {
    let mut length = 0;
    loop {
        match text[length..] {
            [b'0'..=b'9', ..] => length += 1,
            [b'.' | b',', b'0'..=b'9', ..] if length > 0 => length += 2,
            _ => return length,
        }
    }
}

#[test]
fn only_placeholders_match_other_text() {
    let output = "INVALID: 3 of 1,024 lost.\n  Fault at 0.5 s: kill\nReport: a.html\n";
    for (excerpt, is_found) in [
        ("INVALID: 3 of 1,024 lost.", true),
        ("INVALID: <N> of <N> lost.\n  Fault at <N> s: kill", true),
        ("INVALID: ...\n  ...\nReport: a.html", true),
        ("INVALID: 4 of 1,024 lost.", false),
        ("VALID: ...", false),
        ("INVALID: 3 of", false),
        ("  Fault at <N> s: lost-reply", false),
        ("  Fault at <N> s: <N>", false),
        ("INVALID: ...\nReport: a.html", false),
        ("Report: a.html\n...\nINVALID: ...", false),
    ] {
        let lines: Vec<String> = excerpt.lines().map(String::from).collect();
        assert_eq!(missing_lines(&lines, output).is_none(), is_found, "{excerpt}");
    }
}
