//! The cluster's own side: takes in what is wanted of it, and has the run do it.

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_run::{Onlooker, Wish};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use super::known::Wanted;
use crate::assemble;

/// No line is longer, in bytes.
const LONGEST: u64 = 1 << 20;

/// A fault that was asked for by hand, in the words of a scenario.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ByHand {
    pub(crate) number: u64,
    pub(crate) fault: String,
}

/// Whoever listens for a run.
pub(crate) struct Listener {
    pub(crate) scenario: Scenario,
    pub(crate) to: mpsc::Sender<Wish>,
    /// Whether the workload's answers have shown a violation.
    pub(crate) violated: Arc<AtomicBool>,
    /// Where it is written what was done by hand.
    pub(crate) notes: PathBuf,
}

/// Looks on for as long as the cluster is kept: a violation is told, and ends nothing.
pub(crate) fn onlooker(mut looks: Onlooker, violated: Arc<AtomicBool>) -> Onlooker {
    Box::new(move |event| {
        if !violated.load(Ordering::Relaxed) && looks(event) {
            violated.store(true, Ordering::Relaxed);
        }
        false
    })
}

impl Listener {
    /// Takes in whoever comes, until the run is over.
    pub(crate) async fn listen(self, socket: UnixListener) {
        let this = Arc::new(self);
        while let Ok((stream, _)) = socket.accept().await {
            let this = this.clone();
            tokio::spawn(async move {
                // Whoever goes away has lost interest.
                let _ = this.serve(stream).await;
            });
        }
    }

    async fn serve(&self, stream: UnixStream) -> std::io::Result<()> {
        let (read, mut write) = stream.into_split();
        let mut lines = BufReader::new(tokio::io::AsyncReadExt::take(read, LONGEST)).lines();
        while let Some(line) = lines.next_line().await? {
            let answer = match serde_json::from_str(&line) {
                // A program ends with who waits for it. Whatever else was begun comes to its end, and on record.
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

    /// Has the run do something, and waits until it has.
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
                assemble::can_be_asked(&self.scenario, &op)?;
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
                // Paths need not be texts.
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
