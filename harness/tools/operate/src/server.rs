//! The server side of the control protocol: accepts requests and forwards them to the run.

use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_engine::real::{Controller, online_checker};
use duress_engine::{Engine, Failure, RunDir, assemble};
use duress_real_run::{ControlRequest, OnlineCheck};
use duress_scenario::{Load, Scenario};
use serde_json::{Value, json};
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use crate::faults::check_membership;
use crate::protocol::ClusterRequest;
use crate::recording::ManualAction;

/// The maximum length of one request, in bytes.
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
    controller.remove_rate_limit(engine);
    let control = controller.control_channel(checker);
    let action_log = directory.manual_log();
    let failed = |e| Failure::infrastructure("cannot start the control server", e);
    std::fs::File::create(&action_log).map_err(failed)?;
    let socket = tokio::net::UnixListener::bind(socket).map_err(failed)?;
    let listener = ControlServer { engine: engine.clone(), scenario, control: control.clone(), violated, action_log };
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
    /// The file in which manual actions are recorded.
    action_log: PathBuf,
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

/// Reads one line and decodes it. Returns `None` at the end of the stream. An oversized line is skipped in bounded
/// chunks, so that the client can finish writing and read the error.
async fn read_request(
    reader: &mut (impl AsyncBufRead + Unpin),
) -> std::io::Result<Option<Result<ClusterRequest, String>>> {
    let mut line = Vec::new();
    let mut oversized = false;
    while (&mut *reader).take(MAX_REQUEST_BYTES).read_until(b'\n', &mut line).await? as u64 == MAX_REQUEST_BYTES
        && !line.ends_with(b"\n")
    {
        oversized = true;
        line.clear();
    }
    if oversized {
        return Ok(Some(Err(format!("the request is larger than {MAX_REQUEST_BYTES} bytes"))));
    }
    Ok((!line.is_empty()).then(|| serde_json::from_slice(&line).map_err(|error| format!("malformed request: {error}"))))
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
        let mut reader = BufReader::new(read);
        while let Some(request) = read_request(&mut reader).await? {
            let answer = match request {
                // A program is stopped when its client disconnects. All other requests run to completion and are
                // recorded.
                Ok(request @ ClusterRequest::Execute { .. }) => tokio::select! {
                    answer = self.answer(request) => answer,
                    _ = reader.fill_buf() => return Ok(()),
                },
                Ok(request) => self.answer(request).await,
                Err(error) => Err(error),
            };
            let text = serde_json::to_string(&answer).map_err(std::io::Error::other)? + "\n";
            write.write_all(text.as_bytes()).await?;
        }
        Ok(())
    }

    /// Sends a command to the run and waits for the reply.
    async fn command<T>(&self, command: impl FnOnce(oneshot::Sender<T>) -> ControlRequest) -> Result<T, String> {
        let (answer, receiver) = oneshot::channel();
        let shutting_down = || "the cluster is shutting down".to_owned();
        self.control.send(command(answer)).await.map_err(|_| shutting_down())?;
        receiver.await.map_err(|_| shutting_down())
    }

    async fn answer(&self, request: ClusterRequest) -> Result<Value, String> {
        Ok(match request {
            ClusterRequest::Status => {
                let status = self.command(ControlRequest::Status).await?;
                json!({ "status": status, "violated": self.violated.load(Ordering::Relaxed) })
            }
            ClusterRequest::Availability => json!(self.command(ControlRequest::Availability).await?),
            ClusterRequest::TimeoutScale => json!(self.command(ControlRequest::TimeoutScale).await?),
            ClusterRequest::Invoke { op, client: session_name, node, client_host } => {
                assemble::validate_manual_op(&self.engine, &self.scenario, &op).map_err(|error| error.to_string())?;
                let (client, first) = self.scenario.route(client_host.as_ref(), node.as_ref())?;
                if !op.is_probe() {
                    let at = self.command(ControlRequest::Elapsed).await?;
                    self.record(&ManualAction::Invoke { at, op: op.clone(), node, client_host })?;
                }
                json!(
                    self.command(|reply| ControlRequest::Invoke { op, session_name, client, node: first, reply })
                        .await?
                )
            }
            ClusterRequest::Inject { fault: text, duration } => {
                let fault = self.scenario.fault(&text, "the fault").map_err(|error| error.to_string())?;
                if self.scenario.target.administration().membership {
                    check_membership(&fault, &self.command(ControlRequest::Status).await?)?;
                }
                let requested = fault.kind().is_admin().then_some(duration);
                let injected =
                    self.command(|answer| ControlRequest::Inject { fault, duration, reply: answer }).await??;
                self.record(&ManualAction::Fault { number: injected.number, fault: text, duration: requested })?;
                json!(injected)
            }
            ClusterRequest::Heal { faults } => {
                let at = self.command(ControlRequest::Elapsed).await?;
                let healed = self.command(|answer| ControlRequest::Heal { faults, reply: answer }).await?;
                self.record(&ManualAction::Heal { at, healed: healed.iter().map(|fault| fault.number).collect() })?;
                json!(healed)
            }
            ClusterRequest::Load { rate } => {
                if let Some(rate) = rate.filter(|rate| *rate != 0.0 && !Load::RATES.contains(rate)) {
                    return Err(format!("the rate {rate} is outside the range {:?}", Load::RATES));
                }
                let rate = if rate == Some(0.0) { self.scenario.workload.rate().or(rate) } else { rate };
                let at = self.command(ControlRequest::Elapsed).await?;
                self.record(&ManualAction::Load { at, rate })?;
                json!(self.command(|reply| ControlRequest::Load { rate, reply }).await?)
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
                    .map_err(|_| "the cluster is already shutting down".to_owned())?;
                Value::Null
            }
        })
    }

    fn record(&self, action: &ManualAction) -> Result<(), String> {
        let append = || {
            let mut file = std::fs::File::options().append(true).create(true).open(&self.action_log)?;
            file.write_all((serde_json::to_string(action)? + "\n").as_bytes())
        };
        append().map_err(|e| format!("cannot write {}: {e}", self.action_log.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_size_limit_applies_to_each_request() {
        let limit = MAX_REQUEST_BYTES as usize;
        let cases = [(limit, true), (limit, true), (limit + 1, false), (3 * limit, false), (9, true)];
        let text = cases.map(|(bytes, _)| " ".repeat(bytes - 9) + "\"status\"\n").concat();
        let mut reader = text.as_bytes();
        for (bytes, accepted) in cases {
            assert_eq!(read_request(&mut reader).await.unwrap().unwrap().is_ok(), accepted, "{bytes} bytes");
        }
        assert!(read_request(&mut reader).await.unwrap().is_none());
    }
}
