//! Streams the progress of an active run as server-sent events.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Response};
use duress_core::history::{EventKind, Outcome, Phase, Stage};
use serde_json::{Value, json};

use crate::state::SharedState;
use crate::{pages, store};

/// The interval between reads of the history.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn page(State(state): SharedState, Path((scenario, time)): Path<(String, String)>) -> Response {
    match state.store.run(&scenario, &time) {
        Some(_) => Html(pages::live(&format!("{scenario}/{time}"))).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

pub(crate) async fn events(State(state): SharedState, Path((scenario, time)): Path<(String, String)>) -> Response {
    let Some(directory) = state.store.run(&scenario, &time) else { return StatusCode::NOT_FOUND.into_response() };
    let stream = futures_util::stream::unfold(HistoryFollower::new(directory), |mut follower| async {
        if follower.finished {
            return None;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = follower.poll();
        Some((Ok::<_, Infallible>(Event::default().data(status.to_string())), follower))
    });
    Sse::new(stream).into_response()
}

/// An incremental reader of a growing history.
struct HistoryFollower {
    directory: PathBuf,
    offset: u64,
    outcomes: [u64; 3],
    faults: BTreeMap<u64, String>,
    phase: Option<Phase>,
    seconds: f64,
    finished: bool,
}

impl HistoryFollower {
    fn new(directory: PathBuf) -> HistoryFollower {
        let faults = BTreeMap::new();
        HistoryFollower { directory, offset: 0, outcomes: [0; 3], faults, phase: None, seconds: 0.0, finished: false }
    }

    /// Reads the new events and returns the current status.
    fn poll(&mut self) -> Value {
        // Probe the lock first: a run that ends in between has then written its results.
        let is_active = store::is_active(&self.directory);
        let exists = |name: &str| self.directory.join(name).is_file();
        let has_results =
            ["results.json", "hunt.json", "validate.json", "suite.jsonl", "summary.json"].into_iter().any(exists);
        let has_report = exists("report.html") || (has_results && !is_active);
        self.finished = has_report || !is_active;
        if has_report {
            return json!({ "over": true });
        }
        let _ = self.read_new_events();
        let [ok, fail, info] = self.outcomes;
        json!({
            "time": format!("{:.1} s", self.seconds),
            "phase": self.phase.map_or("deploying".into(), |phase| format!("{phase:?}").to_lowercase()),
            "aborted": !is_active,
            "ok": ok,
            "failed": fail,
            "unknown": info,
            "faults in force": if self.faults.is_empty() { "none".into() } else { self.faults.values().cloned().collect::<Vec<_>>().join("; ") },
        })
    }

    fn read_new_events(&mut self) -> std::io::Result<()> {
        let history = store::regular(self.directory.join("history.jsonl")).ok_or(std::io::ErrorKind::NotFound)?;
        let mut file = std::fs::File::open(history)?;
        file.seek(SeekFrom::Start(self.offset))?;
        let mut lines = BufReader::new(file);
        let mut line = Vec::new();
        // A line without a newline is still being written.
        while lines.read_until(b'\n', &mut line)? > 0 && line.last() == Some(&b'\n') {
            self.offset += line.len() as u64;
            if let Ok(event) = duress_core::history::jsonl::event(&line) {
                self.seconds = event.time.seconds();
                self.apply(event.kind);
            }
            line.clear();
        }
        Ok(())
    }

    fn apply(&mut self, event: EventKind) {
        match event {
            EventKind::Complete(completion) => {
                self.outcomes[match completion.outcome {
                    Outcome::Ok => 0,
                    Outcome::Fail => 1,
                    Outcome::Info => 2,
                }] += 1;
            }
            EventKind::Fault(fault) if fault.stage == Stage::Start => {
                drop(self.faults.insert(fault.fault, fault.what.clone()))
            }
            EventKind::Fault(fault) => drop(self.faults.remove(&fault.fault)),
            EventKind::Phase { phase } => self.phase = Some(phase),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn the_stream_ends_when_the_command_exits_with_or_without_results() {
        for (file, ending) in [("scenario.yaml", "aborted"), ("results.json", "over")] {
            let run = tempfile::tempdir().unwrap();
            std::fs::write(run.path().join(file), "").unwrap();
            let lock = File::open(run.path()).unwrap();
            lock.set_modified(UNIX_EPOCH).unwrap();
            lock.lock_shared().unwrap();
            let mut follower = HistoryFollower::new(run.path().into());
            assert!(follower.poll()["aborted"] == false && !follower.finished, "an idle run is still active");
            drop(lock);
            assert!(follower.poll()[ending] == true && follower.finished, "{ending}");
        }
    }
}
