//! Reads the state of processes from `/proc`.

use std::fs;

use procfs_core::process::{Stat, Status};
use procfs_core::{FromBufRead, FromRead};

/// Whether the process already has a tracer.
pub(crate) fn is_traced(pid: i32) -> bool {
    let bytes = fs::read(format!("/proc/{pid}/status")).unwrap_or_default();
    // The parser rejects a process name that is not UTF-8.
    Status::from_buf_read(String::from_utf8_lossy(&bytes).as_bytes()).is_ok_and(|status| status.tracerpid != 0)
}

/// Whether a thread is gone or a zombie.
pub(crate) fn is_dead(pid: i32, thread: i32) -> bool {
    Stat::from_file(format!("/proc/{pid}/task/{thread}/stat")).map_or(true, |stat| matches!(stat.state, 'Z' | 'X'))
}

/// The parent of a process, or `None` if the process is gone.
pub(crate) fn parent(pid: i32) -> Option<i32> {
    Stat::from_file(format!("/proc/{pid}/stat")).ok().map(|stat| stat.ppid)
}

#[cfg(test)]
mod tests {
    use nix::unistd::{getpid, getppid, gettid};

    use super::*;

    #[test]
    fn a_name_may_contain_any_bytes() {
        let check = || {
            fs::write("/proc/thread-self/comm", b"\xff) Z 1 (").unwrap();
            assert!(!is_dead(getpid().as_raw(), gettid().as_raw()));
            assert_eq!(parent(gettid().as_raw()), Some(getppid().as_raw()));
        };
        std::thread::spawn(check).join().unwrap();
    }
}
