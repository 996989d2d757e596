//! Merges node logs by timestamp.

use duress_core::history::Time;

/// The maximum number of lines shown.
const MAX_LINES: usize = 400;
/// The maximum line length in characters.
const MAX_LINE_CHARS: usize = 300;

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergedLogLine {
    /// The time since the start of the run, if known.
    pub at: Option<Time>,
    /// The node that logged the line.
    pub node: String,
    /// The text without its timestamp.
    pub text: String,
}

/// Merges the lines logged between `from` and `to`, ordered by the nodes' clocks. `logs` holds `(node, text)` pairs,
/// and `began_ms` is the start of the run in Unix milliseconds. A line without a timestamp inherits the previous one.
pub fn merged<'a>(
    logs: impl IntoIterator<Item = (&'a str, &'a str)>,
    began_ms: u64,
    from: Time,
    to: Time,
) -> Vec<MergedLogLine> {
    let mut lines = Vec::new();
    for (node, log) in logs {
        let mut at = None;
        for line in log.lines().filter(|line| !line.trim().is_empty()) {
            let (time, text) = split(line);
            at = time.map(|unix_ns| Time(unix_ns.saturating_sub(began_ms * 1_000_000))).or(at);
            if at.is_some_and(|at| at >= from && at <= to) {
                let text = text.chars().take(MAX_LINE_CHARS).collect();
                lines.push(MergedLogLine { at, node: node.to_owned(), text });
            }
        }
    }
    lines.sort_by_key(|line| line.at);
    // Keep the last lines, which are closest to the violation.
    lines.drain(..lines.len().saturating_sub(MAX_LINES));
    lines
}

/// The time with which a line begins, in ns since the Unix epoch, and the rest: `2026-01-02T03:04:05.678Z …`, with a
/// space for the T, brackets around it, or without the Z.
fn split(line: &str) -> (Option<u64>, &str) {
    let unbracketed = line.trim_start_matches('[');
    let length = unbracketed.find(|c: char| !c.is_ascii_digit() && !"-:.,T ".contains(c)).unwrap_or(unbracketed.len());
    let stamp = unbracketed[..length].trim_end_matches([' ', ',', '.', ':', '-']).replace(',', ".");
    // Exclude a number that follows the timestamp.
    let stamp: String = stamp.split(' ').take(if stamp.contains('T') { 1 } else { 2 }).collect::<Vec<_>>().join(" ");
    let time = humantime::parse_rfc3339_weak(&stamp).ok();
    let nanos =
        time.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok()).map(|since| since.as_nanos() as u64);
    match nanos {
        Some(nanos) => (Some(nanos), unbracketed[stamp.len()..].trim_start_matches(['Z', ']', ' '])),
        None => (None, line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_different_timestamp_formats() {
        let one = "2026-01-02T03:04:05.250Z INFO leads\n  in term 2\nno";
        let other = "[2026-01-02 03:04:05,100] 17 follows\n2026-01-02 03:04:09 late\n";
        let began = 1_767_323_045_000;
        let lines = merged([("n1", one), ("n2", other)], began, Time(0), Time(1_000_000_000));
        let rendered: Vec<String> =
            lines.iter().map(|line| format!("{} {} {}", line.at.unwrap_or_default(), line.node, line.text)).collect();
        assert_eq!(rendered, ["0.100s n2 17 follows", "0.250s n1 INFO leads", "0.250s n1   in term 2", "0.250s n1 no"]);
    }
}
