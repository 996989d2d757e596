//! Processes on hosts.

use std::fs::{File, create_dir_all, read_to_string};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use duress_deploy_api::{
    AcceptProbe, DutyCycle, Error, Exit, FaultFamily, Process, ProcessActivity, ProcessId, ProcessSpec, ProcessState,
    Resource,
};

use crate::unsupported;

/// A process that is killed on drop.
#[derive(Debug)]
pub(crate) struct ChildProcess {
    id: u32,
    child: Mutex<Child>,
    control: Mutex<Option<UnixStream>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ChildProcess {
    pub(crate) fn start(spec: ProcessSpec) -> Result<ChildProcess, Error> {
        let program = spec.program.map_or_else(std::env::current_exe, Ok).map_err(Error::failed)?;
        for directory in spec.log.parent().into_iter().chain(spec.data_dir.as_deref()) {
            create_dir_all(directory).map_err(Error::failed)?;
        }
        let log = File::options().create(true).append(true).open(&spec.log).map_err(Error::failed)?;
        // The shell moves the control channel to descriptor 3 and then executes the program.
        let mut command = Command::new("/bin/sh");
        command.args(["-c", r#"exec 3<&0 </dev/null; exec "$0" "$@""#]).arg(program).args(spec.args).envs(spec.env);
        command.stdout(log.try_clone().map_err(Error::failed)?).stderr(log);
        if let Some(directory) = spec.working_dir {
            command.current_dir(directory);
        }
        let mut control = None;
        if spec.control {
            let (ours, theirs) = UnixStream::pair().map_err(Error::failed)?;
            command.stdin(OwnedFd::from(theirs));
            control = Some(ours);
        } else {
            command.stdin(Stdio::null());
        }
        let child = command.spawn().map_err(Error::failed)?;
        Ok(ChildProcess { id: child.id(), child: Mutex::new(child), control: Mutex::new(control) })
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        let _ = self.kill();
    }
}

/// The CPU time of a process, with a resolution of 10 ms. Zero if the process has exited.
pub(crate) fn cpu_time(id: u32) -> Duration {
    let stat = read_to_string(format!("/proc/{id}/stat")).unwrap_or_default();
    // User and system time are the 12th and 13th fields after the parenthesized name.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Duration::from_millis(fields.filter_map(|field| field.parse::<u64>().ok()).sum::<u64>() * 10)
}

fn refused<T>() -> Result<T, Error> {
    Err(unsupported(FaultFamily::Processes).into())
}

impl Process for ChildProcess {
    fn id(&self) -> ProcessId {
        ProcessId(self.id.into())
    }

    fn take_control(&self) -> Option<UnixStream> {
        lock(&self.control).take()
    }

    fn kill(&self) -> Result<(), Error> {
        let mut child = lock(&self.child);
        child.kill().and_then(|()| child.wait()).map(drop).map_err(Error::failed)
    }

    fn ask_to_end(&self, signal: i32) -> Result<(), Error> {
        // The process id stays reserved until the child is reaped.
        let child = lock(&self.child);
        let mut kill = std::process::Command::new("kill");
        let sent = kill.args([format!("-{signal}"), child.id().to_string()]).status().map_err(Error::failed)?;
        if sent.success() { Ok(()) } else { Err(Error::failed(format!("kill ended with {sent}"))) }
    }

    fn wait(&self, within: Duration) -> Result<Option<Exit>, Error> {
        let deadline = Instant::now() + within;
        loop {
            let ended = lock(&self.child).try_wait().map_err(Error::failed)?;
            if ended.is_some() || Instant::now() >= deadline {
                return Ok(ended.map(Exit::from));
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn state(&self) -> ProcessState {
        match lock(&self.child).try_wait() {
            Ok(None) => ProcessState::Running,
            Ok(Some(_)) => ProcessState::Gone,
            Err(_) => ProcessState::Unknown,
        }
    }

    fn cpu_time(&self) -> Duration {
        cpu_time(self.id)
    }

    fn pause(&self) -> Result<(), Error> {
        refused()
    }

    fn resume(&self) -> Result<(), Error> {
        refused()
    }

    fn slow(&self, _slowness: Option<DutyCycle>) -> Result<(), Error> {
        refused()
    }

    fn watch(&self, _duration: Duration) -> ProcessActivity {
        ProcessActivity { stopped: 0.0, used: 0.0 }
    }

    fn used(&self, _resource: Resource) -> Result<u64, Error> {
        refused()
    }

    fn limit(&self, _resource: Resource) -> Result<u64, Error> {
        refused()
    }

    fn limit_with_spare(&self, _resource: Resource, _spare: u64) -> Result<u64, Error> {
        refused()
    }

    fn set_limit(&self, _resource: Resource, _limit: Option<u64>) -> Result<(), Error> {
        refused()
    }

    fn knock(&self, _count: u32) -> Result<AcceptProbe, Error> {
        refused()
    }
}
