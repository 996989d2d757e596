//! Why a run could not be carried out.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::Host;
use smol_str::SmolStr;
use thiserror::Error;

use crate::{Refusal, TargetError};

/// Why a run could not be carried out. Never the target's fault, except where it says so.
#[derive(Debug, Error)]
pub enum RunError {
    /// The back end lacks what the schedule needs. Nothing was begun.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Deployment, process control or harm failed at the back end.
    #[error(transparent)]
    Backend(#[from] duress_deploy_api::Error),
    /// The target's own messages could not be made or read.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// Reading or writing failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The history could not be written to its end.
    #[error("the history can't be written to {}, so the run was ended: {source}{}", directory.display(), remedy(.source))]
    History {
        /// The run directory.
        directory: PathBuf,
        /// What the system said.
        source: std::io::Error,
    },
    /// A node did not come up.
    #[error("{node} was not ready within {} s; its log is {}{end}", within.as_secs(), log.display())]
    NotReady {
        /// Which node.
        node: Host,
        /// How long it was waited for.
        within: Duration,
        /// Its log.
        log: PathBuf,
        /// How that ends.
        end: End,
    },
    /// A node ended instead of coming up.
    #[error("{node} ended before it was ready; its log is {}{end}", log.display())]
    Ended {
        /// Which node.
        node: Host,
        /// Its log.
        log: PathBuf,
        /// How that ends.
        end: End,
    },
    /// A setup command of a node did not succeed in time.
    #[error("the setup of {node} failed: {why}")]
    Setup {
        /// The node on which the command ran.
        node: Host,
        /// The command, its exit status and its output.
        why: String,
    },
    /// The client gave wrong results in its self-test: a configuration error.
    #[error(
        "the client failed its self-test, before any fault: {0}\nCheck the operations under `target.client`; a \
         built-in client logs its requests and replies in `clients/*/log` of the run. To test a system \
         that is meant to behave like this, set `target.client.self_test: false`."
    )]
    SelfTest(String),
    /// The network is broken before anything was done to it.
    #[error("before any fault, probes did not get through: {0}")]
    Network(String),
    /// The target never served, though nothing was done to it.
    #[error(
        "no client got a good answer within {} s of deployment, before any fault{}; what clients said is in {}{end}",
        within.as_secs(),
        last.as_ref().map(|last| format!("; the last one got `{last}`")).unwrap_or_default(),
        log.display()
    )]
    NeverServed {
        /// How long it was asked.
        within: Duration,
        /// Why the last operation did not succeed.
        last: Option<SmolStr>,
        /// The log of a client host.
        log: PathBuf,
        /// How that ends.
        end: End,
    },
    /// A fault in Duress.
    #[error("{0}")]
    Harness(String),
}

/// What to do about a history that can't be written, where that is known.
fn remedy(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
            "; make room there, or keep runs elsewhere with --out"
        }
        _ => "",
    }
}

/// How a log ends: what a program says last tells why it ended. Shows as nothing if it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct End(String);

/// No more than this is read of a log's end, in bytes, and no more lines are shown.
const BYTES: u64 = 16 << 10;
const LINES: usize = 8;

impl End {
    pub(crate) fn of(log: &Path) -> End {
        let read = || {
            let mut file = File::open(log)?;
            let length = file.metadata()?.len();
            file.seek(SeekFrom::Start(length.saturating_sub(BYTES)))?;
            let mut end = Vec::new();
            file.take(BYTES).read_to_end(&mut end)?;
            Ok::<_, io::Error>(String::from_utf8_lossy(&end).into_owned())
        };
        // One that can't be read says as much as one that is empty; its place is told anyway.
        End(read().unwrap_or_default())
    }
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines: Vec<&str> = self.0.lines().filter(|line| !line.trim().is_empty()).collect();
        let shown = &lines[lines.len().saturating_sub(LINES)..];
        if !shown.is_empty() {
            f.write_str(", and ends:")?;
        }
        for line in shown {
            let line: String = line.chars().filter(|c| !c.is_control() || *c == '\t').take(200).collect();
            write!(f, "\n  {line}")?;
        }
        Ok(())
    }
}
