//! Records when the lines of real processes arrive in their logs.
//!
//! The logs are polled from outside the sandbox, so the run pays nothing. A line gets the time of the last write before
//! the next poll, so it never seems to come after the kill of its process.

use std::os::unix::fs::MetadataExt;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use super::logs::{ARRIVALS_FILE, Arrivals};
use crate::node_logs::{self, LogFile};
use crate::{RunDir, files};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The number of polls between two searches for new logs.
const POLLS_PER_LISTING: u32 = 10;
/// A log with more lengths keeps only every other one.
const MAX_LENGTHS: usize = 50_000;

/// Calls `run`, and stores the times at which the logs in `directory` have grown meanwhile.
pub(crate) fn stamp_logs_during<T>(directory: &RunDir, run: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let arrivals = poll_until(directory, &ended);
            if !arrivals.is_empty() {
                // Without the file, reports use the programs' own timestamps.
                let _ = files::write(
                    &directory.path().join(ARRIVALS_FILE),
                    serde_json::json!(arrivals).to_string().as_bytes(),
                );
            }
        });
        run()
    })
}

fn poll_until(directory: &RunDir, ended: &Receiver<()>) -> Arrivals {
    let mut arrivals = Arrivals::new();
    loop {
        let logs = node_logs::list(directory, []);
        for _ in 0..POLLS_PER_LISTING {
            if ended.recv_timeout(POLL_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                poll(&node_logs::list(directory, []), &mut arrivals);
                return arrivals;
            }
            poll(&logs, &mut arrivals);
        }
    }
}

fn poll(logs: &[LogFile], arrivals: &mut Arrivals) {
    for log in logs {
        let Ok(status) = log.path.symlink_metadata() else { continue };
        let lengths = arrivals.entry(log.name()).or_default();
        if status.len() <= lengths.last().map_or(0, |(length, _)| *length) {
            continue;
        }
        if lengths.len() == MAX_LENGTHS {
            *lengths = lengths.iter().copied().skip(1).step_by(2).collect();
        }
        let unix_ns = status.mtime().saturating_mul(1_000_000_000).saturating_add(status.mtime_nsec());
        lengths.push((status.len(), unix_ns.try_into().unwrap_or(0)));
    }
}
