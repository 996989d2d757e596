//! Finds processes that outlived their sandbox, by an environment variable that names a controller that has exited.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use crate::identity::{ProcessIdentity, ProcessLiveness};
use crate::pidfd::PidFd;

/// The environment variable that holds the controller's identity in every process of a sandbox.
pub const CONTROLLER_VARIABLE: &str = "DURESS_CONTROLLER";

/// The maximum number of bytes read from a process's environment. Our runs stay far below it.
const MAX_ENVIRONMENT: u64 = 4 << 20;
/// How long a killed process may take to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// A process whose controller is gone.
#[derive(Debug)]
pub struct OrphanedProcess {
    /// The PID in the current namespace.
    pub pid: u32,
    /// The start of the command line, or empty if unreadable.
    pub command: String,
    /// The controller that started the process.
    pub controller: ProcessIdentity,
    handle: PidFd,
}

impl OrphanedProcess {
    /// Kills the process and waits for it to exit.
    ///
    /// # Errors
    /// If the kernel refuses, or the process is still alive after 5 s.
    pub fn kill(&self) -> io::Result<()> {
        match self.handle.send(Signal::SIGKILL) {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(e) => return Err(e.into()),
        }
        match self.handle.wait_for_exit(KILL_TIMEOUT)? {
            true => Ok(()),
            false => Err(io::Error::new(io::ErrorKind::TimedOut, "the process is still running 5 s after SIGKILL")),
        }
    }
}

/// Lists this user's processes whose controller has exited, sorted by PID. Controllers in other PID namespaces are
/// ignored.
///
/// # Errors
/// If /proc cannot be read.
pub fn orphaned_processes() -> io::Result<Vec<OrphanedProcess>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // Inspection fails if the process exits meanwhile or belongs to another user.
        if pid != std::process::id()
            && let Ok(Some(orphan)) = inspect(pid)
        {
            found.push(orphan);
        }
    }
    found.sort_by_key(|orphan| orphan.pid);
    Ok(found)
}

fn inspect(pid: u32) -> io::Result<Option<OrphanedProcess>> {
    use std::io::Read;
    use std::os::unix::fs::MetadataExt;
    // Open the pidfd first, so that PID reuse during the reads below is detected.
    let handle = PidFd::open(pid)?;
    if fs::metadata(format!("/proc/{pid}"))?.uid() != geteuid().as_raw() {
        return Ok(None);
    }
    let mut environment = Vec::new();
    fs::File::open(format!("/proc/{pid}/environ"))?.take(MAX_ENVIRONMENT).read_to_end(&mut environment)?;
    let Some(controller) = controller_of(&environment) else { return Ok(None) };
    if controller.liveness()? != ProcessLiveness::Exited || handle.wait_for_exit(Duration::ZERO)? {
        return Ok(None);
    }
    let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let command: Vec<_> =
        command.split(|b| *b == 0).take(4).map(|word| std::ffi::OsStr::from_bytes(word).to_string_lossy()).collect();
    Ok(Some(OrphanedProcess { pid, command: command.join(" ").trim_end().into(), controller, handle }))
}

/// The controller that an environment names.
fn controller_of(environment: &[u8]) -> Option<ProcessIdentity> {
    let mark = [CONTROLLER_VARIABLE.as_bytes(), b"="].concat();
    let value = environment.split(|b| *b == 0).find_map(|variable| variable.strip_prefix(mark.as_slice()))?;
    std::str::from_utf8(value).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Child, Command, Stdio};
    use std::time::Instant;

    struct KillOnDrop(Child);

    impl Drop for KillOnDrop {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    fn sleeper(mark: Option<&str>) -> KillOnDrop {
        let mut command = Command::new("sleep");
        command.arg("600").stdin(Stdio::null());
        match mark {
            Some(mark) => command.env(CONTROLLER_VARIABLE, mark),
            None => command.env_remove(CONTROLLER_VARIABLE),
        };
        let sleeper = KillOnDrop(command.spawn().expect("sleep"));
        // `spawn` returns during execve(2), before the kernel has set up the new environment.
        let environment = format!("/proc/{}/environ", sleeper.0.id());
        let began = Instant::now();
        while fs::read(&environment).expect("/proc").is_empty() {
            assert!(began.elapsed() < KILL_TIMEOUT, "{environment} is still empty");
            std::thread::yield_now();
        }
        sleeper
    }

    #[test]
    fn only_processes_whose_controller_is_gone_are_left_over() {
        let mut dead = Command::new("sleep").arg("600").spawn().expect("sleep");
        let gone = ProcessIdentity::from_pid(dead.id()).expect("an identity").to_string();
        let own = ProcessIdentity::current().expect("an identity").to_string();
        let other_namespace = {
            let parts: Vec<&str> = own.splitn(4, '.').collect();
            format!("{}.{}.1.{}", parts[0], parts[1], parts[3])
        };
        let left = sleeper(Some(&gone));
        let others = [sleeper(Some(&own)), sleeper(Some(&other_namespace)), sleeper(Some("rubbish")), sleeper(None)];
        let ours: Vec<u32> = others.iter().map(|other| other.0.id()).chain([left.0.id()]).collect();
        let seen = || {
            let all = orphaned_processes().expect("/proc");
            all.into_iter().filter(|orphan| ours.contains(&orphan.pid)).collect::<Vec<_>>()
        };
        assert!(seen().is_empty(), "its controller is alive");
        dead.kill().and_then(|()| dead.wait()).expect("the controller exits");
        let found = seen();
        assert_eq!(found.iter().map(|orphan| orphan.pid).collect::<Vec<_>>(), [left.0.id()]);
        assert_eq!(found[0].command, "sleep 600");
        assert_eq!(found[0].controller.to_string(), gone);
        found[0].kill().expect("the orphan can be killed");
        found[0].kill().expect("killing is idempotent");
        assert!(seen().is_empty());
    }
}
