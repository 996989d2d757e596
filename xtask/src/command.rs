//! Runs Cargo and other tools in the repository.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The root of the repository. It is read at run time, so that a copy of the tree operates on itself.
pub(crate) fn root() -> PathBuf {
    let manifest = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&manifest).parent().map_or_else(|| PathBuf::from("."), Path::to_path_buf)
}

pub(crate) fn target_directory(root: &Path) -> PathBuf {
    root.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}

pub(crate) fn cargo(directory: &Path, arguments: &[&str]) -> Command {
    tool(directory, &std::env::var("CARGO").unwrap_or_else(|_| "cargo".into()), arguments)
}

pub(crate) fn tool(directory: &Path, program: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).current_dir(directory);
    // `cargo run` sets these for xtask. Build scripts such as ring's track them, so passing them on would
    // rebuild most of the workspace whenever a developer switches between xtask and plain Cargo.
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            command.env_remove(name);
        }
    }
    command
}

/// Prints a command and runs it.
pub(crate) fn execute(command: &mut Command) -> Result<(), String> {
    const MAX_PRINTED_ARGUMENTS: usize = 20;
    let mut arguments: Vec<_> = command.get_args().map(|argument| argument.to_string_lossy()).collect();
    // The list of long tests, which follows `--`, would fill the screen.
    if arguments.len() > MAX_PRINTED_ARGUMENTS
        && let Some(separator) = arguments.iter().position(|argument| argument == "--")
    {
        arguments.truncate(separator + 1);
        arguments.push("...".into());
    }
    let program = Path::new(command.get_program()).file_name().unwrap_or_default().display();
    let line = format!("{program} {}", arguments.join(" "));
    println!("$ {line}");
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{line}` failed: {status}")),
        Err(error) => Err(format!("cannot run `{line}`: {error}")),
    }
}

/// Evaluates all results and joins their errors, so that one failure does not hide the others.
pub(crate) fn collect_errors(results: impl IntoIterator<Item = Result<(), String>>) -> Result<(), String> {
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n")) }
}

/// Runs a command and returns its standard output.
pub(crate) fn capture(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("cannot run `{program}`: {error}"))?;
    if !output.status.success() {
        let printed = [output.stdout, output.stderr].concat();
        return Err(format!("`{program}` failed: {}\n{}", output.status, String::from_utf8_lossy(&printed)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
