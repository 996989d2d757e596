//! Finds and runs external commands, such as `docker`, `ssh` and `nft`.

use std::io::Write;
use std::process::{Command, Stdio};

/// Whether a program exists on the PATH or at the given path.
pub fn is_installed(program: &str) -> bool {
    which::which(program).is_ok()
}

/// Runs a command and returns its standard output, or its standard error if it fails.
pub fn capture_output(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.stdin(Stdio::null()).output().map_err(|e| format!("cannot run {program}: {e}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(format!("{program}: {}", text(&output.stderr))) }
}

/// Runs a command with `input` on its standard input. Returns its output, which must fit in a pipe buffer.
///
/// # Errors
/// The command's standard error, if it fails.
pub fn run_with_input(command: &mut Command, input: &[u8]) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(|e| format!("cannot run {program}: {e}"))?;
    let written = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input));
    let output = child.wait_with_output().map_err(|e| e.to_string())?;
    match (output.status.success(), written) {
        (true, Ok(())) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        (true, Err(error)) => Err(format!("{program}: {error}")),
        (false, _) => Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// The value of an environment variable. An empty value counts as unset.
pub fn env_setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
