//! A virtual machine as its emulator has it: it runs, stands still, or is off. The emulator is told in QMP, the language of
//! QEMU's monitor (QEMU's `docs/interop/qmp-spec`).

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use duress_deploy_api::{Error, ErrorKind};
use serde_json::{Value, json};

use crate::protocol::stream::LEASE;
use crate::sync::lock;

/// How long the emulator may take to answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// A machine that can be told to stand still, and whose power can be cut.
pub(crate) struct Machine {
    monitor: PathBuf,
    /// How long it may take to come up again after a power loss.
    boot_timeout: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    power: Power,
    /// Whether it is to stand still while nobody needs it.
    still: bool,
    /// How many need it now.
    needed: usize,
    /// Since when it stands still, if it does.
    since: Option<Instant>,
    /// When it last went on.
    woken: Option<Instant>,
    /// For how long it has stood still in all.
    stood: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Power {
    On,
    Off,
    /// It never came back.
    Lost,
}

impl Machine {
    /// The one whose emulator listens there.
    pub(crate) fn new(monitor: PathBuf, boot_timeout: Duration) -> Machine {
        let state =
            State { power: Power::On, still: false, needed: 0, since: None, woken: None, stood: Duration::ZERO };
        Machine { monitor, boot_timeout, state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Keeps the machine running until the guard is dropped. If it is powered off, waits for it to boot.
    ///
    /// # Errors
    /// If it doesn't come up, or can't be woken.
    pub(crate) fn awake(&self) -> Result<Awake<'_>, Error> {
        let booted =
            self.changed.wait_timeout_while(lock(&self.state), self.boot_timeout, |state| state.power == Power::Off);
        let (mut state, _) = booted.unwrap_or_else(std::sync::PoisonError::into_inner);
        if state.power != Power::On {
            return Err(Error { kind: ErrorKind::Lost, words: "the machine has not come up again".into() });
        }
        if state.still && state.needed == 0 {
            self.run(&mut state, true)?;
        }
        state.needed += 1;
        Ok(Awake(self))
    }

    /// Has it stand still or go on.
    ///
    /// # Errors
    /// If the emulator doesn't do so.
    pub(crate) fn stand_still(&self, still: bool) -> Result<(), Error> {
        let mut state = lock(&self.state);
        if state.still != still && state.power == Power::On && state.needed == 0 {
            self.run(&mut state, !still)?;
        }
        state.still = still;
        Ok(())
    }

    /// Whether its emulator says that it stands still.
    ///
    /// # Errors
    /// If that can't be told.
    pub(crate) fn stands_still(&self) -> Result<bool, Error> {
        let _state = lock(&self.state);
        Ok(self.order("query-status")?["status"] == "paused")
    }

    /// Whether nothing can be heard from it now, and nothing is wrong.
    pub(crate) fn is_silent(&self) -> bool {
        let state = lock(&self.state);
        state.still || state.power == Power::Off || state.woken.is_some_and(|woken| woken.elapsed() < LEASE)
    }

    /// Whether it can be asked without being woken or waited for.
    pub(crate) fn is_at_hand(&self) -> bool {
        let state = lock(&self.state);
        state.power == Power::On && (!state.still || state.needed > 0)
    }

    pub(crate) fn is_off(&self) -> bool {
        lock(&self.state).power == Power::Off
    }

    /// Cuts its power: the emulator ends, and with it all that was in its memory.
    ///
    /// # Errors
    /// If the emulator doesn't obey.
    pub(crate) fn cut_power(&self) -> Result<(), Error> {
        let mut state = lock(&self.state);
        state.power = Power::Off;
        state.still = false;
        // The next one has its time from outside.
        (state.since, state.stood) = (None, Duration::ZERO);
        self.order("quit").map(drop)
    }

    /// It is up again, or will never be.
    pub(crate) fn came_up(&self, up: bool) {
        let mut state = lock(&self.state);
        state.power = if up { Power::On } else { Power::Lost };
        state.woken = Some(Instant::now());
        drop(state);
        self.changed.notify_all();
    }

    /// Has it run or stand still now.
    fn run(&self, state: &mut State, runs: bool) -> Result<(), Error> {
        self.order(if runs { "cont" } else { "stop" })?;
        let now = Instant::now();
        if runs {
            state.stood += state.since.take().map_or(Duration::ZERO, |since| now - since);
            state.woken = Some(now);
        } else {
            state.since = Some(now);
        }
        Ok(())
    }

    /// For how long it has stood still in all: so far are its clocks behind.
    pub(crate) fn stood_still(&self) -> Duration {
        let state = lock(&self.state);
        state.stood + state.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Tells the emulator to do something, and waits until it has. To be called with the state locked: it listens to one at
    /// a time.
    fn order(&self, command: &str) -> Result<Value, Error> {
        let obeyed = || {
            let mut stream = UnixStream::connect(&self.monitor)?;
            stream.set_read_timeout(Some(PATIENCE))?;
            let mut answers = BufReader::new(stream.try_clone()?);
            let mut said = Value::Null;
            // Whoever connects has to say first that he knows the language.
            for order in ["qmp_capabilities", command] {
                writeln!(stream, "{}", json!({ "execute": order }))?;
                said = answer(&mut answers)?;
            }
            Ok::<_, io::Error>(said)
        };
        obeyed().map_err(|e| Error::failed(format!("the emulator doesn't obey `{command}`: {e}")))
    }
}

/// What the emulator answers, passing over its greeting and what it tells unasked.
fn answer(answers: &mut impl BufRead) -> io::Result<Value> {
    let mut line = String::new();
    loop {
        line.clear();
        if answers.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut said: Value = serde_json::from_str(&line)?;
        if let Some(error) = said.get("error") {
            return Err(io::Error::other(error.to_string()));
        }
        if let Some(answer) = said.get_mut("return") {
            return Ok(answer.take());
        }
    }
}

/// A machine that doesn't stand still as long as this is there.
pub(crate) struct Awake<'a>(&'a Machine);

impl Drop for Awake<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.0.state);
        state.needed -= 1;
        if state.still
            && state.needed == 0
            && state.power == Power::On
            && let Err(error) = self.0.run(&mut state, false)
        {
            tracing::warn!(%error, "a machine that should stand still doesn't");
        }
    }
}
