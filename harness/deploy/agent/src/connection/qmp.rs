//! Suspends, resumes and powers off a virtual machine through QMP, the protocol of QEMU's monitor (QEMU's
//! `docs/interop/qmp-spec`).

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use duress_deploy_api::{Error, ErrorKind};
use parking_lot::{Condvar, Mutex};
use serde_json::{Value, json};

use crate::protocol::stream::LEASE;

/// How long QEMU may take to reply.
const QMP_TIMEOUT: Duration = Duration::from_secs(10);

/// A VM that can be suspended and powered off.
pub(crate) struct VirtualMachine {
    monitor: PathBuf,
    /// How long the VM may take to reboot after a power loss.
    boot_timeout: Duration,
    state: Mutex<VmState>,
    changed: Condvar,
}

struct VmState {
    power: PowerState,
    /// Whether the VM should be suspended while no guard keeps it awake.
    suspended: bool,
    /// The number of live [`AwakeGuard`] guards.
    guards: usize,
    /// The start of the current suspension, if any.
    suspended_since: Option<Instant>,
    /// When the VM last resumed.
    resumed_at: Option<Instant>,
    /// The total length of completed suspensions.
    total_suspended: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PowerState {
    On,
    Off,
    /// The VM failed to reboot.
    Lost,
}

impl VirtualMachine {
    /// Creates a handle for the VM whose QMP socket is `monitor`.
    pub(crate) fn new(monitor: PathBuf, boot_timeout: Duration) -> VirtualMachine {
        let state = VmState {
            power: PowerState::On,
            suspended: false,
            guards: 0,
            suspended_since: None,
            resumed_at: None,
            total_suspended: Duration::ZERO,
        };
        VirtualMachine { monitor, boot_timeout, state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Keeps the machine running until the guard is dropped. If it is powered off, waits for it to boot.
    ///
    /// # Errors
    /// If the VM fails to boot or resume.
    pub(crate) fn keep_awake(&self) -> Result<AwakeGuard<'_>, Error> {
        let mut state = self.state.lock();
        self.changed.wait_while_for(&mut state, |state| state.power == PowerState::Off, self.boot_timeout);
        if state.power != PowerState::On {
            return Err(Error { kind: ErrorKind::Lost, words: "the virtual machine did not reboot".into() });
        }
        if state.suspended && state.guards == 0 {
            self.set_running(&mut state, true)?;
        }
        state.guards += 1;
        Ok(AwakeGuard(self))
    }

    /// Suspends or resumes the VM.
    ///
    /// # Errors
    /// If the QMP command fails.
    pub(crate) fn set_suspended(&self, suspended: bool) -> Result<(), Error> {
        let mut state = self.state.lock();
        if state.suspended != suspended && state.power == PowerState::On && state.guards == 0 {
            self.set_running(&mut state, !suspended)?;
        }
        state.suspended = suspended;
        Ok(())
    }

    /// Whether QEMU reports the VM as paused.
    ///
    /// # Errors
    /// If the QMP query fails.
    pub(crate) fn is_suspended(&self) -> Result<bool, Error> {
        let _state = self.state.lock();
        Ok(self.execute("query-status")?["status"] == "paused")
    }

    /// Whether QEMU emulates the CPU. If the query fails, longer timeouts are the safe assumption.
    pub(crate) fn is_emulated(&self) -> bool {
        let _state = self.state.lock();
        !self.execute("query-kvm").is_ok_and(|kvm| kvm["enabled"] == true)
    }

    /// Whether missing heartbeats are expected: the VM is suspended, off, or has only just resumed.
    pub(crate) fn is_silence_expected(&self) -> bool {
        let state = self.state.lock();
        state.suspended
            || state.power == PowerState::Off
            || state.resumed_at.is_some_and(|resumed_at| resumed_at.elapsed() < LEASE)
    }

    /// Whether a call can be made without resuming the VM or waiting for it to boot.
    pub(crate) fn is_running(&self) -> bool {
        let state = self.state.lock();
        state.power == PowerState::On && (!state.suspended || state.guards > 0)
    }

    pub(crate) fn is_off(&self) -> bool {
        self.state.lock().power == PowerState::Off
    }

    /// Cuts the power: QEMU exits, and the guest's memory is lost.
    ///
    /// # Errors
    /// If the QMP command fails.
    pub(crate) fn cut_power(&self) -> Result<(), Error> {
        let mut state = self.state.lock();
        state.power = PowerState::Off;
        state.suspended = false;
        // The rebooted guest takes its time from the host.
        (state.suspended_since, state.total_suspended) = (None, Duration::ZERO);
        self.execute("quit").map(drop)
    }

    /// Records whether the reboot succeeded, and wakes all waiters.
    pub(crate) fn finish_boot(&self, up: bool) {
        let mut state = self.state.lock();
        state.power = if up { PowerState::On } else { PowerState::Lost };
        state.resumed_at = Some(Instant::now());
        drop(state);
        self.changed.notify_all();
    }

    /// Resumes or stops the VM immediately.
    fn set_running(&self, state: &mut VmState, running: bool) -> Result<(), Error> {
        self.execute(if running { "cont" } else { "stop" })?;
        let now = Instant::now();
        if running {
            state.total_suspended += state.suspended_since.take().map_or(Duration::ZERO, |since| now - since);
            state.resumed_at = Some(now);
        } else {
            state.suspended_since = Some(now);
        }
        Ok(())
    }

    /// The total time spent suspended, which is how far the guest's clocks lag.
    pub(crate) fn suspended_time(&self) -> Duration {
        let state = self.state.lock();
        state.total_suspended + state.suspended_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Executes a QMP command and waits for its result. The state lock must be held, because the monitor serves one
    /// client at a time.
    fn execute(&self, command: &str) -> Result<Value, Error> {
        let exchange = || {
            let mut stream = UnixStream::connect(&self.monitor)?;
            stream.set_read_timeout(Some(QMP_TIMEOUT))?;
            let mut replies = BufReader::new(stream.try_clone()?);
            let mut reply = Value::Null;
            // Every QMP connection starts with capability negotiation.
            for name in ["qmp_capabilities", command] {
                writeln!(stream, "{}", json!({ "execute": name }))?;
                reply = read_reply(&mut replies)?;
            }
            Ok::<_, io::Error>(reply)
        };
        exchange().map_err(|e| Error::failed(format!("the QEMU command `{command}` failed: {e}")))
    }
}

/// Reads the next QMP reply, skipping the greeting and asynchronous events.
fn read_reply(replies: &mut impl BufRead) -> io::Result<Value> {
    let mut line = String::new();
    loop {
        line.clear();
        if replies.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let mut reply: Value = serde_json::from_str(&line)?;
        if let Some(error) = reply.get("error") {
            return Err(io::Error::other(error.to_string()));
        }
        if let Some(result) = reply.get_mut("return") {
            return Ok(result.take());
        }
    }
}

/// Keeps a VM running until dropped.
pub(crate) struct AwakeGuard<'a>(&'a VirtualMachine);

impl Drop for AwakeGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.guards -= 1;
        if state.suspended
            && state.guards == 0
            && state.power == PowerState::On
            && let Err(error) = self.0.set_running(&mut state, false)
        {
            tracing::warn!(%error, "the virtual machine did not suspend");
        }
    }
}
