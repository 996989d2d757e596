//! Process identities that are safe against PID reuse.

use std::fmt;
use std::fs;
use std::io;
use std::str::FromStr;

use procfs_core::FromRead;
use procfs_core::process::Stat;

/// Uniquely identifies a process by PID, start time, PID namespace and boot ID. Formatted as
/// `pid.start.namespace.boot`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProcessIdentity {
    pid: u32,
    /// In clock ticks since the machine's boot.
    start: u64,
    /// The inode number of the PID namespace.
    namespace: u64,
    boot: String,
}

/// Whether the process with an [`ProcessIdentity`] is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessLiveness {
    /// The process is running.
    Alive,
    /// The process has exited, even if its PID has been reused.
    Exited,
    /// The process is in another PID namespace, so its state is unknown.
    OtherNamespace,
}

impl ProcessIdentity {
    /// The identity of the current process.
    ///
    /// # Errors
    /// If /proc cannot be read.
    pub fn current() -> io::Result<ProcessIdentity> {
        ProcessIdentity::from_pid(std::process::id())
    }

    /// The identity of a process in this PID namespace.
    ///
    /// # Errors
    /// `NotFound` if there is no such process, or the error from reading /proc.
    pub fn from_pid(pid: u32) -> io::Result<ProcessIdentity> {
        let start = stat(pid)?.starttime;
        Ok(ProcessIdentity { pid, start, namespace: namespace()?, boot: boot()? })
    }

    /// The process ID.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Whether the process is still running. A zombie counts as exited.
    ///
    /// # Errors
    /// If /proc cannot be read.
    pub fn liveness(&self) -> io::Result<ProcessLiveness> {
        if self.boot != boot()? {
            return Ok(ProcessLiveness::Exited);
        }
        if self.namespace != namespace()? {
            return Ok(ProcessLiveness::OtherNamespace);
        }
        match stat(self.pid) {
            Ok(stat) if stat.starttime == self.start && !matches!(stat.state, 'Z' | 'X') => Ok(ProcessLiveness::Alive),
            Ok(_) => Ok(ProcessLiveness::Exited),
            Err(e) if e.kind() == io::ErrorKind::NotFound || e.raw_os_error() == Some(libc::ESRCH) => {
                Ok(ProcessLiveness::Exited)
            }
            Err(e) => Err(e),
        }
    }
}

impl fmt::Display for ProcessIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}.{}", self.pid, self.start, self.namespace, self.boot)
    }
}

/// A text that is not a [`ProcessIdentity`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a process identity of the form pid.start.namespace.boot")]
pub struct InvalidIdentity;

impl FromStr for ProcessIdentity {
    type Err = InvalidIdentity;

    fn from_str(text: &str) -> Result<ProcessIdentity, InvalidIdentity> {
        let parts: Vec<&str> = text.splitn(4, '.').collect();
        let identity = match parts[..] {
            [pid, start, namespace, boot] if !boot.is_empty() && boot.len() <= 64 => pid
                .parse()
                .ok()
                .zip(start.parse().ok())
                .zip(namespace.parse().ok())
                .map(|((pid, start), namespace)| ProcessIdentity { pid, start, namespace, boot: boot.into() }),
            _ => None,
        };
        identity.ok_or(InvalidIdentity)
    }
}

fn stat(pid: u32) -> io::Result<Stat> {
    // The file is read separately, because callers need the kernel's error code.
    let bytes = fs::read(format!("/proc/{pid}/stat"))?;
    Stat::from_read(bytes.as_slice()).map_err(|_| io::Error::other(format!("cannot parse /proc/{pid}/stat")))
}

fn namespace() -> io::Result<u64> {
    use std::os::unix::fs::MetadataExt;
    Ok(fs::metadata("/proc/self/ns/pid")?.ino())
}

fn boot() -> io::Result<String> {
    Ok(fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identity_covers_more_than_the_pid() {
        let current = ProcessIdentity::current().expect("this process");
        assert_eq!(current.liveness().expect("/proc"), ProcessLiveness::Alive);
        assert_eq!(current.to_string().parse(), Ok(current.clone()));
        let earlier = ProcessIdentity { start: current.start - 1, ..current.clone() };
        assert_eq!(earlier.liveness().expect("/proc"), ProcessLiveness::Exited);
        let before_boot = ProcessIdentity { boot: "another".into(), ..current.clone() };
        assert_eq!(before_boot.liveness().expect("/proc"), ProcessLiveness::Exited);
        let other_namespace = ProcessIdentity { namespace: current.namespace + 1, ..current };
        assert_eq!(other_namespace.liveness().expect("/proc"), ProcessLiveness::OtherNamespace);
    }

    #[test]
    fn zombies_count_as_exited() {
        let mut child = std::process::Command::new("true").spawn().expect("a child");
        let identity = ProcessIdentity::from_pid(child.id()).expect("the child");
        let mut seen = identity.liveness().expect("/proc");
        for _ in 0..1_000 {
            if seen == ProcessLiveness::Exited {
                break;
            }
            std::thread::sleep(std::time::Duration::from_millis(5));
            seen = identity.liveness().expect("/proc");
        }
        assert_eq!(seen, ProcessLiveness::Exited);
        child.wait().expect("the child exits");
        assert_eq!(identity.liveness().expect("/proc"), ProcessLiveness::Exited);
    }

    #[test]
    fn rejects_malformed_identities() {
        for text in ["", "1", "1.2.3", "1.2.3.", "a.2.3.b", "-1.2.3.b", "99999999999.1.1.b"] {
            assert!(text.parse::<ProcessIdentity>().is_err(), "{text}");
        }
        assert!(format!("1.2.3.{}", "b".repeat(65)).parse::<ProcessIdentity>().is_err());
    }
}
