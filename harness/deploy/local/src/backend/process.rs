//! Implements the process trait for local processes.

use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

use duress_deploy_api::{AcceptProbe, DutyCycle, Error, Exit, ProcessActivity, ProcessId, ProcessState, Resource};
use nix::sys::signal::Signal;

use crate::LocalProcess;

/// How long to wait for a connection to be established, and to be accepted.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(100);

impl duress_deploy_api::Process for LocalProcess {
    fn id(&self) -> ProcessId {
        ProcessId(self.pid().into())
    }

    fn take_control(&self) -> Option<UnixStream> {
        LocalProcess::take_control(self)
    }

    fn kill(&self) -> Result<(), Error> {
        Ok(LocalProcess::kill(self)?)
    }

    fn ask_to_end(&self, signal: i32) -> Result<(), Error> {
        let signal = Signal::try_from(signal).map_err(Error::failed)?;
        Ok(LocalProcess::send(self, signal)?)
    }

    fn wait(&self, timeout: Duration) -> Result<Option<Exit>, Error> {
        Ok(LocalProcess::wait(self, timeout)?.map(Exit::from))
    }

    fn state(&self) -> ProcessState {
        LocalProcess::state(self)
    }

    fn cpu_time(&self) -> Duration {
        LocalProcess::cpu_time(self)
    }

    fn pause(&self) -> Result<(), Error> {
        Ok(LocalProcess::pause(self)?)
    }

    fn resume(&self) -> Result<(), Error> {
        Ok(LocalProcess::resume(self)?)
    }

    fn slow(&self, duty_cycle: Option<DutyCycle>) -> Result<(), Error> {
        Ok(LocalProcess::slow(self, duty_cycle)?)
    }

    fn watch(&self, duration: Duration) -> ProcessActivity {
        LocalProcess::watch(self, duration)
    }

    fn stall_thread(&self, choice: u64) -> Result<(), Error> {
        Ok(LocalProcess::stall_thread(self, choice)?)
    }

    fn release_threads(&self) -> Result<(), Error> {
        LocalProcess::release_threads(self);
        Ok(())
    }

    fn stalled_threads(&self) -> usize {
        LocalProcess::stalled_threads(self)
    }

    fn used(&self, resource: Resource) -> Result<u64, Error> {
        Ok(LocalProcess::used(self, resource)?)
    }

    fn limit(&self, resource: Resource) -> Result<u64, Error> {
        Ok(LocalProcess::limit(self, resource)?)
    }

    fn limit_with_spare(&self, resource: Resource, spare: u64) -> Result<u64, Error> {
        Ok(LocalProcess::limit_with_spare(self, resource, spare)?)
    }

    fn set_limit(&self, resource: Resource, limit: Option<u64>) -> Result<(), Error> {
        Ok(LocalProcess::set_limit(self, resource, limit)?)
    }

    fn knock(&self, attempts: u32) -> Result<AcceptProbe, Error> {
        let used = || LocalProcess::used(self, Resource::Descriptors).ok();
        let address = self.listening().ok().and_then(|found| found.last().copied());
        let (Some(address), Some(before)) = (address, used()) else {
            return Err(Error::failed(format!("{} has no listening socket", self.host())));
        };
        let connect = || TcpStream::connect_timeout(&address.into(), ACCEPT_TIMEOUT);
        let connect_all = || (0..attempts).map(|_| connect()).collect::<std::io::Result<Vec<_>>>();
        let connections = self.namespace().run(connect_all)?.map_err(Error::failed)?;
        // A connection is accepted either promptly or not until others are closed.
        let deadline = Instant::now() + ACCEPT_TIMEOUT;
        let mut accepted = 0;
        while accepted < u64::from(attempts) && Instant::now() < deadline {
            thread::sleep(ACCEPT_TIMEOUT / 50);
            accepted = accepted.max(used().unwrap_or(before).saturating_sub(before));
        }
        drop(connections);
        Ok(AcceptProbe { tried: attempts, waiting: attempts.saturating_sub(accepted as u32) })
    }
}
