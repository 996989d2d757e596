//! Explains why a script that exists cannot be executed. Linux reports a missing interpreter as a missing script.

use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::Command;

/// Linux reads this much of the line that names an interpreter.
const MAX_LINE_BYTES: u64 = 256;

/// The error of starting `command`, with its real cause if that is in the first line of a script.
pub fn explain_start_error(command: &Command, error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::NotFound {
        return error;
    }
    let Some(interpreter) = interpreter(command) else { return error };
    let cause = if interpreter.ends_with('\r') {
        "its `#!` line ends with a carriage return; save the script with LF line ends".to_owned()
    } else {
        format!("the interpreter {interpreter:?} in its `#!` line does not exist")
    };
    io::Error::new(error.kind(), cause)
}

fn interpreter(command: &Command) -> Option<String> {
    let mut start = Vec::new();
    File::open(locate(command)?).ok()?.take(MAX_LINE_BYTES).read_to_end(&mut start).ok()?;
    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    line.trim_start_matches([' ', '\t']).split([' ', '\t', '\n']).next().map(String::from)
}

fn locate(command: &Command) -> Option<PathBuf> {
    let directory = command.get_current_dir().unwrap_or(".".as_ref());
    which::which_in(command.get_program(), std::env::var_os("PATH"), directory).ok()
}
