//! The controller's end of the line to one agent: calls and their answers, frames, control channels and logs.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use duress_backend::clocks::Whose;
use duress_backend::{Error, ErrorKind, ProcessSpec, Size};
use duress_local::{Neighbour, Wire, is_stand_in, receiver};
use serde::de::DeserializeOwned;

use crate::agent;
use crate::ask::Ask;
use crate::broker::{self, Wanted};
use crate::mishaps::{Ahead, Mishaps};
use crate::monitor::Machine;
use crate::stream::{ALIVE, Kind, LEASE, Reader, Writer, go_on, lock};
use crate::world;

/// How long an agent may take to say its first word: a machine boots meanwhile, or an image is fetched.
const START: Duration = Duration::from_secs(180);

/// How long after an attempt to find an agent again there is another.
const AGAIN: Duration = Duration::from_millis(200);

type Answer = Result<Vec<u8>, Error>;

/// The line to an agent, which has one host.
pub(crate) struct Line {
    host: String,
    /// How the agent was had.
    wanted: Wanted,
    /// Whether it is found again when the connection breaks.
    lasting: bool,
    /// The machine that it is on, if that can be told to stand still or lose its power.
    machine: Option<Arc<Machine>>,
    /// What is asked once more of an agent that begins anew.
    lasts: Mutex<Vec<Vec<u8>>>,
    stream: Mutex<UnixStream>,
    writer: Writer,
    /// How many messages were heard from it.
    heard: Arc<AtomicU64>,
    /// None where its host is on a network that isn't ours.
    wire: Option<Wire>,
    /// Calls that wait for their answers; none once the agent is lost.
    calls: Mutex<Option<BTreeMap<u64, mpsc::Sender<Answer>>>>,
    number: AtomicU64,
    processes: Mutex<BTreeMap<u64, Ends>>,
    /// The run's directory, here and there.
    here: PathBuf,
    there: OnceLock<PathBuf>,
    /// How far its host's wall clock was ahead of this one's at first.
    ahead: OnceLock<Ahead>,
    mishaps: Mutex<Mishaps>,
}

/// What is read from an agent. That nothing comes for a while means nothing while its machine stands still or is off.
struct Patient {
    stream: UnixStream,
    machine: Option<Arc<Machine>>,
}

impl Read for Patient {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && self.is_expected() => {}
                read => return read,
            }
        }
    }
}

impl Patient {
    fn is_expected(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_silent())
    }
}

/// What a process's log and control channel are connected to.
struct Ends {
    log: File,
    control: Option<UnixStream>,
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Line").field("host", &self.host).finish_non_exhaustive()
    }
}

impl Line {
    /// Has an agent started, and a host made by it: the one with this place among all. If it is `lasting`, it is found
    /// again when the connection breaks.
    ///
    /// # Errors
    /// Why there is no agent, or no host.
    pub(crate) fn open(
        wanted: Wanted,
        lasting: bool,
        place: usize,
        all: &[Neighbour],
        wire: Option<Wire>,
        directory: &Path,
    ) -> Result<Arc<Line>, Error> {
        let host = wanted.host.clone();
        let failed = |why: &dyn fmt::Display| Error::failed(format!("no agent for {host}: {why}"));
        let stream = broker::ask(&wanted).map_err(|e| failed(&e))?;
        let cloned = || stream.try_clone().map_err(|e| failed(&e));
        stream.set_read_timeout(Some(START)).map_err(|e| failed(&e))?;
        let monitored = world::named(&wanted.world).is_some_and(|world| world.has_monitors());
        let monitor = monitored.then(|| broker::monitor(&host)).transpose().map_err(|e| failed(&e))?;
        let machine = monitor.map(|monitor| Arc::new(Machine::new(monitor)));
        let mut reader = Reader::new(Patient { stream: cloned()?, machine: machine.clone() });
        reader.greeted().map_err(|why| {
            let words = broker::first_words(&host);
            let said = if words.is_empty() { "it ended without a word".into() } else { format!("it said: {words}") };
            failed(&why.unwrap_or(said))
        })?;
        stream.set_read_timeout(Some(LEASE)).map_err(|e| failed(&e))?;
        let line = Arc::new(Line {
            host: host.clone(),
            wanted,
            lasting,
            machine,
            lasts: Mutex::default(),
            writer: Writer::new(cloned()?, lasting),
            heard: reader.heard(),
            stream: Mutex::new(stream),
            wire,
            calls: Mutex::new(Some(BTreeMap::new())),
            number: AtomicU64::new(1),
            processes: Mutex::default(),
            here: directory.to_owned(),
            there: OnceLock::new(),
            ahead: OnceLock::new(),
            mishaps: Mutex::default(),
        });
        let (listening, carrying, beating) = (line.clone(), line.clone(), Arc::downgrade(&line));
        thread::spawn(move || listening.listen(reader));
        thread::spawn(move || {
            while beating.upgrade().is_some_and(|line| line.beat()) {
                thread::sleep(ALIVE);
            }
        });
        let there = line.ask_for_good(&Ask::Up { place, all: all.to_vec() })?;
        // Nobody else sets it.
        let _ = line.there.set(there);
        thread::spawn(move || carrying.carry());
        line.has_its_size()?;
        let ahead = line.ahead()?;
        // Nobody else sets it.
        let _ = line.ahead.set(ahead);
        tracing::info!("the wall clock of {host} is {} ms ahead of this machine's", ahead.by / 1_000_000);
        let watched = Arc::downgrade(&line);
        thread::spawn(move || {
            while watched.upgrade().is_some_and(|line| line.look_at_its_clock()) {
                thread::sleep(ALIVE);
            }
        });
        Ok(line)
    }

    /// Sees that the host has no more than it was to have.
    fn has_its_size(&self) -> Result<(), Error> {
        let wanted = self.wanted.size;
        // A machine has nothing but what it was made with.
        if wanted == Size::default() || self.machine.is_some() {
            return Ok(());
        }
        let has: Size = self.ask(&Ask::Size)?;
        let holds =
            |wanted: Option<u64>, has: Option<u64>| wanted.is_none_or(|most| has.is_some_and(|has| has <= most));
        let held = holds(wanted.memory_mb, has.memory_mb) && holds(wanted.cpu_millis, has.cpu_millis);
        let or_any = |what: Option<String>| what.unwrap_or_else(|| "any number of".into());
        let has = format!(
            "{} MB and {} processors",
            or_any(has.memory_mb.map(|memory| memory.to_string())),
            or_any(has.cpu_millis.map(|millis| (millis as f64 / 1e3).to_string()))
        );
        if !held {
            return Err(Error::failed(format!("{} was to be smaller than it is: it may have {has}", self.host)));
        }
        tracing::info!("{} may have {has}", self.host);
        Ok(())
    }

    /// How far the host's wall clock was ahead of this one's at first, in nanoseconds.
    pub(crate) fn was_ahead(&self) -> i64 {
        self.ahead.get().map_or(0, |ahead| ahead.by)
    }

    /// How far the host's wall clock is ahead of this one's: as the quickest of a few answers has it, so
    /// within half the time which that took (as in Cristian, Probabilistic clock synchronization, 1989).
    fn ahead(&self) -> Result<Ahead, Error> {
        const TRIES: usize = 5;
        let mut best = (i64::MAX, 0);
        for _ in 0..TRIES {
            let asked = agent::now();
            let there: i64 = self.ask(&Ask::Time)?;
            let took = agent::now() - asked;
            best = best.min((took, there - asked - took / 2));
        }
        Ok(Ahead { by: best.1, within: best.0 / 2 })
    }

    /// Notes whether the host's real clock keeps pace with this one's, and says whether that can be told. Skewed processes
    /// are told other times, and have nothing to do with it. Virtual machines go by the clock of this one.
    fn look_at_its_clock(&self) -> bool {
        let (None, Some(first)) = (&self.machine, self.ahead.get()) else { return false };
        self.ahead().map(|now| lock(&self.mishaps).compare(*first, now)).is_ok()
    }

    /// What has happened to the host that nobody had asked for.
    pub(crate) fn mishaps(&self) -> Vec<String> {
        lock(&self.mishaps).told(&self.host)
    }

    /// Whose clocks are skewed there.
    pub(crate) fn clocks(&self) -> Whose {
        self.wanted.clocks
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    fn beat(&self) -> bool {
        self.writer.send(Kind::Alive, self.heard.load(Ordering::SeqCst), &[]).is_ok() || self.is_off()
    }

    /// Carries frames to the agent. Probes stay here: they are for the host's stand-in.
    fn carry(&self) {
        let Some(wire) = &self.wire else { return };
        let ended = wire.carry(|frames| {
            // Nobody takes what is sent to a machine that stands still.
            let listens = self.machine.as_ref().is_none_or(|machine| machine.is_at_hand());
            let concerns = |frame: &&[u8]| listens && receiver(frame).is_none_or(|address| !is_stand_in(address));
            self.writer.frames(&mut frames.filter(concerns)).or_else(|e| if self.is_off() { Ok(()) } else { Err(e) })
        });
        if let Err(error) = ended {
            tracing::debug!(host = self.host, %error, "frames are carried no more");
        }
    }

    /// Finds the agent again after the connection has broken, as long as it waits for that.
    fn find_again(&self, reader: &mut Reader) -> io::Result<()> {
        let Some(there) = self.there.get().filter(|_| self.lasting) else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let wanted = Wanted { again: Some(there.clone()), ..self.wanted.clone() };
        let began = Instant::now();
        let mut last = io::Error::from(io::ErrorKind::NotConnected);
        while began.elapsed() < LEASE && lock(&self.calls).is_some() {
            let found = broker::ask(&wanted).and_then(|stream| {
                stream.set_read_timeout(Some(LEASE))?;
                reader.turn_to(stream.try_clone()?);
                reader.greeted().map_err(|why| io::Error::other(why.unwrap_or_default()))?;
                go_on(&self.writer, reader, stream.try_clone()?)?;
                *lock(&self.stream) = stream;
                Ok(())
            });
            match found {
                Ok(()) => {
                    lock(&self.mishaps).gone += began.elapsed();
                    let gone = began.elapsed().as_millis();
                    tracing::warn!("the connection to {} was gone for {gone} ms, and its network with it", self.host);
                    return Ok(());
                }
                Err(error) => last = error,
            }
            thread::sleep(AGAIN);
        }
        Err(last)
    }

    /// Has a machine boot again that has lost its power, and an agent on it that knows of nothing.
    fn boot(self: &Arc<Self>, reader: &mut Reader) -> io::Result<()> {
        let began = Instant::now();
        self.end_processes();
        for waits in lock(&self.calls).as_mut().map(std::mem::take).unwrap_or_default().into_values() {
            // Who has stopped waiting doesn't want to know.
            let _ = waits.send(Err(Error::gone(format!("{} has lost its power", self.host))));
        }
        let stream = broker::ask(&self.wanted)?;
        stream.set_read_timeout(Some(START))?;
        reader.turn_to(Patient { stream: stream.try_clone()?, machine: None });
        reader.greeted().map_err(|why| io::Error::other(why.unwrap_or_else(|| broker::first_words(&self.host))))?;
        stream.set_read_timeout(Some(LEASE))?;
        self.writer.start_over(stream.try_clone()?);
        *lock(&self.stream) = stream;
        let line = self.clone();
        thread::spawn(move || {
            let lasts = lock(&line.lasts).clone();
            let made = lasts.iter().try_for_each(|ask| line.call(ask).map(drop));
            match &made {
                Ok(()) => tracing::info!("{} was up again after {} ms", line.host, began.elapsed().as_millis()),
                Err(error) => tracing::error!(host = line.host, %error, "the machine is not what it was"),
            }
            line.machine.iter().for_each(|machine| machine.came_up(made.is_ok()));
        });
        Ok(())
    }

    /// The processes that were known are no more.
    fn end_processes(&self) {
        for ends in std::mem::take(&mut *lock(&self.processes)).into_values() {
            if let Some(control) = ends.control {
                let _ = control.shutdown(Shutdown::Both);
            }
        }
    }

    fn listen(self: &Arc<Self>, mut reader: Reader) {
        let why = loop {
            let (kind, number, body) = match reader.next() {
                Ok(message) => message,
                Err(_) if self.is_off() => match self.boot(&mut reader) {
                    Ok(()) => continue,
                    Err(error) => break error,
                },
                Err(error) => match self.find_again(&mut reader) {
                    Ok(()) => continue,
                    Err(_) => break error,
                },
            };
            match kind {
                Kind::Frame => {
                    if let Some(wire) = &self.wire {
                        wire.put(body);
                    }
                }
                Kind::Answer => {
                    let answer = postcard::from_bytes(body).unwrap_or_else(|e| Err(Error::failed(e)));
                    let waits = lock(&self.calls).as_mut().and_then(|calls| calls.remove(&number));
                    if let Some(waits) = waits {
                        // Who has stopped waiting doesn't want to know.
                        let _ = waits.send(answer);
                    }
                }
                Kind::Control => {
                    let mut processes = lock(&self.processes);
                    let Some(ends) = processes.get_mut(&number) else { continue };
                    // An end that nobody listens to any more is as good as closed.
                    let over =
                        body.is_empty() || ends.control.as_mut().is_none_or(|control| control.write_all(body).is_err());
                    if let Some(control) = ends.control.take_if(|_| over) {
                        let _ = control.shutdown(Shutdown::Both);
                    }
                }
                Kind::Log => {
                    if let Some(ends) = lock(&self.processes).get_mut(&number)
                        && let Err(error) = ends.log.write_all(body)
                    {
                        tracing::warn!(host = self.host, %error, "a log has gaps");
                    }
                }
                Kind::Alive => self.writer.heard(number),
                Kind::Ask | Kind::End => {}
            }
        };
        self.writer.end();
        if lock(&self.calls).take().is_some() {
            tracing::error!(host = self.host, %why, "the host is lost");
        }
        self.machine.iter().filter(|machine| machine.is_off()).for_each(|machine| machine.came_up(false));
        self.end_processes();
        self.wire.iter().for_each(Wire::cut);
    }

    /// Whether the agent is there, or may still be found again.
    pub(crate) fn is_there(&self) -> Result<(), Error> {
        if lock(&self.calls).is_some() { Ok(()) } else { Err(self.lost()) }
    }

    fn lost(&self) -> Error {
        Error { kind: ErrorKind::Lost, words: format!("the host of {} is lost: its agent doesn't answer", self.host) }
    }

    /// Asks for something, and waits for the answer.
    ///
    /// # Errors
    /// As whoever does it has it, or that the host is lost.
    pub(crate) fn ask<T: DeserializeOwned>(&self, ask: &Ask) -> Result<T, Error> {
        let ask = postcard::to_stdvec(ask).map_err(Error::failed)?;
        let _awake = self.machine.as_ref().map(|machine| machine.awake()).transpose()?;
        postcard::from_bytes(&self.call(&ask)?).map_err(Error::failed)
    }

    /// Asks for something that is to hold for the agents that come after a power loss, too.
    ///
    /// # Errors
    /// As [`ask`](Self::ask).
    pub(crate) fn ask_for_good<T: DeserializeOwned>(&self, ask: &Ask) -> Result<T, Error> {
        let answer = self.ask(ask)?;
        if self.machine.is_some() {
            lock(&self.lasts).push(postcard::to_stdvec(ask).map_err(Error::failed)?);
        }
        Ok(answer)
    }

    fn call(&self, ask: &[u8]) -> Answer {
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let (answers, answer) = mpsc::channel();
        lock(&self.calls).as_mut().ok_or_else(|| self.lost())?.insert(number, answers);
        self.writer.send(Kind::Ask, number, ask).map_err(|_| self.lost())?;
        // The sender goes with the line.
        answer.recv().map_err(|_| self.lost())?
    }

    /// Its machine, if that can be told to stand still or lose its power.
    pub(crate) fn machine(&self) -> Option<&Machine> {
        self.machine.as_deref()
    }

    /// Whether its machine has lost its power and is not up again.
    pub(crate) fn is_off(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_off())
    }

    /// Asks for something that nobody waits for.
    pub(crate) fn tell(&self, ask: &Ask) {
        if let Ok(ask) = postcard::to_stdvec(ask) {
            // Without an agent it is done already.
            let _ = self.writer.send(Kind::Ask, self.number.fetch_add(1, Ordering::Relaxed), &ask);
        }
    }

    /// Starts a process. Returns its number, and this side of its control channel.
    pub(crate) fn spawn(self: &Arc<Self>, spec: ProcessSpec) -> Result<(u64, Option<UnixStream>), Error> {
        if let Some(directory) = spec.log.parent() {
            std::fs::create_dir_all(directory).map_err(Error::failed)?;
        }
        self.bring(&spec)?;
        let log = OpenOptions::new().create(true).append(true).open(&spec.log).map_err(Error::failed)?;
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let pair = spec.control.then(UnixStream::pair).transpose().map_err(Error::failed)?;
        let (ours, theirs) = pair.unzip();
        let listening = theirs.as_ref().map(UnixStream::try_clone).transpose().map_err(Error::failed)?;
        lock(&self.processes).insert(number, Ends { log, control: theirs });
        let started = self.ask::<()>(&Ask::Spawn { number, spec: self.translated(spec) });
        if let Err(error) = started {
            lock(&self.processes).remove(&number);
            return Err(error);
        }
        if let Some(mut control) = listening {
            let line = self.clone();
            thread::spawn(move || {
                let mut buffer = vec![0; 1 << 16];
                while let Ok(read) = control.read(&mut buffer) {
                    if line.writer.send(Kind::Control, number, &buffer[..read]).is_err() || read == 0 {
                        return;
                    }
                }
            });
        }
        Ok((number, ours))
    }

    /// Brings along what a process finds beside its log: files that were filled in for it, and folders. Its data and what
    /// it has logged are on its own host.
    fn bring(&self, spec: &ProcessSpec) -> Result<(), Error> {
        let own =
            |path: &Path| spec.data_dir.as_deref() == Some(path) || path.extension().is_some_and(|end| end == "log");
        let mut folders: Vec<PathBuf> = spec.log.parent().map(Path::to_owned).into_iter().collect();
        while let Some(folder) = folders.pop() {
            self.ask::<()>(&Ask::Put { path: self.path(&folder), content: None })?;
            for entry in std::fs::read_dir(&folder).map_err(Error::failed)?.flatten() {
                let (path, kind) = (entry.path(), entry.file_type().map_err(Error::failed)?);
                if kind.is_dir() && !own(&path) {
                    folders.push(path);
                } else if kind.is_file() && !own(&path) && path != spec.log {
                    let content = Some(std::fs::read(&path).map_err(Error::failed)?);
                    self.ask::<()>(&Ask::Put { path: self.path(&path), content })?;
                }
            }
        }
        Ok(())
    }

    /// Nobody holds a process any more.
    pub(crate) fn forget(&self, number: u64) {
        self.tell(&Ask::Forget { number });
        lock(&self.processes).remove(&number);
    }

    /// What is to be started, with the run's directory as it is called there.
    fn translated(&self, mut spec: ProcessSpec) -> ProcessSpec {
        spec.args = spec.args.into_iter().map(|arg| self.text(arg)).collect();
        spec.env = spec.env.into_iter().map(|(name, value)| (name, self.text(value))).collect();
        spec.log = self.path(&spec.log);
        spec.data_dir = spec.data_dir.as_deref().map(|path| self.path(path));
        spec.working_dir = spec.working_dir.as_deref().map(|path| self.path(path));
        spec
    }

    /// A path as it is called there: only what is in the run's directory has another name.
    pub(crate) fn path(&self, path: &Path) -> PathBuf {
        self.text(path.into()).into()
    }

    fn text(&self, text: OsString) -> OsString {
        let Some(there) = self.there.get() else { return text };
        let (here, there) = (self.here.as_os_str().as_bytes(), there.as_os_str().as_bytes());
        let (mut rest, mut said) = (text.as_bytes(), Vec::new());
        while let Some(at) = rest.windows(here.len().max(1)).position(|part| part == here) {
            said.extend_from_slice(&rest[..at]);
            said.extend_from_slice(there);
            rest = &rest[at + here.len()..];
        }
        said.extend_from_slice(rest);
        OsString::from_vec(said)
    }

    /// Ends the agent, and everything that it has made.
    pub(crate) fn hang_up(&self) {
        lock(&self.calls).take();
        self.wire.iter().for_each(Wire::cut);
        self.writer.end();
        // It may be gone.
        let _ = self.writer.send(Kind::End, 0, &[]);
        let _ = lock(&self.stream).shutdown(Shutdown::Both);
    }
}
