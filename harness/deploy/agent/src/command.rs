//! Finds and runs external commands, such as `docker`, `ssh` and `nft`.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Whether a program is on the PATH, or where its path says.
pub fn is_there(program: &str) -> bool {
    on_the_path(program).is_some()
}

/// Where it is then.
pub(crate) fn on_the_path(program: &str) -> Option<PathBuf> {
    let paths = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&paths).map(|folder| folder.join(program)).find(|path| path.is_file())
}

/// What a command prints, unless it fails: then what it says about that.
pub fn printed(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.stdin(Stdio::null()).output().map_err(|e| format!("can't run {program}: {e}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(format!("{program}: {}", text(&output.stderr))) }
}

/// Has a command read all of this, and waits for its end: what it prints, which must be little.
///
/// # Errors
/// What it says if it fails.
pub fn fed(command: &mut Command, input: &[u8]) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(|e| format!("can't run {program}: {e}"))?;
    let written = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input));
    let output = child.wait_with_output().map_err(|e| e.to_string())?;
    match (output.status.success(), written) {
        (true, Ok(())) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        (true, Err(error)) => Err(format!("{program}: {error}")),
        (false, _) => Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// What a variable of the environment says; an empty one says nothing.
pub fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|said| !said.is_empty())
}
