//! Reads the real state of traced processes from `/proc`.

use std::fs;

use duress_supervisor::{Errno, Pid, Tid};

/// The value of an `AT_*` entry in the auxiliary vector; see getauxval(3).
pub(crate) fn auxiliary_value(pid: Pid, key: u64) -> Result<u64, Errno> {
    let bytes = fs::read(format!("/proc/{pid}/auxv"))?;
    let (entries, _) = bytes.as_chunks::<8>().0.as_chunks::<2>();
    let entry = entries.iter().find(|[name, _]| u64::from_ne_bytes(*name) == key);
    entry.map(|[_, value]| u64::from_ne_bytes(*value)).ok_or(Errno(libc::ENOENT))
}

/// Whether a signal (1 to 64) is in any of the named sets of a thread's `status` file.
pub(crate) fn is_in_signal_sets(tid: Tid, names: &[&str], signal: i32) -> bool {
    let status = fs::read(format!("/proc/{tid}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let mut sets = status.lines().filter_map(|line| line.split_once(':')).filter(|(name, _)| names.contains(name));
    sets.any(|(_, set)| u64::from_str_radix(set.trim(), 16).is_ok_and(|set| (set >> (signal - 1)) & 1 != 0))
}
