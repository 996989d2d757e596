//! A handle to a process on a remote host.

use std::fmt;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use duress_deploy_api::{Error, Exit, Knocked, Process, ProcessId, ProcessState, Resource, Slowness, Watched};
use serde::de::DeserializeOwned;

use crate::connection::Line;
use crate::protocol::{Ask, OfProcess};
use crate::sync::lock;

/// A process that is controlled through an agent.
pub(super) struct Far {
    pub(super) line: Arc<Line>,
    pub(super) number: u64,
    pub(super) control: Mutex<Option<UnixStream>>,
}

impl fmt::Debug for Far {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} on {}", self.number, self.line.host())
    }
}

impl Drop for Far {
    fn drop(&mut self) {
        self.line.forget(self.number);
    }
}

impl Far {
    fn ask<T: DeserializeOwned>(&self, what: OfProcess) -> Result<T, Error> {
        self.line.ask(&Ask::Process { number: self.number, what })
    }
}

impl Process for Far {
    fn id(&self) -> ProcessId {
        ProcessId(self.number)
    }

    fn take_control(&self) -> Option<UnixStream> {
        lock(&self.control).take()
    }

    fn kill(&self) -> Result<(), Error> {
        self.ask(OfProcess::Kill)
    }

    fn ask_to_end(&self, signal: i32) -> Result<(), Error> {
        self.ask(OfProcess::AskToEnd(signal))
    }

    fn wait(&self, within: Duration) -> Result<Option<Exit>, Error> {
        self.ask(OfProcess::Wait(within))
    }

    fn state(&self) -> ProcessState {
        self.ask(OfProcess::State).unwrap_or(ProcessState::Unknown)
    }

    fn cpu_time(&self) -> Duration {
        self.ask(OfProcess::CpuTime).unwrap_or_default()
    }

    fn pause(&self) -> Result<(), Error> {
        self.ask(OfProcess::Pause)
    }

    fn resume(&self) -> Result<(), Error> {
        self.ask(OfProcess::Resume)
    }

    fn slow(&self, slowness: Option<Slowness>) -> Result<(), Error> {
        self.ask(OfProcess::Slow(slowness))
    }

    fn watch(&self, duration: Duration) -> Watched {
        self.ask(OfProcess::Watch(duration)).unwrap_or(Watched { stopped: 0.0, used: 0.0 })
    }

    fn used(&self, resource: Resource) -> Result<u64, Error> {
        self.ask(OfProcess::Used(resource))
    }

    fn limit(&self, resource: Resource) -> Result<u64, Error> {
        self.ask(OfProcess::Limit(resource))
    }

    fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, Error> {
        self.ask(OfProcess::LimitWithSpare(resource, spare))
    }

    fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), Error> {
        self.ask(OfProcess::SetLimit(resource, limit))
    }

    fn knock(&self, often: u32) -> Result<Knocked, Error> {
        self.ask(OfProcess::Knock(often))
    }
}
