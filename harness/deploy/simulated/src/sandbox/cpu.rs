//! Spreads concurrent simulations over the CPUs.
//!
//! The supervisor and its programs take turns, so they run fastest on a single CPU.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use nix::sched::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use nix::unistd::Pid;

/// The number of simulations per CPU up to which the load is balanced.
const MAX_PER_CPU: usize = 16;

/// A claim on a CPU. It is an abstract socket name, which all users see and which ends with its process.
#[derive(Debug)]
pub(crate) struct CpuClaim {
    _name: Option<UnixDatagram>,
}

/// Calls `start` while pinned to the CPU with the fewest claims. Processes that it starts stay on that CPU.
pub(crate) fn on_free_cpu<T>(start: impl FnOnce() -> T) -> nix::Result<(T, CpuClaim)> {
    let this_thread = Pid::from_raw(0);
    let allowed = sched_getaffinity(this_thread)?;
    let current = sched_getcpu()?;
    // The current CPU comes first, because the kernel chose it with knowledge of other programs' load.
    let cpus = || (current..CpuSet::count()).chain(0..current).filter(|cpu| allowed.is_set(*cpu) == Ok(true));
    let claim = |cpu: usize, slot: usize| {
        let name = SocketAddr::from_abstract_name(format!("duress-cpu-{cpu}-{slot}")).ok()?;
        Some((cpu, UnixDatagram::bind_addr(&name).ok()?))
    };
    let (cpu, name) = (0..MAX_PER_CPU).find_map(|slot| cpus().find_map(|cpu| claim(cpu, slot))).unzip();
    let mut pinned = CpuSet::new();
    pinned.set(cpu.unwrap_or(current))?;
    sched_setaffinity(this_thread, &pinned)?;
    let started = start();
    sched_setaffinity(this_thread, &allowed)?;
    Ok((started, CpuClaim { _name: name }))
}
