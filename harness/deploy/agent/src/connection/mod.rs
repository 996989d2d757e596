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
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use duress_deploy_api::clocks::Whose;
use duress_deploy_api::{Error, ErrorKind, Size};
use duress_local::{Neighbour, Wire, is_stand_in, receiver};
use serde::de::DeserializeOwned;

use self::calls::{Answer, Calls, Request};
use self::incidents::{Ahead, Mishaps};
use self::qmp::Awake;
pub(crate) use self::qmp::Machine;
use crate::broker;
use crate::launcher::Wanted;
use crate::protocol::Ask;
use crate::protocol::stream::{ALIVE, Kind, LEASE, Reader, Writer};
use crate::sync::lock;
use crate::time::now;

/// The handshake timeout. It covers booting a VM or pulling an image.
const START: Duration = Duration::from_secs(180);

/// The delay between reconnection attempts.
const AGAIN: Duration = Duration::from_millis(200);

/// The RPC client for one agent, which manages one host.
pub(crate) struct Line {
    host: String,
    /// The request that launched the agent.
    wanted: Wanted,
    /// Whether to reconnect when the connection breaks.
    lasting: bool,
    /// The host's VM, if it can be suspended and powered off.
    machine: Option<Arc<Machine>>,
    /// The requests to replay to the new agent after a reboot.
    lasts: Mutex<Vec<Request>>,
    stream: Mutex<UnixStream>,
    writer: Writer,
    /// The number of messages received from the agent.
    heard: Arc<AtomicU64>,
    /// The host's tunnel to the fabric. `None` if the host stays on its own network.
    wire: Option<Wire>,
    calls: Calls,
    /// The base timeout of a call.
    call_timeout: Duration,
    number: AtomicU64,
    processes: Mutex<BTreeMap<u64, Ends>>,
    /// The run directory on the controller; the next field is its counterpart on the agent's host.
    here: PathBuf,
    there: OnceLock<PathBuf>,
    /// The offset of the host's wall clock from the controller's at startup.
    ahead: OnceLock<Ahead>,
    mishaps: Mutex<Mishaps>,
}

/// The stream from an agent. Read timeouts are ignored while its VM is suspended or powered off.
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

/// The local destinations of a remote process's log and control channel.
struct Ends {
    log: File,
    /// The directory that contains the log.
    folder: PathBuf,
    control: Option<UnixStream>,
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AgentConnection").field("host", &self.host).finish_non_exhaustive()
    }
}

impl Line {
    /// Launches an agent and has it create the host at `index` in `all`. A `resumable` connection is re-established
    /// when it breaks. A `monitored` host is a virtual machine with a QMP socket.
    ///
    /// # Errors
    /// If the agent cannot be launched or cannot create the host.
    pub(crate) fn open(
        wanted: Wanted,
        lasting: bool,
        monitored: bool,
        place: usize,
        all: &[Neighbour],
        wire: Option<Wire>,
        directory: &Path,
    ) -> Result<Arc<Line>, Error> {
        let host = wanted.host.clone();
        let failed = |why: &dyn fmt::Display| Error::failed(format!("no agent for {host}: {why}"));
        let stream = broker::ask(&wanted).map_err(|e| failed(&e))?;
        let monitor = monitored.then(|| broker::monitor(&host)).transpose().map_err(|e| failed(&e))?;
        let call_timeout = calls::base_timeout(monitored).map_err(|e| failed(&e))?;
        let machine = monitor.map(|monitor| Arc::new(Machine::new(monitor, START + call_timeout)));
        let line = Line::connect(stream, wanted, lasting, machine, wire, directory, call_timeout)?;
        let carrying = line.clone();
        let there = line.ask_for_good(&Ask::Up { place, all: all.to_vec() })?;
        // This is the only writer, so it cannot fail.
        let _ = line.there.set(there);
        thread::spawn(move || carrying.carry());
        line.has_its_size()?;
        let ahead = line.ahead()?;
        // This is the only writer, so it cannot fail.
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

    /// Waits for the agent's greeting on `stream`, then starts the threads for replies, heartbeats and deadlines.
    fn connect(
        stream: UnixStream,
        wanted: Wanted,
        lasting: bool,
        machine: Option<Arc<Machine>>,
        wire: Option<Wire>,
        directory: &Path,
        call_timeout: Duration,
    ) -> Result<Arc<Line>, Error> {
        let host = wanted.host.clone();
        let failed = |why: &dyn fmt::Display| Error::failed(format!("no agent for {host}: {why}"));
        let cloned = || stream.try_clone().map_err(|e| failed(&e));
        stream.set_read_timeout(Some(START)).map_err(|e| failed(&e))?;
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
            calls: Calls::new(),
            call_timeout,
            number: AtomicU64::new(1),
            processes: Mutex::default(),
            here: directory.to_owned(),
            there: OnceLock::new(),
            ahead: OnceLock::new(),
            mishaps: Mutex::default(),
        });
        let (listening, beating, watched) = (line.clone(), Arc::downgrade(&line), Arc::downgrade(&line));
        thread::spawn(move || listening.listen(reader));
        thread::spawn(move || {
            while beating.upgrade().is_some_and(|line| line.beat()) {
                thread::sleep(ALIVE);
            }
        });
        // The watchdog needs a thread of its own: all the others write, and a write can block.
        thread::spawn(move || {
            while watched.upgrade().is_some_and(|line| line.enforce_deadlines()) {
                thread::sleep(ALIVE);
            }
        });
        Ok(line)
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
            tracing::error!(host = self.host, reason, "the host is lost");
        }
        self.disconnect();
    }

    /// Shuts the socket down, which also releases a thread that is blocked writing to it and holds the writer's lock.
    fn disconnect(&self) {
        // The socket may be closed already.
        let _ = lock(&self.stream).shutdown(Shutdown::Both);
    }

    /// Verifies that the requested memory and CPU limits apply to the host.
    fn has_its_size(&self) -> Result<(), Error> {
        let wanted = self.wanted.size;
        // A VM cannot exceed the size that it was created with.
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

    /// How far the host's wall clock was ahead of the controller's at startup, in nanoseconds.
    pub(crate) fn was_ahead(&self) -> i64 {
        self.ahead.get().map_or(0, |ahead| ahead.by)
    }

    /// Measures the offset of the host's wall clock, using the fastest of several round trips. The error is at most
    /// half that round-trip time (Cristian, Probabilistic clock synchronization, 1989).
    fn ahead(&self) -> Result<Ahead, Error> {
        const TRIES: usize = 5;
        let mut best = (i64::MAX, 0);
        for _ in 0..TRIES {
            let asked = now();
            let there: i64 = self.ask(&Ask::Time)?;
            let took = now() - asked;
            best = best.min((took, there - asked - took / 2));
        }
        Ok(Ahead { by: best.1, within: best.0 / 2 })
    }

    /// Records any drift of the host's real clock, and returns whether it could be measured. Skew injected into
    /// processes does not affect it. VMs are skipped, because they use the controller's clock.
    fn look_at_its_clock(&self) -> bool {
        let (None, Some(first)) = (&self.machine, self.ahead.get()) else { return false };
        self.ahead().map(|now| lock(&self.mishaps).compare(*first, now)).is_ok()
    }

    /// Describes the unplanned events on this host.
    pub(crate) fn mishaps(&self) -> Vec<String> {
        lock(&self.mishaps).told(&self.host)
    }

    /// Whether clock faults on this host affect processes or the whole machine.
    pub(crate) fn clocks(&self) -> Whose {
        self.wanted.clocks
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    fn beat(&self) -> bool {
        self.writer.send(Kind::Alive, self.heard.load(Ordering::SeqCst), &[]).is_ok() || self.is_off()
    }

    /// Forwards frames to the agent, except probes, which are addressed to the host's local proxy.
    fn carry(&self) {
        let Some(wire) = &self.wire else { return };
        let ended = wire.carry(|frames| {
            // A suspended VM does not read, so drop its frames.
            let listens = self.machine.as_ref().is_none_or(|machine| machine.is_at_hand());
            let concerns = |frame: &&[u8]| listens && receiver(frame).is_none_or(|address| !is_stand_in(address));
            self.writer.frames(&mut frames.filter(concerns)).or_else(|e| if self.is_off() { Ok(()) } else { Err(e) })
        });
        if let Err(error) = ended {
            tracing::debug!(host = self.host, %error, "frames are carried no more");
        }
    }

    /// Fails if the host is lost. A connection that is being re-established counts as alive.
    pub(crate) fn is_there(&self) -> Result<(), Error> {
        if self.calls.closed().is_none() { Ok(()) } else { Err(self.lost()) }
    }

    fn lost(&self) -> Error {
        let reason = self.calls.closed().unwrap_or_else(|| "nothing can be sent to its agent".into());
        Error { kind: ErrorKind::Lost, words: format!("the host of {} is lost: {reason}", self.host) }
    }

    /// Makes a call and waits for its reply, at most until its [deadline](Request::new).
    ///
    /// # Errors
    /// The error that the agent returns, or [`ErrorKind::Lost`] if there is no reply.
    pub(crate) fn ask<T: DeserializeOwned>(&self, ask: &Ask) -> Result<T, Error> {
        let request = Request::new(ask, self.call_timeout)?;
        let _awake = self.awake()?;
        postcard::from_bytes(&self.call(&request)?).map_err(Error::failed)
    }

    /// Makes a call, and replays it to the new agent after every power loss.
    ///
    /// # Errors
    /// As [`ask`](Self::ask).
    pub(crate) fn ask_for_good<T: DeserializeOwned>(&self, ask: &Ask) -> Result<T, Error> {
        let answer = self.ask(ask)?;
        if self.machine.is_some() {
            lock(&self.lasts).push(Request::new(ask, self.call_timeout)?);
        }
        Ok(answer)
    }

    /// Keeps the host's machine, if it has one, running until the guard is dropped. A machine that does not boot in
    /// time is lost.
    fn awake(&self) -> Result<Option<Awake<'_>>, Error> {
        let awake = self.machine.as_ref().map(|machine| machine.awake()).transpose();
        awake.inspect_err(|error| {
            if error.kind == ErrorKind::Lost {
                self.give_up(error.words.clone());
            }
        })
    }

    fn call(&self, request: &Request) -> Answer {
        let number = self.number.fetch_add(1, Ordering::Relaxed);
        let answer = self.calls.register(number, request);
        self.is_there()?;
        self.writer.send(Kind::Ask, number, &request.body).map_err(|_| self.lost())?;
        // The watchdog disconnects the channel at the deadline.
        answer.recv().map_err(|_| self.lost())?
    }

    /// The host's VM, if it can be suspended and powered off.
    pub(crate) fn machine(&self) -> Option<&Machine> {
        self.machine.as_deref()
    }

    /// Whether the host's VM has lost power and has not rebooted yet.
    pub(crate) fn is_off(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.is_off())
    }

    /// Sends a request without waiting for the reply.
    pub(crate) fn tell(&self, ask: &Ask) {
        if let Ok(ask) = postcard::to_stdvec(ask) {
            // If the agent is gone, there is nothing left to do.
            let _ = self.writer.send(Kind::Ask, self.number.fetch_add(1, Ordering::Relaxed), &ask);
        }
    }

    /// Shuts down the agent and everything that it created.
    pub(crate) fn hang_up(&self) {
        self.calls.close("the run has ended".into());
        self.wire.iter().for_each(Wire::cut);
        // An agent that has stopped reading would block this message forever. It also exits without receiving it.
        let (sent, is_sent) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(move || {
                self.writer.end();
                let _ = sent.send(self.writer.send(Kind::End, 0, &[]));
            });
            let _ = is_sent.recv_timeout(LEASE);
            self.disconnect();
        });
    }
}
