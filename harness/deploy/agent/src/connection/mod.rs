//! The controller's connection to one agent. It multiplexes RPCs, Ethernet frames, control channels and logs.

mod calls;
mod incidents;
mod processes;
mod qmp;
mod receive;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use duress_deploy_api::clocks::ClockScope;
use duress_deploy_api::{Error, ErrorKind, HostSize};
use duress_local::{PeerHost, Tunnel, destination_address, is_proxy_address};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use self::calls::{CallResult, EncodedCall, PendingCalls};
use self::incidents::{HostIncidents, MeasuredOffset};
use self::qmp::AwakeGuard;
pub(crate) use self::qmp::VirtualMachine;
use crate::broker;
use crate::launcher::LaunchRequest;
use crate::protocol::AgentRequest;
use crate::protocol::stream::{HEARTBEAT_INTERVAL, LEASE, MessageKind, MessageReader, MessageWriter};
use crate::time::now;

/// The handshake timeout. It covers booting a VM or pulling an image.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(180);

/// The delay between reconnection attempts.
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

/// The RPC client for one agent, which manages one host.
pub(crate) struct AgentConnection {
    host: String,
    /// The request that launched the agent.
    launch: LaunchRequest,
    /// Whether to reconnect when the connection breaks.
    resumable: bool,
    /// The host's VM, if it can be suspended and powered off.
    machine: Option<Arc<VirtualMachine>>,
    /// The requests to replay to the new agent after a reboot.
    replay_on_boot: Mutex<Vec<EncodedCall>>,
    stream: Mutex<UnixStream>,
    writer: MessageWriter,
    /// The number of messages received from the agent.
    received: Arc<AtomicU64>,
    /// The host's tunnel to the fabric. `None` if the host stays on its own network.
    tunnel: Option<Tunnel>,
    calls: PendingCalls,
    /// The base timeout of a call.
    call_timeout: Duration,
    next_id: AtomicU64,
    processes: Mutex<BTreeMap<u64, ProcessOutputs>>,
    /// The run directory on the controller; the next field is its counterpart on the agent's host.
    local_dir: PathBuf,
    remote_dir: OnceLock<PathBuf>,
    /// The offset of the host's wall clock from the controller's at startup.
    clock_offset: OnceLock<MeasuredOffset>,
    incidents: Mutex<HostIncidents>,
}

/// The stream from an agent. Read timeouts are ignored while its VM is suspended or powered off.
struct AgentStream {
    stream: UnixStream,
    machine: Option<Arc<VirtualMachine>>,
}

impl Read for AgentStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && self.is_silence_expected() => {}
                read => return read,
            }
        }
    }
}

impl AgentStream {
    fn is_silence_expected(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_silence_expected())
    }
}

/// The local destinations of a remote process's log and control channel.
struct ProcessOutputs {
    log: File,
    /// The directory that contains the log.
    log_dir: PathBuf,
    control: Option<UnixStream>,
}

impl fmt::Debug for AgentConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentConnection").field("host", &self.host).finish_non_exhaustive()
    }
}

impl AgentConnection {
    /// Launches an agent and has it create the host at `index` in `all`. A `resumable` connection is re-established
    /// when it breaks. A `monitored` host is a virtual machine with a QMP socket.
    ///
    /// # Errors
    /// If the agent cannot be launched or cannot create the host.
    pub(crate) fn open(
        launch: LaunchRequest,
        resumable: bool,
        monitored: bool,
        index: usize,
        all: &[PeerHost],
        tunnel: Option<Tunnel>,
        directory: &Path,
    ) -> Result<Arc<AgentConnection>, Error> {
        let host = launch.host.clone();
        let failed = |reason: &dyn fmt::Display| Error::failed(format!("cannot start the agent on {host}: {reason}"));
        let stream = broker::request_agent(&launch).map_err(|e| failed(&e))?;
        let monitor = monitored.then(|| broker::monitor_path(&host)).transpose().map_err(|e| failed(&e))?;
        let call_timeout = calls::base_timeout(monitored).map_err(|e| failed(&e))?;
        let machine = monitor.map(|monitor| Arc::new(VirtualMachine::new(monitor, HANDSHAKE_TIMEOUT + call_timeout)));
        let connection = AgentConnection::connect(stream, launch, resumable, machine, tunnel, directory, call_timeout)?;
        let forwarder = connection.clone();
        let remote_dir = connection.call_persistent(&AgentRequest::CreateHost { index, all: all.to_vec() })?;
        // This is the only writer, so it cannot fail.
        let _ = connection.remote_dir.set(remote_dir);
        thread::spawn(move || forwarder.forward_frames());
        connection.verify_size()?;
        let clock_offset = connection.clock_offset()?;
        // This is the only writer, so it cannot fail.
        let _ = connection.clock_offset.set(clock_offset);
        tracing::info!("the wall clock of {host} is {} ms ahead of the controller", clock_offset.nanos / 1_000_000);
        let watched = Arc::downgrade(&connection);
        thread::spawn(move || {
            while watched.upgrade().is_some_and(|connection| connection.record_clock_drift()) {
                thread::sleep(HEARTBEAT_INTERVAL);
            }
        });
        Ok(connection)
    }

    /// Waits for the agent's greeting on `stream`, then starts the threads for replies, heartbeats and deadlines.
    fn connect(
        stream: UnixStream,
        launch: LaunchRequest,
        resumable: bool,
        machine: Option<Arc<VirtualMachine>>,
        tunnel: Option<Tunnel>,
        directory: &Path,
        call_timeout: Duration,
    ) -> Result<Arc<AgentConnection>, Error> {
        let host = launch.host.clone();
        let failed = |reason: &dyn fmt::Display| Error::failed(format!("cannot start the agent on {host}: {reason}"));
        let cloned = || stream.try_clone().map_err(|e| failed(&e));
        stream.set_read_timeout(Some(HANDSHAKE_TIMEOUT)).map_err(|e| failed(&e))?;
        let mut reader = MessageReader::new(AgentStream { stream: cloned()?, machine: machine.clone() });
        reader.read_handshake().map_err(|reason| {
            let stderr = broker::stderr_head(&host);
            let detail = if stderr.is_empty() {
                "the agent exited without output".into()
            } else {
                format!("agent output: {stderr}")
            };
            failed(&reason.unwrap_or(detail))
        })?;
        stream.set_read_timeout(Some(LEASE)).map_err(|e| failed(&e))?;
        let connection = Arc::new(AgentConnection {
            host: host.clone(),
            launch,
            resumable,
            machine,
            replay_on_boot: Mutex::default(),
            writer: MessageWriter::new(cloned()?, resumable),
            received: reader.received(),
            stream: Mutex::new(stream),
            tunnel,
            calls: PendingCalls::new(),
            call_timeout,
            next_id: AtomicU64::new(1),
            processes: Mutex::default(),
            local_dir: directory.to_owned(),
            remote_dir: OnceLock::new(),
            clock_offset: OnceLock::new(),
            incidents: Mutex::default(),
        });
        let receiver_side = connection.clone();
        let heartbeats = Arc::downgrade(&connection);
        let watched = Arc::downgrade(&connection);
        thread::spawn(move || receiver_side.receive_loop(reader));
        thread::spawn(move || {
            while heartbeats.upgrade().is_some_and(|connection| connection.send_heartbeat()) {
                thread::sleep(HEARTBEAT_INTERVAL);
            }
        });
        // The watchdog needs a thread of its own: all the others write, and a write can block.
        thread::spawn(move || {
            while watched.upgrade().is_some_and(|connection| connection.enforce_deadlines()) {
                thread::sleep(HEARTBEAT_INTERVAL);
            }
        });
        Ok(connection)
    }

    /// Gives up the host if a call is overdue. Returns whether the connection is still open.
    fn enforce_deadlines(&self) -> bool {
        if let Some(reason) = self.calls.overdue(Instant::now()) {
            self.give_up(reason);
        }
        self.calls.closed().is_none()
    }

    /// Declares the host lost, which fails every call and ends the run as an infrastructure failure.
    fn give_up(&self, reason: String) {
        if self.calls.close(reason.clone()) {
            tracing::error!(host = self.host, reason, "lost contact with the host");
        }
        self.disconnect();
    }

    /// Shuts the socket down, which also releases a thread that is blocked writing to it and holds the writer's lock.
    fn disconnect(&self) {
        // The socket may be closed already.
        let _ = self.stream.lock().shutdown(Shutdown::Both);
    }

    /// Verifies that the requested memory and CPU limits apply to the host.
    fn verify_size(&self) -> Result<(), Error> {
        let requested = self.launch.size;
        // A VM cannot exceed the size that it was created with.
        if requested == HostSize::default() || self.machine.is_some() {
            return Ok(());
        }
        let actual: HostSize = self.call(&AgentRequest::Size)?;
        let holds = |requested: Option<u64>, actual: Option<u64>| {
            requested.is_none_or(|max| actual.is_some_and(|actual| actual <= max))
        };
        let held = holds(requested.memory_mb, actual.memory_mb) && holds(requested.cpu_millis, actual.cpu_millis);
        let or_any = |value: Option<String>| value.unwrap_or_else(|| "unlimited".into());
        let actual = format!(
            "{} MB and {} CPUs",
            or_any(actual.memory_mb.map(|memory| memory.to_string())),
            or_any(actual.cpu_millis.map(|millis| (millis as f64 / 1e3).to_string()))
        );
        if !held {
            return Err(Error::failed(format!(
                "the requested resource limits of {} are not enforced: it can use {actual}",
                self.host
            )));
        }
        tracing::info!("{} is limited to {actual}", self.host);
        Ok(())
    }

    /// How far the host's wall clock was ahead of the controller's at startup, in nanoseconds.
    pub(crate) fn initial_clock_offset(&self) -> i64 {
        self.clock_offset.get().map_or(0, |clock_offset| clock_offset.nanos)
    }

    /// Measures the offset of the host's wall clock, using the fastest of several round trips. The error is at most
    /// half that round-trip time (Cristian, Probabilistic clock synchronization, 1989).
    fn clock_offset(&self) -> Result<MeasuredOffset, Error> {
        const SAMPLES: usize = 5;
        let mut best = (i64::MAX, 0);
        for _ in 0..SAMPLES {
            let sent_at = now();
            let remote_time: i64 = self.call(&AgentRequest::Time)?;
            let round_trip = now() - sent_at;
            best = best.min((round_trip, remote_time - sent_at - round_trip / 2));
        }
        Ok(MeasuredOffset { nanos: best.1, uncertainty: best.0 / 2 })
    }

    /// Records any drift of the host's real clock, and returns whether it could be measured. Skew injected into
    /// processes does not affect it. VMs are skipped, because they use the controller's clock.
    fn record_clock_drift(&self) -> bool {
        let (None, Some(first)) = (&self.machine, self.clock_offset.get()) else { return false };
        self.clock_offset().map(|now| self.incidents.lock().record_offset(*first, now)).is_ok()
    }

    /// Describes the unplanned events on this host.
    pub(crate) fn incidents(&self) -> Vec<String> {
        self.incidents.lock().messages(&self.host)
    }

    /// Whether clock faults on this host affect processes or the whole machine.
    pub(crate) fn clocks(&self) -> ClockScope {
        self.launch.clocks
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    fn send_heartbeat(&self) -> bool {
        self.writer.send(MessageKind::Heartbeat, self.received.load(Ordering::SeqCst), &[]).is_ok() || self.is_off()
    }

    /// Forwards frames to the agent, except probes, which are addressed to the host's local proxy.
    fn forward_frames(&self) {
        let Some(tunnel) = &self.tunnel else { return };
        let ended = tunnel.forward(|frames| {
            // A suspended VM does not read, so drop its frames.
            let listens = self.machine.as_ref().is_none_or(|machine| machine.is_running());
            let should_forward =
                |frame: &&[u8]| listens && destination_address(frame).is_none_or(|address| !is_proxy_address(address));
            self.writer
                .frames(&mut frames.filter(should_forward))
                .or_else(|e| if self.is_off() { Ok(()) } else { Err(e) })
        });
        if let Err(error) = ended {
            tracing::debug!(host = self.host, %error, "frame forwarding stopped");
        }
    }

    /// Fails if the host is lost. A connection that is being re-established counts as alive.
    pub(crate) fn check_alive(&self) -> Result<(), Error> {
        if self.calls.closed().is_none() { Ok(()) } else { Err(self.lost()) }
    }

    fn lost(&self) -> Error {
        let reason = self.calls.closed().unwrap_or_else(|| "cannot send to the agent".into());
        Error { kind: ErrorKind::Lost, words: format!("lost contact with the host of {}: {reason}", self.host) }
    }

    /// Makes a call and waits for its reply, at most until its [deadline](EncodedCall::new).
    ///
    /// # Errors
    /// The error that the agent returns, or [`ErrorKind::Lost`] if there is no reply.
    pub(crate) fn call<T: DeserializeOwned>(&self, call: &AgentRequest) -> Result<T, Error> {
        let request = EncodedCall::new(call, self.call_timeout)?;
        let _awake = self.keep_awake()?;
        postcard::from_bytes(&self.call_encoded(&request)?).map_err(Error::failed)
    }

    /// Makes a call, and replays it to the new agent after every power loss.
    ///
    /// # Errors
    /// As [`request_agent`](Self::request_agent).
    pub(crate) fn call_persistent<T: DeserializeOwned>(&self, call: &AgentRequest) -> Result<T, Error> {
        let reply = self.call(call)?;
        if self.machine.is_some() {
            self.replay_on_boot.lock().push(EncodedCall::new(call, self.call_timeout)?);
        }
        Ok(reply)
    }

    /// Keeps the host's machine, if it has one, running until the guard is dropped. A machine that does not boot in
    /// time is lost.
    fn keep_awake(&self) -> Result<Option<AwakeGuard<'_>>, Error> {
        let keep_awake = self.machine.as_ref().map(|machine| machine.keep_awake()).transpose();
        keep_awake.inspect_err(|error| {
            if error.kind == ErrorKind::Lost {
                self.give_up(error.words.clone());
            }
        })
    }

    fn call_encoded(&self, request: &EncodedCall) -> CallResult {
        let next_id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let reply = self.calls.register(next_id, request);
        self.check_alive()?;
        self.writer.send(MessageKind::Request, next_id, &request.body).map_err(|_| self.lost())?;
        // The watchdog disconnects the channel at the deadline.
        reply.recv().map_err(|_| self.lost())?
    }

    /// The host's VM, if it can be suspended and powered off.
    pub(crate) fn machine(&self) -> Option<&VirtualMachine> {
        self.machine.as_deref()
    }

    /// Whether the host's VM has lost power and has not rebooted yet.
    pub(crate) fn is_off(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_off())
    }

    /// Sends a request without waiting for the reply.
    pub(crate) fn notify(&self, call: &AgentRequest) {
        if let Ok(call) = postcard::to_stdvec(call) {
            // If the agent is gone, there is nothing left to do.
            let _ = self.writer.send(MessageKind::Request, self.next_id.fetch_add(1, Ordering::Relaxed), &call);
        }
    }

    /// Shuts down the agent and everything that it created.
    pub(crate) fn shut_down(&self) {
        self.calls.close("the run has ended".into());
        self.tunnel.iter().for_each(Tunnel::close);
        // An agent that has stopped reading would block this message forever. It also exits without receiving it.
        let (sent, is_sent) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(move || {
                self.writer.disable_resume();
                let _ = sent.send(self.writer.send(MessageKind::Shutdown, 0, &[]));
            });
            let _ = is_sent.recv_timeout(LEASE);
            self.disconnect();
        });
    }
}
