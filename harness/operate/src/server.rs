//! The server side of the control protocol: accepts requests and forwards them to the run.

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_engine::real::{Controller, online_checker};
use duress_engine::{Engine, Failure, RunDir, assemble};
use duress_run::{ControlRequest, OnlineCheck};
use duress_scenario::Scenario;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use crate::protocol::ClusterRequest;
use crate::recording::ManualFaultRecord;

/// Maximum number of bytes read from one connection.
const MAX_REQUEST_BYTES: u64 = 1 << 20;

/// Serves the control protocol on `socket` for a run that is about to start, and returns the run's control channel.
/// Must be called within a tokio runtime.
pub fn attach(
    engine: &Engine,
    socket: &Path,
    directory: &RunDir,
    controller: &mut Controller,
) -> Result<mpsc::Sender<ControlRequest>, Failure> {
    let scenario = controller.scenario().clone();
    let violated = Arc::new(AtomicBool::new(false));
    let checker = online_checker::for_scenario(&scenario).map(|checker| flag_violations(checker, violated.clone()));
    let control = controller.control_channel(checker);
    let fault_log = directory.manual_log();
    let failed = |e| Failure::infrastructure("nobody can reach this cluster", e);
    std::fs::File::create(&fault_log).map_err(failed)?;
    let socket = tokio::net::UnixListener::bind(socket).map_err(failed)?;
    let listener = ControlServer { engine: engine.clone(), scenario, control: control.clone(), violated, fault_log };
    tokio::spawn(listener.listen(socket));
    Ok(control)
}

/// The control server of one run.
struct ControlServer {
    /// The plugins.
    engine: Engine,
    /// The cluster's scenario, against which requests are validated.
    scenario: Scenario,
    /// The run's control channel.
    control: mpsc::Sender<ControlRequest>,
    /// Whether the online checker has found a violation.
    violated: Arc<AtomicBool>,
    /// The file in which manual faults are recorded.
    fault_log: PathBuf,
}

/// Wraps an online checker so that a violation sets `violated` and does not end the run.
fn flag_violations(mut checker: OnlineCheck, violated: Arc<AtomicBool>) -> OnlineCheck {
    Box::new(move |event| {
        if !violated.load(Ordering::Relaxed) && checker(event) {
            violated.store(true, Ordering::Relaxed);
        }
        false
    })
}

impl ControlServer {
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
        let mut lines = BufReader::new(tokio::io::AsyncReadExt::take(read, MAX_REQUEST_BYTES)).lines();
        while let Some(line) = lines.next_line().await? {
            let answer = match serde_json::from_str(&line) {
                // A program is stopped when its client disconnects. All other requests run to completion and are
                // recorded.
                Ok(request @ ClusterRequest::Execute { .. }) => tokio::select! {
                    answer = self.answer(request) => answer,
                    _ = lines.next_line() => return Ok(()),
                },
                Ok(request) => self.answer(request).await,
                Err(error) => Err(format!("that can't be understood: {error}")),
            };
            let text = serde_json::to_string(&answer).map_err(std::io::Error::other)? + "\n";
            write.write_all(text.as_bytes()).await?;
        }
        Ok(())
    }

    /// Sends a command to the run and waits for the reply.
    async fn command<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> ControlRequest) -> Result<T, String> {
        let (answer, receiver) = oneshot::channel();
        let shutting_down = || "the cluster is going down".to_owned();
        self.control.send(command(answer)).await.map_err(|_| shutting_down())?;
        receiver.await.map_err(|_| shutting_down())
    }

    async fn answer(&self, request: ClusterRequest) -> Result<Value, String> {
        Ok(match request {
            ClusterRequest::Look => {
                let look = self.command(ControlRequest::Status).await?;
                json!({ "look": look, "violated": self.violated.load(Ordering::Relaxed) })
            }
            ClusterRequest::Invoke { op, who: client, node } => {
                assemble::validate_manual_op(&self.engine, &self.scenario, &op)?;
                json!(
                    self.command(|answer| ControlRequest::Invoke { op, session_name: client, node, reply: answer })
                        .await??
                )
            }
            ClusterRequest::Inject { fault: text, lasts: duration } => {
                let fault = self.scenario.fault(&text, "the fault").map_err(|error| error.to_string())?;
                let injected =
                    self.command(|answer| ControlRequest::Inject { fault, duration, reply: answer }).await??;
                self.record_fault(&ManualFaultRecord { number: injected.number, fault: text })
                    .map_err(|e| e.to_string())?;
                json!(injected)
            }
            ClusterRequest::Heal { faults } => {
                json!(self.command(|answer| ControlRequest::Heal { faults, reply: answer }).await?)
            }
            ClusterRequest::Load { rate } => {
                json!(self.command(|answer| ControlRequest::Load { rate, reply: answer }).await?)
            }
            ClusterRequest::Execute { host, command } => {
                let command = command.into_iter().map(Into::into).collect();
                let (status, log) =
                    self.command(|answer| ControlRequest::Execute { host, command, reply: answer }).await??;
                // Paths need not be UTF-8.
                json!((status, log.as_os_str().as_bytes()))
            }
            ClusterRequest::End => {
                self.control
                    .send(ControlRequest::End)
                    .await
                    .map_err(|_| "the cluster is going down already".to_owned())?;
                Value::Null
            }
        })
    }

    fn record_fault(&self, record: &ManualFaultRecord) -> std::io::Result<()> {
        let mut file = std::fs::File::options().append(true).create(true).open(&self.fault_log)?;
        file.write_all((serde_json::to_string(record).map_err(std::io::Error::other)? + "\n").as_bytes())
    }
}
