//! The client host process, which executes operations for its controller.
//!
//! Clients run in a separate process because faults affect them too. The process has its own network namespace, and can
//! be paused between a lease check and the write that relies on it: the classic way for two clients to hold one lock.
//!
//! The control channel carries [`Command`]s in and [`Completion`]s out, framed as in [`control`]. Commands run
//! concurrently.

use std::collections::HashSet;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::sync::Arc;

use duress_core::history::{Op, Process};
use duress_target_api::client::{self as machine, RetryPolicy};
use duress_target_api::{CallCompletion, NodeId, Reply, RequestOrigin};
use duress_workload_api::client::{ClientAction, ClientMachine, Leases, ResourceWrite};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use thiserror::Error;
use tokio::net::unix::pipe;
use tokio::sync::{Semaphore, mpsc};
use tracing::warn;

use crate::client::Client;
use crate::clock;
use crate::control::{self, FrameError};
use crate::tasks::{self, BoxFuture};

/// Maximum number of concurrent commands. Further commands wait in the channel.
const MAX_IN_PROGRESS: usize = 4096;

/// Maximum number of completions queued for the controller.
const QUEUE_CAPACITY: usize = 4096;

/// The configuration of a client host.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClientHostConfig {
    /// The HTTP address of every node, in the order of their ids.
    pub nodes: Vec<SocketAddr>,
    /// The timeout and retry policy.
    pub policy: RetryPolicy,
}

/// A message from the controller to a client host. The controller assigns the ID `call`, and the completion echoes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Executes an operation, either at the target or locally in the workload's client logic.
    Perform {
        /// The call ID.
        call: u64,
        /// The client ID and sequence number.
        origin: RequestOrigin,
        /// The operation.
        op: Op,
        /// The node to try first.
        first: NodeId,
    },
    /// A node's address has changed. This command has no completion.
    Moved {
        /// The node that moved.
        node: NodeId,
        /// The new HTTP address.
        address: SocketAddr,
    },
    /// The resource's answer to a [`Completion::Write`].
    ResourceAnswer {
        /// The call ID.
        call: u64,
        /// The reason for the rejection, or `None` if the resource accepted the write.
        refused: Option<SmolStr>,
    },
}

/// A serializable [`machine::Outcome`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CallOutcome {
    /// The operation took effect.
    Ok {
        /// The reply, which identifies the node that produced it.
        reply: Reply,
        /// The node that received the request.
        node: NodeId,
    },
    /// The operation definitely did not take effect.
    Failed {
        /// The last reply, if any.
        reply: Option<Reply>,
    },
    /// The outcome is indeterminate.
    Unknown {
        /// The last reply, if any.
        reply: Option<Reply>,
    },
}

impl From<machine::Outcome<Reply>> for CallOutcome {
    fn from(outcome: machine::Outcome<Reply>) -> Self {
        match outcome {
            machine::Outcome::Ok { answer: reply, node } => CallOutcome::Ok { reply, node },
            machine::Outcome::Failed { answer: reply } => CallOutcome::Failed { reply },
            machine::Outcome::Unknown { answer: reply } => CallOutcome::Unknown { reply },
        }
    }
}

impl From<CallOutcome> for CallCompletion {
    fn from(outcome: CallOutcome) -> CallCompletion {
        CallCompletion::from(match outcome {
            CallOutcome::Ok { reply: answer, node } => machine::Outcome::Ok { answer, node },
            CallOutcome::Failed { reply: answer } => machine::Outcome::Failed { answer },
            CallOutcome::Unknown { reply: answer } => machine::Outcome::Unknown { answer },
        })
    }
}

/// A message from a client host to its controller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Completion {
    /// A call completed.
    Called {
        /// The call ID.
        call: u64,
        outcome: CallOutcome,
    },
    /// The client rejected the operation locally, so it definitely did not take effect.
    Refused {
        /// The call ID.
        call: u64,
        /// The reason for the rejection.
        error: SmolStr,
    },
    /// The client writes to the protected resource. The controller accepts or rejects the write with
    /// [`Command::ResourceAnswer`].
    Write {
        /// The call ID.
        call: u64,
        /// The lock that should protect the resource.
        lock: SmolStr,
        /// The client's fencing token.
        token: u64,
    },
    /// The client received the resource's response, which completes the local operation.
    Written {
        /// The call ID.
        call: u64,
        /// The reason for the rejection, or `None` if the resource accepted the write.
        refused: Option<SmolStr>,
    },
}

/// A fatal error of a client host.
#[derive(Debug, Error)]
pub enum ClientHostError {
    /// The control channel failed or carried an invalid frame.
    #[error("the control channel failed: {0}")]
    Control(#[from] FrameError),
    /// An essential system call failed.
    #[error("cannot {action}: {source}")]
    System {
        /// The action that failed.
        action: &'static str,
        /// The OS error.
        source: io::Error,
    },
}

/// The client through which a client host sends operations to a target.
pub trait TargetClient: fmt::Debug + Send + Sync + 'static {
    /// Executes one operation at node `first`. A client that fails over may then try other nodes. The future must
    /// complete.
    fn invoke(
        &self,
        origin: RequestOrigin,
        op: &Op,
        first: NodeId,
    ) -> impl Future<Output = machine::Outcome<Reply>> + Send;

    /// Updates the address of `node`.
    fn set_address(&self, node: NodeId, address: SocketAddr);
}

impl TargetClient for Client {
    fn invoke(
        &self,
        origin: RequestOrigin,
        op: &Op,
        first: NodeId,
    ) -> impl Future<Output = machine::Outcome<Reply>> + Send {
        self.call(origin, op, first)
    }

    fn set_address(&self, node: NodeId, address: SocketAddr) {
        Client::set_address(self, node, address);
    }
}

/// Runs a client host until the controller closes the control channel. Blocks.
pub fn run_client_host(config: ClientHostConfig, control: UnixStream) -> Result<(), ClientHostError> {
    run_client_host_with(|| Client::new(config.nodes, config.policy), control)
}

/// Like [`run_client_host`], with a custom client, which is constructed inside the tokio runtime.
pub fn run_client_host_with<C: TargetClient>(
    client: impl FnOnce() -> C,
    control: UnixStream,
) -> Result<(), ClientHostError> {
    run_erased(Box::new(|| Box::new(client())), control)
}

/// An object-safe [`TargetClient`], so that the client host is compiled once.
trait DynClient: Send + Sync {
    fn invoke<'a>(&'a self, origin: RequestOrigin, op: &'a Op, first: NodeId)
    -> BoxFuture<'a, machine::Outcome<Reply>>;

    fn set_address(&self, node: NodeId, address: SocketAddr);
}

impl<C: TargetClient> DynClient for C {
    fn invoke<'a>(
        &'a self,
        origin: RequestOrigin,
        op: &'a Op,
        first: NodeId,
    ) -> BoxFuture<'a, machine::Outcome<Reply>> {
        Box::pin(TargetClient::invoke(self, origin, op, first))
    }

    fn set_address(&self, node: NodeId, address: SocketAddr) {
        TargetClient::set_address(self, node, address);
    }
}

fn run_erased(
    client: Box<dyn FnOnce() -> Box<dyn DynClient> + '_>,
    control: UnixStream,
) -> Result<(), ClientHostError> {
    let system = |action| move |source| ClientHostError::System { action, source };
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(system("start a runtime"))?;
    runtime.block_on(async {
        let (reading, writing) = control::split(control).map_err(system("use the control channel"))?;
        // Unlike the runtime's main future, a task is woken without a system call.
        let ended = tokio::spawn(run(client(), reading, writing)).await;
        ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    })
}

async fn run(
    client: Box<dyn DynClient>,
    reading: pipe::Receiver,
    mut writing: control::Writer,
) -> Result<(), ClientHostError> {
    let (completions, mut queue) = mpsc::channel::<Completion>(QUEUE_CAPACITY);
    let writer = async move {
        let mut batch = Vec::new();
        let mut frames = Vec::new();
        while queue.recv_many(&mut batch, 256).await > 0 {
            frames.clear();
            for completion in batch.drain(..) {
                encode(completion, &mut frames)?;
            }
            writing.write_all(&frames).await.map_err(FrameError::from)?;
        }
        Ok(())
    };
    let host = Arc::new(ClientHostState { client, machine: Mutex::default(), writes: Mutex::default(), completions });
    let permits = Arc::new(Semaphore::new(MAX_IN_PROGRESS));
    let reader = async move {
        let mut commands = control::reader(reading);
        while let Some(command) = commands.next::<Command>().await? {
            match command {
                // This response completes an access, so it must never wait for a permit that an access holds.
                Command::ResourceAnswer { call, refused } => host.on_resource_response(call, refused).await,
                Command::Moved { node, address } => host.client.set_address(node, address),
                Command::Perform { call, origin, op, first } => {
                    let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { break };
                    let host = Arc::clone(&host);
                    tasks::spawn(async move {
                        host.perform(call, origin, &op, first).await;
                        drop(permit);
                    });
                }
            }
        }
        Ok(())
    };
    // When the controller closes the channel, the process exits and abandons the calls in flight.
    tokio::select! {
        result = reader => result,
        result = writer => result,
    }
}

/// Encodes a completion. One that exceeds the frame limit becomes indeterminate and loses its reply. This is safe
/// because such a reply comes from a full scan, which has no side effects.
fn encode(completion: Completion, frames: &mut Vec<u8>) -> Result<(), FrameError> {
    match control::encode_into(&completion, frames) {
        Err(FrameError::TooLong { length, .. }) => {
            warn!("a response of {length} bytes is too large to forward");
            let Completion::Called { call, .. } = completion else { return Ok(()) };
            control::encode_into(&Completion::Called { call, outcome: CallOutcome::Unknown { reply: None } }, frames)
        }
        result => result,
    }
}

struct ClientHostState {
    client: Box<dyn DynClient>,
    machine: Mutex<Leases>,
    /// The IDs of the calls that are waiting for the resource.
    writes: Mutex<HashSet<u64>>,
    completions: mpsc::Sender<Completion>,
}

impl ClientHostState {
    async fn send(&self, completion: Completion) {
        // If the writer has stopped, the process is about to exit.
        let _ = self.completions.send(completion).await;
    }

    async fn on_resource_response(&self, call: u64, refused: Option<SmolStr>) {
        if self.writes.lock().remove(&call) {
            self.send(Completion::Written { call, refused }).await;
        }
    }

    async fn perform(&self, call: u64, origin: RequestOrigin, op: &Op, first: NodeId) {
        let sent = clock::monotonic();
        let begin = self.machine.lock().begin(op, sent);
        match begin {
            ClientAction::Refuse(error) => self.send(Completion::Refused { call, error: error.into() }).await,
            ClientAction::Ask => {
                let outcome = CallOutcome::from(self.client.invoke(origin, op, first).await);
                let CallCompletion { outcome: ended, result, .. } = outcome.clone().into();
                self.machine.lock().learn_as(Process(origin.client), op, ended, &result, sent);
                self.send(Completion::Called { call, outcome }).await;
            }
            ClientAction::Work(work) => {
                tokio::time::sleep(work).await;
                // The lease is deliberately not checked again: fencing tokens exist to protect against this mistake.
                let write = self.machine.lock().worked(op);
                let Some(ResourceWrite { lock: name, token }) = write else {
                    return self.send(Completion::Refused { call, error: "nothing-to-write".into() }).await;
                };
                self.writes.lock().insert(call);
                self.send(Completion::Write { call, lock: name, token }).await;
            }
        }
    }
}
