//! What is said: on standard output, folded to the terminal's width, and on standard error.
//!
//! Whoever reads may be gone, or the disk full. Then the work goes on to its end all the same, and
//! [`finish`] says what could not be said. `println!` and its kin mean this module's in the whole crate:
//! the standard library's panic.

use std::fmt::{Arguments, Display};
use std::io;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use duress_checker_api::{Class, Verdict};
use duress_engine::{Failure, program};
use duress_report::ci::word;
use duress_report::terminal;
use duress_report::terminal::Options;
use duress_report::text::{printable, without_log_commands};
use duress_scenario::Scenario;
use serde::Deserialize;
use serde_json::Value;

use crate::json;

macro_rules! print {
    ($($words:tt)*) => { $crate::console::say(format_args!($($words)*)) };
}

macro_rules! println {
    () => { $crate::console::say(format_args!("\n")) };
    ($($words:tt)*) => { $crate::console::say(format_args!("{}\n", format_args!($($words)*))) };
}

macro_rules! eprintln {
    ($($words:tt)*) => { $crate::console::tell(format_args!($($words)*)) };
}

/// What has become of standard output.
#[derive(Default)]
struct Output {
    /// The first error.
    lost: Option<io::Error>,
    /// Where everything is kept that this program found out.
    kept: Option<PathBuf>,
}

fn output() -> MutexGuard<'static, Output> {
    static OUTPUT: Mutex<Output> = Mutex::new(Output { lost: None, kept: None });
    OUTPUT.lock().unwrap_or_else(PoisonError::into_inner)
}

static OPTIONS: OnceLock<Options> = OnceLock::new();

/// How standard output wants its text.
pub(crate) fn options() -> Options {
    *OPTIONS.get_or_init(Options::of_stdout)
}

/// Colours are used, or not, whatever standard output is. This comes before anything is said.
pub(crate) fn colour(colour: bool) {
    let _ = OPTIONS.set(Options { colour, ..Options::of_stdout() });
}

/// Prints to standard output, wrapped to the terminal's width. Control characters and CI log commands are escaped.
pub(crate) fn say(words: Arguments<'_>) {
    let wrapped = terminal::fold(&printable(&words.to_string(), options().colour), options());
    write(without_log_commands(&wrapped).as_bytes());
}

/// Escapes control characters and CI log commands.
pub(crate) fn escaped(text: &str) -> String {
    without_log_commands(&printable(text, false))
}

/// Writes to standard output as it is.
pub(crate) fn write(bytes: &[u8]) {
    let mut output = output();
    if output.lost.is_none() {
        output.lost = io::stdout().write_all(bytes).err();
    }
}

/// Prints a line to standard error. Control characters and CI log commands are escaped.
pub(crate) fn tell(words: Arguments<'_>) {
    // `options()` would fix the options before `--color` is applied.
    let colour = OPTIONS.get().is_some_and(|options| options.colour);
    let line = without_log_commands(&printable(&words.to_string(), colour));
    let _ = writeln!(io::stderr(), "{line}");
}

/// Prints one of our own GitHub workflow commands. GitHub reads both streams, and JSON needs standard output for itself.
pub(crate) fn annotate(command: &str, json: bool) {
    let line = printable(command, false) + "\n";
    if json { drop(io::stderr().write_all(line.as_bytes())) } else { write(line.as_bytes()) }
}

/// Everything is kept in this directory, whatever becomes of standard output.
pub(crate) fn kept_in(directory: &Path) {
    output().kept = Some(directory.to_owned());
}

/// The end of the program, with its exit code; another one if something could not be written.
///
/// Somebody who stops to read, or whose terminal is gone, has heard enough: that changes nothing.
pub(crate) fn finish(code: ExitCode) -> ExitCode {
    let mut output = output();
    if output.lost.is_none() {
        output.lost = io::stdout().flush().err();
    }
    let Some(error) = output.lost.take() else { return code };
    if error.kind() == ErrorKind::BrokenPipe || error.raw_os_error() == Some(nix::libc::EIO) {
        return code;
    }
    let kept = output.kept.as_ref().map_or_else(String::new, |path| format!("; all of it is in {}", path.display()));
    let failure = Failure::Infrastructure(format!("standard output can't be written to its end: {error}{kept}"));
    self::failure(&failure);
    failure.code()
}

/// Whether the command line asks for JSON. It is looked at before it is understood, because what is wrong
/// with it is told in the same way.
pub(crate) fn wants_json() -> bool {
    let words: Vec<_> = std::env::args_os().skip(1).take_while(|word| word != "--").collect();
    let form = |pair: &[std::ffi::OsString]| (pair[0] == "-o" || pair[0] == "--output") && pair[1] == "json";
    words.iter().any(|word| word == "--json" || word == "-ojson" || word == "--output=json")
        || words.windows(2).any(form)
}

/// Prints a command's output as one JSON object.
pub(crate) fn json(scenario: Option<&Scenario>, output: &impl json::CommandOutput) {
    write(escaped(&format!("{:#}\n", object(scenario, output))).as_bytes());
}

/// Merges a command's output with the fields that all commands share.
pub(crate) fn object<O: json::CommandOutput>(scenario: Option<&Scenario>, output: &O) -> Value {
    with_envelope(O::COMMAND, scenario, json::to_value(output))
}

fn with_envelope(command: &str, scenario: Option<&Scenario>, output: Value) -> Value {
    let results = if output["results"].is_object() { &output["results"] } else { &output };
    let outcome = Verdict::deserialize(&results["verdict"]).ok().map(|verdict| {
        word(Class::deserialize(&results["class"]).ok().or(match verdict {
            Verdict::Valid => None,
            Verdict::Unknown => Some(Class::Inconclusive),
            Verdict::Invalid => Some(Class::Bug),
        }))
    });
    let mut merged = json::to_value(&json::Envelope {
        schema: json::SCHEMA_VERSION,
        command: command.into(),
        version: env!("CARGO_PKG_VERSION").into(),
        commit: program::commit().map(String::from),
        outcome: outcome.map(String::from),
        scenario: scenario.map(|scenario| scenario.name.to_string()),
        seed: scenario.map(|scenario| scenario.seed),
    });
    if let (Value::Object(merged), Value::Object(fields)) = (&mut merged, output) {
        merged.extend(fields);
    }
    merged
}

/// Two things can't be on standard output.
pub(crate) fn apart(json: bool, written: &Path) -> Result<(), Failure> {
    match json && written == Path::new("-") {
        true => Err(Failure::Usage("--json takes standard output; name a file for what is written".into())),
        false => Ok(()),
    }
}

/// Why a command could not do its work, as the program's last words.
pub(crate) fn failure(failure: &Failure) {
    error(failure.kind(), failure.number(), failure);
}

/// An error in words, as the program's last.
pub(crate) fn error(kind: &str, code: u8, message: &dyn Display) {
    if wants_json() {
        let error = json::ErrorDetail { kind: kind.into(), code, message: message.to_string() };
        tell(format_args!("{}", json::to_value(&json::ErrorOutput { error })));
    } else {
        tell(format_args!("{}: {message}", program::name()));
    }
}
