//! Errors that abort a run.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_core::history::Host;
use smol_str::SmolStr;
use thiserror::Error;

use crate::{TargetError, UnsupportedFaults};

/// An error that aborts a run. The target is not to blame unless the variant says so.
#[derive(Debug, Error)]
pub enum RunError {
    /// The backend does not support the schedule. Nothing was started.
    #[error(transparent)]
    Refused(#[from] UnsupportedFaults),
    /// The backend failed to deploy, control a process or inject a fault.
    #[error(transparent)]
    Backend(#[from] duress_deploy_api::Error),
    /// A message of the target could not be encoded or decoded.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// Reading or writing failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// The history could not be written completely.
    #[error("cannot write the history to {}, so the run was aborted: {source}{}", directory.display(), remedy(.source))]
    History {
        directory: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A node did not come up.
    #[error("{node} was not ready within {} s; its log is {}{end}", within.as_secs_f32(), log.display())]
    NotReady {
        node: Host,
        /// The timeout that expired.
        within: Duration,
        /// The node's log.
        log: PathBuf,
        end: LogTail,
    },
    /// A node exited before it became ready.
    #[error("{node} exited before it was ready; its log is {}{end}{}", log.display(), end.advice())]
    Ended {
        node: Host,
        /// The node's log.
        log: PathBuf,
        end: LogTail,
    },
    /// A setup command of a node did not succeed in time.
    #[error("the setup of {node} failed: {why}")]
    Setup {
        /// The node on which the command ran.
        node: Host,
        /// The command, its exit status and its output.
        why: String,
    },
    /// The self-test gave wrong results, because of either the client or the target.
    #[error(
        "the self-test failed, with one operation at a time and no fault: {0}\n\
         If the operations under `target.client` are right, the server has a bug: set \
         `target.client.self_test: false` to run the workload and get a verdict."
    )]
    SelfTest(String),
    /// The workload's test commands are missing, or their setup failed.
    #[error("{0}")]
    Commands(String),
    /// The network was broken before any fault was injected.
    #[error("network probes failed before any fault was injected: {0}")]
    Network(String),
    /// The target never served a request, although no fault was injected.
    #[error(
        "no operation succeeded within {} s of deployment, before any fault{}; the client log is {}{end}{note}\n\
         If the client cannot write to a key such as `probe-0`, set `target.client.probe`.",
        within.as_secs_f32(),
        last.as_ref().map(|last| format!("; the last error was `{last}`")).unwrap_or_default(),
        log.display()
    )]
    NeverServed {
        /// How long clients kept trying.
        within: Duration,
        /// The error of the last operation.
        last: Option<SmolStr>,
        /// The log of a client host.
        log: PathBuf,
        end: LogTail,
        /// Further lines about a likely cause.
        note: String,
    },
    /// An internal error in Duress.
    #[error("{0}")]
    Harness(String),
}

impl RunError {
    /// The error in one line, for the summary of many runs. It quotes the end of a log instead of its path, which differs
    /// between runs and, in a simulation, does not exist outside.
    pub fn summary(&self) -> String {
        let (RunError::NotReady { end, .. } | RunError::Ended { end, .. } | RunError::NeverServed { end, .. }) = self
        else {
            return self.to_string().lines().next().unwrap_or_default().into();
        };
        let problem = self.not_formed().unwrap_or_default();
        match (self, end.last_line()) {
            (RunError::NeverServed { last: Some(error), .. }, _) => format!("{problem}; the last error was `{error}`"),
            (_, Some(line)) => format!("{problem}; its log ends with `{line}`"),
            (_, None) => problem,
        }
    }

    /// The problem without paths and commands, if the cluster was deployed but never served.
    pub fn not_formed(&self) -> Option<String> {
        Some(match self {
            RunError::NotReady { node, within, .. } => {
                format!("{node} was not ready within {} s", within.as_secs_f32())
            }
            RunError::Ended { node, .. } => format!("{node} exited before it was ready"),
            RunError::Setup { node, .. } => format!("the setup of {node} failed"),
            RunError::NeverServed { within, .. } => {
                format!("no operation succeeded within {} s of deployment, before any fault", within.as_secs_f32())
            }
            _ => return None,
        })
    }
}

/// Advice for a failure to write the history, if there is any.
fn remedy(error: &std::io::Error) -> &'static str {
    match error.kind() {
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
            "; free some space, or choose another directory with --runs-dir"
        }
        _ => "",
    }
}

/// The last lines of a log, which usually explain an exit. Displays as nothing if the log is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogTail(String);

/// Limits on the bytes read and the text shown from the end of a log.
const MAX_TAIL_BYTES: u64 = 16 << 10;
const MAX_TAIL_LINES: usize = 8;
const MAX_LINE_CHARS: usize = 300;

impl LogTail {
    pub(crate) fn read(log: &Path) -> LogTail {
        // An unreadable log is treated as empty; the error still gives its path.
        let tail = File::open(log).and_then(|file| duress_logs::tail(file, MAX_TAIL_BYTES)).unwrap_or_default();
        LogTail(duress_logs::without_escapes(&tail).into_owned())
    }

    /// Whether this is the whole output of a test runner that has run no test.
    pub(crate) fn has_no_tests(&self) -> bool {
        (self.0.len() as u64) < MAX_TAIL_BYTES / 2 && duress_logs::has_no_tests(&self.0)
    }

    /// The start of the last line that is not blank.
    pub(crate) fn last_line(&self) -> Option<String> {
        let line = self.0.lines().map(str::trim).rfind(|line| !line.is_empty())?;
        Some(duress_logs::one_line(line, MAX_LINE_CHARS))
    }

    /// The last `count` lines that are not blank, each after a line break and an indent.
    pub(crate) fn indented(&self, count: usize) -> String {
        let lines: Vec<&str> = self.0.lines().filter(|line| !line.trim().is_empty()).collect();
        let mut text = String::new();
        for line in &lines[lines.len().saturating_sub(count)..] {
            text += "\n  ";
            text += &duress_logs::one_line(line, MAX_LINE_CHARS);
        }
        text
    }

    /// A line of advice if a program that exited could not connect to a server.
    fn advice(&self) -> &'static str {
        let log = self.0.to_ascii_lowercase();
        match log.contains("connection refused") || log.contains("econnrefused") {
            true => {
                "\nCheck the address that it connects to. If it needs another group to be up, name that group in `after`, \
                 or the service in `depends_on`."
            }
            false => "",
        }
    }
}

impl fmt::Display for LogTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.indented(MAX_TAIL_LINES);
        if lines.is_empty() { Ok(()) } else { write!(f, ", which ends with:{lines}") }
    }
}
