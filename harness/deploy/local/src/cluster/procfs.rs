//! Reads a process's state, listening sockets and CPU time from the kernel.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::path::Path;
use std::time::Duration;

use duress_clock::HostClock;
use duress_deploy_api::ProcessState;
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;
use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromBufReadSI};

/// The state of an unreaped child according to /proc. Every thread is checked, because the process's `stat` covers only
/// the first and others may run briefly after SIGSTOP. `clock` is the clock whose supervisor traces the process, if
/// any.
pub(super) fn state(pid: u32, clock: Option<&HostClock>) -> io::Result<ProcessState> {
    let tasks = match fs::read_dir(format!("/proc/{pid}/task")) {
        Ok(tasks) => tasks,
        Err(e) if is_missing(&e) => return Ok(ProcessState::Gone),
        Err(e) => return Err(e),
    };
    let mut seen = ProcessState::Gone;
    let mut traced = false;
    for task in tasks {
        let letter = match task.and_then(|task| fs::read(task.path().join("stat"))) {
            Ok(stat) => state_letter(&stat)?,
            // The thread has ended meanwhile.
            Err(e) if is_missing(&e) => continue,
            Err(e) => return Err(e),
        };
        match letter {
            b'Z' | b'X' | b'x' => {}
            b'T' => seen = ProcessState::Stopped,
            b't' => (seen, traced) = (ProcessState::Stopped, true),
            _ => return Ok(ProcessState::Running),
        }
    }
    // Only the tracer can distinguish a stop by a signal from its own short stops.
    if traced && !clock.is_some_and(|clock| clock.is_stopped(pid as i32)) {
        return Ok(ProcessState::Running);
    }
    Ok(seen)
}

/// The letter by which /proc describes a thread. `None` if the thread has ended.
pub(super) fn thread_state(tid: u32) -> Option<u8> {
    let letter = fs::read(format!("/proc/{tid}/task/{tid}/stat")).and_then(|stat| state_letter(&stat)).ok()?;
    (!matches!(letter, b'Z' | b'X' | b'x')).then_some(letter)
}

fn is_missing(e: &io::Error) -> bool {
    e.kind() == io::ErrorKind::NotFound || e.raw_os_error() == Some(libc::ESRCH)
}

/// The third field of /proc/PID/stat. The second, the name, may itself hold spaces and brackets.
///
/// This runs for every thread once per millisecond while a process is watched, so it avoids `procfs_core`, which
/// parses all 52 fields.
fn state_letter(stat: &[u8]) -> io::Result<u8> {
    stat.iter()
        .rposition(|b| *b == b')')
        .and_then(|end_of_name| stat.get(end_of_name + 2))
        .copied()
        .ok_or_else(|| io::Error::other(format!("not a stat line: {:?}", String::from_utf8_lossy(stat))))
}

/// The sorted TCP listening addresses of these processes, which must share a network namespace.
pub(super) fn listening(pids: &[u32]) -> io::Result<Vec<SocketAddrV4>> {
    let Some(first) = pids.first() else { return Ok(Vec::new()) };
    let table = fs::read_to_string(format!("/proc/{first}/net/tcp"))?;
    // Socket tables depend only on the byte order.
    let system = ExplicitSystemInfo {
        is_little_endian: cfg!(target_endian = "little"),
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
    };
    let TcpNetEntries(sockets) = TcpNetEntries::from_buf_read(table.as_bytes(), &system).map_err(io::Error::other)?;
    let open = |pid: &u32| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    // Exclude other processes' sockets. A descriptor's link reads `socket:[INODE]`.
    let own: BTreeSet<_> = pids.iter().flat_map(open).filter_map(|entry| fs::read_link(entry.path()).ok()).collect();
    let is_own = |inode: u64| own.contains(Path::new(&format!("socket:[{inode}]")));
    let listeners = sockets.iter().filter(|socket| socket.state == TcpState::Listen && is_own(socket.inode));
    let mut found: Vec<_> = listeners
        .filter_map(|socket| match socket.local_address {
            SocketAddr::V4(address) => Some(address),
            SocketAddr::V6(_) => None,
        })
        .collect();
    found.sort_unstable();
    Ok(found)
}

/// CPU time used by a process and its threads so far, user and system, to the nanosecond.
pub(super) fn cpu_time(pid: u32) -> io::Result<Duration> {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(pid as i32))?;
    Ok(clock_gettime(clock)?.into())
}

/// CPU time used by this program so far, all its threads, user and system.
///
/// # Panics
/// Never on Linux 2.6.12 or later, which all have this clock.
pub fn cpu_time_self() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("Linux has a CPU clock for each process").into()
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;

    use nix::sys::socket::{Shutdown, shutdown};

    use super::*;

    #[test]
    fn names_do_not_confuse_the_state() {
        assert_eq!(state_letter(b"7 (a) R (b)) T 1 7").expect("a stat line"), b'T');
        assert!(state_letter(b"7 (cut").is_err());
    }

    #[test]
    fn listening_sockets_are_found() {
        let socket = std::net::TcpListener::bind("127.0.0.1:0").expect("a socket");
        let own = std::process::id();
        let SocketAddr::V4(address) = socket.local_addr().expect("an address") else { panic!("not IPv4") };
        assert!(listening(&[own]).expect("/proc").contains(&address));
        // Not just closed: a process that another test is starting may hold a copy until it is executed.
        shutdown(socket.as_raw_fd(), Shutdown::Both).expect("a socket can be shut down");
        assert!(!listening(&[own]).expect("/proc").contains(&address));
    }

    #[test]
    fn this_process_runs_and_uses_time() {
        assert_eq!(state(std::process::id(), None).expect("own state"), ProcessState::Running);
        let own = cpu_time(std::process::id()).expect("own CPU time");
        assert!(own > Duration::ZERO);
        assert!(cpu_time_self() >= own);
    }
}
