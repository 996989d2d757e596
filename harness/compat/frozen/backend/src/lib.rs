//! The frozen-backend back end: where hosts come from, and processes on them.
//!
//! As it is made hosts are addresses of this machine's loopback interface, and their processes can be
//! killed and started again (`--faults crash`). Whoever asks for any other fault is refused before
//! anything begins. Replace hosts and [`process`]es by yours; then offer families of faults, one by one.

mod process;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use duress_backend::clocks::Clocks;
use duress_backend::disks::Disks;
use duress_backend::links::Links;
use duress_backend::{Backend, Error, Family, HostSpec, Inside, Lacking, Options, Places, Process, ProcessSpec, Site};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

/// The back ends of this crate.
pub static BACKENDS: &[&dyn Backend] = &[&FrozenBackend];

struct FrozenBackend;

/// That a family of faults can't be had here.
fn lacking(family: Family) -> Lacking {
    let why = "the frozen-backend back end has none yet; use --faults crash, or another --world".into();
    Lacking { family, needs: "a back end that can do them".into(), why }
}

impl Backend for FrozenBackend {
    fn name(&self) -> &'static str {
        "frozen-backend"
    }

    fn about(&self) -> &'static str {
        "plain processes of this machine"
    }

    fn lacks(&self, family: Family, _: &Places) -> Option<Lacking> {
        Some(lacking(family))
    }

    /// Where the harness runs makes no difference here. It has a process group of its own, with all that
    /// it starts, so that a Ctrl-C reaches nobody but by [`Inside::interrupt`].
    fn enter(&self, args: &[OsString]) -> Result<Box<dyn Inside>, Error> {
        let program = std::env::current_exe().map_err(Error::failed)?;
        let child = Command::new(program).args(args).process_group(0).spawn().map_err(Error::failed)?;
        Ok(Box::new(Harness { group: Pid::from_raw(child.id() as i32), child: Mutex::new(child) }))
    }

    fn prepare(&self) -> Result<(), Error> {
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL).map_err(Error::failed)
    }

    fn interrupted(&self) -> bool {
        false
    }

    fn up(&self, hosts: &[HostSpec], _options: &Options) -> Result<Box<dyn Site>, Error> {
        // Each run has a network of its own, so that two don't meet.
        let [.., high, low] = (std::process::id() % 65_000 + 256).to_be_bytes();
        let address = |(number, host): (u8, &HostSpec)| (host.name.clone(), Ipv4Addr::new(127, high, low, number));
        if hosts.len() > 254 {
            return Err(Error::failed("there are addresses for 254 hosts"));
        }
        Ok(Box::new(Here { hosts: (1..).zip(hosts).map(address).collect() }))
    }
}

/// The process that carries out a run.
struct Harness {
    group: Pid,
    child: Mutex<Child>,
}

impl Inside for Harness {
    fn interrupt(&self) -> Result<(), Error> {
        nix::sys::signal::kill(self.group, Signal::SIGINT).map_err(Error::failed)
    }

    fn kill(&self) -> Result<(), Error> {
        killpg(self.group, Signal::SIGKILL).map_err(Error::failed)
    }

    fn wait(&self) -> Result<ExitStatus, Error> {
        let mut child = self.child.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = child.wait().map_err(Error::failed);
        // Whatever it left behind; usually there is nobody any more.
        let _ = self.kill();
        ended
    }
}

/// The hosts of one run.
#[derive(Debug)]
struct Here {
    hosts: BTreeMap<String, Ipv4Addr>,
}

impl Site for Here {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.hosts.get(host).copied()
    }

    fn renumber(&self, _host: &str) -> Result<Ipv4Addr, Error> {
        Err(lacking(Family::Links).into())
    }

    fn answers(&self, _from: &str, address: Ipv4Addr, _within: Duration) -> Result<bool, Error> {
        Ok(self.hosts.values().any(|known| *known == address))
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        match self.hosts.contains_key(host) {
            true => Ok(Arc::new(process::Running::start(spec)?)),
            false => Err(Error::failed(format!("there is no host {host}"))),
        }
    }

    fn links(&self) -> Result<&dyn Links, Lacking> {
        Err(lacking(Family::Links))
    }

    fn clocks(&self) -> Result<&dyn Clocks, Lacking> {
        Err(lacking(Family::Clocks))
    }

    fn disks(&self) -> Result<&dyn Disks, Lacking> {
        Err(lacking(Family::Disks))
    }

    fn cpu_time(&self) -> Duration {
        process::cpu_time(std::process::id())
    }
}
