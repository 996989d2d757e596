//! Finds and runs external commands, such as `docker`, `ssh` and `nft`.

use std::io::{self, Write};
use std::process::{Command, Output, Stdio};

/// An external command did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("cannot run {program}: {source}")]
    Io { program: String, source: io::Error },
    #[error("{program}: {stderr}")]
    Failed { program: String, stderr: String },
}

impl CommandError {
    fn io(command: &Command, source: io::Error) -> CommandError {
        CommandError::Io { program: command.get_program().display().to_string(), source }
    }
}

/// Whether a program exists on the PATH or at the given path.
pub fn is_installed(program: &str) -> bool {
    which::which(program).is_ok()
}

/// Runs a command and returns its standard output, trimmed.
pub fn capture_output(command: &mut Command) -> Result<String, CommandError> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| CommandError::io(command, error))?;
    Ok(stdout_on_success(command, &output)?.trim().to_owned())
}

/// Runs a command with `input` on its standard input. Returns its output, which must fit in a pipe buffer.
pub fn run_with_input(command: &mut Command, input: &[u8]) -> Result<String, CommandError> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| CommandError::io(command, error))?;
    let written = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input));
    let output = child.wait_with_output().map_err(|error| CommandError::io(command, error))?;
    // A command that fails early also breaks the pipe, and its own message says more.
    let stdout = stdout_on_success(command, &output)?;
    written.map_err(|error| CommandError::io(command, error))?;
    Ok(stdout)
}

fn stdout_on_success(command: &Command, output: &Output) -> Result<String, CommandError> {
    if !output.status.success() {
        let program = command.get_program().display().to_string();
        return Err(CommandError::Failed { program, stderr: String::from_utf8_lossy(&output.stderr).trim().into() });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The value of an environment variable. An empty value counts as unset.
pub fn env_setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
