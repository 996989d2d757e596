//! The broker launches agents from outside the sandbox, where container engines, VMs and networks are reachable.
//!
//! The harness opens one connection per agent to a socket in a directory private to this user. After the request, the
//! connection becomes the standard input and output of the launch command. The broker does not inspect the traffic; it
//! only waits for the command to exit.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

use duress_core::text::shorten;
use duress_local::{CONTROLLER_VARIABLE, ProcessIdentity, ProcessLiveness};
use parking_lot::Mutex;

use crate::LaunchError;
use crate::launcher::{AgentLauncher, LaunchRequest};
use crate::protocol::stream::FAILED;

/// How long a launch command may take to exit after its agent is disconnected.
const GRACE: Duration = Duration::from_secs(5);
/// How often to check whether a command has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How many bytes of a command's standard error are reported. The cause is usually at the start.
const MAX_STDERR_CHARS: usize = 400;

/// Launches agents for all runs of this process, and lives as long as any of them.
pub(crate) struct Broker {
    directory: PathBuf,
    stopping: Arc<AtomicBool>,
    /// The number of launch commands still running.
    running: Arc<AtomicUsize>,
    /// Removes the directory if this process is killed.
    cleaner: Option<Child>,
    launchers: Arc<Launchers>,
}

/// The launchers of the backends in use, by backend name.
type Launchers = Mutex<BTreeMap<&'static str, &'static dyn AgentLauncher>>;

static BROKER: Mutex<Weak<Broker>> = Mutex::new(Weak::new());

impl Broker {
    /// Returns this process's broker, starting it if necessary.
    ///
    /// # Errors
    /// If its directory or socket cannot be created.
    pub(crate) fn get() -> io::Result<Arc<Broker>> {
        let mut current = BROKER.lock();
        if let Some(broker) = current.upgrade() {
            return Ok(broker);
        }
        remove_stale_directories();
        let directory = own_directory()?;
        // The directory must be private to this process, so fail if it already exists.
        DirBuilder::new().mode(0o700).create(&directory)?;
        let listener = UnixListener::bind(directory.join(SOCKET))?;
        let broker = Arc::new(Broker {
            directory: directory.clone(),
            stopping: Arc::default(),
            running: Arc::default(),
            cleaner: spawn_cleaner(&directory).ok(),
            launchers: Arc::default(),
        });
        let stopping = broker.stopping.clone();
        let running = broker.running.clone();
        let launchers = broker.launchers.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if stopping.load(Ordering::SeqCst) {
                    return;
                }
                let directory = directory.clone();
                let stopping = stopping.clone();
                let running = running.clone();
                let launchers = launchers.clone();
                running.fetch_add(1, Ordering::SeqCst);
                thread::spawn(move || {
                    serve(stream, &directory, &stopping, &launchers);
                    running.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        *current = Arc::downgrade(&broker);
        Ok(broker)
    }

    /// Lets the sandbox request agents from `launcher`.
    pub(crate) fn register(&self, launcher: &'static dyn AgentLauncher) {
        self.launchers.lock().insert(launcher.name(), launcher);
    }
}

impl Drop for Broker {
    /// Waits for the launch commands to exit, then removes the directory.
    fn drop(&mut self) {
        self.stopping.store(true, Ordering::SeqCst);
        // Wake the listener so that it sees the flag.
        let _ = UnixStream::connect(self.directory.join(SOCKET));
        let deadline = Instant::now() + GRACE * 2;
        while self.running.load(Ordering::SeqCst) > 0 && Instant::now() < deadline {
            thread::sleep(POLL_INTERVAL);
        }
        let _ = fs::remove_dir_all(&self.directory);
        // `wait` closes the cleaner's standard input.
        let _ = self.cleaner.as_mut().map(Child::wait);
    }
}

/// Spawns a process that removes the directory, which holds VM disks, when this process exits and closes its input. If
/// that fails, the next broker [removes the directory](remove_stale_directories).
fn spawn_cleaner(directory: &Path) -> io::Result<Child> {
    let mut command = Command::new("sh");
    command.args(["-c", r#"read -r nothing; rm -rf -- "$0""#]).arg(directory).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

const SOCKET: &str = "socket";

/// The directory of a controller's broker. The name is short because socket paths are limited in length.
fn directory_of(controller: &str) -> PathBuf {
    let parts: Vec<&str> = controller.split('.').take(2).collect();
    std::env::temp_dir().join(format!("duress-{}", parts.join("-")))
}

/// Removes the directories of brokers that were killed.
fn remove_stale_directories() {
    let Ok(own) = ProcessIdentity::current().map(|own| own.to_string()) else { return };
    // A directory name holds only the PID and start time. Take the rest of the identity from this process.
    let scope: Vec<&str> = own.split('.').skip(2).collect();
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some((pid, start)) = name.strip_prefix("duress-").and_then(|rest| rest.split_once('-')) else { continue };
        let owner = format!("{pid}.{start}.{}", scope.join("."));
        let gone = owner
            .parse::<ProcessIdentity>()
            .is_ok_and(|owner| owner.liveness().is_ok_and(|liveness| liveness == ProcessLiveness::Exited));
        if gone && entry.path().join(SOCKET).exists() {
            // This fails for another user's directory.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// The directory of this process's broker. Call it from outside the sandbox.
pub fn own_directory() -> io::Result<PathBuf> {
    Ok(directory_of(&ProcessIdentity::current()?.to_string()))
}

/// The broker's directory, as determined from inside the sandbox.
fn directory() -> io::Result<PathBuf> {
    let controller = std::env::var(CONTROLLER_VARIABLE).map_err(io::Error::other)?;
    Ok(directory_of(&controller))
}

/// Requests an agent from inside the sandbox. The agent's handshake arrives on the returned stream.
pub(crate) fn request_agent(request: &LaunchRequest) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(directory()?.join(SOCKET))?;
    let mut line = serde_json::to_vec(request)?;
    line.push(b'\n');
    stream.write_all(&line)?;
    Ok(stream)
}

/// The start of the standard error output of a host's launch command.
pub(crate) fn stderr_head(host: &str) -> String {
    let text = directory().and_then(|directory| fs::read(directory.join(stderr_file_name(host)))).unwrap_or_default();
    shorten(String::from_utf8_lossy(&text).trim(), MAX_STDERR_CHARS).replace('\r', "")
}

/// The path of a host's QMP socket, as determined from inside the sandbox.
pub(crate) fn monitor_path(host: &str) -> io::Result<PathBuf> {
    Ok(directory()?.join(monitor_file_name(host)))
}

/// The file name of a host's QMP socket in the broker's directory.
pub fn monitor_file_name(host: &str) -> String {
    format!("{host}.monitor")
}

fn stderr_file_name(host: &str) -> String {
    format!("{host}.err")
}

/// Serves one launch request, and waits for the command to exit.
fn serve(mut stream: UnixStream, directory: &Path, stopping: &AtomicBool, launchers: &Launchers) {
    let started = read_request(&mut stream).and_then(|request| start(&request, &stream, directory, launchers));
    let (mut child, grace) = match started {
        Ok(child) => child,
        Err(reason) => {
            // The requester may have disconnected.
            let _ = writeln!(stream, "{FAILED}{}", reason.to_string().replace('\n', " "));
            return;
        }
    };
    // Close our copy, so that the peer sees EOF when the command exits.
    drop(stream);
    let mut stopping_since = None;
    while matches!(child.try_wait(), Ok(None)) {
        if stopping.load(Ordering::SeqCst) && stopping_since.get_or_insert_with(Instant::now).elapsed() >= grace {
            let _ = child.kill();
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Reads the request line, without consuming any byte after it.
fn read_request(stream: &mut UnixStream) -> Result<LaunchRequest, LaunchError> {
    const MAX_REQUEST_BYTES: usize = 1 << 20;
    let mut line = Vec::new();
    let mut byte = [0];
    while line.len() < MAX_REQUEST_BYTES {
        stream.read_exact(&mut byte).map_err(|e| e.to_string())?;
        if byte[0] == b'\n' {
            return Ok(serde_json::from_slice(&line).map_err(|e| e.to_string())?);
        }
        line.push(byte[0]);
    }
    Err("the launch request is too large".into())
}

/// Spawns the launch command. Returns the child and its grace period for exiting.
fn start(
    request: &LaunchRequest,
    stream: &UnixStream,
    directory: &Path,
    launchers: &Launchers,
) -> Result<(Child, Duration), LaunchError> {
    let launcher = launchers.lock().get(request.backend.as_str()).copied();
    let launcher = launcher.ok_or_else(|| format!("unknown backend {:?}", request.backend))?;
    let mut command = launcher.command(request)?;
    let stdio = || stream.try_clone().map(|stream| Stdio::from(OwnedFd::from(stream))).map_err(|e| e.to_string());
    let stderr = File::create(directory.join(stderr_file_name(&request.host))).map_err(|e| e.to_string())?;
    command.stdin(stdio()?).stdout(stdio()?).stderr(stderr);
    let child = command.spawn().map_err(|e| format!("cannot start {}: {e}", command.get_program().display()))?;
    Ok((child, if launcher.exits_with_agent() { GRACE } else { Duration::ZERO }))
}
