//! The logs of several nodes as one, by their times.

use duress_core::history::Time;

/// So many lines are shown.
const MOST: usize = 400;
/// A line is cut after so many characters.
const LONGEST: usize = 300;

/// A line of a node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// When it was written, since the run began; `None` where nothing tells.
    pub at: Option<Time>,
    /// Who wrote it.
    pub node: String,
    /// What it says, without its time.
    pub text: String,
}

/// What nodes logged from one moment of a run to another, in the order of their clocks. `logs` are names with
/// texts; `began_ms` is when the run began, in milliseconds since the Unix epoch. Lines that begin with no time
/// belong to the one before them.
pub fn merged<'a>(
    logs: impl IntoIterator<Item = (&'a str, &'a str)>,
    began_ms: u64,
    from: Time,
    to: Time,
) -> Vec<Line> {
    let mut lines = Vec::new();
    for (node, log) in logs {
        let mut at = None;
        for line in log.lines().filter(|line| !line.trim().is_empty()) {
            let (time, text) = split(line);
            at = time.map(|unix_ns| Time(unix_ns.saturating_sub(began_ms * 1_000_000))).or(at);
            if at.is_some_and(|at| at >= from && at <= to) {
                let text = text.chars().take(LONGEST).collect();
                lines.push(Line { at, node: node.to_owned(), text });
            }
        }
    }
    lines.sort_by_key(|line| line.at);
    // The end is where it goes wrong.
    lines.drain(..lines.len().saturating_sub(MOST));
    lines
}

/// The time with which a line begins, in ns since the Unix epoch, and the rest: `2026-01-02T03:04:05.678Z …`, with a
/// space for the T, brackets around it, or without the Z.
fn split(line: &str) -> (Option<u64>, &str) {
    let plain = line.trim_start_matches('[');
    let length = plain.find(|c: char| !c.is_ascii_digit() && !"-:.,T ".contains(c)).unwrap_or(plain.len());
    let stamp = plain[..length].trim_end_matches([' ', ',', '.', ':', '-']).replace(',', ".");
    // A number after the time is none of it.
    let stamp: String = stamp.split(' ').take(if stamp.contains('T') { 1 } else { 2 }).collect::<Vec<_>>().join(" ");
    let time = humantime::parse_rfc3339_weak(&stamp).ok();
    let nanos =
        time.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok()).map(|since| since.as_nanos() as u64);
    match nanos {
        Some(nanos) => (Some(nanos), plain[stamp.len()..].trim_start_matches(['Z', ']', ' '])),
        None => (None, line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_put_in_order_whatever_their_times_look_like() {
        let one = "2026-01-02T03:04:05.250Z INFO leads\n  in term 2\nno";
        let other = "[2026-01-02 03:04:05,100] 17 follows\n2026-01-02 03:04:09 late\n";
        let began = 1_767_323_045_000;
        let lines = merged([("n1", one), ("n2", other)], began, Time(0), Time(1_000_000_000));
        let told: Vec<String> =
            lines.iter().map(|line| format!("{} {} {}", line.at.unwrap_or_default(), line.node, line.text)).collect();
        assert_eq!(told, ["0.100s n2 17 follows", "0.250s n1 INFO leads", "0.250s n1   in term 2", "0.250s n1 no"]);
    }
}
