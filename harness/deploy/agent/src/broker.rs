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
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

use duress_local::{Identity, Life, MARK};

use crate::launcher::{Wanted, World};
use crate::protocol::stream::FAILED;
use crate::sync::lock;

/// How long a launch command may take to exit after its agent is disconnected.
const GRACE: Duration = Duration::from_secs(5);
/// How often to check whether a command has exited.
const GLANCE: Duration = Duration::from_millis(10);
/// How many bytes of a command's standard error are reported. The cause is usually at the start.
const FIRST_WORDS: usize = 400;

/// Launches agents for all runs of this process, and lives as long as any of them.
pub(crate) struct Broker {
    folder: PathBuf,
    over: Arc<AtomicBool>,
    /// The number of launch commands still running.
    running: Arc<AtomicUsize>,
    /// Removes the directory if this process is killed.
    heir: Option<Child>,
    launchers: Arc<Launchers>,
}

/// The launchers of the backends in use, by backend name.
type Launchers = Mutex<BTreeMap<&'static str, &'static dyn World>>;

static BROKER: Mutex<Weak<Broker>> = Mutex::new(Weak::new());

impl Broker {
    /// Returns this process's broker, starting it if necessary.
    ///
    /// # Errors
    /// If its directory or socket cannot be created.
    pub(crate) fn get() -> io::Result<Arc<Broker>> {
        let mut known = lock(&BROKER);
        if let Some(broker) = known.upgrade() {
            return Ok(broker);
        }
        sweep();
        let folder = own_folder()?;
        // The directory must be private to this process, so fail if it already exists.
        DirBuilder::new().mode(0o700).create(&folder)?;
        let listener = UnixListener::bind(folder.join(SOCKET))?;
        let broker = Arc::new(Broker {
            folder: folder.clone(),
            over: Arc::default(),
            running: Arc::default(),
            heir: heir(&folder).ok(),
            launchers: Arc::default(),
        });
        let (over, running, launchers) = (broker.over.clone(), broker.running.clone(), broker.launchers.clone());
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                if over.load(Ordering::SeqCst) {
                    return;
                }
                let (folder, over, running, launchers) =
                    (folder.clone(), over.clone(), running.clone(), launchers.clone());
                running.fetch_add(1, Ordering::SeqCst);
                thread::spawn(move || {
                    serve(stream, &folder, &over, &launchers);
                    running.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        *known = Arc::downgrade(&broker);
        Ok(broker)
    }

    /// Lets the sandbox request agents from `launcher`.
    pub(crate) fn register(&self, launcher: &'static dyn World) {
        lock(&self.launchers).insert(launcher.name(), launcher);
    }
}

impl Drop for Broker {
    /// Waits for the launch commands to exit, then removes the directory.
    fn drop(&mut self) {
        self.over.store(true, Ordering::SeqCst);
        // Wake the listener so that it sees the flag.
        let _ = UnixStream::connect(self.folder.join(SOCKET));
        let deadline = Instant::now() + GRACE * 2;
        while self.running.load(Ordering::SeqCst) > 0 && Instant::now() < deadline {
            thread::sleep(GLANCE);
        }
        let _ = fs::remove_dir_all(&self.folder);
        // `wait` closes the cleaner's standard input.
        let _ = self.heir.as_mut().map(Child::wait);
    }
}

/// Spawns a process that removes the directory, which holds VM disks, when this process exits and closes its input. If
/// that fails, the next broker [removes the directory](sweep).
fn heir(folder: &Path) -> io::Result<Child> {
    let mut command = Command::new("sh");
    command.args(["-c", r#"read -r nothing; rm -rf -- "$0""#]).arg(folder).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

const SOCKET: &str = "socket";

/// The directory of a controller's broker. The name is short because socket paths are limited in length.
fn folder_of(controller: &str) -> PathBuf {
    let known: Vec<&str> = controller.split('.').take(2).collect();
    std::env::temp_dir().join(format!("duress-{}", known.join("-")))
}

/// Removes the directories of brokers that were killed.
fn sweep() {
    let Ok(own) = Identity::own().map(|own| own.to_string()) else { return };
    // A directory name holds only the PID and start time. Take the rest of the identity from this process.
    let around: Vec<&str> = own.split('.').skip(2).collect();
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some((pid, start)) = name.strip_prefix("duress-").and_then(|rest| rest.split_once('-')) else { continue };
        let whose = format!("{pid}.{start}.{}", around.join("."));
        let gone = whose.parse::<Identity>().is_ok_and(|whose| whose.life().is_ok_and(|life| life == Life::Over));
        if gone && entry.path().join(SOCKET).exists() {
            // This fails for another user's directory.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// The directory of this process's broker. Call it from outside the sandbox.
pub fn own_folder() -> io::Result<PathBuf> {
    Ok(folder_of(&Identity::own()?.to_string()))
}

/// The broker's directory, as determined from inside the sandbox.
fn folder() -> io::Result<PathBuf> {
    let controller = std::env::var(MARK).map_err(io::Error::other)?;
    Ok(folder_of(&controller))
}

/// Requests an agent from inside the sandbox. The agent's handshake arrives on the returned stream.
pub(crate) fn ask(wanted: &Wanted) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(folder()?.join(SOCKET))?;
    let mut line = serde_json::to_vec(wanted)?;
    line.push(b'\n');
    stream.write_all(&line)?;
    Ok(stream)
}

/// The start of the standard error output of a host's launch command.
pub(crate) fn first_words(host: &str) -> String {
    let text = folder().and_then(|folder| fs::read(folder.join(errors(host)))).unwrap_or_default();
    let text = String::from_utf8_lossy(&text[..text.len().min(FIRST_WORDS)]).into_owned();
    text.trim().replace('\r', "")
}

/// The path of a host's QMP socket, as determined from inside the sandbox.
pub(crate) fn monitor(host: &str) -> io::Result<PathBuf> {
    Ok(folder()?.join(monitor_of(host)))
}

/// The file name of a host's QMP socket in the broker's directory.
pub fn monitor_of(host: &str) -> String {
    format!("{host}.monitor")
}

fn errors(host: &str) -> String {
    format!("{host}.err")
}

/// Serves one launch request, and waits for the command to exit.
fn serve(mut stream: UnixStream, folder: &Path, over: &AtomicBool, launchers: &Launchers) {
    let started = asked(&mut stream).and_then(|wanted| start(&wanted, &stream, folder, launchers));
    let (mut child, grace) = match started {
        Ok(child) => child,
        Err(why) => {
            // The requester may have disconnected.
            let _ = writeln!(stream, "{FAILED}{}", why.replace('\n', " "));
            return;
        }
    };
    // Close our copy, so that the peer sees EOF when the command exits.
    drop(stream);
    let mut last = None;
    while matches!(child.try_wait(), Ok(None)) {
        if over.load(Ordering::SeqCst) && last.get_or_insert_with(Instant::now).elapsed() >= grace {
            let _ = child.kill();
        }
        thread::sleep(GLANCE);
    }
}

/// Reads the request line, without consuming any byte after it.
fn asked(stream: &mut UnixStream) -> Result<Wanted, String> {
    const LONGEST: usize = 10_000;
    let (mut line, mut byte) = (Vec::new(), [0]);
    while line.len() < LONGEST {
        stream.read_exact(&mut byte).map_err(|e| e.to_string())?;
        if byte[0] == b'\n' {
            return serde_json::from_slice(&line).map_err(|e| e.to_string());
        }
        line.push(byte[0]);
    }
    Err("nobody wants so much".into())
}

/// Spawns the launch command. Returns the child and its grace period for exiting.
fn start(
    wanted: &Wanted,
    stream: &UnixStream,
    folder: &Path,
    launchers: &Launchers,
) -> Result<(Child, Duration), String> {
    let world = lock(launchers).get(wanted.world.as_str()).copied();
    let world = world.ok_or_else(|| format!("there is no world {:?}", wanted.world))?;
    let mut command = world.command(wanted)?;
    let end = || stream.try_clone().map(|stream| Stdio::from(OwnedFd::from(stream))).map_err(|e| e.to_string());
    let errors = File::create(folder.join(errors(&wanted.host))).map_err(|e| e.to_string())?;
    command.stdin(end()?).stdout(end()?).stderr(errors);
    let child = command.spawn().map_err(|e| format!("can't start {}: {e}", command.get_program().display()))?;
    Ok((child, if world.ends_by_itself() { GRACE } else { Duration::ZERO }))
}
