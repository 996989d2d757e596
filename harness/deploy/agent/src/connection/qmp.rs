//! Suspends, resumes and powers off a virtual machine through QMP, the protocol of QEMU's monitor (QEMU's
//! `docs/interop/qmp-spec`).

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use duress_deploy_api::{Error, ErrorKind};
use serde_json::{Value, json};

use crate::protocol::stream::LEASE;
use crate::sync::lock;

/// How long QEMU may take to reply.
const PATIENCE: Duration = Duration::from_secs(10);

/// A VM that can be suspended and powered off.
pub(crate) struct Machine {
    monitor: PathBuf,
    /// How long the VM may take to reboot after a power loss.
    boot_timeout: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    power: Power,
    /// Whether the VM should be suspended while no guard keeps it awake.
    still: bool,
    /// The number of live [`Awake`] guards.
    needed: usize,
    /// The start of the current suspension, if any.
    since: Option<Instant>,
    /// When the VM last resumed.
    woken: Option<Instant>,
    /// The total length of completed suspensions.
    stood: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Power {
    On,
    Off,
    /// The VM failed to reboot.
    Lost,
}

impl Machine {
    /// Creates a handle for the VM whose QMP socket is `monitor`.
    pub(crate) fn new(monitor: PathBuf, boot_timeout: Duration) -> Machine {
        let state =
            State { power: Power::On, still: false, needed: 0, since: None, woken: None, stood: Duration::ZERO };
        Machine { monitor, boot_timeout, state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Keeps the machine running until the guard is dropped. If it is powered off, waits for it to boot.
    ///
    /// # Errors
    /// If the VM fails to boot or resume.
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

    /// Suspends or resumes the VM.
    ///
    /// # Errors
    /// If the QMP command fails.
    pub(crate) fn stand_still(&self, still: bool) -> Result<(), Error> {
        let mut state = lock(&self.state);
        if state.still != still && state.power == Power::On && state.needed == 0 {
            self.run(&mut state, !still)?;
        }
        state.still = still;
        Ok(())
    }

    /// Whether QEMU reports the VM as paused.
    ///
    /// # Errors
    /// If the QMP query fails.
    pub(crate) fn stands_still(&self) -> Result<bool, Error> {
        let _state = lock(&self.state);
        Ok(self.order("query-status")?["status"] == "paused")
    }

    /// Whether missing heartbeats are expected: the VM is suspended, off, or has only just resumed.
    pub(crate) fn is_silent(&self) -> bool {
        let state = lock(&self.state);
        state.still || state.power == Power::Off || state.woken.is_some_and(|woken| woken.elapsed() < LEASE)
    }

    /// Whether a call can be made without resuming the VM or waiting for it to boot.
    pub(crate) fn is_at_hand(&self) -> bool {
        let state = lock(&self.state);
        state.power == Power::On && (!state.still || state.needed > 0)
    }

    pub(crate) fn is_off(&self) -> bool {
        lock(&self.state).power == Power::Off
    }

    /// Cuts the power: QEMU exits, and the guest's memory is lost.
    ///
    /// # Errors
    /// If the QMP command fails.
    pub(crate) fn cut_power(&self) -> Result<(), Error> {
        let mut state = lock(&self.state);
        state.power = Power::Off;
        state.still = false;
        // The rebooted guest takes its time from the host.
        (state.since, state.stood) = (None, Duration::ZERO);
        self.order("quit").map(drop)
    }

    /// Records whether the reboot succeeded, and wakes all waiters.
    pub(crate) fn came_up(&self, up: bool) {
        let mut state = lock(&self.state);
        state.power = if up { Power::On } else { Power::Lost };
        state.woken = Some(Instant::now());
        drop(state);
        self.changed.notify_all();
    }

    /// Resumes or stops the VM immediately.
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

    /// The total time spent suspended, which is how far the guest's clocks lag.
    pub(crate) fn stood_still(&self) -> Duration {
        let state = lock(&self.state);
        state.stood + state.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Executes a QMP command and waits for its result. The state lock must be held, because the monitor serves one
    /// client at a time.
    fn order(&self, command: &str) -> Result<Value, Error> {
        let obeyed = || {
            let mut stream = UnixStream::connect(&self.monitor)?;
            stream.set_read_timeout(Some(PATIENCE))?;
            let mut answers = BufReader::new(stream.try_clone()?);
            let mut said = Value::Null;
            // Every QMP connection starts with capability negotiation.
            for name in ["qmp_capabilities", command] {
                writeln!(stream, "{}", json!({ "execute": name }))?;
                said = answer(&mut answers)?;
            }
            Ok::<_, io::Error>(said)
        };
        obeyed().map_err(|e| Error::failed(format!("the emulator doesn't obey `{command}`: {e}")))
    }
}

/// Reads the next QMP reply, skipping the greeting and asynchronous events.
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
        if let Some(result) = said.get_mut("return") {
            return Ok(result.take());
        }
    }
}

/// Keeps a VM running until dropped.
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
