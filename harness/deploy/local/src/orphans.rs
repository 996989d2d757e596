//! Finds processes that outlived their sandbox, by an environment variable that names a controller that has exited.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use crate::identity::{Identity, Life};
use crate::pidfd::PidFd;

/// The environment variable that holds the controller's identity in every process of a sandbox.
pub const MARK: &str = "DURESS_CONTROLLER";

/// The maximum number of bytes read from a process's environment. Our runs stay far below it.
const MAX_ENVIRONMENT: u64 = 4 << 20;
/// How long a killed process may take to exit.
const PATIENCE: Duration = Duration::from_secs(5);

/// A process whose controller is gone.
#[derive(Debug)]
pub struct Leftover {
    /// The PID in the current namespace.
    pub pid: u32,
    /// The start of the command line, or empty if unreadable.
    pub command: String,
    /// The controller that started the process.
    pub controller: Identity,
    handle: PidFd,
}

impl Leftover {
    /// Kills the process and waits for it to exit.
    ///
    /// # Errors
    /// If the kernel refuses, or the process is still alive after 5 s.
    pub fn end(&self) -> io::Result<()> {
        match self.handle.send(Signal::SIGKILL) {
            Ok(()) | Err(Errno::ESRCH) => {}
            Err(e) => return Err(e.into()),
        }
        match self.handle.ended(PATIENCE)? {
            true => Ok(()),
            false => Err(io::Error::new(io::ErrorKind::TimedOut, "it is still there 5 s after SIGKILL")),
        }
    }
}

/// Lists this user's processes whose controller has exited, sorted by PID. Controllers in other PID namespaces are
/// ignored.
///
/// # Errors
/// If /proc cannot be read.
pub fn leftovers() -> io::Result<Vec<Leftover>> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        // Inspection fails if the process exits meanwhile or belongs to another user.
        if pid != std::process::id()
            && let Ok(Some(leftover)) = look(pid)
        {
            found.push(leftover);
        }
    }
    found.sort_by_key(|leftover| leftover.pid);
    Ok(found)
}

fn look(pid: u32) -> io::Result<Option<Leftover>> {
    use std::io::Read;
    use std::os::unix::fs::MetadataExt;
    // Open the pidfd first, so that PID reuse during the reads below is detected.
    let handle = PidFd::open(pid)?;
    if fs::metadata(format!("/proc/{pid}"))?.uid() != geteuid().as_raw() {
        return Ok(None);
    }
    let mut environment = Vec::new();
    fs::File::open(format!("/proc/{pid}/environ"))?.take(MAX_ENVIRONMENT).read_to_end(&mut environment)?;
    let Some(controller) = marked(&environment) else { return Ok(None) };
    if controller.life()? != Life::Over || handle.ended(Duration::ZERO)? {
        return Ok(None);
    }
    let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let command: Vec<_> =
        command.split(|b| *b == 0).take(4).map(|word| std::ffi::OsStr::from_bytes(word).to_string_lossy()).collect();
    Ok(Some(Leftover { pid, command: command.join(" ").trim_end().into(), controller, handle }))
}

/// The controller that an environment names.
fn marked(environment: &[u8]) -> Option<Identity> {
    let mark = [MARK.as_bytes(), b"="].concat();
    let value = environment.split(|b| *b == 0).find_map(|variable| variable.strip_prefix(mark.as_slice()))?;
    std::str::from_utf8(value).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Child, Command, Stdio};
    use std::time::Instant;

    struct Killed(Child);

    impl Drop for Killed {
        fn drop(&mut self) {
            let _ = self.0.kill();
            let _ = self.0.wait();
        }
    }

    fn sleeper(mark: Option<&str>) -> Killed {
        let mut command = Command::new("sleep");
        command.arg("600").stdin(Stdio::null());
        match mark {
            Some(mark) => command.env(MARK, mark),
            None => command.env_remove(MARK),
        };
        let sleeper = Killed(command.spawn().expect("sleep"));
        // `spawn` returns during execve(2), before the kernel has set up the new environment.
        let environment = format!("/proc/{}/environ", sleeper.0.id());
        let began = Instant::now();
        while fs::read(&environment).expect("/proc").is_empty() {
            assert!(began.elapsed() < PATIENCE, "{environment} is still empty");
            std::thread::yield_now();
        }
        sleeper
    }

    #[test]
    fn only_processes_whose_controller_is_gone_are_left_over() {
        let mut dead = Command::new("sleep").arg("600").spawn().expect("sleep");
        let gone = Identity::of(dead.id()).expect("an identity").to_string();
        let own = Identity::own().expect("an identity").to_string();
        let elsewhere = {
            let parts: Vec<&str> = own.splitn(4, '.').collect();
            format!("{}.{}.1.{}", parts[0], parts[1], parts[3])
        };
        let left = sleeper(Some(&gone));
        let others = [sleeper(Some(&own)), sleeper(Some(&elsewhere)), sleeper(Some("rubbish")), sleeper(None)];
        let ours: Vec<u32> = others.iter().map(|other| other.0.id()).chain([left.0.id()]).collect();
        let seen = || {
            let all = leftovers().expect("/proc");
            all.into_iter().filter(|leftover| ours.contains(&leftover.pid)).collect::<Vec<_>>()
        };
        assert!(seen().is_empty(), "its controller is alive");
        dead.kill().and_then(|()| dead.wait()).expect("the controller exits");
        let found = seen();
        assert_eq!(found.iter().map(|leftover| leftover.pid).collect::<Vec<_>>(), [left.0.id()]);
        assert_eq!(found[0].command, "sleep 600");
        assert_eq!(found[0].controller.to_string(), gone);
        found[0].end().expect("the orphan can be killed");
        found[0].end().expect("killing is idempotent");
        assert!(seen().is_empty());
    }
}
