//! The settings of a suite run, and the events that it emits.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use duress_report::ci::CiRun;

use crate::entry::EntryResult;
use crate::file::Partition;

/// The settings of a suite run.
#[derive(Debug, Default)]
pub struct Options {
    /// The number of entries that run at a time. The default is half the cores.
    pub jobs: Option<u16>,
    /// The time limit of the whole suite.
    pub time: Option<Duration>,
    /// The free memory, in bytes, that an entry needs to start while others are running.
    pub memory: Option<u64>,
    /// The subset of entries to run.
    pub partition: Option<Partition>,
    /// Whether to reuse the previous results of unchanged entries.
    pub resume: bool,
    /// Further previous results with their fingerprints, from [`Progress::Checkpoint`].
    pub known: Vec<(EntryResult, Option<String>)>,
    /// The folder in which runs are stored.
    pub out: PathBuf,
    /// An existing folder of regression seeds for the hunts.
    pub regressions: Option<PathBuf>,
    /// Whether to write `report.html`.
    pub html_report: bool,
    /// Whether to emit [`Progress::CiReports`], which reads every finished entry's scenario file.
    pub ci_reports: bool,
    /// The number of requests to stop. The first ends the running entries and skips the rest; the second kills clusters.
    pub stops: Arc<AtomicU32>,
}

/// A progress event. Worker threads may emit events concurrently.
pub enum Progress<'a> {
    /// The entries are validated and about to run.
    Started {
        /// The suite's name.
        name: &'a str,
        /// The number of selected entries.
        count: usize,
        /// The number of entries whose previous result is reused.
        reused: usize,
        /// The names of entries whose previous result is out of date.
        outdated: &'a [String],
        /// The suite's run directory.
        directory: &'a Path,
    },
    /// An entry has a result, new or reused.
    Finished(&'a EntryResult),
    /// The CI reports of all entries that have finished so far.
    CiReports(Vec<CiRun>),
    /// In a shard, the results that are new since the last checkpoint. The first has all reused results.
    Checkpoint(Vec<Recorded>),
}

/// An entry's result, with all that a shard's result file stores about it.
pub struct Recorded {
    pub result: EntryResult,
    /// The hash of the entry's inputs.
    pub fingerprint: Option<String>,
    /// The result as a CI report.
    pub ci_report: CiRun,
}
