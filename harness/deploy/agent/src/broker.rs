//! The broker: starts agents from outside the sandbox, where containers, machines and networks can be reached.
//!
//! The harness asks it over a socket, in a folder that only this user can enter: one connection for each agent. From
//! then on that connection is the standard input and output of the command that leads to the agent. The broker looks at
//! nothing that passes, and waits until the command has ended.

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

/// How long a command may take to end when its agent has nobody to talk to.
const GRACE: Duration = Duration::from_secs(5);
/// How often it is looked whether it has.
const GLANCE: Duration = Duration::from_millis(10);
/// So much of what a command has said on standard error is told: the first of it says why.
const FIRST_WORDS: usize = 400;

/// Starts agents for all runs of this program, as long as there are any.
pub(crate) struct Broker {
    folder: PathBuf,
    over: Arc<AtomicBool>,
    /// Commands that have not ended.
    running: Arc<AtomicUsize>,
    /// Removes the folder if this program is killed.
    heir: Option<Child>,
    launchers: Arc<Launchers>,
}

/// The launchers of the backends in use, by backend name.
type Launchers = Mutex<BTreeMap<&'static str, &'static dyn World>>;

static BROKER: Mutex<Weak<Broker>> = Mutex::new(Weak::new());

impl Broker {
    /// The one of this program.
    ///
    /// # Errors
    /// If its folder or socket can't be made.
    pub(crate) fn get() -> io::Result<Arc<Broker>> {
        let mut known = lock(&BROKER);
        if let Some(broker) = known.upgrade() {
            return Ok(broker);
        }
        sweep();
        let folder = own_folder()?;
        // It is this process's alone, and nobody else may have made it: that fails.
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
    /// Waits until nothing is left.
    fn drop(&mut self) {
        self.over.store(true, Ordering::SeqCst);
        // So that the listener looks.
        let _ = UnixStream::connect(self.folder.join(SOCKET));
        let deadline = Instant::now() + GRACE * 2;
        while self.running.load(Ordering::SeqCst) > 0 && Instant::now() < deadline {
            thread::sleep(GLANCE);
        }
        let _ = fs::remove_dir_all(&self.folder);
        // Waiting closes its input.
        let _ = self.heir.as_mut().map(Child::wait);
    }
}

/// A process that removes a folder when its input ends, as that does with this program: the disks of machines are in it.
/// Where there is none, the next broker [sweeps](sweep).
fn heir(folder: &Path) -> io::Result<Child> {
    let mut command = Command::new("sh");
    command.args(["-c", r#"read -r nothing; rm -rf -- "$0""#]).arg(folder).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

const SOCKET: &str = "socket";

/// The folder of a controller's broker. Sockets have short paths.
fn folder_of(controller: &str) -> PathBuf {
    let known: Vec<&str> = controller.split('.').take(2).collect();
    std::env::temp_dir().join(format!("duress-{}", known.join("-")))
}

/// Removes the folders of brokers that were killed.
fn sweep() {
    let Ok(own) = Identity::own().map(|own| own.to_string()) else { return };
    // Where this process's number and start hold, those of others in the same place do, too.
    let around: Vec<&str> = own.split('.').skip(2).collect();
    for entry in fs::read_dir(std::env::temp_dir()).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some((pid, start)) = name.strip_prefix("duress-").and_then(|rest| rest.split_once('-')) else { continue };
        let whose = format!("{pid}.{start}.{}", around.join("."));
        let gone = whose.parse::<Identity>().is_ok_and(|whose| whose.life().is_ok_and(|life| life == Life::Over));
        if gone && entry.path().join(SOCKET).exists() {
            // Somebody else's can't be.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// The folder of this program's broker, as seen from outside.
pub fn own_folder() -> io::Result<PathBuf> {
    Ok(folder_of(&Identity::own()?.to_string()))
}

/// The folder of the broker outside this sandbox.
fn folder() -> io::Result<PathBuf> {
    let controller = std::env::var(MARK).map_err(io::Error::other)?;
    Ok(folder_of(&controller))
}

/// Asks for an agent, from inside the sandbox. Its first words come over the stream.
pub(crate) fn ask(wanted: &Wanted) -> io::Result<UnixStream> {
    let mut stream = UnixStream::connect(folder()?.join(SOCKET))?;
    let mut line = serde_json::to_vec(wanted)?;
    line.push(b'\n');
    stream.write_all(&line)?;
    Ok(stream)
}

/// The beginning of what the command for a host has said on standard error.
pub(crate) fn first_words(host: &str) -> String {
    let text = folder().and_then(|folder| fs::read(folder.join(errors(host)))).unwrap_or_default();
    let text = String::from_utf8_lossy(&text[..text.len().min(FIRST_WORDS)]).into_owned();
    text.trim().replace('\r', "")
}

/// Where the emulator of a host's machine takes orders, as seen from inside.
pub(crate) fn monitor(host: &str) -> io::Result<PathBuf> {
    Ok(folder()?.join(monitor_of(host)))
}

/// What that is called in the broker's folder.
pub fn monitor_of(host: &str) -> String {
    format!("{host}.monitor")
}

fn errors(host: &str) -> String {
    format!("{host}.err")
}

/// Starts a command for whoever is at the other end of the stream, and waits for its end.
fn serve(mut stream: UnixStream, folder: &Path, over: &AtomicBool, launchers: &Launchers) {
    let started = asked(&mut stream).and_then(|wanted| start(&wanted, &stream, folder, launchers));
    let (mut child, grace) = match started {
        Ok(child) => child,
        Err(why) => {
            // Whoever asked may be gone.
            let _ = writeln!(stream, "{FAILED}{}", why.replace('\n', " "));
            return;
        }
    };
    // The command has the stream now, and its end is to be seen.
    drop(stream);
    let mut last = None;
    while matches!(child.try_wait(), Ok(None)) {
        if over.load(Ordering::SeqCst) && last.get_or_insert_with(Instant::now).elapsed() >= grace {
            let _ = child.kill();
        }
        thread::sleep(GLANCE);
    }
}

/// The line that says what is wanted, and nothing that comes after it.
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

/// Starts it. Says also how long it may take to end.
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
