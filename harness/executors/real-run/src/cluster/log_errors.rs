//! Errors in the nodes' logs: the one with which a node exits, and those that an idle, healed cluster keeps repeating.
//!
//! A follower that never catches up may still redirect its clients to a working leader, so no probe notices it. Its
//! retries show in the logs.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use duress_core::history::{EventKind, Fact};
use duress_logs::Line;
use tokio::time::{Instant, sleep};

use super::Cluster;

/// Parts of the words with which programs report an error or a retry.
const ERROR_WORDS: [&str; 16] = [
    "abort",
    "assert",
    "cannot",
    "can't",
    "corrupt",
    "could not",
    "error",
    "fail",
    "fatal",
    "mismatch",
    "panic",
    "refus",
    "reject",
    "retry",
    "unable",
    "warn",
];
/// How much of the end of a log is searched for a loop, and how much of its healthy part for the same line.
const TAIL_BYTES: u64 = 16 << 10;
const HEALTHY_BYTES: u64 = 256 << 10;
/// An error is watched if it fills this many of a log's last [`TAIL_LINES`].
const MIN_REPEATS: usize = 4;
const TAIL_LINES: usize = 64;
/// The silence that ends the watch, before and after the first recurrence. Most runs pay only the first.
const QUIET: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(2)];
const MAX_QUOTED_CHARS: usize = 300;

/// The lines in the last `limit` bytes of a range of a log. An unreadable log is empty.
fn read(log: &Path, range: Range<u64>, limit: u64) -> Vec<Line> {
    let start = range.start.max(range.end.saturating_sub(limit));
    let mut bytes = Vec::new();
    let _: io::Result<usize> = File::open(log).and_then(|mut file| {
        file.seek(SeekFrom::Start(start))?;
        file.take(range.end.saturating_sub(start)).read_to_end(&mut bytes)
    });
    duress_logs::lines(&bytes)
}

/// The words of an error line that contain no digit. `None` for any other line.
fn error_template(line: &str) -> Option<String> {
    let words = line.split(|c: char| !c.is_alphanumeric() && c != '\'');
    let words: Vec<&str> = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric)).collect();
    Some(words.join(" ").to_lowercase()).filter(|template| ERROR_WORDS.iter().any(|word| template.contains(word)))
}

fn error_templates(log: &[Line]) -> BTreeSet<String> {
    log.iter().map(Line::headline).filter_map(error_template).collect()
}

fn quoted(line: &str) -> String {
    duress_logs::one_line(line.trim_start(), MAX_QUOTED_CHARS)
}

/// An error that a node may be repeating.
struct Suspect {
    node: usize,
    template: String,
    line: String,
}

/// The last line of a node's log, if it reports an error.
pub(super) fn last_error_line(cluster: &Cluster, node: usize) -> Option<String> {
    let tail = read(&cluster.log(node), 0..cluster.log_length(node), TAIL_BYTES);
    let last = tail.iter().map(Line::headline).rfind(|line| !line.trim().is_empty());
    last.filter(|line| error_template(line).is_some()).map(quoted)
}

/// Notes how much each node has logged, if this is the first fault.
pub(crate) fn end_healthy_logs(cluster: &Cluster) {
    cluster.baseline.log_lengths.get_or_init(|| log_lengths(cluster));
}

fn log_lengths(cluster: &Cluster) -> Vec<u64> {
    (0..cluster.nodes.len()).map(|node| cluster.log_length(node)).collect()
}

/// Records an error that no node logged before the first fault, and that one keeps repeating for all of `limit`.
/// Returns whether there is one, which takes no time if no log ends with repeated errors.
pub(crate) async fn watch_for_retry_loops(cluster: &Cluster, limit: Duration) -> bool {
    let is_whole = || cluster.is_whole();
    let Some(healthy) = cluster.baseline.log_lengths.get().filter(|_| is_whole()) else { return false };
    let mut lengths = log_lengths(cluster);
    let mut suspects: Vec<Suspect> = (0..cluster.nodes.len()).flat_map(|n| repeats(cluster, n, lengths[n])).collect();
    for (node, length) in healthy.iter().enumerate() {
        if !suspects.is_empty() {
            let usual = error_templates(&read(&cluster.log(node), 0..*length, HEALTHY_BYTES));
            suspects.retain(|suspect| !usual.contains(&suspect.template));
        }
    }
    let deadline = Instant::now() + limit;
    let mut quiet = QUIET[0];
    let mut is_late = false;
    while !suspects.is_empty() && !is_late {
        // Only a line after the deadline shows that the retries have outlasted it.
        is_late = Instant::now() >= deadline;
        sleep(std::mem::replace(&mut quiet, QUIET[1])).await;
        let earlier = std::mem::replace(&mut lengths, log_lengths(cluster));
        let new = |node: usize| error_templates(&read(&cluster.log(node), earlier[node]..lengths[node], TAIL_BYTES));
        let logged: Vec<_> = (0..cluster.nodes.len()).map(new).collect();
        suspects.retain(|suspect| logged[suspect.node].contains(&suspect.template));
    }
    // The choice must not depend on the node or on the phase of the loop, because it names the finding.
    let first = suspects.iter().min_by_key(|one| &one.template).filter(|_| is_whole());
    let Some(Suspect { node, line, .. }) = first else { return false };
    let node = cluster.node_names[*node].clone();
    let value = line.as_str().into();
    cluster.recorder.record(EventKind::Fact(Fact { node, what: "keeps-logging".into(), value }));
    true
}

/// The errors that the end of a node's log repeats.
fn repeats(cluster: &Cluster, node: usize, length: u64) -> Vec<Suspect> {
    let tail = read(&cluster.log(node), 0..length, TAIL_BYTES);
    let lines = tail.iter().map(Line::headline).rev().take(TAIL_LINES);
    let mut errors: Vec<_> = lines.filter_map(|line| Some((error_template(line)?, line))).collect();
    errors.sort_unstable();
    let repeated = errors.chunk_by(|one, other| one.0 == other.0).filter(|alike| alike.len() >= MIN_REPEATS);
    repeated.map(|alike| Suspect { node, template: alike[0].0.clone(), line: quoted(alike[0].1) }).collect()
}
