//! The agent's request loop, and the handlers of its requests.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disk;
use duress_deploy_api::{Error, Network, Process as _, ProcessSpec, ProcessState};
use duress_local::{DISKS, Outpost};

use super::cgroup;
use super::host_network::HostNetwork;
use super::kernel_clocks::KernelClocks;
use crate::protocol::sidecar_logs::SidecarLogs;
use crate::protocol::stream::{ALIVE, HELLO, Kind, LEASE, Reader, Writer, go_on};
use crate::protocol::{Ask, OfDisk, OfProcess, said};
use crate::sync::lock;
use crate::time::now;

/// How often logs are checked for new output.
const GLANCE: Duration = Duration::from_millis(50);

/// The socket on which a resumable agent accepts reconnections.
pub(super) const DOOR: &str = "door";

/// Exits, and thereby tears down the sandbox, when the controller's lease expires.
fn watch(heard: &Mutex<Instant>) {
    while lock(heard).elapsed() <= LEASE {
        thread::sleep(ALIVE);
    }
    // Standard error may be disconnected too.
    let _ = writeln!(io::stderr(), "the controller is gone");
    std::process::exit(1);
}

/// Binds the reconnection socket, accessible to this user only.
fn door(folder: &Path) -> io::Result<UnixListener> {
    let path = folder.join(DOOR);
    let door = UnixListener::bind(&path)?;
    std::fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    Ok(door)
}

/// Duplicates a standard stream as an unbuffered file.
pub(super) fn own(stream: impl AsFd) -> io::Result<File> {
    Ok(stream.as_fd().try_clone_to_owned()?.into())
}

pub(super) struct Agent {
    folder: PathBuf,
    network: Network,
    writer: Writer,
    /// The number of messages received.
    heard: Arc<AtomicU64>,
    host: OnceLock<Outpost>,
    processes: Mutex<BTreeMap<u64, Arc<Running>>>,
    sidecar_logs: Mutex<SidecarLogs>,
    disks: Mutex<Vec<Arc<dyn Disk>>>,
    /// Used only if the host stays on its own network.
    host_network: HostNetwork,
    /// Set if clock faults apply to the whole machine.
    kernel_clocks: Option<KernelClocks>,
}

/// A process started for the controller.
struct Running {
    process: duress_local::Process,
    log: Mutex<File>,
    /// The folder with the logs of its sidecars, if the process is a node.
    node_folder: Option<PathBuf>,
    /// The queue of data to write to its control channel.
    told: mpsc::Sender<Vec<u8>>,
}

impl Agent {
    pub(super) fn serve(folder: PathBuf, lasting: bool, network: Network) -> io::Result<()> {
        let heard = Arc::new(Mutex::new(Instant::now()));
        let watched = heard.clone();
        // The lease needs its own thread: any other may block forever on a dead controller.
        thread::spawn(move || watch(&watched));
        // Nothing else uses these streams, so bypass the standard library's extra buffering.
        let (input, mut output) = (own(io::stdin())?, own(io::stdout())?);
        writeln!(output, "\n{HELLO}")?;
        let door = lasting.then(|| door(&folder)).transpose()?;
        let mut reader = Reader::new(input);
        let agent = Arc::new(Agent {
            folder,
            network,
            writer: Writer::new(output, lasting),
            heard: reader.heard(),
            host: OnceLock::new(),
            processes: Mutex::default(),
            sidecar_logs: Mutex::default(),
            disks: Mutex::default(),
            host_network: HostNetwork::default(),
            kernel_clocks: KernelClocks::here(),
        });
        let pulse = agent.clone();
        thread::spawn(move || pulse.beat());
        loop {
            let (kind, number, body) = match (reader.next(), &door) {
                (Ok(message), _) => message,
                (Err(_), Some(door)) => {
                    // The lease thread exits the process if the controller does not reconnect.
                    while agent.let_in(door, &mut reader).is_err() {}
                    continue;
                }
                // EOF from the controller is a normal shutdown.
                (Err(error), None) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                (Err(error), None) => return Err(error),
            };
            *lock(&heard) = Instant::now();
            match kind {
                Kind::Frame => {
                    if let Some(wire) = agent.host.get().and_then(Outpost::wire) {
                        wire.put(body);
                    }
                }
                Kind::Ask => {
                    let (agent, ask) = (agent.clone(), postcard::from_bytes::<Ask>(body));
                    // Some requests are slow, and must not delay the others.
                    thread::spawn(move || {
                        let answer = ask.map_err(Error::failed).and_then(|ask| agent.answer(ask));
                        let answer = postcard::to_stdvec(&answer).unwrap_or_default();
                        // Sending fails only if the controller is gone.
                        let _ = agent.writer.send(Kind::Answer, number, &answer);
                    });
                }
                Kind::Control => {
                    if let Some(running) = lock(&agent.processes).get(&number) {
                        let _ = running.told.send(body.to_vec());
                    }
                }
                Kind::Alive => agent.writer.heard(number),
                Kind::End => return Ok(()),
                Kind::Answer | Kind::Log | Kind::SidecarLog => {}
            }
        }
    }

    /// Accepts a reconnection and resumes the session.
    fn let_in(&self, door: &UnixListener, reader: &mut Reader) -> io::Result<()> {
        let (mut stream, _) = door.accept()?;
        writeln!(stream, "\n{HELLO}")?;
        reader.turn_to(stream.try_clone()?);
        go_on(&self.writer, reader, stream)
    }

    /// Sends heartbeats until the connection fails.
    fn beat(&self) {
        while self.writer.send(Kind::Alive, self.heard.load(Ordering::SeqCst), &[]).is_ok() {
            thread::sleep(ALIVE);
        }
    }

    fn running(&self, number: u64) -> Result<Arc<Running>, Error> {
        lock(&self.processes).get(&number).cloned().ok_or_else(|| Error::gone("nobody holds that process any more"))
    }

    fn answer(self: &Arc<Self>, ask: Ask) -> Result<Vec<u8>, Error> {
        match ask {
            Ask::Up { place, all } => {
                if place >= all.len() {
                    return Err(Error::failed("there is no such host"));
                }
                let host = Outpost::new(place, &all, self.network)?;
                if self.host.set(host).is_err() {
                    return Err(Error::failed("it has a host already"));
                }
                let agent = self.clone();
                thread::spawn(move || {
                    let Some(wire) = agent.host.get().and_then(Outpost::wire) else { return };
                    if let Err(error) = wire.carry(|frames| agent.writer.frames(frames)) {
                        let _ = writeln!(io::stderr(), "frames are carried no more: {error}");
                    }
                });
                said(&self.folder)
            }
            Ask::Time => said(&now()),
            Ask::Size => said(&cgroup::size()),
            Ask::Moved { place, address } => said(&self.host()?.moved(place, address)?),
            Ask::Put { path, content } => said(&put(&path, content.as_deref()).map_err(Error::failed)?),
            Ask::Spawn { number, spec } => said(&self.spawn(number, spec)?),
            Ask::Forget { number } => {
                let forgotten = lock(&self.processes).remove(&number);
                said(&drop(forgotten))
            }
            Ask::Process { number, what } => self.of_process(number, what),
            Ask::PrepareClocks { changes } => said(&self.clocks()?.prepare("", &changes)?),
            Ask::VerifyClocks => said(&self.clocks()?.verify("")?),
            Ask::Skew { number, changes } => {
                said(&self.clocks()?.skew("", self.running(number)?.process.id(), &changes)?)
            }
            Ask::Read { number } => said(&self.clocks()?.read("", self.running(number)?.process.id())?),
            Ask::Watch { number, within, enough } => {
                said(&self.clocks()?.watch("", self.running(number)?.process.id(), within, &enough)?)
            }
            Ask::Mount { directory } => {
                let disk = DISKS.mount("", &directory)?;
                let mut disks = lock(&self.disks);
                disks.push(disk);
                said(&(disks.len() - 1))
            }
            Ask::Sync => said(&nix::unistd::sync()),
            Ask::Network(what) => self.host_network.answer(what, &self.folder),
            Ask::Disk { number, what } => {
                let disk = lock(&self.disks).get(number).cloned();
                of_disk(&*disk.ok_or_else(|| Error::failed("there is no such disk"))?, what)
            }
        }
    }

    fn clocks(&self) -> Result<&dyn Clocks, Error> {
        match &self.kernel_clocks {
            Some(clocks) => Ok(clocks),
            None => Ok(self.host()?.clocks()),
        }
    }

    fn host(&self) -> Result<&Outpost, Error> {
        self.host.get().ok_or_else(|| Error::failed("there is no host yet"))
    }

    fn spawn(self: &Arc<Self>, number: u64, spec: ProcessSpec) -> Result<(), Error> {
        if let Some(clocks) = &self.kernel_clocks {
            let all = lock(&self.processes);
            let living = || all.values().map(|one| &one.process).filter(|one| one.state() != ProcessState::Gone);
            clocks.outlive_nobody(|id| living().any(|process| process.id() == id))?;
        }
        let path = spec.log.clone();
        let node_folder = path.parent().filter(|_| spec.data_dir.is_some()).map(Path::to_owned);
        lock(&self.sidecar_logs).starting(&path);
        // Earlier incarnations wrote to the same file.
        let before = std::fs::metadata(&path).map_or(0, |log| log.len());
        let process = self.host().map(|host| duress_local::with_disk_of("", || host.spawn(spec)))??;
        let mut log = File::open(&path).map_err(Error::failed)?;
        log.seek(SeekFrom::Start(before)).map_err(Error::failed)?;
        let (told, tells) = mpsc::channel::<Vec<u8>>();
        if let Some(control) = process.take_control() {
            let (mut to, mut from) = (control.try_clone().map_err(Error::failed)?, control);
            thread::spawn(move || {
                // A failed write means that the process has exited.
                while tells.recv().is_ok_and(|bytes| !bytes.is_empty() && to.write_all(&bytes).is_ok()) {}
            });
            let agent = self.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                loop {
                    let read = from.read(&mut buffer).unwrap_or(0);
                    if agent.writer.send(Kind::Control, number, &buffer[..read]).is_err() || read == 0 {
                        return;
                    }
                }
            });
        }
        let running = Arc::new(Running { process, log: Mutex::new(log), node_folder, told });
        let (agent, followed) = (self.clone(), Arc::downgrade(&running));
        lock(&self.processes).insert(number, running);
        thread::spawn(move || {
            while let Some(running) = followed.upgrade() {
                let over = running.process.state() == ProcessState::Gone;
                agent.tell_log(number, &running);
                if over {
                    return;
                }
                drop(running);
                thread::sleep(GLANCE);
            }
        });
        Ok(())
    }

    /// Sends a process's new log output to the controller.
    fn tell_log(&self, number: u64, running: &Running) {
        let mut log = lock(&running.log);
        let mut buffer = vec![0; 1 << 16];
        while let Ok(read @ 1..) = log.read(&mut buffer) {
            if self.writer.send(Kind::Log, number, &buffer[..read]).is_err() {
                return;
            }
        }
        if let Some(folder) = &running.node_folder {
            // After an error, the next call resumes at the same byte.
            let _ = lock(&self.sidecar_logs).forward(folder, |chunk| self.writer.send(Kind::SidecarLog, number, chunk));
        }
    }

    fn of_process(&self, number: u64, what: OfProcess) -> Result<Vec<u8>, Error> {
        let running = self.running(number)?;
        let process: &dyn duress_deploy_api::Process = &running.process;
        match what {
            OfProcess::Kill => {
                process.kill()?;
                // The caller may read the log as soon as it gets the reply.
                self.tell_log(number, &running);
                said(&())
            }
            OfProcess::AskToEnd(signal) => said(&process.ask_to_end(signal)?),
            OfProcess::Wait(within) => {
                let ended = process.wait(within)?;
                if ended.is_some() {
                    self.tell_log(number, &running);
                }
                said(&ended)
            }
            OfProcess::State => said(&process.state()),
            OfProcess::CpuTime => said(&process.cpu_time()),
            OfProcess::Pause => said(&process.pause()?),
            OfProcess::Resume => said(&process.resume()?),
            OfProcess::Slow(slowness) => said(&process.slow(slowness)?),
            OfProcess::Watch(duration) => said(&process.watch(duration)),
            OfProcess::Used(resource) => said(&process.used(resource)?),
            OfProcess::Limit(resource) => said(&process.limit(resource)?),
            OfProcess::LimitWithSpare(resource, spare) => said(&process.limit_with_spare(resource, spare)?),
            OfProcess::SetLimit(resource, limit) => said(&process.set_limit(resource, limit)?),
            OfProcess::Knock(often) => said(&process.knock(often)?),
        }
    }
}

/// Creates a file or directory unless it exists.
fn put(path: &Path, content: Option<&[u8]>) -> io::Result<()> {
    match content {
        None => std::fs::create_dir_all(path),
        Some(_) if path.exists() => Ok(()),
        Some(content) => std::fs::write(path, content),
    }
}

fn of_disk(disk: &dyn Disk, what: OfDisk) -> Result<Vec<u8>, Error> {
    match what {
        OfDisk::Set(conditions) => said(&disk.set(conditions)),
        OfDisk::Counters => said(&disk.counters()),
        OfDisk::IsDamaged => said(&disk.is_damaged()),
        OfDisk::CutPower(cut) => said(&disk.cut_power(cut)?),
        OfDisk::SetModel(model) => said(&disk.set_model(model)?),
        OfDisk::Checkpoint => said(&disk.checkpoint()?),
        OfDisk::Modifications => said(&disk.modifications()),
        OfDisk::Flip(by) => said(&disk.flip(Seed(by))?),
        OfDisk::Mend(flip) => said(&disk.mend(&flip)?),
        OfDisk::Plant => said(&disk.plant()?),
        OfDisk::Planted => said(&disk.planted()?),
        OfDisk::Byte(path, offset) => said(&disk.byte(&path, offset)?),
        OfDisk::Probe => said(&disk.probe()),
        OfDisk::Unmount => said(&disk.unmount()?),
    }
}
