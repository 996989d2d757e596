//! The server side of the control protocol: accepts requests and forwards them to the run.

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_engine::real::{Controller, online_checker};
use duress_engine::{Engine, Failure, RunDir, assemble};
use duress_run::{Onlooker, Wish};
use duress_scenario::Scenario;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use crate::protocol::Wanted;
use crate::recording::ByHand;

/// Maximum number of bytes read from one connection.
const LONGEST: u64 = 1 << 20;

/// Serves the control protocol on `socket` for a run that is about to start, and returns the run's control channel.
/// Must be called within a tokio runtime.
pub fn attach(
    engine: &Engine,
    socket: &Path,
    directory: &RunDir,
    controller: &mut Controller,
) -> Result<mpsc::Sender<Wish>, Failure> {
    let scenario = controller.scenario().clone();
    let violated = Arc::new(AtomicBool::new(false));
    let checker = online_checker::of(&scenario).map(|checker| onlooker(checker, violated.clone()));
    let to = controller.control_channel(checker);
    let notes = directory.by_hand();
    let failed = |e| Failure::infrastructure("nobody can reach this cluster", e);
    std::fs::File::create(&notes).map_err(failed)?;
    let socket = tokio::net::UnixListener::bind(socket).map_err(failed)?;
    let listener = Listener { engine: engine.clone(), scenario, to: to.clone(), violated, notes };
    tokio::spawn(listener.listen(socket));
    Ok(to)
}

/// The control server of one run.
struct Listener {
    /// The plugins.
    engine: Engine,
    /// The cluster's scenario, against which requests are validated.
    scenario: Scenario,
    /// The run's control channel.
    to: mpsc::Sender<Wish>,
    /// Whether the online checker has found a violation.
    violated: Arc<AtomicBool>,
    /// The file in which manual faults are recorded.
    notes: PathBuf,
}

/// Wraps an online checker so that a violation sets `violated` and does not end the run.
fn onlooker(mut looks: Onlooker, violated: Arc<AtomicBool>) -> Onlooker {
    Box::new(move |event| {
        if !violated.load(Ordering::Relaxed) && looks(event) {
            violated.store(true, Ordering::Relaxed);
        }
        false
    })
}

impl Listener {
    /// Accepts connections until the run ends.
    async fn listen(self, socket: UnixListener) {
        let this = Arc::new(self);
        while let Ok((stream, _)) = socket.accept().await {
            let this = this.clone();
            tokio::spawn(async move {
                // A disconnected client needs no reply.
                let _ = this.serve(stream).await;
            });
        }
    }

    async fn serve(&self, stream: UnixStream) -> std::io::Result<()> {
        let (read, mut write) = stream.into_split();
        let mut lines = BufReader::new(tokio::io::AsyncReadExt::take(read, LONGEST)).lines();
        while let Some(line) = lines.next_line().await? {
            let answer = match serde_json::from_str(&line) {
                // A program is stopped when its client disconnects. All other requests run to completion and are
                // recorded.
                Ok(wanted @ Wanted::Execute { .. }) => tokio::select! {
                    answer = self.answer(wanted) => answer,
                    _ = lines.next_line() => return Ok(()),
                },
                Ok(wanted) => self.answer(wanted).await,
                Err(error) => Err(format!("that can't be understood: {error}")),
            };
            let text = serde_json::to_string(&answer).map_err(std::io::Error::other)? + "\n";
            write.write_all(text.as_bytes()).await?;
        }
        Ok(())
    }

    /// Sends a command to the run and waits for the reply.
    async fn wish<T>(&self, wish: impl FnOnce(oneshot::Sender<T>) -> Wish) -> Result<T, String> {
        let (answer, answered) = oneshot::channel();
        let over = || "the cluster is going down".to_owned();
        self.to.send(wish(answer)).await.map_err(|_| over())?;
        answered.await.map_err(|_| over())
    }

    async fn answer(&self, wanted: Wanted) -> Result<Value, String> {
        Ok(match wanted {
            Wanted::Look => {
                let look = self.wish(Wish::Look).await?;
                json!({ "look": look, "violated": self.violated.load(Ordering::Relaxed) })
            }
            Wanted::Ask { op, who, node } => {
                assemble::can_be_asked(&self.engine, &self.scenario, &op)?;
                json!(self.wish(|answer| Wish::Ask { op, who, node, answer }).await??)
            }
            Wanted::Harm { fault: text, lasts } => {
                let fault = self.scenario.fault(&text, "the fault").map_err(|error| error.to_string())?;
                let shown = self.wish(|answer| Wish::Harm { fault, lasts, answer }).await??;
                self.note(&ByHand { number: shown.number, fault: text }).map_err(|e| e.to_string())?;
                json!(shown)
            }
            Wanted::Heal { faults } => json!(self.wish(|answer| Wish::Heal { faults, answer }).await?),
            Wanted::Load { rate } => json!(self.wish(|answer| Wish::Load { rate, answer }).await?),
            Wanted::Execute { host, command } => {
                let command = command.into_iter().map(Into::into).collect();
                let (status, log) = self.wish(|answer| Wish::Execute { host, command, answer }).await??;
                // Paths need not be UTF-8.
                json!((status, log.as_os_str().as_bytes()))
            }
            Wanted::End => {
                self.to.send(Wish::End).await.map_err(|_| "the cluster is going down already".to_owned())?;
                Value::Null
            }
        })
    }

    fn note(&self, done: &ByHand) -> std::io::Result<()> {
        let mut file = std::fs::File::options().append(true).create(true).open(&self.notes)?;
        file.write_all((serde_json::to_string(done).map_err(std::io::Error::other)? + "\n").as_bytes())
    }
}
