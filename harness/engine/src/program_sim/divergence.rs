//! Finds the first difference between two runs of one seed.

use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;

use duress_program_sim_api::STOPS_FILE;

use super::stored::record;
use crate::RunDir;

/// The difference between two runs whose trace hashes differ.
#[derive(Clone, Debug, Default)]
pub struct StopDivergence {
    /// The number of the first line that differs, from 1, and its text in both logs. `None` if the logs are equal.
    pub first: Option<(usize, [String; 2])>,
    /// The logs of all stops. Empty if the difference did not recur in the runs that wrote them.
    pub logs: Vec<PathBuf>,
}

/// Compares two runs that logged their stops. The logs are large, so they are deleted unless the runs differ. Two
/// aborted runs are not compared.
pub fn compare_stops(runs: [&RunDir; 2]) -> Option<StopDivergence> {
    let logs = runs.map(|run| run.path().join(STOPS_FILE));
    match runs.map(|run| record(run).filter(|record| record.aborted.is_none())) {
        [Some(one), Some(other)] if one.trace_hash == other.trace_hash => {}
        [None, None] => {}
        _ => return Some(StopDivergence { first: first_difference(&logs), logs: logs.into() }),
    }
    logs.iter().for_each(|log| _ = std::fs::remove_file(log));
    None
}

fn first_difference(logs: &[PathBuf; 2]) -> Option<(usize, [String; 2])> {
    let open = |log| Some(BufReader::new(File::open(log).ok()?).split(b'\n').map_while(Result::ok));
    let mut one = open(&logs[0])?;
    let mut other = open(&logs[1])?;
    let pairs = std::iter::repeat_with(|| [one.next(), other.next()]).take_while(|pair| *pair != [None, None]);
    let (index, pair) = pairs.enumerate().find(|(_, [one, other])| one != other)?;
    let text = |line: Option<Vec<u8>>| String::from_utf8_lossy(line.as_deref().unwrap_or(b"(end of the run)")).into();
    Some((index + 1, pair.map(text)))
}

impl fmt::Display for StopDivergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("two runs of one seed differ, so replay will not be exact.")?;
        if let Some((line, [one, other])) = &self.first {
            write!(f, " First difference, at line {line}:\n  run 1: {one}\n  run 2: {other}")?;
        }
        self.logs.iter().zip(1..).try_for_each(|(log, run)| write!(f, "\n  log {run}: {}", log.display()))
    }
}
