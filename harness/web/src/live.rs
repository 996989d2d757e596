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

use crate::state::Shared;
use crate::{pages, store};

/// The interval between reads of the history.
const EVERY: Duration = Duration::from_millis(500);

pub(crate) async fn page(State(served): Shared, Path((scenario, time)): Path<(String, String)>) -> Response {
    match served.store.run(&scenario, &time) {
        Some(_) => Html(pages::live(&format!("{scenario}/{time}"))).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

pub(crate) async fn events(State(served): Shared, Path((scenario, time)): Path<(String, String)>) -> Response {
    let Some(directory) = served.store.run(&scenario, &time) else { return StatusCode::NOT_FOUND.into_response() };
    let stream = futures_util::stream::unfold(Follower::new(directory), |mut follower| async {
        if follower.over {
            return None;
        }
        tokio::time::sleep(EVERY).await;
        let seen = follower.look();
        Some((Ok::<_, Infallible>(Event::default().data(seen.to_string())), follower))
    });
    Sse::new(stream).into_response()
}

/// An incremental reader of a growing history.
struct Follower {
    directory: PathBuf,
    read: u64,
    outcomes: [u64; 3],
    faults: BTreeMap<u64, String>,
    phase: Option<Phase>,
    seconds: f64,
    over: bool,
}

impl Follower {
    fn new(directory: PathBuf) -> Follower {
        let faults = BTreeMap::new();
        Follower { directory, read: 0, outcomes: [0; 3], faults, phase: None, seconds: 0.0, over: false }
    }

    /// Reads the new events and returns the current status.
    fn look(&mut self) -> Value {
        if self.directory.join("report.html").is_file() {
            self.over = true;
            return json!({ "over": true });
        }
        let _ = self.read_on();
        let [ok, fail, info] = self.outcomes;
        json!({
            "time": format!("{:.1} s", self.seconds),
            "phase": self.phase.map_or("deploying".into(), |phase| format!("{phase:?}").to_lowercase()),
            "ok": ok,
            "failed": fail,
            "unknown": info,
            "faults in force": if self.faults.is_empty() { "none".into() } else { self.faults.values().cloned().collect::<Vec<_>>().join("; ") },
        })
    }

    fn read_on(&mut self) -> std::io::Result<()> {
        let history = store::regular(self.directory.join("history.jsonl")).ok_or(std::io::ErrorKind::NotFound)?;
        let mut file = std::fs::File::open(history)?;
        file.seek(SeekFrom::Start(self.read))?;
        let mut lines = BufReader::new(file);
        let mut line = Vec::new();
        // A line without a newline is still being written.
        while lines.read_until(b'\n', &mut line)? > 0 && line.last() == Some(&b'\n') {
            self.read += line.len() as u64;
            if let Ok(event) = duress_core::history::jsonl::event(&line) {
                self.seconds = event.time.seconds();
                self.see(event.kind);
            }
            line.clear();
        }
        Ok(())
    }

    fn see(&mut self, event: EventKind) {
        match event {
            EventKind::Complete(completion) => {
                self.outcomes[match completion.outcome {
                    Outcome::Ok => 0,
                    Outcome::Fail => 1,
                    Outcome::Info => 2,
                }] += 1;
            }
            EventKind::Fault(fault) if fault.stage == Stage::Start => drop(self.faults.insert(fault.fault, fault.what)),
            EventKind::Fault(fault) => drop(self.faults.remove(&fault.fault)),
            EventKind::Phase { phase } => self.phase = Some(phase),
            _ => {}
        }
    }
}
