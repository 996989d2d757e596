//! Ends a user's program together with the processes that it has started.

use std::io;
use std::process::{Child, Command};

/// A process group that is killed when this value is dropped, and also when this process dies.
///
/// The group's leader is a shell that waits for the end of a pipe, and then kills its own group. The kernel closes that
/// pipe however this process ends, so the group does not depend on the terminal's signals, which do not reach it. A
/// process that moves to another group, as a daemon does, is not killed.
#[derive(Debug)]
pub struct ProcessGroup {
    /// `None` on a platform without process groups.
    leader: Option<Child>,
}

impl ProcessGroup {
    /// Starts `command` in a new group.
    ///
    /// # Errors
    /// If the command or `/bin/sh` cannot be started.
    #[cfg(unix)]
    pub fn spawn(command: &mut Command) -> io::Result<(ProcessGroup, Child)> {
        use std::os::unix::process::CommandExt;
        use std::process::Stdio;

        let mut shell = Command::new("/bin/sh");
        // A wrapper script may signal its own group with `kill 0`.
        shell.args(["-c", "trap '' HUP INT TERM; read -r line; kill -s KILL -- -$$"]).process_group(0);
        let leader = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let leader = leader.map_err(|error| io::Error::other(format!("cannot start /bin/sh: {error}")))?;
        command.process_group(leader.id().cast_signed());
        let group = ProcessGroup { leader: Some(leader) };
        Ok((group, command.spawn()?))
    }

    /// Starts `command`.
    #[cfg(not(unix))]
    pub fn spawn(command: &mut Command) -> io::Result<(ProcessGroup, Child)> {
        Ok((ProcessGroup { leader: None }, command.spawn()?))
    }

    /// Kills every process of the group.
    pub fn kill(&mut self) {
        // Waiting closes the pipe. An error means that the leader is already gone.
        let _ = self.leader.take().map(|mut leader| leader.wait());
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::io::{BufRead, BufReader, Read};
    use std::process::Stdio;

    use super::*;

    #[test]
    fn a_descendant_ends_with_the_group() {
        let mut wrapper = Command::new("sh");
        wrapper.args(["-c", "(echo started; sleep 20; echo survived) &"]).stdout(Stdio::piped());
        let (group, mut child) = ProcessGroup::spawn(&mut wrapper).unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut printed = String::new();
        output.read_line(&mut printed).unwrap();
        child.wait().unwrap();
        drop(group);
        output.read_to_string(&mut printed).unwrap();
        assert_eq!(printed, "started\n");
    }
}
