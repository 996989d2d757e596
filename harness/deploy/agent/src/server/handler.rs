//! The agent's request loop, and the handlers of its requests.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disk;
use duress_deploy_api::{Error, Network, Process as _, ProcessSpec, ProcessState};
use duress_local::{AgentHost, DISKS};
use parking_lot::Mutex;

use super::cgroup;
use super::host_network::HostNetwork;
use super::kernel_clocks::KernelClocks;
use crate::protocol::sidecar_logs::SidecarLogs;
use crate::protocol::stream::{HEARTBEAT_INTERVAL, HELLO, LEASE, MessageKind, MessageReader, MessageWriter, resume};
use crate::protocol::{AgentRequest, DiskRequest, ProcessRequest, encode_reply};
use crate::time::now;

/// How often logs are checked for new output.
const LOG_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The socket on which a resumable agent accepts reconnections.
pub(super) const RECONNECT_SOCKET: &str = "door";

/// Exits, and thereby tears down the sandbox, when the controller's lease expires.
fn enforce_lease(last_message: &Mutex<Instant>) {
    while last_message.lock().elapsed() <= LEASE {
        thread::sleep(HEARTBEAT_INTERVAL);
    }
    // Standard error may be disconnected too.
    let _ = writeln!(io::stderr(), "the controller disconnected");
    std::process::exit(1);
}

/// Binds the reconnection socket, accessible to this user only.
fn reconnect_listener(folder: &Path) -> io::Result<UnixListener> {
    let path = folder.join(RECONNECT_SOCKET);
    let reconnect_listener = UnixListener::bind(&path)?;
    std::fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    Ok(reconnect_listener)
}

/// Duplicates a standard stream as an unbuffered file.
pub(super) fn dup_as_file(stream: impl AsFd) -> io::Result<File> {
    Ok(stream.as_fd().try_clone_to_owned()?.into())
}

pub(super) struct Agent {
    folder: PathBuf,
    network: Network,
    writer: MessageWriter,
    /// The number of messages received.
    received: Arc<AtomicU64>,
    host: OnceLock<AgentHost>,
    processes: Mutex<BTreeMap<u64, Arc<ManagedProcess>>>,
    sidecar_logs: Mutex<SidecarLogs>,
    disks: Mutex<Vec<Arc<dyn Disk>>>,
    /// Used only if the host stays on its own network.
    host_network: HostNetwork,
    /// Set if clock faults apply to the whole machine.
    kernel_clocks: Option<KernelClocks>,
}

/// A process started for the controller.
struct ManagedProcess {
    process: duress_local::LocalProcess,
    log: Mutex<File>,
    /// The folder with the logs and assertions of the programs that the process starts.
    log_folder: Option<PathBuf>,
    /// The queue of data to write to its control channel.
    control_tx: mpsc::Sender<Vec<u8>>,
}

impl Agent {
    pub(super) fn serve(folder: PathBuf, resumable: bool, network: Network) -> io::Result<()> {
        let last_message = Arc::new(Mutex::new(Instant::now()));
        let watched = last_message.clone();
        // The lease needs its own thread: any other may block forever on a dead controller.
        thread::spawn(move || enforce_lease(&watched));
        // Nothing else uses these streams, so bypass the standard library's extra buffering.
        let input = dup_as_file(io::stdin())?;
        let mut output = dup_as_file(io::stdout())?;
        writeln!(output, "\n{HELLO}")?;
        let reconnect_listener = resumable.then(|| reconnect_listener(&folder)).transpose()?;
        let mut reader = MessageReader::new(input);
        let agent = Arc::new(Agent {
            folder,
            network,
            writer: MessageWriter::new(output, resumable),
            received: reader.received(),
            host: OnceLock::new(),
            processes: Mutex::default(),
            sidecar_logs: Mutex::default(),
            disks: Mutex::default(),
            host_network: HostNetwork::default(),
            kernel_clocks: KernelClocks::detect(),
        });
        let heartbeats = agent.clone();
        thread::spawn(move || heartbeats.send_heartbeats());
        loop {
            let (kind, number, body) = match (reader.next(), &reconnect_listener) {
                (Ok(message), _) => message,
                (Err(_), Some(reconnect_listener)) => {
                    // The lease thread exits the process if the controller does not reconnect.
                    while agent.accept_reconnection(reconnect_listener, &mut reader).is_err() {}
                    continue;
                }
                // EOF from the controller is a normal shutdown.
                (Err(error), None) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                (Err(error), None) => return Err(error),
            };
            *last_message.lock() = Instant::now();
            match kind {
                MessageKind::Frame => {
                    if let Some(tunnel) = agent.host.get().and_then(AgentHost::tunnel) {
                        tunnel.inject(body);
                    }
                }
                MessageKind::Request => {
                    let agent = agent.clone();
                    let request = postcard::from_bytes::<AgentRequest>(body);
                    // Some requests are slow, and must not delay the others.
                    thread::spawn(move || {
                        let reply = request.map_err(Error::failed).and_then(|request| agent.handle(request));
                        let reply = postcard::to_stdvec(&reply).unwrap_or_default();
                        // Sending fails only if the controller is gone.
                        let _ = agent.writer.send(MessageKind::Reply, number, &reply);
                    });
                }
                MessageKind::Control => {
                    if let Some(running) = agent.processes.lock().get(&number) {
                        let _ = running.control_tx.send(body.to_vec());
                    }
                }
                MessageKind::Heartbeat => agent.writer.acknowledge(number),
                MessageKind::Shutdown => return Ok(()),
                MessageKind::Reply | MessageKind::Log | MessageKind::SidecarLog => {}
            }
        }
    }

    /// Accepts a reconnection and resumes the session.
    fn accept_reconnection(&self, reconnect_listener: &UnixListener, reader: &mut MessageReader) -> io::Result<()> {
        let (mut stream, _) = reconnect_listener.accept()?;
        writeln!(stream, "\n{HELLO}")?;
        reader.switch_to(stream.try_clone()?);
        resume(&self.writer, reader, stream)
    }

    /// Sends heartbeats until the connection fails.
    fn send_heartbeats(&self) {
        while self.writer.send(MessageKind::Heartbeat, self.received.load(Ordering::SeqCst), &[]).is_ok() {
            thread::sleep(HEARTBEAT_INTERVAL);
        }
    }

    fn running(&self, number: u64) -> Result<Arc<ManagedProcess>, Error> {
        self.processes
            .lock()
            .get(&number)
            .cloned()
            .ok_or_else(|| Error::gone("the process handle was already released"))
    }

    fn handle(self: &Arc<Self>, request: AgentRequest) -> Result<Vec<u8>, Error> {
        match request {
            AgentRequest::CreateHost { index, all } => {
                if index >= all.len() {
                    return Err(Error::failed("unknown host"));
                }
                let host = AgentHost::new(index, &all, self.network)?;
                if self.host.set(host).is_err() {
                    return Err(Error::failed("the agent's host is already set up"));
                }
                let agent = self.clone();
                thread::spawn(move || {
                    let Some(tunnel) = agent.host.get().and_then(AgentHost::tunnel) else { return };
                    if let Err(error) = tunnel.forward(|frames| agent.writer.frames(frames)) {
                        let _ = writeln!(io::stderr(), "frame forwarding stopped: {error}");
                    }
                });
                encode_reply(&self.folder)
            }
            AgentRequest::Time => encode_reply(&now()),
            AgentRequest::Size => encode_reply(&cgroup::limits()),
            AgentRequest::AddressChanged { index, address } => encode_reply(&self.host()?.set_address(index, address)?),
            AgentRequest::ForgetConnections => encode_reply(&self.host()?.forget_connections()?),
            AgentRequest::Put { path, content } => {
                encode_reply(&create_if_missing(&path, content.as_deref()).map_err(Error::failed)?)
            }
            AgentRequest::Spawn { number, spec } => encode_reply(&self.spawn(number, spec)?),
            AgentRequest::Forget { number } => {
                let forgotten = self.processes.lock().remove(&number);
                encode_reply(&drop(forgotten))
            }
            AgentRequest::Process { number, operation } => self.handle_process(number, operation),
            AgentRequest::PrepareClocks { changes } => encode_reply(&self.clocks()?.prepare("", &changes)?),
            AgentRequest::VerifyClocks => encode_reply(&self.clocks()?.verify("")?),
            AgentRequest::Skew { number, changes } => {
                encode_reply(&self.clocks()?.skew("", self.running(number)?.process.id(), &changes)?)
            }
            AgentRequest::Read { number } => {
                encode_reply(&self.clocks()?.read("", self.running(number)?.process.id())?)
            }
            AgentRequest::Watch { number, timeout, goals } => {
                encode_reply(&self.clocks()?.watch("", self.running(number)?.process.id(), timeout, &goals)?)
            }
            AgentRequest::Mount { directory } => {
                let disk = DISKS.mount("", &directory)?;
                let mut disks = self.disks.lock();
                disks.push(disk);
                encode_reply(&(disks.len() - 1))
            }
            AgentRequest::Data { directory, operation } => {
                encode_reply(&duress_local::change_data("", &directory, &operation)?)
            }
            AgentRequest::Sync => encode_reply(&nix::unistd::sync()),
            AgentRequest::Network(operation) => self.host_network.handle(operation, &self.folder),
            AgentRequest::Disk { number, operation } => {
                let disk = self.disks.lock().get(number).cloned();
                handle_disk(&*disk.ok_or_else(|| Error::failed("unknown disk"))?, operation)
            }
        }
    }

    fn clocks(&self) -> Result<&dyn Clocks, Error> {
        match &self.kernel_clocks {
            Some(clocks) => Ok(clocks),
            None => Ok(self.host()?.clocks()),
        }
    }

    fn host(&self) -> Result<&AgentHost, Error> {
        self.host.get().ok_or_else(|| Error::failed("the agent's host is not set up yet"))
    }

    fn spawn(self: &Arc<Self>, number: u64, spec: ProcessSpec) -> Result<(), Error> {
        if let Some(clocks) = &self.kernel_clocks {
            let all = self.processes.lock();
            let living =
                || all.values().map(|entry| &entry.process).filter(|entry| entry.state() != ProcessState::Gone);
            clocks.reset_if_owner_exited(|id| living().any(|process| process.id() == id))?;
        }
        let path = spec.log.clone();
        let log_folder = self.sidecar_logs.lock().starting(&path).map(Path::to_owned);
        // Earlier incarnations wrote to the same file.
        let before = std::fs::metadata(&path).map_or(0, |log| log.len());
        let host = self.host()?;
        let process = duress_local::spawn_intercepted("", spec, &|spec| host.spawn(spec))?;
        let mut log = File::open(&path).map_err(Error::failed)?;
        log.seek(SeekFrom::Start(before)).map_err(Error::failed)?;
        let (control_tx, control_rx) = mpsc::channel::<Vec<u8>>();
        if let Some(control) = process.take_control() {
            let mut to = control.try_clone().map_err(Error::failed)?;
            let mut from = control;
            thread::spawn(move || {
                // A failed write means that the process has exited.
                while control_rx.recv().is_ok_and(|bytes| !bytes.is_empty() && to.write_all(&bytes).is_ok()) {}
            });
            let agent = self.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                loop {
                    let read = from.read(&mut buffer).unwrap_or(0);
                    if agent.writer.send(MessageKind::Control, number, &buffer[..read]).is_err() || read == 0 {
                        return;
                    }
                }
            });
        }
        let running = Arc::new(ManagedProcess { process, log: Mutex::new(log), log_folder, control_tx });
        let agent = self.clone();
        let followed = Arc::downgrade(&running);
        self.processes.lock().insert(number, running);
        thread::spawn(move || {
            while let Some(running) = followed.upgrade() {
                let exited = running.process.state() == ProcessState::Gone;
                agent.forward_log(number, &running);
                if exited {
                    return;
                }
                drop(running);
                thread::sleep(LOG_POLL_INTERVAL);
            }
        });
        Ok(())
    }

    /// Sends a process's new log output to the controller.
    fn forward_log(&self, number: u64, running: &ManagedProcess) {
        let mut log = running.log.lock();
        let mut buffer = vec![0; 1 << 16];
        while let Ok(read @ 1..) = log.read(&mut buffer) {
            if self.writer.send(MessageKind::Log, number, &buffer[..read]).is_err() {
                return;
            }
        }
        if let Some(folder) = &running.log_folder {
            // After an error, the next call resumes at the same byte.
            let _ = self
                .sidecar_logs
                .lock()
                .forward(folder, |chunk| self.writer.send(MessageKind::SidecarLog, number, chunk));
        }
    }

    fn handle_process(&self, number: u64, operation: ProcessRequest) -> Result<Vec<u8>, Error> {
        let running = self.running(number)?;
        let process: &dyn duress_deploy_api::Process = &running.process;
        match operation {
            ProcessRequest::Kill => {
                process.kill()?;
                // The caller may read the log as soon as it gets the reply.
                self.forward_log(number, &running);
                encode_reply(&())
            }
            ProcessRequest::Terminate(signal) => encode_reply(&process.ask_to_end(signal)?),
            ProcessRequest::Wait(timeout) => {
                let ended = process.wait(timeout)?;
                if ended.is_some() {
                    self.forward_log(number, &running);
                }
                encode_reply(&ended)
            }
            ProcessRequest::State => {
                self.forward_log(number, &running);
                encode_reply(&process.state())
            }
            ProcessRequest::CpuTime => encode_reply(&process.cpu_time()),
            ProcessRequest::Pause => encode_reply(&process.pause()?),
            ProcessRequest::Resume => encode_reply(&process.resume()?),
            ProcessRequest::Slow(slowness) => encode_reply(&process.slow(slowness)?),
            ProcessRequest::Watch(duration) => encode_reply(&process.watch(duration)),
            ProcessRequest::Used(resource) => encode_reply(&process.used(resource)?),
            ProcessRequest::Limit(resource) => encode_reply(&process.limit(resource)?),
            ProcessRequest::LimitWithSpare(resource, spare) => {
                encode_reply(&process.limit_with_spare(resource, spare)?)
            }
            ProcessRequest::SetLimit(resource, limit) => encode_reply(&process.set_limit(resource, limit)?),
            ProcessRequest::ProbeAccept(attempts) => encode_reply(&process.knock(attempts)?),
        }
    }
}

/// Creates a file or directory unless it exists.
fn create_if_missing(path: &Path, content: Option<&[u8]>) -> io::Result<()> {
    match content {
        None => std::fs::create_dir_all(path),
        Some(_) if path.exists() => Ok(()),
        Some(content) => std::fs::write(path, content),
    }
}

fn handle_disk(disk: &dyn Disk, operation: DiskRequest) -> Result<Vec<u8>, Error> {
    match operation {
        DiskRequest::Set(conditions) => encode_reply(&disk.set(conditions)),
        DiskRequest::SetRules(rules) => encode_reply(&disk.set_rules(&rules)?),
        DiskRequest::RuleReports => encode_reply(&disk.rule_reports()),
        DiskRequest::WatchOutsideFiles => encode_reply(&disk.watch_outside_files()?),
        DiskRequest::OutsideState => encode_reply(&disk.outside_state()?),
        DiskRequest::Counters => encode_reply(&disk.counters()),
        DiskRequest::IsDamaged => encode_reply(&disk.is_damaged()),
        DiskRequest::CutPower(cut) => encode_reply(&disk.cut_power(cut)?),
        DiskRequest::SetModel(model) => encode_reply(&disk.set_model(model)?),
        DiskRequest::Checkpoint => encode_reply(&disk.checkpoint()?),
        DiskRequest::Modifications => encode_reply(&disk.modifications()),
        DiskRequest::Flip(seed) => encode_reply(&disk.flip(Seed(seed))?),
        DiskRequest::RestoreBit(flip) => encode_reply(&disk.mend(&flip)?),
        DiskRequest::WriteCanary => encode_reply(&disk.plant()?),
        DiskRequest::ReadCanary => encode_reply(&disk.planted()?),
        DiskRequest::Byte(path, offset) => encode_reply(&disk.byte(&path, offset)?),
        DiskRequest::Probe => encode_reply(&disk.probe()),
        DiskRequest::Unmount => encode_reply(&disk.unmount()?),
    }
}
